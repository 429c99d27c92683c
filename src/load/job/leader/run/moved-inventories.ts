/**
 * Proves the copies of a pass whose owners have changed. The leader knows the sum of one copy of all segments
 * and records. A peer counts an item once, so if the inventories of all owners add up to R times that sum,
 * R of them hold every item. Each selected peer has to hold one whole copy, and counts in the total only with
 * what it owns by the ring.
 */
import type { PeerId } from '../../../../base/ids.ts';
import type { ExpectedInventory } from '../../../../cluster/state/records/job-record.ts';
import type { InventoryReply } from '../../protocol.ts';
import { InventorySum } from '../progress/counters.ts';

/** `surplus`: some peer may hold a copy too many. `lacking`: a copy is missing. */
export function judgeMoved(
  replies: ReadonlyMap<PeerId, InventoryReply>,
  whole: ExpectedInventory,
  replicaCount: number,
): 'proved' | 'surplus' | 'lacking' {
  const total = new InventorySum();
  const differences = [total];
  for (const reply of replies.values()) {
    const held = sumOfReply(reply);
    total.addAll(held);
    if (!reply.beyondRing) continue;
    total.subtract(reply.beyondRing);
    held.subtract(whole);
    differences.push(held);
  }
  for (let copy = 0; copy < replicaCount; copy += 1) total.subtract(whole);
  const sums = differences.map((sum) => sum.toJSON());
  if (sums.some(({ segmentCount, recordCount }) => segmentCount < 0 || recordCount < 0))
    return 'lacking';
  const isZero = ({ segmentCount, recordCount, digest, recordDigest }: (typeof sums)[number]) =>
    segmentCount === 0 && recordCount === 0 && /^0+$/.test(digest + recordDigest);
  return sums.every(isZero) ? 'proved' : 'surplus';
}

/** The inventory without the spare copies, if the peer was asked for what it holds beyond the ring. */
export function withoutSpares({ beyondRing, ...reply }: InventoryReply): InventoryReply {
  const sum = sumOfReply(reply);
  if (beyondRing) sum.subtract(beyondRing);
  const { recordCount, recordDigest: digest, ...inventory } = sum.toJSON();
  return { ...reply, inventory, records: { recordCount, digest } };
}

/** The inventories of the peers that hold anything, for the certificate. */
export function certifiedOf(
  replies: ReadonlyMap<PeerId, InventoryReply>,
): Record<PeerId, ExpectedInventory> {
  const sums = [...replies].map(([peer, reply]) => [peer, sumOfReply(reply).toJSON()] as const);
  return Object.fromEntries(sums.filter(([, sum]) => sum.segmentCount + sum.recordCount > 0));
}

function sumOfReply({ inventory, records }: InventoryReply): InventorySum {
  return new InventorySum({
    ...inventory,
    ...(records && { recordCount: records.recordCount, recordDigest: records.digest }),
  });
}
