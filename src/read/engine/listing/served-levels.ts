/**
 * Gives the loaded files in a page of the store the size, version and time that a read gets. A client that
 * took the store's size for the loaded bytes would read a part of the file, and notice nothing.
 *
 * The catalogues only tell which files differ from the store, or between members. What a read of such a file
 * gets is decided where it is decided for the read.
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { toRingloadError, type ErrorCode } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import {
  activeJobsAround,
  isTouchedByLoad,
  type LoadedState,
} from '../../../cluster/state/records/loaded-paths.ts';
import { pathsUpwards } from '../../../cluster/state/rule-book.ts';
import { directoryIn } from '../../../stores/browse.ts';
import { comparePaths, lastOf } from '../../../stores/path.ts';
import type { BrowsedObject, BrowseRequest } from '../../../stores/under-store.ts';
import type { FilePage, NameLevel, ShownObject } from '../door.ts';
import { justBefore, type LevelScan } from '../records/level-scan.ts';
import type { RecordSearchOptions } from '../records/record-search.ts';
import type { LeftOut } from '../records/names.ts';
import { atLoadedCommit } from '../../../versions/loads/loaded-commit.ts';
import type { LostVersions } from '../records/lost-versions.ts';
import { isOwnFile } from '../../../stores/table.ts';

const FIND_MAX_COUNT = 16;
const DIRECTORY_MAX_COUNT = 10_000;
/** A read gets no version at all, so the store's stays in the listing. */
const UNREADABLE: readonly ErrorCode[] = ['ufs_not_found', 'ufs_corrupt', 'ufs_forbidden'];

export interface ServedLevelsOptions extends Pick<RecordSearchOptions, 'guest'> {
  /** Absent: any file may be loaded. */
  readonly loaded?: () => LoadedState;
  /** The records of the whole cluster that hold. */
  readonly list: (
    request: LevelScan,
    leftOut: LeftOut,
    disputed?: Set<string>,
  ) => Promise<FilePage>;
  /** Absent: all members are reachable. */
  readonly othersAway?: LostVersions['othersAway'] | undefined;
  /** As for a read. */
  readonly find: (path: string) => Promise<FileRecord>;
}

export class ServedLevels {
  readonly #options: ServedLevelsOptions;
  /** By directory, whether it had any records. Later loads need not update it: the state has their paths. */
  readonly #hadRecords = new BoundedMap<string, boolean>(DIRECTORY_MAX_COUNT);

  constructor(options: ServedLevelsOptions) {
    this.#options = options;
  }

  /** The state lacks the paths that earlier releases have loaded, so the members are asked once for those. */
  async mayHaveLoaded(directory: string): Promise<boolean> {
    const state = this.#options.loaded?.();
    if (!state || isTouchedByLoad(state, directory)) return true;
    const silent = new Set<PeerId>();
    for (const root of pathsUpwards(directory).reverse()) {
      let hadRecords = this.#hadRecords.use(root);
      if (hadRecords === undefined) {
        const { files, next, unanswered } = await this.#list({ root, limit: 1 }, silent);
        hadRecords = files.length > 0 || next !== undefined;
        if (hadRecords || !unanswered) this.#hadRecords.set(root, hadRecords);
      }
      if (!hadRecords) return false;
    }
    return true;
  }

  async of(page: NameLevel, request: BrowseRequest): Promise<NameLevel> {
    const [disputed, silent] = [new Set<string>(), new Set<PeerId>()];
    let records = await this.#recordsOf(page, request, { disputed, silent });
    const state = this.#options.loaded?.();
    const isLoading =
      this.#options.guest &&
      state &&
      activeJobsAround(state, directoryIn(request.prefix)).length > 0;
    if (isLoading && page.objects.some(({ path }) => !records.has(path)))
      records = await this.#recordsOf(page, request, { disputed, silent }, { asksRing: true });
    const away = await this.#options.othersAway?.(
      page.objects.filter(({ path }) => !records.has(path) && !isOwnFile(path)),
      (peer) => silent.has(peer),
    );
    const differing = page.objects.filter((object) => {
      if (disputed.has(object.path)) return true;
      const borrowed = this.#options.guest?.borrowed(object.path);
      const record = records.get(object.path) ?? borrowed;
      if (borrowed && borrowed.version !== record?.version) return true;
      if (!record) return (state && atLoadedCommit(state, object.path)) ?? away?.has(object.path);
      return !(hasSameBytes(record, object) && record.mtimeMs === object.mtimeMs);
    });
    await forEachAtOnce(differing, FIND_MAX_COUNT, async ({ path }) => {
      try {
        records.set(path, await this.#options.find(path));
      } catch (thrown) {
        if (!UNREADABLE.includes(toRingloadError(thrown).code)) throw thrown;
        records.delete(path);
      }
    });
    const objects = page.objects.map((object) => {
      const record = records.get(object.path);
      return record ? shownAs(record, object) : object;
    });
    return { ...page, objects };
  }

  async #recordsOf(
    { objects, groups }: NameLevel,
    { prefix, delimiter }: BrowseRequest,
    { disputed, silent }: { disputed: Set<string>; silent: Set<PeerId> },
    fields: Pick<LevelScan, 'asksRing'> = {},
  ): Promise<Map<string, FileRecord>> {
    const scan = { ...fields, root: directoryIn(prefix), level: { prefix, delimiter } };
    const limit = objects.length + groups.length + 1;
    const records = new Map<string, FileRecord>();
    let next: string | undefined = '';
    for (const path of objects.map((object) => object.path).sort(comparePaths)) {
      while (next !== undefined && comparePaths(next, path) < 0) {
        const after = lastOf(next, justBefore(path));
        const page = await this.#list({ ...scan, after, limit }, silent, disputed);
        for (const record of page.files) records.set(record.path, record);
        ({ next } = page);
      }
    }
    return records;
  }

  /** Does without the members that fail, as a read does. */
  async #list(request: LevelScan, silent: Set<PeerId>, disputed?: Set<string>): Promise<FilePage> {
    for (;;) {
      const { size } = silent;
      try {
        return await this.#options.list(request, silent, disputed);
      } catch (thrown) {
        if (silent.size === size) throw thrown;
      }
    }
  }
}

function hasSameBytes(record: FileRecord, object: BrowsedObject): boolean {
  return record.version === object.version && record.sizeBytes === object.sizeBytes;
}

/** What else the store says of the object, such as its checksum, is only true of the store's version. */
function shownAs(record: FileRecord, object: BrowsedObject): ShownObject {
  const { path, sizeBytes, version, mtimeMs, loadedBy } = record;
  const { segmentSizeBytes, segmented, replicaCount, on } = record;
  return {
    path,
    sizeBytes,
    version,
    ...(hasSameBytes(record, object) && object),
    mtimeMs,
    ...(loadedBy && { loadedBy, segmentSizeBytes, segmented, replicaCount, ...(on && { on }) }),
  };
}
