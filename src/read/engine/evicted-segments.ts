/** Asks owners why they lack segments of a file. */
import { gather } from '../../base/calls/peer-call.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import type { PeerId } from '../../base/ids.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { Eviction } from '../../cache/index/evictions.ts';
import { type SegmentKey, segmentKeyOf } from '../../cache/segment-cache.ts';
import type { FilePlacement, SegmentPlacement } from './door.ts';

export type EvictionsAt = (
  peer: PeerId,
  keys: readonly SegmentKey[],
) => Promise<readonly (Eviction | null)[]>;

/** Bounds the size of a request. */
const ASKED_MAX_COUNT = 1000;

/** Never rejects: a peer that fails knows no cause. */
export async function withEvictions(
  evictionsAt: EvictionsAt,
  record: FileRecord,
  { segments, unanswered }: Pick<FilePlacement, 'segments' | 'unanswered'>,
): Promise<readonly SegmentPlacement[]> {
  if ((record.loadedBy ?? record.snapshot) === undefined) return segments;
  const byOwner = groupBy(segments, ({ owners, residentOn }) =>
    owners.filter((peer) => !residentOn.includes(peer) && !unanswered.includes(peer)),
  );
  const { responses } = await gather([...byOwner.keys()], (peer) => {
    const asked = byOwner.get(peer)?.slice(0, ASKED_MAX_COUNT) ?? [];
    return evictionsAt(
      peer,
      asked.map(({ index }) => segmentKeyOf(record, index)),
    );
  });
  const found = [...responses].flatMap(([peer, all]) =>
    all.flatMap((it, at) => (it ? { ...it, peer, segment: byOwner.get(peer)?.[at] } : [])),
  );
  const bySegment = Map.groupBy(found, ({ segment }) => segment);
  return segments.map((segment) => {
    const evictions = bySegment
      .get(segment)
      ?.map(({ peer, cause, atMs }) => ({ peer, cause, atMs }));
    return evictions ? { ...segment, evictions } : segment;
  });
}
