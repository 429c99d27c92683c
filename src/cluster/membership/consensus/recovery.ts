/**
 * Makes a cluster of the survivors after the quorum is lost for good.
 *
 * A peer asks every member for the end of its log. Those that respond are the survivors. If one of them
 * has a more advanced log, the request goes on to it, because it may know other members. The peer at
 * which it stays is the *source*: it applies its whole log, also entries that it does not know to be
 * committed, marks the other members as having left, and forces the result on itself as a snapshot.
 *
 * That is the only write of a recovery, and it is atomic: after a crash either nothing has happened, or
 * the source is the only voter of the recovered cluster. Raft does the rest: the source sends the
 * snapshot to the other survivors, and gives them votes.
 *
 * The cluster keeps its id, its format, and the ids of the survivors. So caches and placement stay valid,
 * and an old member of any version is refused, and ends, like one that was removed while it was away.
 */
import { type Clock, pollUntil } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { epoch, logIndex, type PeerId, raftId, term } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import { changeState } from '../../state/apply/apply-member.ts';
import { apply, parseCommand } from '../../state/apply/apply.ts';
import { type ClusterState, serializeState } from '../../state/cluster-state.ts';
import { isPresent, type Member } from '../../state/records/member.ts';
import type { PeerNetwork } from '../../peer-network.ts';
import type { Consensus } from '../../../raft/consensus.ts';
import {
  commandsAfter,
  compareEnds,
  endOf,
  forceSnapshot,
  type StoredLog,
} from '../../../raft/forced-snapshot.ts';
import type { LogReport, MemberCalls, RecoveryPlan } from '../member-calls.ts';
import { quorumOf } from '../../../base/model/quorum.ts';

/**
 * Every counter skips this many numbers. The lost members may have used numbers that the source has
 * never seen, and those live on: frees and runs in the records of files, log indexes in clients that follow
 * events, terms and epochs in other survivors, Raft ids in old members.
 */
const SKIPPED_COUNT = 1_000_000;
const STORE_DEADLINE_MS = 5000;

export interface RecoveryOptions {
  readonly self: PeerId;
  readonly consensus: Consensus & { readonly log: StoredLog };
  readonly state: () => ClusterState;
  readonly network: PeerNetwork;
  readonly calls: MemberCalls;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Survivor {
  readonly member: Member;
  readonly report: LogReport;
}

interface Lost {
  readonly member: Member;
  readonly reason: string;
}

export class Recovery {
  readonly #options: RecoveryOptions;

