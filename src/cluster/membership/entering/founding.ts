/**
 * Rules by which peers without a cluster found one together. Pure functions; `entrance.ts` asks the other
 * peers and acts. The new peer with the lowest id proposes a cluster, and founds it when `cluster.expect`
 * peers have agreed. That cannot make two clusters:
 *
 * - A peer agrees to one founding only, and stores its agreement before it responds.
 * - `expect` is a majority, so two groups of that size have a peer in common.
 * - If two peers propose at once, the one with the higher id agrees to the other proposal. That proposal
 *   then names it, so its followers know that their founding can never happen, and change over.
 */
import type { RingloadError } from '../../../base/errors.ts';
import type { ClusterId, PeerId } from '../../../base/ids.ts';

/** A cluster to be founded. */
export interface Founding {
  readonly clusterId: ClusterId;
  /** The only peer that may found this cluster. */
  readonly founder: PeerId;
}

export interface Proposal {
  readonly founding: Founding;
  /** Peers that have agreed to this founding. */
  readonly agreedBy: readonly PeerId[];
}

/**
 * The founding that a peer agrees to after a proposal. It has to be durable before the peer responds.
 *
 * A peer leaves a founding only when the founder has left it too, and thus never founds that cluster. A
 * founder leaves its own founding for that of a lower id.
 */
export function agreementAfter(
  self: PeerId,
  agreed: Founding | undefined,
  { founding, agreedBy }: Proposal,
): Founding {
  if (!agreed) return founding;
  const isFree =
    agreed.founder === self ? founding.founder < self : agreedBy.includes(agreed.founder);
  return isFree ? founding : agreed;
}

/** What a probe finds at one address. */
export type ProbeResult =
  | { readonly kind: 'self' }
  | { readonly kind: 'empty'; readonly id: PeerId; readonly agreed: Founding | undefined }
  | { readonly kind: 'member' }
  | { readonly kind: 'silent' }
  /** A peer that refuses this one until a person changes some setting. */
  | { readonly kind: 'refused'; readonly error: RingloadError };

export interface FoundingView {
  readonly self: PeerId;
  /** The founding that this peer has agreed to. */
  readonly agreed: Founding | undefined;
  /** Peers that found a cluster together, at least a majority of the addresses; 0: never. */
  readonly expect: number;
  /** One result for each address of the configuration that has been asked. */
  readonly probeResults: readonly ProbeResult[];
  /** Milliseconds for which enough empty peers have been seen. */
  readonly waitedMs: number;
}

/** Time that a peer leaves to each peer with a lower id to propose a founding. */
const PROPOSAL_DELAY_MS = 2000;

/** `propose`: agree to a founding of one's own. `found`: enough peers have agreed to it. */
export function nextStep(view: FoundingView): 'join' | 'propose' | 'found' | 'wait' {
  const { self, agreed, expect, probeResults, waitedMs } = view;
  if (probeResults.some(({ kind }) => kind === 'member')) return 'join';
  if (!canFound(view)) return 'wait';
  if (agreed) {
    const isMine = agreed.founder === self;
    return isMine && supportersOf(agreed, view).length >= expect ? 'found' : 'wait';
  }
  const seen = emptyPeers(view);
  const lowerCount = seen.filter((id) => id < self).length;
  return seen.length >= expect && waitedMs >= lowerCount * PROPOSAL_DELAY_MS ? 'propose' : 'wait';
}

/** Only peers that the configuration names found a cluster, so that any two majorities of them meet. */
function canFound({ expect, probeResults }: FoundingView): boolean {
  return expect > 0 && probeResults.some(({ kind }) => kind === 'self');
}

/** The empty peers that this peer sees, itself included. */
export function emptyPeers({
  self,
  probeResults,
}: Pick<FoundingView, 'self' | 'probeResults'>): PeerId[] {
  const ids = probeResults.map((result) => (result.kind === 'empty' ? result.id : self));
  return [...new Set([self, ...ids])];
}

/** Peers that have agreed to the founding of this peer, itself included. */
export function supportersOf(
  { clusterId }: Founding,
  { self, probeResults }: Pick<FoundingView, 'self' | 'probeResults'>,
): PeerId[] {
  const ids = probeResults.flatMap((result) =>
    result.kind === 'empty' && result.agreed?.clusterId === clusterId ? [result.id] : [],
  );
  return [...new Set([self, ...ids])];
}
