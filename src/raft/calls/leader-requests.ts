/**
 * Requests to the leader besides commands: a change of the membership and a transfer of leadership, of
 * which at most one each is open, and read barriers.
 */
import { RingloadError } from '../../base/errors.ts';
import type { LogIndex, RaftId } from '../../base/ids.ts';
import { quorumOf } from '../../base/model/quorum.ts';
import type { MembershipChange } from '../consensus.ts';
import {
  checkMembershipChange,
  isSatisfied,
  votersAfter,
  type MembershipView,
} from '../membership.ts';
import type { RaftCore } from '../raft-core.ts';
import { PendingCall, deadlineExceeded, leadershipLost, notLeader } from './pending-call.ts';

type RequestCore = Pick<
  RaftCore,
  | 'hasPendingConfiguration'
  | 'heartbeat'
  | 'leaderId'
  | 'proposeConfiguration'
  | 'transferLeadership'
  | 'transferTarget'
>;

/** The driver's view of the members. The match index is computed only when it is needed. */
export type RequestView = Omit<MembershipView, 'matchIndex'> & {
  readonly matchIndex: () => ReadonlyMap<RaftId, LogIndex>;
};

interface OpenChange {
  readonly change: MembershipChange;
  readonly context: string;
  readonly call: PendingCall<undefined>;
  /** The members that have sent something since the leader has asked them all. Absent: it has not asked. */
  heard?: Set<RaftId>;
  isProposed: boolean;
}

interface OpenTransfer {
  readonly to: RaftId;
  readonly call: PendingCall<undefined>;
}

export class LeaderRequests {
  readonly #self: RaftId;
  readonly #contextPrefix: string;
  #sequence = 0;
  #change: OpenChange | undefined;
  #transfer: OpenTransfer | undefined;

  /** @param contextPrefix different at each start of the member. */
  constructor(self: RaftId, contextPrefix: string) {
    this.#self = self;
    this.#contextPrefix = contextPrefix;
  }

  get isEmpty(): boolean {
    return !this.#change && !this.#transfer;
  }

