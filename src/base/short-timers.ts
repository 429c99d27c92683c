/**
 * The short waits after which a peer turns to another source, or asks again. They follow from two
 * settings, so that they grow together where processes or networks stand still for longer.
 *
 * A wait that runs out costs a request, and never a wrong result. The times of leases are not here:
 * correctness rests on all peers having the same.
 */

/** The default of `liveness.peerPatienceMs` and `ufs.patienceMs`. */
export const DEFAULT_PATIENCE_MS = 2000;

export interface ShortTimers {
  /** The least and the most that another peer may be silent before a read takes another source. */
  readonly sourceMinMs: number;
  readonly sourceMaxMs: number;
  /** For a short range, which a peer has at hand in a few milliseconds. Then all sources are asked. */
  readonly shortRangeMs: number;
  /** For the record of one file of a batch, behind which the other files wait. */
  readonly findMs: number;
  /** For figures that are only displayed: an unreachable member must not delay the response. */
  readonly reportMs: number;
  /** A request to the store that gets nothing for so long goes on over another connection. */
  readonly silentRequestMs: number;
  /** For the probe of a store that has been silent for `silentRequestMs`. Then the store is away. */
  readonly probeMs: number;
  /** What a slow request has to gain by another connection. */
  readonly replacementGainMs: number;
  /** For the leader's word that this peer is current, before the voters are asked. */
  readonly leaderMs: number;
  /** For a majority of the voters, before this peer is cut off. */
  readonly majorityMs: number;
}

export function shortTimers({
  peerMs,
  storeMs = DEFAULT_PATIENCE_MS,
}: Readonly<{ peerMs: number; storeMs?: number }>): ShortTimers {
  const percent = (ms: number, share: number): number => Math.ceil((ms * share) / 100);
  return {
    sourceMinMs: peerMs,
    sourceMaxMs: percent(peerMs, 500),
    shortRangeMs: percent(peerMs, 15),
    findMs: percent(peerMs, 10),
    reportMs: percent(peerMs, 25),
    silentRequestMs: storeMs,
    probeMs: percent(storeMs, 300),
    replacementGainMs: percent(storeMs, 25),
    leaderMs: percent(peerMs, 5),
    majorityMs: peerMs,
  };
}

/** Of a part that is given none. */
export const DEFAULT_TIMERS = shortTimers({ peerMs: DEFAULT_PATIENCE_MS });
