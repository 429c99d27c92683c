/**
 * What the attempts to rename a file and a directory share: the steps in the store, and their results.
 *
 * A rename moves only the versions that it saw before it was opened. No request leaves after a pause of this
 * peer, or after its client has left, unless the attempt has looked again. The client may have written since.
 */
import type { Clock } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Rename } from '../../cluster/state/records/renames.ts';
import type { StoredWrite } from '../objects/kept-writes.ts';
import { checkedSignal } from '../../stores/change-checks.ts';
import type { StoreWriter } from '../../stores/store-writer.ts';
import type { DescribedObject, UfsObject, UnderStore } from '../../stores/under-store.ts';
import type { ChangeQueue } from '../../versions/change-queue.ts';
import type { WriteLog } from '../write-log.ts';
import type { Pauses } from '../once/pauses.ts';
import type { Tree } from './listed-tree.ts';
import type { ByteWork, CopiedFile, CopyFacts } from './byte-work.ts';

export type WritableStore = UnderStore & { readonly writer: StoreWriter };

/** The source of the rename of a file, as the store has shown it. */
export interface CheckedFile {
  readonly file: CopiedFile;
  readonly described?: DescribedObject | undefined;
}

export interface MoveParts {
  /** Asked for each request, because the settings of a mount may change. */
  readonly store: () => WritableStore;
  readonly bytes: ByteWork;
  /** A target that exists ends the rename of a file for good. */
  readonly isExclusive?: boolean | undefined;
  /** The source as this peer saw it. Absent unless it has just opened the rename. */
  readonly checked: CheckedFile | Tree | undefined;
  /** Before that look, or else when the attempt has begun. */
  readonly sinceMs: number;
  readonly pauses: Pick<Pauses, 'requireNoneSince'>;
  /** The paths of the cached files below a directory, page by page. */
  readonly cachedBelow: (directory: string) => AsyncIterable<readonly string[]>;
  readonly writes: Pick<WriteLog, 'add'>;
  readonly queue: Pick<ChangeQueue, 'barrier'>;
  /** Whether the rename is still this attempt's at some time after the call. False without a quorum. */
  readonly confirm: () => Promise<boolean>;
  /** See `waiting-clients.ts`. */
  readonly clientWaits: () => Promise<boolean>;
  /** Adds hashes to the `copies` of the rename in the log. False without a quorum. */
  readonly recordCopies: (hashes: string) => Promise<boolean>;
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

export type Request<T> = (store: WritableStore) => Promise<T>;
export type Change<T> = (store: WritableStore, signal: AbortSignal) => Promise<T>;

export abstract class Move {
  /** The store or the quorum has failed since the last request that has succeeded. */
  isStalled = false;
  readonly versions: NewVersion[] = [];
  /** Those that have arrived under their new names. */
  readonly files: StoredWrite[] = [];
  protected readonly rename: Rename;
  protected readonly parts: MoveParts;

  constructor(rename: Rename, parts: MoveParts) {
    this.rename = rename;
    this.parts = parts;
  }

  abstract run(): Promise<void>;

  protected abstract ask<T>(request: Request<T>): Promise<T>;

  /** The signal for a change that is about to be sent. */
  protected abstract changeSignal(): Promise<AbortSignal>;

  protected change<T>(change: Change<T>): Promise<T> {
    return this.ask(async (store) => change(store, await this.changeSignal()));
  }

  /**
   * For changes that rely on what was true at that time. After a pause they fail with `cancelled`.
   * @param needsClient so they do after the client has left
   */
  protected signalSince(sinceMs: number, needsClient: boolean): AbortSignal {
    const { pauses, clientWaits, signal } = this.parts;
    const check = async (): Promise<void> => {
      if (needsClient && !(await clientWaits())) throw interrupted('its client has stopped asking');
      await pauses.requireNoneSince(sinceMs).catch(() => {
        throw interrupted('its peer has stood still');
      });
    };
    return checkedSignal(check, signal);
  }

  /** Resolves if this attempt may touch the store. */
  protected abstract confirm(): Promise<void>;

  /** Undefined: the store has no such file. */
  protected stat(path: string): Promise<UfsObject | undefined> {
    return this.ask((store) => store.stat(path, this.parts.signal)).catch(unlessOutdated);
  }

  /**
   * @returns the ETag of the copy
   * @throws ufs_changed, ufs_not_found if one of the names has something else
   */
  protected async copy(file: CopiedFile, facts: CopyFacts = {}): Promise<string> {
    const [path, { bytes }] = [this.moved(file.path), this.parts];
    const etag = await this.change((_, signal) => bytes.copy({ file, path, ...facts }, signal));
    this.arrived(file, etag);
    return etag;
  }

  /** Makes the change, and then tells the log of its paths, also if it has failed. */
  protected async noticed<T>(paths: readonly string[], change: () => Promise<T>): Promise<T> {
    await this.confirm();
    try {
      return await change();
    } finally {
      await this.parts.writes.add(paths, 'rename');
    }
  }

  protected arrived({ path, version }: CopiedFile, etag: string): void {
    this.files.push({ path: this.moved(path), etag, content: { kind: 'copy', path, version } });
    if (etag !== `"${version}"`) this.versions.push({ path: this.moved(path), version, etag });
  }

  protected moved(path: string): string {
    return this.rename.target + path.slice(this.rename.source.length);
  }
}

export function interrupted(reason: string): RingloadError {
  return new RingloadError('cancelled', `the rename was given up, and needs a new id: ${reason}`);
}

export function isOutdated(thrown: unknown): boolean {
  return ['ufs_changed', 'ufs_not_found'].includes(toRingloadError(thrown).code);
}

export function unlessOutdated(thrown: unknown): undefined {
  if (isOutdated(thrown)) return undefined;
  throw thrown;
}
