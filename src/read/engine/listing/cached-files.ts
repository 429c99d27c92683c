/** Tells which files can be read without the store. */
import { gather } from '../../../base/calls/peer-call.ts';
import { groupBy } from '../../../base/collections/group-by.ts';
import type { ReadPlacement } from '../../../base/model/placement.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { segmentKeysOf } from '../../../cache/segment-cache.ts';
import type { SegmentNetwork } from '../sources/read-network.ts';

/** The paths of the files with a segment that no peer says it has. Peers are asked in the order of a read. */
export async function uncachedAmong(
  network: Pick<SegmentNetwork, 'holds'>,
  { self, members, ownersOf, isReachable }: ReadPlacement,
  records: readonly FileRecord[],
): Promise<ReadonlySet<string>> {
  const segments = records.flatMap((record) =>
    [...segmentKeysOf(record)].map((key) => {
      const owners = ownersOf({ ...key, segmented: record.segmented }, record.replicaCount);
      return { key, holders: [[self], owners, members] };
    }),
  );
  const missing = new Set(segments);
  for (const round of [0, 1, 2]) {
    const asked = groupBy([...missing], ({ holders }) => holders[round]?.filter(isReachable) ?? []);
    await gather([...asked.keys()], async (peer) => {
      const wanted = asked.get(peer) ?? [];
      const held = await network.holds(
        peer,
        wanted.map(({ key }) => key),
      );
      for (const [at, segment] of wanted.entries()) if (held[at]) missing.delete(segment);
    });
  }
  return new Set([...missing].map(({ key }) => key.path));
}
