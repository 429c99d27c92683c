/** Which of two links between the same peers survives. */
import type { PeerId } from '../../../base/ids.ts';
import type { RemotePeer } from '../frames/wire.ts';
import type { RefusalReason } from '../../refusal.ts';

export interface LinkFacts {
  readonly remote: RemotePeer;
  readonly dialledBySelf: boolean;
  readonly dialNumber: number;
}

export type LinkChoice =
  /** The remote process restarted or lost the existing link: close the existing link. */
  | { readonly kind: 'replace'; readonly restarted: boolean }
  /** The candidate wins: the existing link only finishes its open requests. */
  | { readonly kind: 'switch' }
  /** The existing link wins. */
  | { readonly kind: 'keep' }
  | { readonly kind: 'refuse'; readonly reason: RefusalReason };

/**
 * Decides which link survives when two peers have two links to each other. Pure.
 *
 * Both peers see the same two links, perhaps in a different order, and must reach the same decision
 * without a message. These rules decide: a later start of a process wins over an earlier one; a
 * later dial by the same process wins over its earlier dials; otherwise the link dialled by the
 * peer with the smaller id wins.
 */
export function chooseLink(existing: LinkFacts, candidate: LinkFacts, self: PeerId): LinkChoice {
  const from = existing.remote;
  const to = candidate.remote;
  if (to.generation < from.generation) return { kind: 'refuse', reason: 'stale_generation' };
  if (to.generation > from.generation) return { kind: 'replace', restarted: true };
  if (to.instance !== from.instance) return { kind: 'refuse', reason: 'duplicate_id' };
  // Why: a peer does not dial while it has a link, so a later dial from the same side means that
  // the earlier link is lost. If an earlier dial arrives after a later one, the network delayed it
  // and its dialler has given it up.
  if (existing.dialledBySelf === candidate.dialledBySelf) {
    return candidate.dialNumber > existing.dialNumber
      ? { kind: 'replace', restarted: false }
      : { kind: 'refuse', reason: 'stale_dial' };
  }
  return isPreferred(candidate, self) ? { kind: 'switch' } : { kind: 'keep' };
}

function isPreferred(link: LinkFacts, self: PeerId): boolean {
  return link.dialledBySelf === self < link.remote.id;
}
