/** The steps of a rename that may move all bytes of a file through the peer, as they do on `file://`. */
import { copyObject, haveSameBytes } from '../../stores/copy-object.ts';
import type { UfsObject, UnderStore, UnderStores } from '../../stores/under-store.ts';
import type { StoreWriter } from '../../stores/store-writer.ts';
import { readOnly } from '../objects/write-rights.ts';

export interface ObjectCopyOrder {
  readonly file: UfsObject;
  readonly path: string;
  /** The version that the copy replaces. Undefined: none. */
  readonly over: string | undefined;
}

export interface ByteWork {
  /** @returns the ETag of the copy */
  copy(order: ObjectCopyOrder, signal: AbortSignal): Promise<string>;
  areSame(pair: readonly [UfsObject, UfsObject], signal: AbortSignal): Promise<boolean>;
}

export function byteWorkIn(stores: UnderStores): ByteWork {
  return {
    copy: async ({ file, path, over }, signal) => {
      const store = stores.storeOf(path);
      if (!store.writer) throw readOnly(path);
      return copyObject(store as UnderStore & { writer: StoreWriter }, file, path, signal, {
        over,
      });
    },
    areSame: async (pair, signal) => haveSameBytes(stores.storeOf(pair[0].path), pair, signal),
  };
}
