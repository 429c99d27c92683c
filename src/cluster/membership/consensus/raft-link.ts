/**
 * Carries Raft messages over peer links. It finds the peer of a Raft number in the cluster state, or
 * remembers it from the messages that this peer received.
 *
 * A peer on a crowded host adds to each message the delay that it expects of itself. Both ends then wait
 * longer for each other, before an election and before they close their link.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { raftId as asRaftId, type PeerId, type RaftId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { ClusterState } from '../../state/cluster-state.ts';
import type { Consensus, RaftTransport, SnapshotSend } from '../../../raft/consensus.ts';
import type { MemberCalls, RaftFrame, SnapshotPiece } from '../member-calls.ts';

export interface RaftLinkOptions {
  readonly self: RaftId;
  readonly calls: MemberCalls;
  readonly state: () => ClusterState;
  readonly clock: Clock;
  readonly logger: Logger;
  /** How long this process is likely to stall. */
  readonly ownDelayMs: () => number;
  /** Called with each message while that peer or this one is likely to stall. */
  readonly onDelayExpected: (peer: PeerId, delayMs: number) => void;
  /** As in {@link SnapshotLink}. */
  readonly pieceMaxChars?: number;
}

export class RaftLink implements RaftTransport {
  readonly #options: RaftLinkOptions;
  readonly #snapshots: SnapshotLink;
  /** Senders of messages, by Raft number: the state of a new member does not name the others yet. */
  readonly #heard = new Map<RaftId, PeerId>();
  #consensus: Consensus | undefined;
  /** When the last message arrived. */
  lastReceivedMs = -Infinity;
  /** Members by Raft number. Made again when the members change, because each message needs it. */
  #peers: { readonly of: ClusterState['members']; readonly byId: ReadonlyMap<RaftId, PeerId> } = {
    of: new Map(),
    byId: new Map(),
  };

  constructor(options: RaftLinkOptions) {
    this.#options = options;
    options.calls.raft.handle((frame: Partial<Record<keyof RaftFrame, unknown>> | null, from) => {
      if (typeof frame?.from !== 'number' || typeof frame.message !== 'string') return;
      const reportedMs = typeof frame.delayMs === 'number' ? frame.delayMs : 0;
      const delayMs = Math.max(reportedMs, options.ownDelayMs());
      if (delayMs > 0) {
        this.#consensus?.expectDelay(asRaftId(frame.from), delayMs);
        options.onDelayExpected(from, delayMs);
      }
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
    const { self: from, ownDelayMs } = this.#options;
    const delayMs = ownDelayMs();
    const frame = delayMs > 0 ? { from, message, delayMs } : { from, message };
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
    this.lastReceivedMs = this.#options.clock.nowMs();
    this.#heard.set(asRaftId(sender), from);
    this.#consensus?.receive(message, snapshotData);
  }
}

/** In JSON a character takes one to six bytes, so a piece is far below the limit of a message. */
export const SNAPSHOT_PIECE_MAX_CHARS = 512 * 1024;
const KEEP_UNFINISHED_MS = 60_000;

export interface SnapshotLinkOptions {
  readonly self: RaftId;
  readonly calls: MemberCalls;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Takes a Raft message and the state that belongs to it. @throws while this peer cannot take it */
  readonly receive: (from: PeerId, raftId: number, message: string, data: string) => void;
  /** Characters of the state in one request. Default 512 Ki. */
  readonly pieceMaxChars?: number;
}

/**
 * Carries snapshots of the cluster state between peers in pieces, so that no message grows with the
 * state. As in the Raft paper (Ongaro and Ousterhout 2014, section 7, InstallSnapshot) each piece has
 * its offset, and the last one is marked.
 *
 * The receiver tells how much of the snapshot it has. It keeps an unfinished snapshot for a minute,
 * so a transfer that failed goes on where it ended as soon as Raft sends the snapshot again.
 */
export class SnapshotLink {
  readonly #options: SnapshotLinkOptions;
  readonly #pieceMaxChars: number;
  /** The latest transfer to each peer, until it ends. An earlier one ends at its next piece. */
  readonly #latest = new Map<PeerId, SnapshotSend>();
  /** Code of the last failure to each peer since the last success: each cause is logged once. */
  readonly #logged = new Map<PeerId, string>();
  readonly #unfinished: UnfinishedSnapshot;
  #isClosed = false;

  constructor(options: SnapshotLinkOptions) {
    const { calls, clock, pieceMaxChars = SNAPSHOT_PIECE_MAX_CHARS } = options;
    this.#options = options;
    this.#pieceMaxChars = pieceMaxChars;
    this.#unfinished = new UnfinishedSnapshot(clock);
    calls.snapshotPiece.handle((piece, from) => this.#take(from, piece));
  }

  /** Never throws; the outcome is reported to `snapshot`. */
  send(to: PeerId, message: string, snapshot: SnapshotSend): void {
    this.#latest.set(to, snapshot);
    const end = (delivered: boolean): void => {
      if (this.#latest.get(to) === snapshot) this.#latest.delete(to);
      snapshot.onOutcome(delivered);
    };
    this.#sendPieces(to, message, snapshot).then(
      () => {
        this.#logged.delete(to);
        end(true);
      },
      (thrown: unknown) => {
        this.#log(to, snapshot, toRingloadError(thrown));
        end(false);
      },
    );
  }

  /** Drops an unfinished snapshot, and takes no more. */
  close(): void {
    this.#isClosed = true;
    this.#unfinished.clear();
  }

  async #sendPieces(to: PeerId, message: string, snapshot: SnapshotSend): Promise<void> {
    const { self: from, calls } = this.#options;
    const { id, data, onProgress } = snapshot;
    for (let offset = 0; ;) {
      const text = data.slice(offset, offset + this.#pieceMaxChars);
      const isLast = offset + text.length === data.length;
      const piece: SnapshotPiece = {
        from,
        snapshot: `${from}.${id}.${data.length}`,
        offset,
        text,
        ...(isLast && { message }),
      };
      const { next } = await calls.snapshotPiece.ask(to, piece);
      if (this.#latest.get(to) !== snapshot) {
        throw new RingloadError('cancelled', 'a newer snapshot is on its way to this peer');
      }
      if (isLast && next === data.length) return;
      // Why not from the start at once: this peer may have been deposed, and would disturb its successor.
      if (next <= offset) {
        throw new RingloadError(
          'conflict',
          'the peer has lost what it had, or takes another snapshot',
        );
      }
      onProgress();
      offset = Math.min(next, data.length);
    }
  }

  #take(peer: PeerId, { from, snapshot, offset, text, message }: SnapshotPiece): { next: number } {
    if (this.#isClosed) throw new RingloadError('peer_unreachable', 'this peer is closing');
    const next = this.#unfinished.add(`${peer} ${snapshot}`, offset, text);
    // Why the text is kept after the last piece: if this response is lost, the piece comes again.
    const isComplete = message !== undefined && next === offset + text.length;
    if (isComplete) this.#options.receive(peer, from, message, this.#unfinished.text());
    return { next };
  }

  #log(to: PeerId, { data }: SnapshotSend, { code, message, details }: RingloadError): void {
    if (code === 'cancelled' || this.#logged.get(to) === code) return;
    this.#logged.set(to, code);
    this.#options.logger.warn(
      'a snapshot of the cluster state was not delivered; it is sent again',
      {
        to,
        code,
        reason: message,
        stateChars: data.length,
        ...details,
      },
    );
  }
}

/** The snapshot that is arriving. Another one replaces it, so memory is bounded by one state. */
class UnfinishedSnapshot {
  readonly #clock: Clock;
  #name: string | undefined;
  #pieces: string[] = [];
  #length = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the number of characters that are there. A piece that does not follow them is dropped. */
  add(name: string, offset: number, text: string): number {
    if (name !== this.#name) {
      if (offset > 0) return 0;
      this.clear();
      this.#name = name;
    }
    if (offset === this.#length) {
      this.#pieces.push(text);
      this.#length += text.length;
    }
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(KEEP_UNFINISHED_MS, () => {
      this.clear();
    });
    return this.#length;
  }

  text(): string {
    const text = this.#pieces.join('');
    this.#pieces = [text];
    return text;
  }

  clear(): void {
    this.#timer?.cancel();
    this.#name = undefined;
    this.#pieces = [];
    this.#length = 0;
  }
}
