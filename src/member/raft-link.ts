/**
 * Carries Raft messages over peer links. It finds the peer of a Raft number in the cluster state, or
 * remembers it from the messages that this peer received.
 */
import type { Clock } from '../base/clock.ts';
import { RingloadError } from '../base/errors.ts';
import { raftId as asRaftId, type PeerId, type RaftId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { Consensus, RaftTransport, SnapshotSend } from '../raft/consensus.ts';
import type { PeerCalls } from './peer-calls.ts';
import { SnapshotLink } from './snapshot-link.ts';

export interface RaftLinkOptions {
  readonly self: RaftId;
  readonly calls: PeerCalls;
  readonly state: () => ClusterState;
  readonly clock: Clock;
  readonly logger: Logger;
  /** As in {@link SnapshotLink}. */
  readonly pieceMaxChars?: number;
}

export class RaftLink implements RaftTransport {
  readonly #options: RaftLinkOptions;
  readonly #snapshots: SnapshotLink;
  /** Senders of messages, by Raft number: the state of a new member does not name the others yet. */
  readonly #heard = new Map<RaftId, PeerId>();
  #consensus: Consensus | undefined;
  /** Members by Raft number. Made again when the members change, because each message needs it. */
  #peers: { readonly of: ClusterState['members']; readonly byId: ReadonlyMap<RaftId, PeerId> } = {
    of: new Map(),
    byId: new Map(),
  };

  constructor(options: RaftLinkOptions) {
    this.#options = options;
    options.calls.raft.handle((frame: { from?: unknown; message?: unknown } | null, from) => {
      if (typeof frame?.from !== 'number' || typeof frame.message !== 'string') return;
      this.#receive(from, frame.from, frame.message);
    });
    this.#snapshots = new SnapshotLink({
      ...options,
      receive: (from, sender, message, data) => {
        if (!this.#consensus) throw new RingloadError('overloaded', 'this peer is still starting');
        this.#receive(from, sender, message, data);
      },
    });
  }

  attach(consensus: Consensus): void {
    this.#consensus = consensus;
  }

  close(): void {
    this.#snapshots.close();
  }

  send(to: RaftId, message: string, snapshot?: SnapshotSend): void {
    const peer = this.peerOf(to);
    const frame = { from: this.#options.self, message };
    if (peer === undefined) snapshot?.onOutcome(false);
    else if (snapshot) this.#snapshots.send(peer, message, snapshot);
    else if (!this.#options.calls.raft.send(peer, frame)) {
      this.#consensus?.reportUnreachable(to);
    }
  }

  peerOf(id: RaftId): PeerId | undefined {
    const { members } = this.#options.state();
    if (this.#peers.of !== members) {
      const byId = new Map([...members.values()].map((member) => [member.raftId, member.id]));
      this.#peers = { of: members, byId };
    }
    return this.#peers.byId.get(id) ?? this.#heard.get(id);
  }

  #receive(from: PeerId, sender: number, message: string, snapshotData?: string): void {
    this.#heard.set(asRaftId(sender), from);
    this.#consensus?.receive(message, snapshotData);
  }
}
