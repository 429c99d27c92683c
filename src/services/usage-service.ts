/** Who uses the caches: what all peers hold and have served, by path and by owner. See docs/access.md#teams. */
import { asLoader, mayUse, type Principal } from '../read/rights/principal.ts';
import { groupBy } from '../base/collections/group-by.ts';
import type { LimitsOf } from '../base/model/principal-limits.ts';
import {
  NO_READS,
  sumOfReads,
  type PeerUsage,
  type ReadBook,
} from '../retention/usage/read-book.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { type JobFailure, rootsOf } from '../cluster/state/records/job-record.ts';
import { keptItems, sumOfBytes } from '../cluster/state/kept-bytes.ts';
import { presentIds } from '../cluster/state/records/member.ts';
import { activeJobsOf, schedulesOf } from '../cluster/state/apply/owner-limits.ts';
import { pathsUpwards, type RuleBook } from '../cluster/state/rule-book.ts';
import {
  currentOf,
  type SnapshotRecord,
  type SnapshotSet,
  isPublished,
} from '../cluster/state/snapshots/snapshot-record.ts';
import type { OwnerUsage, PathUsage, Usage } from '../contract/schemas/usage.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';
import { isProved, provedLoadOf } from '../cluster/state/records/loaded-paths.ts';
import { unprotectedAt } from '../cluster/state/narrow-pins.ts';
import type { CacheRoomFigures } from '../base/model/reports/cache-room.ts';
import type { Clock } from '../base/clock.ts';
import { SharedResults } from '../base/collections/shared-results.ts';
import type { ReadDates } from '../retention/usage/read-dates.ts';
import { SnapshotParts } from '../retention/snapshots/snapshot-parts.ts';
import { ownerOf } from '../cluster/state/snapshots/directory-owners.ts';
import { isPrincipal } from '../cluster/state/shares.ts';
import type { SnapshotStatus } from '../contract/values.ts';
import {
  largestSnapshotsOf,
  spareSnapshotOf,
  unreadSnapshotsOf,
} from '../retention/snapshots/unread-snapshots.ts';
import { MORE_CAPACITY } from '../findings/check.ts';
import { loadRemedyOf, type LackingLoad } from '../findings/room-checks.ts';

export interface UsageServiceOptions extends Pick<ClusterParts, 'calls' | 'state'> {
  readonly reads: Pick<ReadBook, 'lookups' | 'paths' | 'collect'>;
  readonly dates: Pick<ReadDates, 'withBook'>;
  readonly room: () => CacheRoomFigures;
  readonly clock: Clock;
  readonly cached: () => Promise<PeerUsage['cached']>;
  readonly rules: () => RuleBook;
  readonly principals: () => readonly Principal[];
  readonly limitsOf: LimitsOf;
}

/** The status of a failed load is asked for again and again. */
const ROOM_KEPT_MS = 5000;

export class UsageService {
  readonly #options: UsageServiceOptions;
  readonly #gathered: SharedResults<PeerUsage[]>;
  readonly #parts: SharedResults<SnapshotParts>;

  constructor(options: UsageServiceOptions) {
    this.#options = options;
    const { calls, cached, reads, dates, room, clock } = options;
    this.#gathered = new SharedResults(clock, 1);
    this.#parts = new SharedResults(clock, 1);
    calls.usage.handle(async () => {
      const [bytes] = await Promise.all([cached(), reads.collect()]);
      return { cached: bytes, reads: dates.withBook(), room: room(), lookups: reads.lookups() };
    });
  }

  /** The room of the caches, and the unread snapshots that the viewer may see. Some seconds old at most. */
  async room(viewer: Principal): Promise<Pick<Usage, 'room' | 'unread'>> {
    return this.#room(await this.#recentUsage(), viewer);
  }

