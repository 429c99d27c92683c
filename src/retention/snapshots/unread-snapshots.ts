/** Chooses the snapshot directories that a user should remove first when the caches lack room. Pure. */
import {
  UNREAD_DAYS,
  type LargestSnapshots,
  type SpareSnapshot,
  type UnreadSnapshots,
} from '../../base/model/reports/cache-room.ts';
import {
  isHeldOrTagged,
  snapshotJobs,
  type SnapshotRecord,
  type SnapshotSet,
  type SnapshotState,
  inOrderOfKeeping,
} from '../../cluster/state/snapshots/snapshot-record.ts';
import type { PeerUsage } from '../usage/read-book.ts';
import type { SnapshotParts } from './snapshot-parts.ts';

interface Choice {
  readonly wallMs: number;
  readonly isShown: (root: string) => boolean;
  /** Removing the snapshots of a pinned path makes no room, because the pin still protects their bytes. */
  readonly isPinned: (path: string) => boolean;
  /** @param one absent: all of them */
  readonly mayRemove: (set: SnapshotSet, one?: SnapshotRecord) => boolean;
}

const NAMED_MAX_COUNT = 5;
const DAY_MS = 86_400_000;

/**
 * The largest directories that nobody has read lately, and that nobody holds, loads, pins or has tagged. A
 * new directory that was never read may be waiting for its first job, so it comes after the others.
 * @param peers their usage must include the reads of all principals
 */
export function unreadSnapshotsOf(
  state: SnapshotState,
  peers: readonly Pick<PeerUsage, 'cached' | 'reads'>[],
  { wallMs, isShown, isPinned, mayRemove }: Choice,
): UnreadSnapshots[] {
  const sinceMs = wallMs - UNREAD_DAYS * DAY_MS;
  const sizes = sizesOf(state, peers, isPinned);
  const readTimes = new Map<SnapshotSet, number>();
  for (const { path, lastReadAtMs } of peers.flatMap(({ reads }) => reads)) {
    const set = setOfRow(state, path);
    if (set && lastReadAtMs) readTimes.set(set, Math.max(readTimes.get(set) ?? 0, lastReadAtMs));
  }
  const loaded = new Set(snapshotJobs(state).map(({ spec }) => spec.path));
  const isInUse = (set: SnapshotSet): boolean =>
    (readTimes.get(set) ?? 0) > sinceMs ||
    loaded.has(set.root) ||
    set.snapshots.some(isHeldOrTagged);
  const isNew = (set: SnapshotSet): number =>
    Number(!readTimes.has(set) && set.snapshots.every(({ createdAtMs }) => createdAtMs > sinceMs));
  return [...sizes]
    .filter(([set]) => !isInUse(set) && isShown(set.root))
    .sort(([a, aBytes], [b, bBytes]) => isNew(a) - isNew(b) || bBytes - aBytes)
    .slice(0, NAMED_MAX_COUNT)
    .map(([set, bytes]) => {
      const lastReadAtMs = readTimes.get(set);
      const loadedAtMs = inOrderOfKeeping(set)[0]?.createdAtMs ?? 0;
      return {
        path: set.root,
        bytes,
        loadedAtMs,
        ...(lastReadAtMs && { lastReadAtMs }),
        ...(!mayRemove(set) && { isOfOthers: true }),
      };
    });
}

/** The directory whose snapshots take the most room, whether it is in use or not. */
export function largestSnapshotsOf(
  state: SnapshotState,
  peers: readonly Pick<PeerUsage, 'cached'>[],
  { isShown, isPinned }: Choice,
): LargestSnapshots | undefined {
  const [largest] = [...sizesOf(state, peers, isPinned)]
    .filter(([set]) => isShown(set.root))
    .sort(([, a], [, b]) => b - a)
    .map(([set, bytes]) => ({ path: set.root, bytes }));
  return largest;
}

/** The earlier snapshot whose removal frees the most, among those that nobody holds or has tagged. */
export function spareSnapshotOf(
  { snapshots }: SnapshotState,
  parts: Pick<SnapshotParts, 'ownBytesOf'>,
  { isPinned, mayRemove }: Choice,
): SpareSnapshot | undefined {
  const spare = snapshots
    .values()
    .flatMap((set) =>
      set.snapshots
        .filter(
          (each) =>
            each.id !== set.current &&
            !isHeldOrTagged(each) &&
            mayRemove(set, each) &&
            !isPinned(set.root),
        )
        .map(({ id, space }) => ({ path: set.root, id, bytes: parts.ownBytesOf(space) })),
    );
  return spare.sort((a, b) => b.bytes - a.bytes)[0];
}

function setOfRow({ snapshots }: SnapshotState, path: string): SnapshotSet | undefined {
  return snapshots.at(path) ?? snapshots.covering(path)[0];
}

function sizesOf(
  state: SnapshotState,
  peers: readonly Pick<PeerUsage, 'cached'>[],
  isPinned: Choice['isPinned'],
): Map<SnapshotSet, number> {
  const sizes = new Map<SnapshotSet, number>();
  // A path below a root may have a row of its own.
  for (const { path, snapshotBytes } of peers.flatMap(({ cached }) => cached)) {
    const set = snapshotBytes > 0 && !isPinned(path) && setOfRow(state, path);
    if (set) sizes.set(set, (sizes.get(set) ?? 0) + snapshotBytes);
  }
  return sizes;
}
