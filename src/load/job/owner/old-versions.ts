/** Tells an owner whether a file that it loads is cached in another version, which readers still get. */
import type { PeerId } from '../../../base/ids.ts';
import {
  isCorrupt,
  isSameContent,
  type FileCatalog,
  type FileRecord,
} from '../../../cache/file-catalog.ts';
import type { Task } from '../protocol.ts';

export interface OldVersionsOptions {
  readonly catalog: FileCatalog;
  /** The record of a file at another peer. */
  readonly recordAt: (peer: PeerId, path: string) => Promise<FileRecord | undefined>;
  /** Whether readers get a loaded file without a question to the store. */
  readonly mayTrustCaches: (path: string) => boolean;
  /** Drops replaced versions. */
  readonly deadVersions: {
    /** Resolves when the other peers know what this catalogue has replaced. */
    reported(): Promise<void>;
    /** Resolves when the peers know that parts of any third version are dead. Never rejects. */
    loading(record: FileRecord, old?: FileRecord): Promise<void>;
    /** True if a segment was dropped. Never rejects. */
    makeRoom(): Promise<boolean>;
  };
}

export class OldVersions {
  readonly #options: OldVersionsOptions;

  constructor(options: OldVersionsOptions) {
    this.#options = options;
  }

  /**
   * Also reports the load of a version that has no record yet. A peer that has just become a home of
   * the file goes by the record of the task's source.
   */
  async isReplacedBy({ task, record }: { task: Task; record: FileRecord }): Promise<boolean> {
    const { catalog, recordAt, deadVersions } = this.#options;
    const source = task.fetcher ?? task.sources[0];
    const known =
      (await catalog.get(record.path)) ??
      (source && (await recordAt(source, record.path).catch(() => undefined)));
    if (known && isSameContent(known, record)) return false;
    await deadVersions.loading(record, known);
    return known !== undefined && !isCorrupt(known);
  }

  /** Whether readers get an older version than the damaged one, so that it needs no mark. */
  async hides({ path, version }: FileRecord): Promise<boolean> {
    if (!this.#options.mayTrustCaches(path)) return false;
    const known = await this.#options.catalog.get(path);
    return known !== undefined && !isCorrupt(known) && known.version !== version;
  }
}
