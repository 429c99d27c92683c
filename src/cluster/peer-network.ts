/**
 * The interface to other peers for the rest of Ringload: at most one authenticated WebSocket per
 * pair of peers. Requests have deadlines; messages are best effort. File contents take another way.
 */
import type { PeerId } from '../base/ids.ts';
import type { CallTransport } from '../base/calls/peer-call.ts';
import type { RefusalReason } from './refusal.ts';

export interface PeerAddress {
  readonly id: PeerId;
  /** `host:port` of the peer's REST port, which also takes WebSocket upgrades. */
  readonly address: string;
}

/** Another member, and how this peer links to it. */
export interface LinkTarget extends PeerAddress {
  /** The link opens for a request or message, and closes when idle. Absent: it is kept open. */
  readonly isOnDemand?: boolean;
  /** The cluster takes the peer for dead, so no link to it is opened on demand. */
  readonly isSuspected?: boolean;
  /** Start generation in the cluster state: it shows a restart of a peer that has no link. */
  readonly generation?: number;
  /** Peers that probe this one when it falls silent, and relay its traffic if they reach it. */
  readonly helpers?: readonly PeerId[];
}

export interface LinkStatus {
  readonly peerId: PeerId;
  /** A link is open. */
  readonly connected: boolean;
  /** A link is open, or a request will open one: the peer is up, and nothing has failed since. */
  readonly reachable: boolean;
  /** Monotonic time of the last frame from the peer, direct or relayed; undefined before the first. */
  readonly lastHeardMs: number | undefined;
  /**
   * Silence that does not count against the peer, because this process or that one has stalled lately.
   * Absent: none.
   */
  readonly graceMs?: number;
  /** Start generation that the peer sent in its handshake. */
  readonly generation: number | undefined;
  /** Identifies the process at the other end; undefined without an open link. */
  readonly instance: string | undefined;
  /** The release of that process, if its handshake told it. */
  readonly version?: string;
  /** Whether this peer and that one take TLS from each other, as their last link showed. */
  readonly usesTls?: boolean;
  /** Why the peer at that address refused the last dial; absent when it did not. */
  readonly refusal?: RefusalReason;
}

export interface LinkChange extends LinkStatus {
  /** A link has opened to a peer that counted as reachable without one. */
  readonly wasExpected?: boolean;
}

/** The identity that a peer sends in its handshake. */
export interface PeerIdentity {
  readonly id: PeerId;
  /** Grows with every start of the peer's process. */
  readonly generation: number;
  /** The release that it runs. */
  readonly version?: string;
}

export interface PeerNetwork extends CallTransport {
  /** Identifies this process: a random value, drawn at each start and sent in handshakes. */
  readonly instance: string;
  /** Sets the wanted peers. Links to all others are closed. */
  setPeers(peers: readonly LinkTarget[]): void;
  /** Counts as a use of the link: opens it if the peer is reachable, and postpones its idle close. */
  touch(peer: PeerId): void;
  /**
   * Called when a link opens or `reachable` changes, but not when an idle link closes. Returns the
   * unsubscribe function.
   */
  onLinkChange(listener: (status: LinkChange) => void): () => void;
  links(): readonly LinkStatus[];
  /** The link to one of the wanted peers. */
  linkTo(peer: PeerId): LinkStatus | undefined;
  /** The peer or this one is on a crowded host: their link gets the grace for such a delay. */
  expectDelay(peer: PeerId, delayMs: number): void;
  close(): Promise<void>;
}
