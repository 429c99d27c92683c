/** Compares listings of the store with the loaded files: what the store has replaced, added and dropped. */
import type { FileRecord } from '../../../cache/file-catalog.ts';
import {
  provedLoadOf,
  takesAllFiles,
  type LoadedState,
} from '../../../cluster/state/records/loaded-paths.ts';
import { directoryIn, isWithinLimit } from '../../../stores/browse.ts';
import { isAtOrBelow, mountOf } from '../../../stores/path.ts';
import { isOwnFile } from '../../../stores/table.ts';
import type {
  BrowsePage,
  BrowseRequest,
  UfsObject,
  UnderStores,
} from '../../../stores/under-store.ts';
import type { Decision } from '../../../versions/decide.ts';
import { firstNumberOf } from '../../../versions/record-order.ts';
import { cursorOf } from '../permitted-files.ts';
import type { LevelScan } from '../records/level-scan.ts';
import { isMarker } from '../records/markers.ts';
import { recordsOfPage, type ListRecords, type PageRecords } from './page-records.ts';
import { laterNamesOf } from '../../../versions/loads/later-names.ts';
import { isMarked } from '../../../cluster/state/records/changes.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';

const PAGE_MAX_COUNT = 1000;
/** So many directories without records are looked into, to see whether they have files. */
const GROUP_MAX_COUNT = 8;

export interface StoreChangesOptions {
  readonly stores: UnderStores;
  readonly loaded: () => ClusterState;
  readonly list: ListRecords;
  readonly browse: (mount: string, request: BrowseRequest) => Promise<BrowsePage>;
  /** As `FileFinder` has it. */
  readonly decisionOf: (path: string, record?: FileRecord) => Decision;
}

/** A whole listing, of any number of pages. */
export interface Scope extends Pick<BrowseRequest, 'prefix' | 'delimiter' | 'linksWithin'> {
  readonly mount: string;
}

/** Of one or more pages. Replaced and dropped files count only if a read gets their loaded version. */
export interface Changes {
  readonly pageCount: number;
  /** One such file each. */
  readonly replaced: string | undefined;
  readonly dropped: string | undefined;
  /** The store has a file that is not loaded, and that the load has not left out. */
  readonly hasAdded: boolean;
  /** Its groups without any record. */
  readonly newGroups: readonly string[];
  /** The store has no name at all. */
  readonly isEmpty: boolean;
  /** The pages may leave out names of the listing. */
  readonly isPartial: boolean;
  /** This peer is a guest that keeps all of the loaded files. */
  readonly isAtGuest: boolean;
  /** NaN if there may be further ones. */
  readonly recordCount: number;
  /** Members that were not heard. */
  readonly silentCount: number;
  /** Numbers of passes: the newest that has brought a file, and the oldest to see a replaced or dropped one last. */
  readonly broughtBy: number;
  readonly seenBy: number;
}

export function sumOf(a: Changes, b: Changes): Changes {
  const newGroups = [...new Set([...a.newGroups, ...b.newGroups])];
  return {
    pageCount: a.pageCount + b.pageCount,
    replaced: a.replaced ?? b.replaced,
    dropped: a.dropped ?? b.dropped,
    hasAdded: a.hasAdded || b.hasAdded,
    newGroups: newGroups.slice(0, GROUP_MAX_COUNT + 1),
    isEmpty: a.isEmpty && b.isEmpty,
    isPartial: a.isPartial || b.isPartial,
    isAtGuest: a.isAtGuest && b.isAtGuest,
    recordCount: a.recordCount + b.recordCount,
    silentCount: Math.max(a.silentCount, b.silentCount),
    broughtBy: Math.max(a.broughtBy, b.broughtBy),
    seenBy: Math.min(a.seenBy, b.seenBy),
  };
}

export class StoreChanges {
  readonly #options: StoreChangesOptions;

  constructor(options: StoreChangesOptions) {
    this.#options = options;
  }

  recordsOf(
    page: BrowsePage,
    request: Scope & BrowseRequest,
    fields?: Pick<LevelScan, 'asksRing'>,
  ): Promise<PageRecords> {
    const { list, stores } = this.#options;
    const isExpected = (record: FileRecord): boolean =>
      this.#keepsVersion(record) &&
      record.path !== request.prefix &&
      mountOf(record.path, stores.mounts) === request.mount &&
      isWithinLimit(record, request) &&
      !this.#wasGoneAtLoad(record);
    return recordsOfPage({ ...fields, list, isExpected }, page, request);
  }

  /** The loaded files of which the page has other bytes. */
  replacedIn({ objects }: BrowsePage, { records }: PageRecords): FileRecord[] {
    return objects.flatMap((object) => {
      const record = records.get(object.path);
      return record && !hasSameBytes(record, object) && this.#keepsVersion(record) ? record : [];
    });
  }

