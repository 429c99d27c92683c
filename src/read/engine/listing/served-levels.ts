/**
 * Gives the loaded files in a page of the store the size, version and time that a read gets. A client that
 * took the store's size for the loaded bytes would read a part of the file, and notice nothing.
 *
 * The catalogues only tell which files differ from the store, or between members. What a read of such a file
 * gets is decided where it is decided for the read. `rewrites.ts` says whether the page also gets the loaded
 * files that the store has dropped.
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { toRingloadError, type ErrorCode } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import {
  activeJobsAround,
  isTouchedByLoad,
  provedLoadOf,
} from '../../../cluster/state/records/loaded-paths.ts';
import { pathsUpwards } from '../../../cluster/state/rule-book.ts';
import { directoryIn, groupOf, isWithinLimit } from '../../../stores/browse.ts';
import { comparePaths } from '../../../stores/path.ts';
import type { BrowsedObject, BrowseRequest } from '../../../stores/under-store.ts';
import type { FilePage, NameLevel, ShownObject } from '../door.ts';
import type { LevelScan } from '../records/level-scan.ts';
import type { Disputed, SkippedMembers } from '../records/names.ts';
import type { RecordSearchOptions } from '../records/record-search.ts';
import { atLoadedCommit } from '../../../versions/loads/loaded-commit.ts';
import { isOwnFile } from '../../../stores/table.ts';
import type { AbsentRecords } from '../records/absent-records.ts';
import type { FoundFile } from '../records/store-lookups.ts';
import { listWithoutSilent, type ListRecords, type PageRecords } from './page-records.ts';
import { Rewrites, type RewritesOptions } from './rewrites.ts';
import { hasSameBytes, type Scope, type StoreChanges } from './store-changes.ts';
import type { Decision, FileFacts } from '../../../versions/decide.ts';
import { isInOrder } from '../permitted-files.ts';

const FIND_MAX_COUNT = 16;
const DIRECTORY_MAX_COUNT = 10_000;
/** A read gets no version at all, so the store's stays in the listing. */
const UNREADABLE: readonly ErrorCode[] = ['ufs_not_found', 'ufs_corrupt', 'ufs_forbidden'];

export interface ServedLevelsOptions extends RewritesOptions, Pick<RecordSearchOptions, 'guest'> {
  readonly list: ListRecords;
  readonly absent: Pick<AbsentRecords, 'of' | 'damagedSince'>;
  /** Both as `FileFinder` has them. */
  readonly find: (path: string) => Promise<FoundFile>;
  readonly decisionOf: (path: string, record?: FileRecord, more?: FileFacts) => Decision;
  /** As `cached-files.ts` has it. */
  readonly uncachedAmong: (records: readonly FileRecord[]) => Promise<ReadonlySet<string>>;
}

export interface ServedLevel extends NameLevel {
  readonly isMixed?: true;
  readonly mixture?: object;
}

export class ServedLevels {
  readonly #options: ServedLevelsOptions;
  readonly #changes: StoreChanges;
  readonly #rewrites: Rewrites;
  /** By directory, whether it had any records. Later loads need not update it: the state has their paths. */
  readonly #hadRecords = new BoundedMap<string, boolean>(DIRECTORY_MAX_COUNT);

