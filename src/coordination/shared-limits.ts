/**
 * The limits that members share: the bandwidth of the cluster, and the messages with which the loads
 * of all peers give way to readers and to an overloaded store.
 */
import { repeat, type Clock, type Timer } from '../base/clock.ts';
import { RingloadError } from '../base/errors.ts';
import type { PeerId, Term } from '../base/ids.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { presentIds } from '../cluster/state/records/member.ts';
import type { Bandwidth } from '../transfer/limits/bandwidth.ts';
import type { DemandCount } from '../transfer/limits/demand-count.ts';
import {
  LEASE_DEADLINE_MS,
  LEASE_FORESIGHT_MS,
  LEASE_MS,
  LeaseBook,
  LeaseHolder,
  type Lease,
  type LeaseId,
  type LeaseRequest,
} from './lease-book.ts';
import type { Consensus } from '../raft/consensus.ts';
import type { PeerCalls } from './peer-calls.ts';

/** How often the rate is updated. Must not be longer than the delay that `LeaseBook` allows for. */
const CHECK_INTERVAL_MS = 200;
const RENEW_MS = 400;
/** A peer requests its used rate times this factor, so that its use can grow. */
const DEMAND_HEADROOM = 1.5;

export interface BandwidthLeaseOptions {
  readonly calls: PeerCalls;
  readonly consensus: Pick<Consensus, 'status'>;
  readonly state: () => ClusterState;
  readonly leader: () => PeerId | undefined;
  readonly bandwidth: Bandwidth;
  /** In bytes per second; 0: no limit. */
  readonly limits: { readonly bandwidthBps: number; readonly clusterBandwidthBps: number };
  readonly clock: Clock;
}

/**
 * Applies this peer's part of the cluster's bandwidth limit. Each peer requests a lease from the
 * leader a few times per second; the leader grants the leases. Inactive without
 * `ufs.clusterBandwidthBps`.
 */
export class BandwidthLeases {
  readonly #options: BandwidthLeaseOptions;
  readonly #holder: LeaseHolder;
  readonly #limitBps: number;
  readonly #ownBps: number;
  #book: { readonly book: LeaseBook; readonly term: Term } | undefined;
  #last: LeaseId | undefined;
  #present: { readonly of: unknown; readonly ids: readonly PeerId[] } | undefined;
  readonly #timer: Timer | undefined;
  #isAsking = false;
  #askedMs = -Infinity;
  #demandBps = 0;

  constructor(options: BandwidthLeaseOptions) {
    this.#options = options;
    const { bandwidthBps, clusterBandwidthBps } = options.limits;
    this.#limitBps = clusterBandwidthBps;
    this.#ownBps = bandwidthBps > 0 ? bandwidthBps : Infinity;
    this.#holder = new LeaseHolder(options.clock.nowMs(), LEASE_MS);
    if (clusterBandwidthBps === 0) return;
    options.calls.bandwidthLease.handle((request, from) => this.#grant(from, request));
    this.#check();
    this.#timer = repeat(options.clock, CHECK_INTERVAL_MS, () => this.#check());
  }

  close(): void {
    this.#timer?.cancel();
  }

  #check(): void {
    const { clock } = this.#options;
    this.#applyRate();
    if (!this.#isAsking && clock.nowMs() - this.#askedMs >= RENEW_MS) void this.#renew();
  }

  #rateBps(laterMs = 0): number {
    const shareBps = this.#limitBps / Math.max(1, this.#members().length);
    return this.#holder.rateAt(this.#options.clock.nowMs() + laterMs, shareBps);
  }

  #applyRate(): void {
    const shareBps = this.#rateBps();
    const setting = shareBps < this.#ownBps ? 'ufs.clusterBandwidthBps' : 'ufs.bandwidthBps';
    this.#options.bandwidth.setUfsRate(Math.min(this.#ownBps, shareBps), setting);
  }

  /** Requests a new lease. If there is no response, the current lease stays in force. */
  async #renew(): Promise<void> {
    const { clock, leader, calls } = this.#options;
    const asked = leader();
    const askedMs = clock.nowMs();
    if (asked === undefined) return;
    const request = this.#request(askedMs);
    this.#askedMs = askedMs;
    this.#isAsking = true;
    try {
      const lease = await calls.bandwidthLease.ask(asked, request);
      if (clock.nowMs() - askedMs > LEASE_DEADLINE_MS) return;
      this.#holder.take(lease, askedMs);
      this.#last = lease.id;
      this.#applyRate();
    } catch {
      // The next round asks again; until then `LeaseHolder` provides a safe rate.
    } finally {
      this.#isAsking = false;
    }
  }

  #request(nowMs: number): LeaseRequest {
    const { usedBytes, wasHeld } = this.#options.bandwidth.takeDemand();
    const seconds = Math.min(LEASE_MS, nowMs - this.#askedMs) / 1000;
    const usedBps = seconds > 0 ? (usedBytes / seconds) * DEMAND_HEADROOM : 0;
    // Why half of the last value: one quiet moment does not mean that the demand has ended.
    this.#demandBps = wasHeld ? this.#limitBps : Math.max(usedBps, this.#demandBps / 2);
    if (this.#demandBps < 1) this.#demandBps = 0;
    const demandBps = Math.min(this.#ownBps, this.#limitBps, this.#demandBps);
    const last = this.#last && { last: this.#last };
    const heldBps = this.#rateBps();
    const laterBps = this.#rateBps(LEASE_FORESIGHT_MS);
    return { demandBps, heldBps, unansweredBps: Math.max(heldBps, laterBps), ...last };
  }

  #grant(peer: PeerId, request: LeaseRequest): Lease {
    const { consensus, clock } = this.#options;
    const { role, term } = consensus.status();
    if (role !== 'leader')
      throw new RingloadError('not_leader', 'only the leader grants shares of the bandwidth');
    if (this.#book?.term !== term) {
      this.#book = { book: new LeaseBook(this.#limitBps, term, clock.nowMs()), term };
    }
    return this.#book.book.grant(peer, request, this.#members(), clock.nowMs());
  }

  #members(): readonly PeerId[] {
    const { members } = this.#options.state();
    if (this.#present?.of !== members) this.#present = { of: members, ids: presentIds(members) };
    return this.#present.ids;
  }
}

/** How long a message counts, and the least time between two: about what a miss takes. */
const REPORT_INTERVAL_MS = 100;

interface Parts {
  readonly self: PeerId;
  readonly calls: PeerCalls;
  readonly state: { readonly current: ClusterState };
}

/**
 * Peers on one host share its disk, line and processors. So they tell each other when a reader waits
 * for a fill, and their loads give way as for a reader of their own.
 */
export function shareDemands(
  demands: DemandCount,
  clock: Clock,
  { self, calls, state }: Parts,
): void {
  calls.readerWaits.handle(() => {
    clock.setTimer(REPORT_INTERVAL_MS, demands.beginElsewhere());
  });
  let reportedMs = -Infinity;
  demands.onBegin = () => {
    if (clock.nowMs() - reportedMs < REPORT_INTERVAL_MS) return;
    reportedMs = clock.nowMs();
    const { members } = state.current;
    const host = hostOf(members.get(self)?.address ?? '');
    for (const { id, address, state: memberState } of members.values()) {
      const isNear = id !== self && memberState === 'up' && hostOf(address) === host;
      if (isNear) calls.readerWaits.send(id, null);
    }
  };
}

function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':'));
}
