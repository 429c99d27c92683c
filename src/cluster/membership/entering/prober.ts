/**
 * Probes the addresses at which a cluster may be, again and again, and describes what is missing.
 */
import { backoff, sleep, type Clock } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { jitter, type Random } from '../../../base/random.ts';
import { refusalOf, REFUSALS } from '../../refusal.ts';
import type { MemberCalls } from '../member-calls.ts';
import { emptyPeers, type Proposal, type ProbeResult, type FoundingView } from './founding.ts';

export interface ProberOptions {
  readonly calls: MemberCalls;
  /** `host:port` of this peer. */
  readonly ownAddress: string;
  readonly clock: Clock;
  readonly random: Random;
  /** What the other peers are asked to agree to. */
  readonly proposal: () => Proposal | null;
  /** Called after each probe. */
  readonly onProbe: () => void;
}

const PROBE_INTERVAL_MS = 250;
/** After {@link QUICK_PROBE_COUNT} probes of an address. */
const LATER_PROBE_INTERVAL_MS = 1000;
const QUICK_PROBE_COUNT = 40;
/** Once a member is found, probes only serve to find another one in case it fails. */
const PROBE_BESIDE_MEMBER_MAX_MS = 15_000;
const ADDRESS_MAX_COUNT = 200;

export class Prober {
  readonly #options: ProberOptions;
  readonly #watched = new Set<string>();
  readonly #probeResults = new Map<string, ProbeResult>();
  readonly #over = new AbortController();

  constructor(options: ProberOptions) {
    this.#options = options;
  }

  /** By address. */
  get probeResults(): ReadonlyMap<string, ProbeResult> {
    return this.#probeResults;
  }

  get hasSeenAll(): boolean {
    return this.#probeResults.size === this.#watched.size;
  }

  close(): void {
    this.#over.abort(new RingloadError('cancelled', 'this peer has entered a cluster'));
  }

  watch(address: string): void {
    if (this.#watched.has(address) || this.#watched.size >= ADDRESS_MAX_COUNT) return;
    this.#watched.add(address);
    void this.#keepProbing(address).catch(() => undefined);
  }

  async #keepProbing(address: string): Promise<never> {
    const { clock, random } = this.#options;
    let besideMemberCount = 0;
    for (let count = 1; ; count += 1) {
      this.#probeResults.set(address, await this.#probe(address));
      this.#options.onProbe();
      let delayMs = count < QUICK_PROBE_COUNT ? PROBE_INTERVAL_MS : LATER_PROBE_INTERVAL_MS;
      if ([...this.#probeResults.values()].some(({ kind }) => kind === 'member')) {
        const slowMs = backoff(
          ++besideMemberCount,
          LATER_PROBE_INTERVAL_MS,
          PROBE_BESIDE_MEMBER_MAX_MS,
        );
        delayMs = jitter(random, slowMs);
      }
      await sleep(clock, delayMs, this.#over.signal);
    }
  }

  async #probe(address: string): Promise<ProbeResult> {
    const { calls, ownAddress, proposal } = this.#options;
    // Why not only by its response: a host may be unable to connect to its own public address.
    if (address === ownAddress) return { kind: 'self' };
    try {
      const reply = await calls.meet.askAt(address, proposal());
      if (reply.isMember) return { kind: 'member' };
      return { kind: 'empty', id: reply.id, agreed: reply.agreed ?? undefined };
    } catch (thrown) {
      return probeResultOf(toRingloadError(thrown));
    }
  }
}

function probeResultOf(error: RingloadError): ProbeResult {
  const refusal = refusalOf(error);
  if (refusal === 'own_id') return { kind: 'self' };
  // A member that does not know the question is too old, which shows once this peer has a link to it.
  if (error.code === 'forbidden') return { kind: 'member' };
  return isLastingRefusal(error) ? { kind: 'refused', error } : { kind: 'silent' };
}

/** Whether the peer would refuse this one again. */
export function isLastingRefusal(error: RingloadError): boolean {
  const reason = refusalOf(error);
  return error.code === 'peer_refused' && (reason === undefined || REFUSALS[reason].lasting);
}

export interface WaitFacts {
  /** `host:port` of the member that did not admit this peer, and why. */
  readonly notAdmitted: string | undefined;
  /** `host:port` of this peer. */
  readonly ownAddress: string;
}

/** Says in one sentence why a peer without a cluster still waits. Pure. */
export function describeWait(
  view: FoundingView,
  probeResults: ReadonlyMap<string, ProbeResult>,
  { notAdmitted, ownAddress }: WaitFacts,
): string {
  const { self, agreed, expect } = view;
  const kinds = [...probeResults.values()].map(({ kind }) => kind);
  const missing = describeMissing(probeResults);
  if (kinds.includes('member')) return `not admitted yet by ${notAdmitted ?? 'the cluster'}`;
  if (agreed && agreed.founder !== self) {
    return `peer ${agreed.founder} is to found the cluster and has not done so yet${missing}. If that peer is lost for good, delete the data directories of all peers that wait for it`;
  }
  if (expect === 0) return `no address of peer.join leads to a member${missing}`;
  if (!kinds.includes('self')) {
    return `peer.join does not name this peer, ${ownAddress}, so it founds no cluster and waits for one${missing}`;
  }
  const count = emptyPeers(view).length;
  if (count >= expect)
    return `${String(count)} new peers are here, and are founding the cluster${missing}`;
  return `a new cluster needs ${String(expect)} new peers, ${String(count)} are here${missing}`;
}

function describeMissing(probeResults: ReadonlyMap<string, ProbeResult>): string {
  const addressesOf = (wanted: ProbeResult['kind']): string =>
    [...probeResults]
      .flatMap(([address, { kind }]) => (kind === wanted ? [address] : []))
      .join(', ');
  const groups = [
    ['no answer from', addressesOf('silent')],
    ['refused by', addressesOf('refused')],
  ] as const;
  return groups.map(([what, list]) => (list === '' ? '' : `; ${what} ${list}`)).join('');
}