  /** For a load that has lacked room. Undefined unless snapshots take some, or the load is too large anyway. */
  async roomRemedy(
    viewer: Principal,
    load: LackingLoad,
    failure: JobFailure,
  ): Promise<string | undefined> {
    if (failure.exceedsCapacity === true) return MORE_CAPACITY;
    const { state } = this.#options;
    const [results, parts] = await Promise.all([
      this.#recentUsage(),
      this.#parts.get(String(state.current.lastSnapshot), ROOM_KEPT_MS, () =>
        SnapshotParts.ask(this.#options, null),
      ),
    ]);
    const choice = this.#choice(viewer);
    const largest = largestSnapshotsOf(state.current, results, choice);
    const spare = spareSnapshotOf(state.current, parts, choice);
    return loadRemedyOf(this.#room(results, viewer), { largest, spare }, load);
  }

  /** Adds what the removal of each snapshot would free, if all members that are not down respond. */
  async withFrees(listed: readonly SnapshotStatus[]): Promise<readonly SnapshotStatus[]> {
    const { snapshots } = this.#options.state.current;
    const recordsOf = (root: string): readonly SnapshotRecord[] =>
      snapshots.get(root)?.snapshots ?? [];
    const spacesOf = (root: string): string[] => recordsOf(root).map(({ space }) => space);
    const roots = [...new Set(listed.map(({ root }) => root))];
    if (roots.length === 0) return listed;
    const parts = await SnapshotParts.ask(
      this.#options,
      roots.length > 1 ? null : roots.flatMap(spacesOf),
    );
    const rules = this.#options.rules();
    return listed.map((each) => {
      const { root, id, current } = each;
      const { space } = recordsOf(root).find((record) => record.id === id) ?? {};
      if (space === undefined || !parts.isWhole) return each;
      const bytes = current ? parts.unitedBytesOf(spacesOf(root)) : parts.ownBytesOf(space);
      const earlier = current && { earlierBytes: bytes - parts.unitedBytesOf([space]) };
      return {
        ...each,
        frees: { bytes, ...earlier, ...(rules.pinsAnyOf(root) && { isAtMost: true }) },
      };
    });
  }

  /**
   * An admin sees all principals, any other principal itself. The last read of a path is that of any principal,
   * because people remove data by it.
   * @param limit of the rows of paths
   */
  async view(viewer: Principal, limit = Infinity): Promise<Usage> {
    const { calls, state, principals } = this.#options;
    const { members } = state.current;
    const { responses, failed } = await calls.usage.askAll(presentIds(members), null);
    const isShown = (name: string): boolean => viewer.role === 'admin' || name === viewer.name;
    const results = [...responses.values()];
    const cached = results.flatMap((response) => response.cached);
    const allReads = results.flatMap((each) => each.reads);
    const reads = allReads.filter(({ principal }) => isShown(principal));
    const lookups = results.flatMap((response) => response.lookups);
    const readTimes = readTimesOf(allReads);
    const paths = this.#paths({ cached, reads, lookups }, isShown)
      .filter(({ path }) => mayUse(viewer, path))
      .map((row) => {
        const lastReadAtMs = readTimes.get(row.path);
        return { ...row, ...(lastReadAtMs && { lastReadAtMs }) };
      });
    const byReader = Map.groupBy(reads, ({ principal }) => principal);
    const named = [...principals().map(({ name }) => name), ...paths.flatMap((p) => p.owner ?? [])];
    const owners = [...new Set([...named, ...byReader.keys()])].filter(isShown).map((name) => ({
      ...this.#owner(name, paths, viewer),
      ...(byReader.get(name) ?? []).reduce(sumOfReads, NO_READS),
    }));
    paths.sort((a, b) => b.cachedBytes - a.cachedBytes || a.path.localeCompare(b.path));
    return {
      ...this.#room(results, viewer),
      ...(viewer.role !== 'admin' && { readsOf: viewer.name }),
      ...(viewer.paths && { isPartial: true }),
      sparedBytes: reads.reduce((sum, { hitBytes }) => sum + hitBytes, 0),
      paths: paths.slice(0, limit),
      owners: owners.sort((a, b) => b.cachedBytes - a.cachedBytes || a.name.localeCompare(b.name)),
      unanswered: failed.map((peer) => members.get(peer)?.address ?? peer),
    };
  }

  #recentUsage(): Promise<readonly PeerUsage[]> {
    const { calls, state } = this.#options;
    const { members, lastSnapshot } = state.current;
    return this.#gathered.get(String(lastSnapshot), ROOM_KEPT_MS, async () => [
      ...(await calls.usage.askAll(presentIds(members), null)).responses.values(),
    ]);
  }

  #room(results: readonly PeerUsage[], viewer: Principal): Pick<Usage, 'room' | 'unread'> {
    const unread = unreadSnapshotsOf(this.#options.state.current, results, this.#choice(viewer));
    const room = roomOf(results);
    return { ...(room && { room }), unread };
  }

  #choice(viewer: Principal) {
    const rules = this.#options.rules();
    return {
      wallMs: this.#options.clock.wallMs(),
      isShown: (root: string): boolean => mayUse(viewer, root),
      isPinned: (path: string): boolean => rules.effective(path).pinned === true,
      mayRemove: (set: SnapshotSet, one?: SnapshotRecord): boolean => {
        if (!mayUse(asLoader(viewer), set.root)) return false;
        if (viewer.role === 'admin') return true;
        const owners = one ? [] : [ownerOf(this.#options.state.current, set)].filter(isPrincipal);
        const makers = (one ? [one] : set.snapshots).map(({ madeBy }) => madeBy);
        return [...owners, ...makers].every((name) => name === viewer.name);
      },
    };
  }

  /** A row for each path that has bytes, reads, a pin or a quota. */
  #paths(
    { cached, reads, lookups }: Omit<PeerUsage, 'room'>,
    isShown: (name: string) => boolean,
  ): PathUsage[] {
    const { state, principals, reads: book } = this.#options;
    const rules = this.#options.rules();
    // A path under which a peer has counted may have lost its name since.
    const rowOf = ({ path }: { readonly path: string }): string[] => [book.paths.of(`${path}/`)];
    const [bytesAt, readsAt] = [groupBy(cached, rowOf), groupBy(reads, rowOf)];
    const lookupsAt = groupBy(lookups, rowOf);
    const pinsAt = Map.groupBy(state.current.pins, ({ path }) => path);
    const owners = [ownersOfPaths(state.current), soleLoadersOf(principals())];
    const ruled = rules.rules.filter((rule) => rule.pinned ?? rule.quotaBytes ?? rule.keepUntilMs);
    // The time of a read long ago makes no row by itself.
    const counted = reads.filter(({ hits, misses }) => hits + misses > 0).flatMap(rowOf);
    const all = new Set([...bytesAt.keys(), ...counted, ...ruled.map(({ path }) => path)]);
    all.delete('');
    return [...all].map((path) => {
      const parts = bytesAt.get(path) ?? [];
      const cachedBytes = sumOfBytes(parts);
      const snapshotBytes = parts.reduce((sum, part) => sum + part.snapshotBytes, 0);
      const upwards = [path, ...pathsUpwards(path)];
      const [owner] = owners.flatMap((byPath) => upwards.flatMap((at) => byPath.get(at) ?? []));
      const quota = rules.quotasOf(path).find((each) => each.path === path);
      const storeLookups = lookupsAt.get(path)?.reduce((sum, { count }) => sum + count, 0);
      const pinnedBytes = Math.max(
        snapshotBytes,
        Math.min(cachedBytes, mostPinnedAt(state.current, path)),
      );
      return {
        path,
        ...(owner !== undefined && isShown(owner) && { owner }),
        cachedBytes,
        pinnedBytes: rules.effective(path).pinned === true ? pinnedBytes : snapshotBytes,
        ...(readsAt.get(path) ?? []).reduce(sumOfReads, NO_READS),
        ...(storeLookups !== undefined && { storeLookups }),
        ...(quota && { quotaBytes: quota.quotaBytes }),
        pins: (pinsAt.get(path) ?? [])
          .filter((pin) => pin.owner !== '' && isShown(pin.owner))
          .map(({ owner, untilMs, isLifted = false }) => ({
            owner,
            ...(untilMs !== undefined && { untilMs }),
            lifted: isLifted,
          })),
      };
    });
  }

  #owner(name: string, paths: readonly PathUsage[], viewer: Principal): OwnerUsage {
    const state = this.#options.state.current;
    const limits = this.#options.limitsOf(name);
    const own = paths.filter(({ owner }) => owner === name);
    const kept = limits?.maxKept === undefined ? undefined : keptItems(state, name);
    return {
      name,
      cachedBytes: own.reduce((sum, { cachedBytes }) => sum + cachedBytes, 0),
      pinnedBytes: own.reduce((sum, { pinnedBytes }) => sum + pinnedBytes, 0),
      ...NO_READS,
      jobs: activeJobsOf(state, name).length,
      schedules: schedulesOf(state, name).length,
      ...(kept && {
        keptBytes: sumOfBytes(kept),
        kept: kept.filter(({ path }) => name === viewer.name || mayUse(viewer, path)),
      }),
      ...limits,
    };
  }
}

