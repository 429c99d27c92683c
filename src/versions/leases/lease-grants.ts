/**
 * The leader's side of leases. It grants them, and commits groups of changes. It acknowledges a group to its
 * writer when each peer with a lease has applied the group, or that lease has run out.
 *
 * Grants are not in the log, so a new leader does not know who has a lease. A leader grants one only after a
 * majority has confirmed its term, so all leases of earlier leaders began before the last election. A new
 * leader therefore assumes, for the duration of one lease, that every member has one.
 */
import { sleep, within, type Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Call } from '../../base/calls/peer-call.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import type { ChangeGroup } from '../../cluster/state/records/changes.ts';
import type { Command } from '../../cluster/state/commands.ts';
import { LEASE_MS } from './read-lease.ts';
import { isLatestTerm, type Voters } from './voters.ts';

/** Leases are safe while no monotonic clock runs faster than another one by more than this share. */
export const DRIFT_MAX_SHARE = 0.1;
export const GRANT_MS = LEASE_MS * (1 + DRIFT_MAX_SHARE);
const RETRY_MS = 100;
/** A confirmation of the term costs a message to every voter, so renewals share one. */
const CONFIRM_PAUSE_MS = 250;
/**
 * A reader waits for a peer's first lease, so that request gets a confirmation of its own, unless this many
 * are under way.
 */
const CONFIRMING_MAX_COUNT = 16;

export interface LeaseGrantsOptions {
  readonly calls: {
    readonly changesAdd: Call<ChangeGroup>;
    readonly changesLease: Call<null, number>;
    readonly changesApplied: Call<number, boolean>;
  };
  readonly consensus: {
    status(): { readonly role: string; readonly term: number };
    readBarrier(deadlineMs: number): Promise<void>;
    onStatusChange(
      listener: (status: { readonly role: string; readonly term: number }) => void,
    ): unknown;
  };
  readonly proposer: { commitAsLeader(command: Command): Promise<void> };
  readonly changes: ChangesInForce;
  readonly voters: Voters;
  readonly members: () => readonly PeerId[];
  /** A slow member gets no lease, because every write would wait for it. It serves reads by asking the voters. */
  readonly isSlow: (member: PeerId) => boolean;
  readonly clock: Clock;
}

export class LeaseGrants {
  readonly #options: LeaseGrantsOptions;
  readonly #untilMs = new Map<PeerId, number>();
  /** Until this time, any member may still have a lease from an earlier leader. */
  #allUntilMs = -Infinity;
  /** The next shared confirmation of the term. Requests can join it until it begins. */
  #confirmation: Promise<void> | undefined;
  #confirmedMs = -Infinity;
  #confirmingCount = 0;
  /** The term in which this leader is known to have applied all that earlier leaders have committed. */
  #caughtUpTerm: number | undefined;

  constructor(options: LeaseGrantsOptions) {
    const { calls, consensus, changes, clock } = options;
    this.#options = options;
    const grantToAll = (): void => {
      this.#allUntilMs = clock.nowMs() + GRANT_MS;
    };
    // This peer may lead already.
    grantToAll();
    let ledTerm: number | undefined;
    consensus.onStatusChange(({ role, term }) => {
      if (role !== 'leader' || term === ledTerm) return;
      ledTerm = term;
      grantToAll();
    });
    calls.changesLease.handle(async (_, from) => {
      if (options.isSlow(from))
        throw new RingloadError('overloaded', 'a slow member gets no lease');
      const isRenewal = clock.nowMs() < (this.#untilMs.get(from) ?? -Infinity);
      const mayWait = isRenewal || this.#confirmingCount >= CONFIRMING_MAX_COUNT;
      // The holder counts its lease from before its request, so the leader can count from here. One write
      // then waits long enough for all leases of a peer that is cut off.
      this.#untilMs.set(from, clock.nowMs() + GRANT_MS);
      await (mayWait ? this.#confirmTogether() : this.#confirmTerm());
      return changes.log.revision;
    });
    calls.changesAdd.handle((group) => this.#order(group));
  }

  /** Resolves when a majority has confirmed, after this call, that this peer leads. */
  async #confirmTerm(): Promise<void> {
    const { calls, consensus, voters } = this.#options;
    const { role, term } = consensus.status();
    this.#confirmingCount += 1;
    try {
      if (term !== this.#caughtUpTerm) await consensus.readBarrier(calls.changesLease.deadlineMs);
      else if (role !== 'leader' || !(await isLatestTerm(voters, term)))
        throw new RingloadError('not_leader', 'no majority confirms that this peer leads');
      this.#caughtUpTerm = term;
    } finally {
      this.#confirmingCount -= 1;
    }
  }

  #confirmTogether(): Promise<void> {
    const { clock } = this.#options;
    const delayMs = Math.max(0, this.#confirmedMs + CONFIRM_PAUSE_MS - clock.nowMs());
    return (this.#confirmation ??= sleep(clock, delayMs).then(() => {
      this.#confirmation = undefined;
      this.#confirmedMs = clock.nowMs();
      return this.#confirmTerm();
    }));
  }

  async #order(group: ChangeGroup): Promise<void> {
    const { proposer, changes, members, clock } = this.#options;
    await proposer.commitAsLeader({ kind: 'changes.add', ...group });
    // A lease that is granted later begins only when its holder has applied this revision, so nobody waits
    // for it.
    const { revision } = changes.log;
    const nowMs = clock.nowMs();
    for (const [peer, untilMs] of this.#untilMs) if (untilMs <= nowMs) this.#untilMs.delete(peer);
    const holders = new Set([
      ...this.#untilMs.keys(),
      ...(nowMs < this.#allUntilMs ? members() : []),
    ]);
    await Promise.all([...holders].map((peer) => this.#untilApplied(peer, revision)));
  }

  async #untilApplied(peer: PeerId, revision: number): Promise<void> {
    const { calls, clock } = this.#options;
    const untilMs = Math.max(this.#allUntilMs, this.#untilMs.get(peer) ?? -Infinity);
    const leftMs = (): number => Math.max(0, untilMs - clock.nowMs());
    while (leftMs() > 0) {
      const asked = calls.changesApplied.askTogether(peer, revision).catch(() => false);
      if (await within(clock, Math.ceil(leftMs()), asked)) return;
      await sleep(clock, Math.min(RETRY_MS, Math.ceil(leftMs())));
    }
  }
}
