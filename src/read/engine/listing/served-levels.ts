/**
 * Compares a page of the store with the loaded files. What the page contradicts enters the log of changes
 * (`checks/differences.ts`), so that reads get what the page shows.
 *
 * Where that does not happen, as under `freshness=immutable` or without a quorum, the page gets the size, version
 * and time that a read gets. A client that took the store's size for the loaded bytes would read a part of the
 * file, and notice nothing.
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { toRingloadError, type ErrorCode } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import type { StoreStates } from '../../../cache/evidence/store-states.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import {
  activeJobsAround,
  isTouchedByLoad,
  provedLoadOf,
} from '../../../cluster/state/records/loaded-paths.ts';
import { pathsUpwards } from '../../../cluster/state/rule-book.ts';
import { directoryIn, groupOf, isWithinLimit } from '../../../stores/browse.ts';
import { comparePaths } from '../../../stores/path.ts';
import { laterNamesOf } from '../../../versions/loads/later-names.ts';
import { cursorOf } from '../permitted-files.ts';
import type { BrowsedObject, BrowseRequest } from '../../../stores/under-store.ts';
import type { FilePage, NameLevel, ShownObject } from '../door.ts';
import type { LevelScan } from '../records/level-scan.ts';
import type { Disputed, SkippedMembers } from '../records/names.ts';
import type { RecordSearchOptions } from '../records/record-search.ts';
import { atLoadedCommit } from '../../../versions/loads/loaded-commit.ts';
import { isOwnFile } from '../../../stores/table.ts';
import type { FoundFile } from '../records/store-lookups.ts';
import {
  listWithoutSilent,
  recordsOfPage,
  type ListRecords,
  type PageRecords,
} from './page-records.ts';
import type { Differences, ListedPage } from '../checks/differences.ts';
import { hasSameBytes } from '../checks/store-evidence.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import type { Decision, FileFacts } from '../../../versions/decide.ts';

const FIND_MAX_COUNT = 16;
const DIRECTORY_MAX_COUNT = 10_000;
/** A read gets no version at all, so the store's stays in the listing. */
const UNREADABLE: readonly ErrorCode[] = ['ufs_not_found', 'ufs_corrupt', 'ufs_forbidden'];

export interface ServedLevelsOptions extends Pick<RecordSearchOptions, 'guest'> {
  readonly loaded: () => ClusterState;
  readonly differences: Pick<Differences, 'horizonAt' | 'inPage'>;
  readonly states: StoreStates;
  /** A client gets a page that contradicts a loaded file. */
  readonly onMixed: () => void;
  readonly list: ListRecords;
  /** Both as `FileFinder` has them. */
  readonly find: (path: string) => Promise<FoundFile>;
  readonly decisionOf: (path: string, record?: FileRecord, more?: FileFacts) => Decision;
}

type PageRequest = BrowseRequest & Pick<ListedPage, 'mount' | 'horizon' | 'askedMs'>;

export class ServedLevels {
  readonly #options: ServedLevelsOptions;
  /** By directory, whether it had any records. Later loads need not update it: the state has their paths. */
  readonly #hadRecords = new BoundedMap<string, boolean>(DIRECTORY_MAX_COUNT);

  constructor(options: ServedLevelsOptions) {
    this.#options = options;
  }

  /** The state lacks the paths that earlier releases have loaded, so the members are asked once for those. */
  async mayHaveLoaded(directory: string): Promise<boolean> {
    const state = this.#options.loaded();
    if (isTouchedByLoad(state, directory)) return true;
    const silent = new Set<PeerId>();
    for (const root of pathsUpwards(directory).reverse()) {
      let hadRecords = this.#hadRecords.use(root);
      if (hadRecords === undefined) {
        const { files, next, unanswered } = await listWithoutSilent(
          this.#options.list,
          { root, limit: 1 },
          silent,
        );
        hadRecords = files.length > 0 || next !== undefined;
        if (hadRecords || !unanswered) this.#hadRecords.set(root, hadRecords);
      }
      if (!hadRecords) return false;
    }
    return true;
  }

  async of(page: NameLevel, request: PageRequest): Promise<NameLevel> {
    const { loaded, guest, list, differences, decisionOf, onMixed } = this.#options;
    const isServed = (record: FileRecord): boolean =>
      !isOwnFile(record.path) && decisionOf(record.path, record) === 'serve';
    const isExpected = (record: FileRecord): boolean =>
      isServed(record) && record.path !== request.prefix && isWithinLimit(record, request);
    let found = await recordsOfPage({ list, isExpected }, page, request);
    const isLoading = guest && activeJobsAround(loaded(), directoryIn(request.prefix)).length > 0;
    if (isLoading && page.objects.some(({ path }) => !found.records.has(path)))
      found = await recordsOfPage({ list, isExpected, asksRing: true }, page, request);
    if (found.isRange) this.#noteUnrecorded(page, request);
    const isReplaced = (object: BrowsedObject): boolean => {
      const record = found.records.get(object.path);
      return !!record && !hasSameBytes(record, object) && isServed(record);
    };
    if (found.dropped.size === 0 && !page.objects.some(isReplaced))
      return this.#asRead(page, found);
    onMixed();
    for (const { path } of found.dropped.values())
      this.#options.states.noteAbsent(path, request.askedMs);
    for (const path of await differences.inPage({ ...request, page }, found)) {
      found.records.delete(path);
      found.disputed.delete(path);
    }
    return this.#asRead(page, found);
  }