/** By path: the last read at or below it. */
function readTimesOf(reads: PeerUsage['reads']): Map<string, number> {
  const times = new Map<string, number>();
  for (const { path, lastReadAtMs = 0 } of reads)
    for (const each of [path, ...pathsUpwards(path)])
      times.set(each, Math.max(times.get(each) ?? 0, lastReadAtMs));
  return times;
}

/** Undefined unless all have told of theirs. */
function roomOf(results: readonly PeerUsage[]): Usage['room'] {
  const rooms = results.map(({ room }) => room);
  if (rooms.length === 0) return undefined;
  const sumOf = (of: (room: CacheRoomFigures) => number): number =>
    rooms.reduce((sum, room) => sum + of(room), 0);
  const shares = rooms.map((it) => Math.min(1, it.protectedBytes / Math.max(1, it.capacityBytes)));
  const rows = results.flatMap(({ cached }) => cached);
  return {
    capacityBytes: sumOf((it) => it.capacityBytes),
    usedBytes: sumOf((it) => it.usedBytes),
    protectedBytes: sumOf((it) => it.protectedBytes),
    snapshotBytes: rows.reduce((sum, { snapshotBytes }) => sum + snapshotBytes, 0),
    freeBytes: sumOf((it) => Math.max(0, it.capacityBytes - it.protectedBytes)),
    fullestPercent: Math.floor(100 * Math.max(...shares)),
  };
}

