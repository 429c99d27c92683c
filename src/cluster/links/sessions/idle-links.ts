/**
 * Closes links that neither side keeps or uses, by agreement: the dialler offers it, and both sides then
 * drain the link. No request fails by that, and the peer stays reachable. A peer that does not know the
 * offer responds with an error, and the link stays.
 */
import type { PeerId } from '../../../base/ids.ts';
import type { LinkTable } from './link-table.ts';
import type { PeerSlot } from './peer-slot.ts';
import type { SessionContext } from './session-context.ts';

/** The response tells whether the other side agrees. */
export const IDLE_OFFER = 'link.idle';

/** Called once per ping interval. */
export function offerIdleLinks(links: LinkTable, { limits }: SessionContext, nowMs: number): void {
  const { idleAfterMs, deadAfterMs } = limits;
  for (const slot of links.dialled()) {
    const session = slot.current;
    if (!session || session.isBusy || !isUnused(slot, nowMs - idleAfterMs)) continue;
    // After a refusal the next offer comes a quarter of the idle time later.
    slot.lastUsedMs = nowMs - 0.75 * idleAfterMs;
    session.request(IDLE_OFFER, null, idleAfterMs + deadAfterMs).then(
      (agrees) => {
        if (agrees === true && slot.current === session) links.release(slot);
      },
      () => undefined,
    );
  }
}

/** The response to {@link IDLE_OFFER}. */
export function takeOffer(
  links: LinkTable,
  { clock, limits }: SessionContext,
  from: PeerId,
): boolean {
  const slot = links.get(from);
  if (!slot || !isUnused(slot, clock.nowMs() - limits.idleAfterMs)) return false;
  links.release(slot);
  return true;
}

/** Whether this peer has not needed its open link since then. */
function isUnused(slot: PeerSlot, sinceMs: number): boolean {
  if (slot.isKept || slot.isSuspected || slot.draining || slot.address === undefined) return false;
  return Math.max(slot.lastUsedMs, slot.current?.openedMs ?? Infinity) <= sinceMs;
}