  constructor(options: ServedLevelsOptions, changes: StoreChanges) {
    this.#options = options;
    this.#changes = changes;
    this.#rewrites = new Rewrites(options, changes);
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

  /** Whether {@link of} may change a page without objects. */
  mayHaveDropped(directory: string): boolean {
    return provedLoadOf(this.#options.loaded(), directory) !== undefined;
  }

  async of(page: NameLevel, request: Scope & BrowseRequest): Promise<ServedLevel> {
    const { loaded, guest } = this.#options;
    let found = await this.#changes.recordsOf(page, request);
    const isLoading = guest && activeJobsAround(loaded(), directoryIn(request.prefix)).length > 0;
    if (isLoading && page.objects.some(({ path }) => !found.records.has(path)))
      found = await this.#changes.recordsOf(page, request, { asksRing: true });
    const level = await this.#asRead(page, found);
    const older = this.#changes.replacedIn(page, found);
    const [replaced] = older;
    const [dropped] = found.dropped.values();
    const asStored = (): ServedLevel => {
      const changedPath = this.#changes.changedPathOf(page, found, dropped?.path);
      return changedPath === undefined ? level : { ...level, changedPath };
    };
    if (!replaced && !dropped) return asStored();
    const mixture = { replaced: replaced?.path, dropped: dropped?.path };
    const { showsDropped, isMixed } = await this.#rewrites.judge(page, found, request);
    const shown = showsDropped ? await this.#withDropped(level, found, request) : asStored();
    // A read of a replaced file whose bytes are missing may bring the store's version.
    const isOfOneState =
      !isMixed && !shown.isMixed && (await this.#options.uncachedAmong(older)).size === 0;
    return isOfOneState ? shown : { ...shown, isMixed: true, mixture };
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
  async #asRead(page: NameLevel, { records, disputed, silent }: PageRecords): Promise<NameLevel> {
    const { loaded, guest, absent, decisionOf } = this.#options;
    const others = await absent.of(
      page.objects.filter(({ path }) => !records.has(path) && !isOwnFile(path)),
      (peer) => silent.has(peer),
    );
    const unsure = new Set<string>();
    for (const [path, { away }] of others)
      if (decisionOf(path, undefined, { away }) === 'unsure') unsure.add(path);
    const differing = page.objects.filter((object) => {
      const { path } = object;
      const doubted = disputed.get(path);
      if (doubted === 'differs') return true;
      const borrowed = guest?.borrowed(path);
      const record = records.get(path) ?? borrowed;
      if (borrowed && borrowed.version !== record?.version) return true;
      if (record) return !(hasSameBytes(record, object) && record.mtimeMs === object.mtimeMs);
      // A read that confirms a doubted record has its time.
      if (doubted && hasSameBytes(doubted, object) && doubted.mtimeMs !== object.mtimeMs)
        return true;
      const away = others.get(path)?.away ?? 'unknown';
      return away !== 'unknown' || atLoadedCommit(loaded(), path);
    });
    const read = await this.#findAll(differing);
    for (const { path } of differing) {
      const file = read.get(path);
      if (file?.source === 'catalog') records.set(path, file);
      else records.delete(path);
      if (file?.isUnsure) unsure.add(path);
      else unsure.delete(path);
    }
    const objects = page.objects.map((object) => {
      const record = read.get(object.path) ?? records.get(object.path);
      return record ? shownAs(record, object) : object;
    });
    return { ...page, objects, ...(unsure.size > 0 && { isUnsure: true }) };
  }

  /** The page is mixed if it has to do without one of the files. */
  async #withDropped(
    level: NameLevel,
    { dropped }: PageRecords,
    request: BrowseRequest,
  ): Promise<ServedLevel> {
    if (dropped.size === 0) return level;
    const stored = [...level.objects.map(({ path }) => path), ...level.groups];
    const names = [...stored, ...dropped.keys()].sort(comparePaths);
    const end = names.length > request.limit ? names[request.limit - 1] : undefined;
    // A store with an order of its own cannot go on behind one of these names.
    if (end !== undefined && (level.hasOwnOrder || !isInOrder(level, request)))
      return { ...level, isMixed: true };
    const fits = (name: string): boolean => comparePaths(name, end ?? name) <= 0;
    const isGroup = (name: string): boolean => groupOf(name, request) !== undefined;
    const files = [...dropped].flatMap(([name, file]) =>
      fits(name) && !isGroup(name) ? file : [],
    );
    const read = [...(await this.#findAll(files)).values()];
    const uncached = await this.#options.uncachedAmong(read);
    const readable = read.filter(({ path, source }) => source === 'catalog' && !uncached.has(path));
    const objects = [...level.objects, ...readable.map((file) => shownAs(file))];
    const groups = [...level.groups, ...[...dropped.keys()].filter(isGroup)];
    return {
      ...level,
      objects: objects
        .filter(({ path }) => fits(path))
        .sort((a, b) => comparePaths(a.path, b.path)),
      groups: groups.filter(fits).sort(comparePaths),
      ...(end !== undefined && { done: false, cursor: end }),
      ...(readable.length < files.length && { isMixed: true }),
    };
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
function shownAs(record: FileRecord, object?: BrowsedObject): ShownObject {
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
