/**
 * Restores the missing and damaged copies of a group of segments: from other owners, else from any
 * other peer, else from the under store. First the first owners of all segments get their copies,
 * then the second owners, and so on. So the under store is read only once for all copies of a
 * segment.
 */
import { toRingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import { forEachAtOnce } from '../base/work-limit.ts';
import type { CheckedSegment } from './checked-segment.ts';
import type { VerifyNetwork, VerifyPlacement } from './verify-network.ts';

/** Maximum number of segments in one order. Small orders end soon, so the next one can start. */
const ORDER_MAX_COUNT = 8;
const ORDERS_AT_ONCE = 4;

interface Order {
  readonly owner: PeerId;
  readonly sources: readonly PeerId[];
  readonly segments: CheckedSegment[];
}

export class SegmentRestorer {
  readonly #network: VerifyNetwork;
  readonly #placement: VerifyPlacement;

  constructor(network: VerifyNetwork, placement: VerifyPlacement) {
    this.#network = network;
    this.#placement = placement;
  }

  async restore(segments: readonly CheckedSegment[], signal: AbortSignal): Promise<void> {
    for (const segment of segments) this.#giveUpOnTheRest(segment);
    const rankCount = Math.max(0, ...segments.map(({ owners }) => owners.length));
    for (let rank = 0; rank < rankCount; rank += 1) {
      await forEachAtOnce(this.#ordersFor(segments, rank), ORDERS_AT_ONCE, (order) => {
        signal.throwIfAborted();
        return this.#send(order);
      });
    }
  }

  /** Only a missing or damaged copy can be restored. Marks all others as not repaired. */
  #giveUpOnTheRest(segment: CheckedSegment): void {
    const sound = new Set(segment.soundOwners());
    for (const owner of segment.owners) {
      if (!sound.has(owner) && !segment.isLacking(owner))
        segment.repairs.set(owner, { repaired: 'no' });
    }
  }

  #ordersFor(segments: readonly CheckedSegment[], rank: number): Order[] {
    const orders: Order[] = [];
    for (const segment of segments) {
      const owner = segment.owners[rank];
      if (owner === undefined || !segment.isLacking(owner)) continue;
      const sources = this.#sourcesFor(segment, owner);
      const last = orders.findLast((order) => order.owner === owner);
      const fits =
        last !== undefined &&
        last.segments.length < ORDER_MAX_COUNT &&
        last.segments[0]?.record === segment.record &&
        last.sources.join(' ') === sources.join(' ');
      if (fits) last.segments.push(segment);
      else orders.push({ owner, sources, segments: [segment] });
    }
    return orders;
  }

  #sourcesFor(segment: CheckedSegment, owner: PeerId): readonly PeerId[] {
    const sound = segment.soundOwners();
    if (sound.length > 0) return sound;
    // After a ring change the segment may be on a peer that is not an owner.
    return this.#placement.members.filter(
      (peer) => peer !== owner && this.#placement.isReachable(peer),
    );
  }

  async #send({ owner, sources, segments }: Order): Promise<void> {
    const [first] = segments;
    if (!first) return;
    const indexes = segments.map(({ index }) => index);
    try {
      const order = { record: first.record, indexes, sources };
      const restored = await this.#network.restore(owner, order);
      segments.forEach((segment, position) => {
        const result = restored[position] ?? { error: 'no answer' };
        if ('error' in result) {
          segment.repairs.set(owner, { repaired: 'no', message: result.error });
          return;
        }
        const isFromUfs = result.from === 'ufs';
        segment.repairs.set(owner, { repaired: isFromUfs ? 'from-ufs' : 'from-peer' });
        segment.addRestored(result.lengthBytes, result.crc32c);
      });
    } catch (thrown) {
      const { message } = toRingloadError(thrown);
      for (const segment of segments) segment.repairs.set(owner, { repaired: 'no', message });
    }
  }
}
