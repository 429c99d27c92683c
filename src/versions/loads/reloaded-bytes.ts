/**
 * Drops the copies on this member that a load with `--reload` has outdated. A store can change a file and
 * keep its version, and a reload replaces only the copies of the present owners. So this member drops any
 * other copy if a member near it on the ring has other bytes for the segment. A needless drop only costs a
 * fetch.
 */
import { gather, type Call } from '../../base/calls/peer-call.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import { RingloadError } from '../../base/errors.ts';
import type { JobId, PeerId } from '../../base/ids.ts';
import { forEachAtOnce } from '../../base/limits/work-limit.ts';
import { peersNear } from '../../base/model/placement.ts';
import type { ResidentSegment, SegmentCache, SegmentKey } from '../../cache/segment-cache.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { reachOf } from '../../cluster/state/records/guests.ts';
import { RootSet } from '../../cluster/state/root-set.ts';
import type { RingView } from '../../cluster/membership/ring-view.ts';

const BATCH_MAX_COUNT = 1000;
/** How many peers are asked for a checksum. That covers the owners and their stand-ins. */
const NEAR_COUNT = 8;
const STORE_READ_COUNT = 16;

export interface Reload {
  readonly job: JobId;
  /** An empty text stands for all mounts. */
  readonly paths: readonly string[];
}

export interface ReloadedBytesOptions {
  readonly self: PeerId;
  readonly cache: Pick<SegmentCache, 'segments' | 'lookup' | 'drop'>;
  readonly sums: Call<readonly SegmentKey[], readonly (number | null)[]>;
  readonly ring: RingView;
  /** Decides a copy that no member has confirmed. Undefined, or absent: the copy stays. */
  readonly sumAtStore?: (segment: ResidentSegment) => Promise<number | undefined>;
  /** Called when copies were dropped, because repair may have counted on them. */
  readonly onDropped: () => void;
}

/** The reloads in the state that have a pass after this change number, the newest first. */
export function reloadsIn({ jobs }: Pick<ClusterState, 'jobs'>, after = -1): Reload[] {
  return [...jobs.values()]
    .filter(
      ({ spec, numbers }) => numbers && numbers.last > after && spec.reload && !spec.metadataOnly,
    )
    .sort((a, b) => (b.numbers?.last ?? 0) - (a.numbers?.last ?? 0))
    .map(({ id, spec }) => ({ job: id, paths: reachOf(spec) }));
}

/**
 * @param reloads the newest first. The segments that the newest reload of a path has stored are kept.
 * @param when `now` if the reload is just ending. A disk that is out of service then loses these paths when
 *   it returns.
 * @throws when a member or the store does not respond
 */
export async function dropOutdatedBytes(
  options: ReloadedBytesOptions,
  reloads: readonly Reload[],
  when: 'now' | 'later',
): Promise<void> {
  if (reloads.length === 0) return;
  const jobAt = (path: string): JobId | undefined =>
    reloads.find(({ paths }) => paths.includes('') || RootSet.of(paths).covers(path))?.job;
  const roots = reloads.flatMap(({ paths }) => paths);
  const segments = options.cache.segments(
    roots.includes('') ? undefined : roots,
    when === 'now' ? (path) => jobAt(path) !== undefined : undefined,
  );
  const batch: ResidentSegment[] = [];
  for await (const segment of segments) {
    const job = jobAt(segment.key.path);
    if (job === undefined || job === segment.loadedBy) continue;
    if (batch.push(segment) === BATCH_MAX_COUNT) await compare(options, batch.splice(0));
  }
  await compare(options, batch);
}

/** For one copy. @throws as {@link dropOutdatedBytes} */
export async function dropIfOutdated(
  options: ReloadedBytesOptions,
  key: SegmentKey,
): Promise<void> {
  const segment = await options.cache.lookup(key);
  if (segment) await compare(options, [segment]);
}

async function compare(
  options: ReloadedBytesOptions,
  segments: readonly ResidentSegment[],
): Promise<void> {
  const { self, sums, sumAtStore } = options;
  const placement = options.ring.readPlacement();
  const byPeer = groupBy(segments, ({ key: { path, index } }) => {
    const near = [true, false].flatMap((segmented) =>
      peersNear(placement, { path, index, segmented }, NEAR_COUNT),
    );
    return [...new Set(near)].filter((peer) => peer !== self && placement.isReachable(peer));
  });
  const unconfirmed = new Set(segments);
  const { responses, failed } = await gather([...byPeer.keys()], async (peer) => {
    const asked = byPeer.get(peer) ?? [];
    const keys = asked.map(({ key }) => key);
    const theirs = await sums.ask(peer, keys);
    for (const [at, segment] of asked.entries()) {
      const hasMissed = placement.missedReloadOf?.(segment.key.path).includes(peer);
      if (theirs[at] === segment.crc32c && !hasMissed) unconfirmed.delete(segment);
    }
    return asked.filter(({ crc32c }, at) => crc32c !== (theirs[at] ?? crc32c));
  });
  const outdated = new Set([...responses.values()].flat());
  await drop(options, [...outdated]);
  if (failed.length > 0)
    throw new RingloadError('peer_unreachable', `no checksums came from ${failed.join(', ')}`);
  if (!sumAtStore) return;
  await forEachAtOnce([...unconfirmed.difference(outdated)], STORE_READ_COUNT, async (segment) => {
    const { crc32c } = segment;
    if (crc32c !== ((await sumAtStore(segment)) ?? crc32c)) await drop(options, [segment]);
  });
}

async function drop(
  { cache, onDropped }: ReloadedBytesOptions,
  outdated: readonly ResidentSegment[],
): Promise<void> {
  await Promise.all(
    outdated.map(async ({ key, crc32c }) => {
      // A load may have replaced the copy meanwhile.
      if (((await cache.lookup(key))?.crc32c ?? crc32c) === crc32c) await cache.drop(key);
    }),
  );
  if (outdated.length > 0) onDropped();
}