/** An upper bound. Only a narrowed pin protects less than what is cached. */
function mostPinnedAt(state: ClusterState, path: string): number {
  const others = unprotectedAt(state, path);
  if (!others) return Infinity;
  const own = state.pins.filter((pin) => pin.path === path).map(({ bytes }) => bytes);
  if (own.length > 0) return Math.max(...own);
  return others.ids.some((id) => id === provedLoadOf(state, path)?.jobId) ? 0 : Infinity;
}

/** By path: who alone may load it. That counts only where nobody has loaded the path, or a directory above it. */
function soleLoadersOf(principals: readonly Principal[]): Map<string, string> {
  const granted = [...groupBy(principals.map(asLoader), ({ paths = [] }) => paths)];
  return new Map(
    granted.flatMap(([path, [first, second]]) => (first && !second ? [[path, first.name]] : [])),
  );
}

/** By path: who has pinned it; else who has its snapshot, its schedule, or its newest load. */
function ownersOfPaths(state: ClusterState): Map<string, string> {
  const loads = [...state.jobs.values(), ...state.schedules.values()].map(({ spec }) => spec);
  const weakestFirst: (readonly [path: string, owner: string | undefined])[] = [
    ...(state.loadedPaths ?? [])
      .filter(isProved)
      .flatMap(({ paths, owner }) => paths.map((root) => [root, owner] as const)),
    ...loads.flatMap((spec) => rootsOf(spec).map((root) => [root, spec.owner] as const)),
    ...state.snapshots
      .values()
      .filter(isPublished)
      .map((set) => [set.root, currentOf(set).madeBy] as const),
    ...state.pins.toReversed().map(({ path, owner }) => [path, owner] as const),
  ];
  return new Map(weakestFirst.flatMap(([path, owner]) => (owner ? [[path, owner]] : [])));
}