  constructor(options: RecoveryOptions) {
    this.#options = options;
    options.calls.logReport.handle((kind) => this.#report(kind === 'brief'));
    options.calls.recover.handle(({ lost }) => this.run(lost));
  }

  /**
   * @param confirmed the members that the operator has given up; undefined: change nothing
   * @throws conflict if a quorum is reachable, if a member runs and cannot take part, or if other
   *   members are lost than `confirmed`
   */
  async run(confirmed: readonly PeerId[] | undefined): Promise<RecoveryPlan> {
    const { self, calls } = this.#options;
    const own = this.#report();
    const state = this.#stateAtLogEnd();
    const members = [...state.members.values()].filter(isPresent);
    if (!members.some(({ id }) => id === self)) refuse('this peer is no member: ask another one');
    const found = await Promise.all(members.map((member) => this.#ask(member)));
    const survivors = found.filter((each) => 'report' in each);
    const lost = found.filter((each) => 'reason' in each);
    const reports = survivors.map(({ report }) => report);
    const source = reports.reduce((best, each) => (isAhead(each, best) ? each : best), own);
    if (source.id !== self) return calls.recover.ask(source.id, { lost: confirmed });
    checkQuorumIsLost(survivors, lost);
    if (compareEnds(this.#report(), own) !== 0) refuse('its log has just grown: try again');
    if (confirmed) await this.#recover(state, survivors, lost, confirmed);
    return planOf(self, state, survivors, lost);
  }

  async #recover(
    state: ClusterState,
    survivors: readonly Survivor[],
    lost: readonly Lost[],
    confirmed: readonly PeerId[],
  ): Promise<void> {
    const { self, consensus, clock, logger } = this.#options;
    const ids = lost.map(({ member }) => member.id);
    if (ids.toSorted().join() !== confirmed.toSorted().join()) {
      refuse(`the lost members are ${addressesOf(lost)}, not those that were confirmed`);
    }
    const recovered = recoveredState(state, ids, clock.wallMs());
    const above = (counter: 'term' | 'lastIndex'): number =>
      Math.max(...survivors.map(({ report }) => report[counter])) + SKIPPED_COUNT;
    const index = logIndex(above('lastIndex'));
    logger.warn('recovering the cluster', {
      kept: addressesOf(survivors),
      lost: addressesOf(lost),
    });
    forceSnapshot(consensus, {
      term: term(above('term')),
      index,
      learners: survivors.flatMap(({ member }) => (member.id === self ? [] : [member.raftId])),
      data: serializeState(recovered),
      sender: raftId(recovered.nextRaftId - 1),
    });
    if (await pollUntil(clock, STORE_DEADLINE_MS, () => this.#report().appliedIndex >= index))
      return;
    const message =
      'recover the cluster: the new state is not stored yet; see ringload cluster status';
    throw new RingloadError('deadline_exceeded', message);
  }

  #report(isBrief = false): LogReport {
    const { self, consensus, network } = this.#options;
    const { term: current, role, appliedIndex, voters } = consensus.status();
    const links = isBrief ? [] : network.links();
    const linked = links.flatMap(({ peerId, connected }) => (connected ? [peerId] : []));
    const isLeader = role === 'leader';
    return {
      id: self,
      ...endOf(consensus.log),
      term: current,
      appliedIndex,
      voters,
      isLeader,
      linked,
    };
  }

  /** A leader may have acknowledged entries of which this peer has not heard that they are committed. */
  #stateAtLogEnd(): ClusterState {
    const { self, consensus, state } = this.#options;
    return commandsAfter(consensus.log, consensus.status().appliedIndex)
      .map(parseCommand)
      .filter((command) => command.kind !== 'member.remove' || command.id !== self)
      .reduce((before, command) => apply(before, command).state, state());
  }

  async #ask(member: Member): Promise<Survivor | Lost> {
    const { self, calls, network } = this.#options;
    const { id, address } = member;
    const isLinked = id === self || network.linkTo(id)?.connected === true;
    try {
      // The address is tried too, because the link to a member that has just started may be missing.
      const report = await (isLinked
        ? calls.logReport.ask(id, null)
        : calls.logReport.askAt(address, null));
      return report.id === id ? { member, report } : { member, reason: 'another peer is there' };
    } catch (thrown) {
      const { code, message } = toRingloadError(thrown);
      if (code === 'method_not_allowed') {
        refuse(`peer ${address} is starting: wait, or stop it`);
      }
      if (code === 'forbidden') refuse(`peer ${address} runs, but does not know this one: stop it`);
      return { member, reason: message };
    }
  }
}

/** Ids decide between equal logs, so that requests to several survivors meet at one source. */
function isAhead(a: LogReport, b: LogReport): boolean {
  const lead = compareEnds(a, b);
  return lead > 0 || (lead === 0 && a.id < b.id);
}

function checkQuorumIsLost(survivors: readonly Survivor[], lost: readonly Lost[]): void {
  const leader = survivors.find(({ report }) => report.isLeader);
  if (leader) refuse(`peer ${leader.member.address} leads it, so it has a quorum`);
  const { voters } = survivors
    .map(({ report }) => report)
    .reduce((best, each) => (each.appliedIndex > best.appliedIndex ? each : best));
  const count = survivors.filter(({ member }) => voters.includes(member.raftId)).length;
  if (count >= quorumOf(voters.length)) {
    refuse(`${count} of ${voters.length} voters are reachable, so it has a quorum`);
  }
  for (const { member, report } of survivors) {
    const running = lost.filter((each) => report.linked.includes(each.member.id));
    if (running.length === 0) continue;
    refuse(
      `${addressesOf(running)} did not respond, but peer ${member.address} has a link there: check the network and try again`,
    );
  }
}

/** Everything stays but the lost members. Drains end: the survivors may have no other owner. */
function recoveredState(state: ClusterState, lost: readonly PeerId[], atMs: number): ClusterState {
  let next = state;
  for (const id of lost) next = apply(next, { kind: 'member.remove', id, atMs }).state;
  for (const { id, state: was } of next.members.values()) {
    if (was !== 'left' && was !== 'joining') next = changeState(next, id, 'up', atMs).state;
  }
  const { revision, last } = next.changes;
  const skipped = { revision: revision + SKIPPED_COUNT, last: last + SKIPPED_COUNT };
  return {
    ...next,
    nextRaftId: next.nextRaftId + SKIPPED_COUNT,
    epoch: epoch(next.epoch + SKIPPED_COUNT),
    lastFree: next.lastFree + SKIPPED_COUNT,
    changes: revision === 0 ? next.changes : { ...next.changes, ...skipped },
    // It stays 0 in a cluster without schedules, whose format may not have the field.
    lastRun: next.lastRun === 0 ? 0 : next.lastRun + SKIPPED_COUNT,
  };
}

function planOf(
  sourceId: PeerId,
  { mounts, rules, schedules, jobs }: ClusterState,
  survivors: readonly Survivor[],
  lost: readonly Lost[],
): RecoveryPlan {
  return {
    sourceId,
    survivors: survivors.map(({ member: { id, address }, report: { lastIndex } }) => ({
      id,
      address,
      lastIndex,
    })),
    lost: lost.map(({ member: { id, address }, reason }) => ({ id, address, reason })),
    kept: { mounts: mounts.size, rules: rules.size, schedules: schedules.size, jobs: jobs.size },
  };
}

function addressesOf(peers: readonly { readonly member: Member }[]): string {
  return peers.map(({ member }) => member.address).join(', ');
}

function refuse(reason: string): never {
  throw new RingloadError('conflict', `recover the cluster: ${reason}`);
}