  ofPage(page: BrowsePage, found: PageRecords, { limit }: BrowseRequest): Changes {
    const { records } = found;
    const [replaced, dropped] = [this.replacedIn(page, found), [...found.dropped.values()]];
    const all = [...records.values(), ...dropped];
    const hasGroups = page.groups.length > 0 || hasDroppedGroup(found);
    return {
      pageCount: 1,
      replaced: replaced[0]?.path,
      dropped: dropped[0]?.path,
      hasAdded: page.objects.some((object) => !records.has(object.path) && this.#isAdded(object)),
      newGroups: page.groups.filter((group) => !records.has(group)),
      isEmpty: page.objects.every(isMarker) && page.groups.length === 0,
      isPartial: !found.isRange,
      isAtGuest: all.every(({ isGuestCopy }) => isGuestCopy),
      recordCount: hasGroups || dropped.length > limit ? NaN : all.length,
      silentCount: found.silent.size,
      broughtBy: Math.max(0, ...all.map(firstNumberOf)),
      seenBy: Math.min(...[...replaced, ...dropped].map(({ loadNumber = 0 }) => loadNumber)),
    };
  }

  /** The loaded path, if the page surely has a name that no load or write has brought, or lacks this file. */
  changedPathOf(
    page: BrowsePage,
    { records, silent }: PageRecords,
    lacking?: string,
  ): string | undefined {
    const state = this.#options.loaded();
    if (lacking !== undefined) return loadedPathOf(state, lacking);
    const others = silent.size > 0 ? [] : page.objects.filter(({ path }) => !records.has(path));
    const load = others[0] && provedLoadOf(state, directoryIn(others[0].path));
    if (!load?.proof.leftOut || load.proof.lastFree > 0) return undefined;
    const { written, directories } = laterNamesOf(load, state.changes);
    const isWritten = (path: string): boolean =>
      written.has(path) || directories.some((change) => isMarked(change, path));
    const added = others.find((object) => !isWritten(object.path) && this.#isAdded(object));
    return added && loadedPathOf(state, added.path);
  }

  /** Lists from the beginning, until the end or until `isEnough`. @throws ufs_* */
  async ofListing(
    { mount, ...level }: Scope,
    isEnough: (changes: Changes) => boolean,
  ): Promise<Changes> {
    let sum: Changes | undefined;
    for (let after: string | undefined; ;) {
      const request = { ...level, after, limit: PAGE_MAX_COUNT };
      const page = await this.#options.browse(mount, request);
      const changes = this.ofPage(page, await this.recordsOf(page, { ...request, mount }), request);
      sum = sum ? sumOf(sum, changes) : changes;
      if (page.done) return sum;
      if (sum.isPartial || isEnough(sum)) return { ...sum, isPartial: true };
      after = cursorOf(page);
    }
  }

  /** Whether the listing has gained files, also in its new groups. */
  async hasGained(scope: Scope, { hasAdded, newGroups }: Changes): Promise<boolean> {
    if (hasAdded || newGroups.length > GROUP_MAX_COUNT) return true;
    for (const prefix of newGroups) {
      const below = await this.ofListing({ ...scope, prefix, delimiter: '' }, () => true);
      if (below.hasAdded || below.isPartial) return true;
    }
    return false;
  }

  #keepsVersion(record: FileRecord): boolean {
    return !isOwnFile(record.path) && this.#options.decisionOf(record.path, record) === 'serve';
  }

  #isAdded(object: UfsObject): boolean {
    const { loaded, decisionOf } = this.#options;
    const { path } = object;
    if (isMarker(object) || isOwnFile(path) || decisionOf(path) === 'snapshot') return false;
    const leftOut = provedLoadOf(loaded(), directoryIn(path))?.proof.leftOut;
    return leftOut?.some((file) => file.path === path) !== true;
  }

  /** A pin or `keepDeleted` has kept the file through a load that has listed its directory without it. */
  #wasGoneAtLoad({ path, loadNumber = 0 }: FileRecord): boolean {
    const { loaded } = this.#options;
    const load = provedLoadOf(loaded(), path);
    // A run of 0.5.0 that has inherited files has left them their numbers.
    if (!load || !takesAllFiles(load) || load.proof.afterChange !== load.number) return false;
    return loadNumber < load.number;
  }
}

/** The directory whose last successful load has the file. */
export function loadedPathOf(state: LoadedState, file: string): string | undefined {
  const directory = directoryIn(file);
  return provedLoadOf(state, directory)?.paths.find((root) => isAtOrBelow(root, directory));
}

function hasDroppedGroup({ dropped }: PageRecords): boolean {
  return [...dropped].some(([name, { path }]) => name !== path);
}

export function hasSameBytes(record: FileRecord, object: UfsObject): boolean {
  return record.version === object.version && record.sizeBytes === object.sizeBytes;
}
