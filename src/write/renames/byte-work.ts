/** The steps of a rename that may move all bytes of a file through the peer, as they do on `file://`. */
import { backoff, sleep, type Clock } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import { WorkLimit } from '../../base/limits/work-limit.ts';
import { copyObject, haveSameBytes, type CopyOptions } from '../../stores/copy-object.ts';
import type { UfsObject, UnderStore, UnderStores } from '../../stores/under-store.ts';
import type { StoreWriter } from '../../stores/store-writer.ts';
import { readOnly } from '../objects/write-rights.ts';

export type CopiedFile = Pick<UfsObject, 'path' | 'version' | 'sizeBytes'>;
export type CopyFacts = Pick<CopyOptions, 'over' | 'isOverSeen' | 'described'>;

export interface ObjectCopyOrder extends CopyFacts {
  readonly file: CopiedFile;
  readonly path: string;
}

export interface ByteWork {
  /** @returns the ETag of the copy */
  copy(order: ObjectCopyOrder, signal: AbortSignal): Promise<string>;
  areSame(pair: readonly [UfsObject, UfsObject], signal: AbortSignal): Promise<boolean>;
}

/** Of all files together. That leaves half of a store's usual connections to other requests. */
const PART_BOUNDS = { runningMaxCount: 64, waitingMaxCount: Infinity, waitMaxMs: 3_600_000 };
/** Of one part. After that the store counts as away, and the copy of the file is given up. */
const ATTEMPT_MAX_COUNT = 5;

const partLimits = new WeakMap<UnderStore, WorkLimit>();

export function byteWorkIn(stores: UnderStores, clock: Clock): ByteWork {
  return {
    copy: async ({ file, path, ...facts }, signal) => {
      const store = stores.storeOf(path);
      if (!store.writer) throw readOnly(stores, path);
      const limit = partLimits.getOrInsertComputed(store, () => new WorkLimit(clock, PART_BOUNDS));
      const step = async <T>(request: () => Promise<T>, attempt = 1): Promise<T> => {
        try {
          return await limit.run(request);
        } catch (thrown) {
          if (!toRingloadError(thrown).retryable || attempt >= ATTEMPT_MAX_COUNT) throw thrown;
          await sleep(clock, backoff(attempt, 250, 10_000), signal);
          return step(request, attempt + 1);
        }
      };
      const writable = store as UnderStore & { writer: StoreWriter };
      return copyObject(writable, file, path, signal, { ...facts, step });
    },
    areSame: async (pair, signal) => haveSameBytes(stores.storeOf(pair[0].path), pair, signal),
  };
}
