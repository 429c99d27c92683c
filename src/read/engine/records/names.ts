/**
 * The pages of names that the main thread gives to listings, because they need its state: the catalogue,
 * the links to other peers, and the stores. They are the same for all principals and doors.
 */
import type { Clock } from '../../../base/clock.ts';
import type { PeerId } from '../../../base/ids.ts';
import { WorkLimit } from '../../../base/limits/work-limit.ts';
import { isCorrupt, type FileCatalog, type FileRecord } from '../../../cache/file-catalog.ts';
import { browseStore } from '../../../stores/browse.ts';
import { comparePaths, isAtOrBelow } from '../../../stores/path.ts';
import type { BrowsePage, BrowseRequest, UnderStores } from '../../../stores/under-store.ts';
import type { FilePage, NameLevel, NameSource } from '../door.ts';
import type { ReadNetwork } from '../sources/read-network.ts';
import type { ReadPlacement } from '../../../base/model/placement.ts';
import { LevelFilter, scanLevel, type LevelScan } from './level-scan.ts';
import type { Standing } from '../../../cluster/state/records/changes.ts';

/** Most files of one page. A peer sends no more than these, so a larger page would have gaps. */
const LIST_MAX_COUNT = 1000;
/** Pages of stores that are requested at once; others wait. Each costs about 1 MB of memory. */
const BROWSE_MAX_COUNT = 16;

export interface BrowserOptions {
  readonly stores: UnderStores;
  readonly clock: Clock;
  /** The names of loaded directories. Absent: a listing fails while its store is unreachable. */
  readonly names?: {
    /** What `ask` gives, or `known` if the store is unreachable and all names at `path` are known. */
    orKnown<T>(
      place: { readonly mount: string; readonly path: string },
      ask: () => Promise<T>,
      known: () => Promise<T>,
    ): Promise<T>;
    /** What `read` gives, if the members that respond know all names at `path` until it has ended. */
    ifKnown<T>(path: string, read: () => Promise<T>): Promise<T | undefined>;
    orMissing<T>(path: string, find: () => Promise<T>): Promise<T>;
    browse(request: BrowseRequest): Promise<BrowsePage>;
  };
  /** The page of the mount's store as JSON, from another thread. Undefined: this thread has to ask. */
  readonly inThread?: (mount: string, request: BrowseRequest) => Promise<string> | undefined;
}

/** Gives pages of a store, and those of the cached names while it is unreachable. */
export function storeBrowser(options: BrowserOptions): NameSource['browse'] {
  const { stores, clock, names, inThread } = options;
  const limit = new WorkLimit(clock, { runningMaxCount: BROWSE_MAX_COUNT });
  return async ({ mount: given, needsStore = false, by, ...request }) => {
    const path = request.prefix.slice(0, request.prefix.lastIndexOf('/'));
    const store = stores.storeOf(given ?? path);
    const mount =
      given ??
      stores.mounts
        .filter((each) => isAtOrBelow(each, path))
        .reduce((inner, each) => (each.length > inner.length ? each : inner));
    const ask = async (): Promise<NameLevel | string> =>
      inThread?.(mount, request) ?? browseStore(store, request);
    if (!names || needsStore) return limit.run(ask, by);
    const known = async (): Promise<NameLevel> => ({
      ...(await names.browse(request)),
      isCached: true,
    });
    return limit.run(() => names.orKnown({ mount, path }, ask, known), by);
  };
}

export interface ListParts {
  readonly catalog: Pick<FileCatalog, 'scan'>;
  readonly network: ReadNetwork;
  readonly placement: () => ReadPlacement;
  readonly changes?: { standingOf(record: FileRecord): Standing };
  /** The record in force among those of several peers. Absent: any. */
  readonly newestOf?: (records: readonly FileRecord[]) => FileRecord | undefined;
}

/** Members that a listing leaves out, as it does unreachable ones. */
export interface LeftOut {
  has(peer: PeerId): boolean;
  /** The member has not responded. The page fails, when all members have responded or failed. */
  add(peer: PeerId): void;
}

/** Cached files of the cluster at or below `root`, in order of UTF-8 bytes, 1,000 at most. */
export async function listFiles(
  { network, catalog, changes, newestOf, placement: placementNow }: ListParts,
  asked: LevelScan,
  leftOut?: LeftOut,
): Promise<FilePage> {
  const placement = placementNow();
  const { members, self } = placement;
  const limit = Math.min(LIST_MAX_COUNT, asked.limit);
  const request = { ...asked, limit };
  const asks = (peer: PeerId): boolean =>
    peer === self || (placement.isReachable(peer) && leftOut?.has(peer) !== true);
  const unanswered = members.filter((peer) => !asks(peer));
  const scanAt = (peer: PeerId): Promise<readonly FileRecord[]> =>
    network.listAt(peer, request).catch((thrown: unknown) => {
      leftOut?.add(peer);
      throw thrown;
    });
  const scans = members
    .filter(asks)
    .map((peer) => (peer === self ? scanLevel(catalog, request) : scanAt(peer)));
  if (leftOut) await Promise.allSettled(scans);
  const pages = await Promise.all(scans);
  const byPath = new Map<string, FileRecord>();
  for (const record of pages.flat()) {
    if ((changes?.standingOf(record) ?? 'holds') !== 'holds' || isCorrupt(record)) continue;
    const known = byPath.get(record.path);
    const newest = known && known.version !== record.version ? newestOf?.([known, record]) : record;
    byPath.set(record.path, newest ?? record);
  }
  // A full page may have freed records. What its peer has behind it is not known yet.
  const [end] = pages.flatMap((page) => page[limit - 1]?.path ?? []).sort(comparePaths);
  const sorted = [...byPath.values()]
    .filter(({ path }) => end === undefined || comparePaths(path, end) <= 0)
    .sort((a, b) => comparePaths(a.path, b.path));
  const merged = asked.level ? sorted.filter(new LevelFilter(asked.level).keeps) : sorted;
  const files = merged.slice(0, limit);
  const next = merged.length > limit ? files.at(-1)?.path : end;
  return {
    files,
    ...(next !== undefined && { next }),
    ...(unanswered.length > 0 && { unanswered }),
  };
}