  /** Without the store, a listing also has files without a record (`known-names.ts`). This page may contradict them. */
  #noteUnrecorded(page: NameLevel, request: PageRequest): void {
    const { loaded, states } = this.#options;
    const { prefix, after = '', askedMs, horizon } = request;
    const load = provedLoadOf(loaded(), directoryIn(prefix));
    const files = load ? laterNamesOf(load, loaded().changes).unrecorded : [];
    if (files.length === 0) return;
    const objects = new Map(page.objects.map((object) => [object.path, object]));
    const [groups, end] = [new Set(page.groups), page.done ? undefined : cursorOf(page)];
    for (const file of files) {
      if (!file.path.startsWith(prefix) || !isWithinLimit(file, request)) continue;
      const name = groupOf(file.path, request) ?? file.path;
      const isCovered = comparePaths(after, name) < 0 && comparePaths(name, end ?? name) <= 0;
      const object = objects.get(name);
      if (isCovered && !groups.has(name) && object?.version !== file.version)
        states.noteLookup(object ?? file.path, askedMs, horizon);
    }
  }

  /** The files that a read gets without the store. Those about which members differ are left out. */
  async loadedOnly(request: BrowseRequest): Promise<NameLevel> {
    const { list, decisionOf, guest } = this.#options;
    const { prefix, after, limit } = request;
    const disputed: Disputed = new Map();
    const { files, next, unanswered } = await listWithoutSilent(
      list,
      { root: directoryIn(prefix), after, limit },
      new Set(),
      disputed,
    );
    const isShown = (record: FileRecord): boolean =>
      record.path.startsWith(prefix) &&
      !disputed.has(record.path) &&
      isWithinLimit(record, request) &&
      (guest?.borrowed(record.path) ?? record).version === record.version &&
      decisionOf(record.path, record) === 'serve';
    const shown = files.filter(isShown);
    // A former home may have an outdated record, which only the silent member would dispute.
    const read = unanswered && (await this.#findAll(shown));
    const objects = shown.flatMap((record) => {
      const file = read?.get(record.path);
      return !read || file?.source === 'catalog' ? shownAs(file ?? record) : [];
    });
    return {
      objects,
      groups: [],
      done: next === undefined,
      ...(next !== undefined && { cursor: next }),
    };
  }

  /** The records of the members. Where those differ, the page has the one that a read gets. */
  async recordsAsRead(request: LevelScan, leftOut?: SkippedMembers): Promise<FilePage> {
    const disputed: Disputed = new Map();
    const page = await this.#options.list(request, leftOut, disputed);
    const read = await this.#findAll(
      page.files.filter(({ path }) => disputed.get(path) === 'differs'),
    );
    return { ...page, files: page.files.map((record) => read.get(record.path) ?? record) };
  }

  /** Leaves in `records` those with which the objects are read. */
  async #asRead(page: NameLevel, { records, disputed }: PageRecords): Promise<NameLevel> {
    const { loaded, guest, states } = this.#options;
    const differing = page.objects.filter((object) => {
      const { path } = object;
      const doubted = disputed.get(path);
      if (doubted === 'differs') return true;
      const borrowed = guest?.borrowed(path);
      const record = records.get(path) ?? borrowed;
      if (borrowed && borrowed.version !== record?.version) return true;
      if (record && states.hasLaterTime(record)) return true;
      if (record) return !(hasSameBytes(record, object) && record.mtimeMs === object.mtimeMs);
      // A read that confirms a doubted record has its time.
      if (doubted && hasSameBytes(doubted, object) && doubted.mtimeMs !== object.mtimeMs)
        return true;
      return atLoadedCommit(loaded(), path);
    });
    const read = await this.#findAll(differing);
    for (const { path } of differing) {
      const file = read.get(path);
      if (file?.source === 'catalog') records.set(path, file);
      else records.delete(path);
    }
    const objects = page.objects.map((object) => {
      const record = read.get(object.path) ?? records.get(object.path);
      return record ? shownAs(record, object) : object;
    });
    return { ...page, objects };
  }

  /** By path, the files of which a read gets a version. */
  async #findAll(files: readonly { readonly path: string }[]): Promise<Map<string, FoundFile>> {
    const found = new Map<string, FoundFile>();
    await forEachAtOnce(files, FIND_MAX_COUNT, async ({ path }) => {
      try {
        found.set(path, await this.#options.find(path));
      } catch (thrown) {
        if (!UNREADABLE.includes(toRingloadError(thrown).code)) throw thrown;
      }
    });
    return found;
  }
}

/** What else the store says of the object, such as its checksum, is only true of the store's version. */
export function shownAs(record: FileRecord, object?: BrowsedObject): ShownObject {
  const { path, sizeBytes, version, mtimeMs, loadedBy } = record;
  const { segmentSizeBytes, segmented, replicaCount, on } = record;
  return {
    path,
    sizeBytes,
    version,
    ...(object && hasSameBytes(record, object) && object),
    mtimeMs,
    ...(loadedBy && { loadedBy, segmentSizeBytes, segmented, replicaCount, ...(on && { on }) }),
  };
}
