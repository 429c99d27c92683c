/** What the attempts to rename a file and a directory share: the steps in the store, and their results. */
import { backoff, type Clock, sleep } from '../../../base/clock.ts';
import { errorFields, toRingloadError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Rename } from '../../../cluster/state/renames.ts';
import type { StoredWrite } from '../../../load/fill/kept-writes.ts';
import { copyObject } from '../../../stores/copy-object.ts';
import type { StoreWriter } from '../../../stores/store-writer.ts';
import type { UfsObject, UnderStore } from '../../../stores/under-store.ts';
import type { WriteOrder } from '../writes/write-order.ts';

/** Versions of one file whose copy is tried. */
export const COPY_MAX_COUNT = 3;
/** How long one request is repeated while the store is away. */
const PATIENCE_MS = 3_600_000;

export type WritableStore = UnderStore & { readonly writer: StoreWriter };

export interface MoveParts {
  /** Asked for each request, because the settings of a mount may change. */
  readonly store: () => WritableStore;
  readonly writes: Pick<WriteOrder, 'begin'>;
  /** Resolves if the rename is still this attempt's at some time after the call. */
  readonly confirm: () => Promise<void>;
  readonly signal: AbortSignal;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A file whose copy has another version. */
export interface NewVersion {
  /** Below the target. */
  readonly path: string;
  readonly version: string;
  /** The ETag of the copy. */
  readonly etag: string;
}

export abstract class Move {
  readonly versions: NewVersion[] = [];
  /** Those that have arrived under their new names. */
  readonly files: StoredWrite[] = [];
  protected readonly rename: Rename;
  protected readonly parts: MoveParts;

  constructor(rename: Rename, parts: MoveParts) {
    this.rename = rename;
    this.parts = parts;
  }

  /** @param isFirst no earlier attempt has changed the store */
  abstract run(isFirst: boolean): Promise<void>;

  /** Undefined: the store has no such file. */
  protected stat(path: string): Promise<UfsObject | undefined> {
    return this.ask((store) => store.stat(path, this.parts.signal)).catch(unlessOutdated);
  }

  /** @returns the ETag of the copy. @throws ufs_changed, ufs_not_found if the store lacks that version */
  protected async copy(file: UfsObject): Promise<string> {
    const path = this.moved(file.path);
    const etag = await this.ask((store) => copyObject(store, file, path, this.parts.signal));
    this.arrived(file, etag);
    if (etag !== `"${file.version}"`) this.versions.push({ path, version: file.version, etag });
    return etag;
  }

  protected async noticed<T>(paths: readonly string[], change: () => Promise<T>): Promise<T> {
    const notice = await this.parts.writes.begin(paths);
    try {
      await this.parts.confirm();
      return await change();
    } finally {
      await notice.end(true);
    }
  }

  /** Repeats a request while the store is away, or refuses credentials that may be renewed. */
  protected async ask<T>(request: (store: WritableStore) => Promise<T>): Promise<T> {
    const { store, confirm, signal, clock, logger } = this.parts;
    const untilMs = clock.nowMs() + PATIENCE_MS;
    for (let round = 1; ; round++) {
      signal.throwIfAborted();
      try {
        return await request(store());
      } catch (thrown) {
        const { retryable, code } = toRingloadError(thrown);
        const mayPass = retryable || code === 'ufs_credentials' || code === 'cancelled';
        if (!mayPass || signal.aborted || clock.nowMs() > untilMs) throw thrown;
        logger.warn('a rename waits for its store', { ...this.rename, ...errorFields(thrown) });
      }
      await sleep(clock, backoff(round, 200, 10_000), signal);
      await confirm();
    }
  }

  protected arrived({ path, version }: UfsObject, etag: string): void {
    this.files.push({ path: this.moved(path), etag, content: { kind: 'copy', path, version } });
  }

  protected moved(path: string): string {
    return this.rename.target + path.slice(this.rename.source.length);
  }
}

export function isOutdated(thrown: unknown): boolean {
  return ['ufs_changed', 'ufs_not_found'].includes(toRingloadError(thrown).code);
}

export function unlessOutdated(thrown: unknown): undefined {
  if (isOutdated(thrown)) return undefined;
  throw thrown;
}