  /** @throws conflict when another change is open */
  addChange(change: MembershipChange, deadlineAtMs: number): Promise<undefined> {
    if (this.#change) throw new RingloadError('conflict', 'another membership change is open');
    const context = `${this.#contextPrefix}.${this.#sequence++}`;
    const call = new PendingCall<undefined>(deadlineAtMs);
    this.#change = { change, context, call, isProposed: false };
    return call.promise;
  }

  /** @throws conflict when another transfer is open or `to` leads already */
  addTransfer(to: RaftId, deadlineAtMs: number): Promise<undefined> {
    if (to === this.#self) throw new RingloadError('conflict', `member ${to} leads already`);
    if (this.#transfer) throw new RingloadError('conflict', 'another leadership transfer is open');
    const call = new PendingCall<undefined>(deadlineAtMs);
    this.#transfer = { to, call };
    return call.promise;
  }

  /** Starts open requests. Called on the leader, between two turns of the loop. */
  run(core: RequestCore, view: RequestView): void {
    if (this.#change && !this.#change.isProposed) this.#propose(this.#change, core, view);
    if (this.#transfer && core.transferTarget === undefined) {
      this.#startTransfer(this.#transfer, core, view);
    }
  }

  heardFrom(id: RaftId): void {
    this.#change?.heard?.add(id);
  }

  changeApplied(context: string): void {
    if (this.#change?.context !== context) return;
    this.#change.call.resolve(undefined);
    this.#change = undefined;
  }

  leaderIs(leaderId: RaftId): void {
    if (leaderId === this.#self) return;
    this.#transfer?.call.resolve(undefined);
    this.#transfer = undefined;
  }

  /**
   * Ends the open change of the membership. A transfer stays open until the next leader is known or
   * its deadline passes.
   */
  leadershipEnded(leaderId: RaftId | undefined): void {
    if (!this.#change) return;
    const { isProposed, call } = this.#change;
    call.reject(isProposed ? leadershipLost() : notLeader(leaderId));
    this.#change = undefined;
  }

  stop(): void {
    this.leadershipEnded(undefined);
    this.#transfer?.call.reject(notLeader(undefined));
    this.#transfer = undefined;
  }

  expire(nowMs: number): void {
    if (this.#change && this.#change.call.deadlineAtMs <= nowMs) {
      const { call, isProposed } = this.#change;
      call.reject(deadlineExceeded('changing the membership', isProposed));
      this.#change = undefined;
    }
    if (this.#transfer && this.#transfer.call.deadlineAtMs <= nowMs) {
      this.#transfer.call.reject(deadlineExceeded('transferring leadership', true));
      this.#transfer = undefined;
    }
  }

  #propose(open: OpenChange, core: RequestCore, view: RequestView): void {
    try {
      if (isSatisfied(open.change, { ...view, matchIndex: new Map() })) {
        open.call.resolve(undefined);
        this.#change = undefined;
        return;
      }
      // An earlier change, possibly of the previous leader, is not applied yet: wait for it.
      if (core.hasPendingConfiguration) return;
      checkMembershipChange(open.change, { ...view, matchIndex: view.matchIndex() });
      if (!this.#hasFreshQuorum(open, core, view)) return;
      if (!core.proposeConfiguration(open.change, open.context)) throw notLeader(core.leaderId);
      open.isProposed = true;
    } catch (error) {
      open.call.reject(error as Error);
      this.#change = undefined;
    }
  }

  /**
   * Members that have died a moment ago still count as active. A change that counts on them would end the quorum
   * for good. So a quorum of the voters that the change leads to has to respond first.
   */
  #hasFreshQuorum(open: OpenChange, core: RequestCore, { voters }: RequestView): boolean {
    const after = votersAfter(voters, open.change);
    if (after.length === voters.length) return true;
    if (!open.heard) core.heartbeat();
    const heard = (open.heard ??= new Set([this.#self]));
    return after.filter((id) => heard.has(id)).length >= quorumOf(after.length);
  }

  /**
   * Starts the transfer. The library gives up after an election timeout; then this is called again.
   */
  #startTransfer({ to, call }: OpenTransfer, core: RequestCore, view: RequestView): void {
    if (!view.voters.includes(to) || !view.isActive(to)) {
      const reason = view.voters.includes(to) ? 'does not respond' : 'has no vote';
      call.reject(
        new RingloadError('conflict', `refuse the leadership transfer: member ${to} ${reason}`),
      );
      this.#transfer = undefined;
      return;
    }
    core.transferLeadership(to);
  }
}

type Call = PendingCall<undefined>;

/**
 * Pending read barriers: calls that wait until this member has applied everything that is committed
 * now. They use Raft's read-index.
 *
 * The leader asks the members one question at a time, for all calls that came before the question.
 * Later calls wait for the next question, because the response to an earlier one may miss what they
 * have seen. A question without a response is repeated with a new context. A response to any context
 * of the question counts; a response with an unknown context is ignored.
 */
export class ReadBarriers {
  readonly #maxPending: number;
  readonly #contextPrefix: string;
  #sequence = 0;
  #waiting: Call[] = [];
  #asked: { readonly contexts: Set<string>; calls: Call[]; ageTicks: number } | undefined;
  #confirmed: { readonly index: LogIndex; calls: Call[] }[] = [];

  /** @param contextPrefix different at each start of the member. */
  constructor(maxPending: number, contextPrefix: string) {
    this.#maxPending = maxPending;
    this.#contextPrefix = contextPrefix;
  }

  get isEmpty(): boolean {
    return !this.#asked && this.#waiting.length === 0 && this.#confirmed.length === 0;
  }

  /** @throws overloaded */
  add(deadlineAtMs: number): Promise<undefined> {
    if (this.#waiting.length + (this.#asked?.calls.length ?? 0) >= this.#maxPending) {
      throw new RingloadError('overloaded', `refuse a read: ${this.#maxPending} are pending`);
    }
    const call: Call = new PendingCall(deadlineAtMs);
    this.#waiting.push(call);
    return call.promise;
  }

  /**
   * The context of the question to ask now; undefined when there is none to ask.
   * @param retryTicks number of ticks without a response after which the question is repeated.
   */
  nextContext(retryTicks: number): string | undefined {
    if (this.#asked && this.#asked.ageTicks < retryTicks) return undefined;
    if (!this.#asked && this.#waiting.length === 0) return undefined;
    const context = `${this.#contextPrefix}.${this.#sequence++}`;
    this.#asked ??= { contexts: new Set(), calls: this.#waiting.splice(0), ageTicks: 0 };
    this.#asked.contexts.add(context);
    this.#asked.ageTicks = 0;
    return context;
  }

  /**
   * Takes the response to a question: this member was still leader, and `index` was its commit index.
   */
  confirm(context: string, index: LogIndex): void {
    if (!this.#asked?.contexts.has(context)) return;
    this.#confirmed.push({ index, calls: this.#asked.calls });
    this.#asked = undefined;
  }

  applied(index: LogIndex): void {
    if (this.#confirmed.length === 0) return;
    for (const read of this.#confirmed) {
      if (read.index <= index) for (const call of read.calls) call.resolve(undefined);
    }
    this.#confirmed = this.#confirmed.filter((read) => read.index > index);
  }

  /**
   * Rejects all calls without a confirmed index. Calls with a confirmed index stay valid under any
   * leader.
   */
  refuseUnconfirmed(leaderId: RaftId | undefined): void {
    for (const call of this.#waiting) call.reject(notLeader(leaderId));
    for (const call of this.#asked?.calls ?? []) call.reject(notLeader(leaderId));
    this.#waiting = [];
    this.#asked = undefined;
  }

  tick(): void {
    if (this.#asked) this.#asked.ageTicks++;
  }

  expire(nowMs: number): void {
    const isLive = (call: Call): boolean => {
      if (call.deadlineAtMs > nowMs) return true;
      call.reject(deadlineExceeded('confirming a read', false));
      return false;
    };
    this.#waiting = this.#waiting.filter(isLive);
    if (this.#asked) {
      this.#asked.calls = this.#asked.calls.filter(isLive);
      if (this.#asked.calls.length === 0) this.#asked = undefined;
    }
    for (const read of this.#confirmed) read.calls = read.calls.filter(isLive);
  }

  refuseAll(error: Error): void {
    const calls = [...this.#waiting, ...(this.#asked?.calls ?? [])];
    for (const read of this.#confirmed) calls.push(...read.calls);
    for (const call of calls) call.reject(error);
    this.#waiting = [];
    this.#asked = undefined;
    this.#confirmed = [];
  }
}
