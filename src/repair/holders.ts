/** Asks peers about their copies of many segments at once. Checks, verifications and repair all do it here. */
import { groupBy } from '../base/collections/group-by.ts';
import type { PeerId } from '../base/ids.ts';
import { segmentKeyOf } from '../cache/segment-cache.ts';
import type { RecordSegment, RepairNetwork } from './repair-network.ts';

export interface AskedSegment<Copy = boolean> extends RecordSegment {
  /** Of the peers that have responded. */
  readonly copies: Map<PeerId, Copy>;
}

/**
 * Asks all peers in parallel, each about the segments for which it has not responded yet.
 * @param ask resolves in the order of the segments; undefined is no response
 * @param failed gets the peers that fail. Those in it are not asked
 */
export async function askHolders<Copy, Segment extends AskedSegment<Copy>>(
  segments: readonly Segment[],
  peersOf: (segment: Segment) => readonly PeerId[],
  ask: (peer: PeerId, asked: readonly Segment[]) => Promise<readonly (Copy | undefined)[]>,
  failed = new Set<PeerId>(),
): Promise<ReadonlySet<PeerId>> {
  const byPeer = groupBy(segments, (it) =>
    peersOf(it).filter((peer) => !it.copies.has(peer) && !failed.has(peer)),
  );
  const asking = [...byPeer].map(async ([peer, asked]) => {
    const copies = await ask(peer, asked).catch(() => void failed.add(peer));
    copies?.forEach((copy, at) => copy !== undefined && asked[at]?.copies.set(peer, copy));
  });
  await Promise.all(asking);
  return failed;
}

/** The question whether a peer's index has the segments. */
export function isHeldAt(network: Pick<RepairNetwork, 'holds'>) {
  return (peer: PeerId, asked: readonly RecordSegment[]) =>
    network.holds(
      peer,
      asked.map(({ record, index }) => segmentKeyOf(record, index)),
    );
}

export function holdersIn({ copies }: AskedSegment): PeerId[] {
  return [...copies.keys()].filter((peer) => copies.get(peer));
}
