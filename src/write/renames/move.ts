/** What the attempts to rename a file and a directory share: the steps in the store, and their results. */
import type { Clock } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Rename } from '../../cluster/state/records/renames.ts';
import type { StoredWrite } from '../objects/kept-writes.ts';
import type { Over } from '../objects/writes.ts';
import { deleteVersion } from '../../stores/copy-object.ts';
import type { StoreWriter } from '../../stores/store-writer.ts';
import type { DescribedObject, UfsObject, UnderStore } from '../../stores/under-store.ts';
import type { WriteOrder } from '../changes/write-order.ts';
import type { LeftFile } from '../changes/write-results.ts';
import type { ByteWork, CopiedFile, CopyFacts } from './byte-work.ts';

/** Versions of one file whose copy is tried. */
export const COPY_MAX_COUNT = 3;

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
  /** Of the target of a file. */
  readonly over: Over;
  /** A target that exists ends the rename of a file for good. */
  readonly isExclusive?: boolean | undefined;
  /** Absent for a directory, and unless this peer has just opened the rename. */
  readonly checked: CheckedFile | undefined;
  /** The paths of the cached files below a directory, page by page. */
  readonly cachedBelow: (directory: string) => AsyncIterable<readonly string[]>;
  readonly writes: Pick<WriteOrder, 'begin'>;
  /** Whether the rename is still this attempt's at some time after the call. False without a quorum. */
  readonly confirm: () => Promise<boolean>;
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
  /** The store or the quorum has failed since the last request that has succeeded. */
  isStalled = false;
  readonly versions: NewVersion[] = [];
  /** Those that have arrived under their new names. */
  readonly files: StoredWrite[] = [];
  /** What the store has confirmed since the last notice began. */
  protected readonly left = new Map<string, LeftFile>();
  /** The paths that it has left as they were, if readers are to go on as before. */
  protected readonly untouched = new Set<string>();
  protected readonly rename: Rename;
  protected readonly parts: MoveParts;

  constructor(rename: Rename, parts: MoveParts) {
    this.rename = rename;
    this.parts = parts;
  }

  /** @param isFirst no earlier attempt has changed the store */
  abstract run(isFirst: boolean): Promise<void>;

  protected abstract ask<T>(request: (store: WritableStore) => Promise<T>): Promise<T>;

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
    const [path, { bytes, signal }] = [this.moved(file.path), this.parts];
    const etag = await this.ask(() => bytes.copy({ file, path, ...facts }, signal));
    this.arrived(file, etag);
    return etag;
  }

  /**
   * A peer that has stood still may have lost the rename, and equal bytes may have been written since.
   * @returns false if the store has another version
   */
  protected remove(file: Pick<UfsObject, 'path' | 'version'>): Promise<boolean> {
    return this.ask(async (store) => {
      await this.confirm();
      const isDeleted = await deleteVersion(store, file, this.parts.signal);
      if (isDeleted) this.left.set(file.path, null);
      return isDeleted;
    });
  }

  protected async noticed<T>(paths: readonly string[], change: () => Promise<T>): Promise<T> {
    const notice = await this.parts.writes.begin(paths, 'rename');
    this.left.clear();
    try {
      await this.confirm();
      return await change();
    } finally {
      await notice.end(this.left, this.untouched);
    }
  }

  protected arrived({ path, version, sizeBytes }: CopiedFile, etag: string): void {
    this.left.set(this.moved(path), { sizeBytes, etag });
    this.files.push({ path: this.moved(path), etag, content: { kind: 'copy', path, version } });
    if (etag !== `"${version}"`) this.versions.push({ path: this.moved(path), version, etag });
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
