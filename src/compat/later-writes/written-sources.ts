/**
 * Where a listing learns about the files that were written on top of a snapshot: from the store, and while that
 * is away from the caches and from what it has confirmed to the writes.
 */
import { withTimeout } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { FileRecord, ScanRequest } from '../../cache/file-catalog.ts';
import { snapshotSetAt } from '../../cluster/state/snapshots/snapshot-record.ts';
import { isUnreachable } from '../../stores/reach.ts';
import type { UfsObject } from '../../stores/under-store.ts';
import type { LevelRequest } from '../../read/engine/door.ts';
import type { FileReaderOptions } from '../../read/engine/file-reader.ts';
import type {
  PlainFiles,
  WrittenListing,
  WrittenReader,
} from '../../read/snapshots/later-writes.ts';
import type { LoggedWrites } from './snapshot-writes.ts';
import { PAGE_MAX_COUNT, WrittenFiles, type WrittenSource } from './written-files.ts';

export class WrittenSources implements WrittenReader {
  readonly #writes: LoggedWrites;
  readonly #options: FileReaderOptions;
  readonly #files: PlainFiles;

  constructor(writes: LoggedWrites, options: FileReaderOptions, files: PlainFiles) {
    this.#writes = writes;
    this.#options = options;
    this.#files = files;
  }

  readonly #inCaches: WrittenSource = {
    find: async (path) => {
      const { files } = await this.#files.listRecords({ root: path, limit: 1 });
      return files.find((file) => file.path === path);
    },
    list: async (request) => {
      const { files, next } = await this.#files.listRecords(request);
      return { items: files, end: next };
    },
  };

  isDeleted(path: string): boolean {
    return this.#leftAt(path) === null;
  }

  listing({
    isLoadedOnly,
    needsStore,
  }: Pick<LevelRequest, 'isLoadedOnly' | 'needsStore'>): WrittenListing {
    const atStore: WrittenSource = {
      find: (path) => (needsStore ? this.#find(path) : this.#findOrRecall(path)),
      list: (request) => this.#list(request),
    };
    return new WrittenFiles(this.#writes, isLoadedOnly ? this.#inCaches : atStore);
  }

  /** As `LoggedWrites` has it, for a file in a snapshot directory whose freshness allows that. */
  #leftAt(path: string): UfsObject | null | undefined {
    const mayTell = snapshotSetAt(this.#options.loaded(), path) && this.#files.mayTrustCaches(path);
    return mayTell ? this.#writes.leftAt(path) : undefined;
  }

  #find(path: string): Promise<FileRecord | undefined> {
    return this.#files.find(path).catch((thrown: unknown) => {
      if (toRingloadError(thrown).code === 'ufs_not_found') return undefined;
      throw thrown;
    });
  }

  async #findOrRecall(path: string): Promise<FileRecord | undefined> {
    const recall = async (left: UfsObject | null): Promise<FileRecord | undefined> =>
      // A load may have brought a later version than that of the write.
      (await this.#inCaches.find(path)) ?? (left ? this.#files.fileOf(left) : undefined);
    const known = (await this.#options.reach.isAway(path)) ? this.#leftAt(path) : undefined;
    if (known !== undefined) return recall(known);
    return this.#find(path).catch((thrown: unknown) => {
      const left = isUnreachable(thrown) ? this.#leftAt(path) : undefined;
      if (left === undefined) throw thrown;
      return recall(left);
    });
  }

  async #list({ root, after, limit }: ScanRequest): ReturnType<WrittenSource['list']> {
    const { stores, reach, renames, clock, statTimeoutMs } = this.#options;
    const from = after !== undefined && { after, isGuess: true };
    const request = { root, limit: Math.min(limit, PAGE_MAX_COUNT), ...from };
    const list = () =>
      withTimeout(clock, statTimeoutMs, (signal) => stores.storeOf(root).list(request, signal));
    const page = await renames.browse({ prefix: `${root}/`, delimiter: '', limit }, () =>
      reach.ask(root, list, () => Promise.resolve(undefined)),
    );
    if (page.hasOwnOrder) return undefined;
    const items = page.objects.map((object) => this.#files.fileOf(object));
    return { items, end: page.done ? undefined : page.cursor };
  }
}
