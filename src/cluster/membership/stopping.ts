/**
 * Which peers have been told to stop, and how a voter gives its vote away before it ends.
 *
 * A peer tells those to which it has a link, and the leader until that lets it go. It is no entry of the
 * log: it holds for one process only, and has to be known without a quorum too.
 */
import { sleep, type Clock } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import { spareVoterCount } from '../../base/model/quorum.ts';
import type { Consensus } from '../../raft/consensus.ts';
import type { PeerNetwork } from '../peer-network.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import type { Announcement } from '../state/records/member.ts';
import type { MemberCalls } from './member-calls.ts';

type Process = Pick<Announcement, 'id' | 'generation'>;

export interface StoppingPeersOptions {
  readonly self: Process;
  readonly calls: Pick<MemberCalls, 'stopping'>;
  readonly network: PeerNetwork;
  readonly consensus: Pick<Consensus, 'status'>;
  readonly state: () => ClusterState;
  readonly leader: () => PeerId | undefined;
  /** Whether this peer leads, and the voters need the member no more. */
  readonly mayEnd: (id: PeerId) => boolean;
  readonly clock: Clock;
}

/** Long enough for an election. After it the leader replaces the voter as it does a dead one. */
const WAIT_MAX_MS = 5000;
const POLL_MS = 50;

export class StoppingPeers {
  readonly #options: StoppingPeersOptions;
  readonly #notices = new Map<PeerId, { readonly generation: number; readonly atMs: number }>();

  constructor(options: StoppingPeersOptions) {
    this.#options = options;
    options.calls.stopping.handle((process) => {
      this.#note(process);
      return options.mayEnd(process.id);
    });
  }

  /** True from when the peer has told this one, until its next start is known. */
  isStopping(id: PeerId): boolean {
    return this.sinceMs(id) !== undefined;
  }

  /** When the peer first told this one that it stops. Undefined: it is not stopping. */
  sinceMs(id: PeerId): number | undefined {
    const notice = this.#notices.get(id);
    if (!notice) return undefined;
    const { state, network } = this.#options;
    const starts = [state().members.get(id), network.linkTo(id)];
    return starts.some((start) => (start?.generation ?? 0) > notice.generation)
      ? undefined
      : notice.atMs;
  }

  /** This peer stops. Resolves when it has no vote, or when no other member can take it. Never rejects. */
  async stop(): Promise<void> {
    const { self, calls, network, leader, clock } = this.#options;
    const process = { id: self.id, generation: self.generation };
    const untilMs = clock.nowMs() + WAIT_MAX_MS;
    this.#note(process);
    for (const { peerId, connected } of network.links()) {
      if (connected && peerId !== leader()) calls.stopping.ask(peerId, process).catch(() => null);
    }
    while (clock.nowMs() < untilMs) {
      const to = leader();
      const mayEnd = to && (await calls.stopping.ask(to, process).catch(() => undefined));
      if (mayEnd === true || !this.#mayGain(mayEnd === false)) return;
      await sleep(clock, POLL_MS);
    }
  }

  #note({ id, generation }: Process): void {
    for (const known of this.#notices.keys()) {
      const isMember = this.#options.state().members.has(known);
      if (!isMember || !this.isStopping(known)) this.#notices.delete(known);
    }
    if (this.#notices.get(id)?.generation === generation) return;
    this.#notices.set(id, { generation, atMs: this.#options.clock.nowMs() });
  }

  /**
   * Whether waiting can leave the others better off.
   * @param isAwaited the leader counts on this peer, whatever its own log says yet
   */
  #mayGain(isAwaited: boolean): boolean {
    const { self, network, consensus, state } = this.#options;
    const { id: own, voters, role } = consensus.status();
    const reached = [...state().members.values()].filter(
      ({ id }) => id === self.id || network.linkTo(id)?.reachable === true,
    );
    const liveCount = reached.filter(({ raftId }) => voters.includes(raftId)).length;
    if (!(isAwaited || voters.includes(own)) || spareVoterCount(voters.length, liveCount) < 0)
      return false;
    const staying = reached.filter(({ id }) => !this.isStopping(id));
    // Three voters stay three.
    const mayVotersDo = voters.length !== 3 || role === 'leader';
    return staying.some(({ raftId }) => mayVotersDo || !voters.includes(raftId));
  }
}
