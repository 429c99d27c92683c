/**
 * Sends one part of an answer on from another peer, as its bytes arrive. The peer has checked them.
 * A peer that is slow to begin, or stands still, is given up soon: the main thread knows other sources.
 */
import { toRingloadError } from '../../../../base/errors.ts';
import type { PeerConnections } from '../../../../data/io/peer-connections.ts';
import type { Outlet, PeerRead } from '../../../../data/io/peer-read.ts';
import type { PeerFailure, PeerPart } from '../../../read-plan.ts';

export interface RelayParts {
  readonly peers: PeerConnections;
  /** Longest wait for the head of an answer, in milliseconds. */
  readonly shortMaxMs: number;
}

/** The least that the main thread waits for a body that stands still. */
const BODY_PATIENCE_MS = 2000;

export class PartRelay {
  readonly #part: PeerPart;
  readonly #onEnd: (isSent: boolean) => void;
  readonly #gone = new AbortController();
  #read: PeerRead | undefined;

  /** `onEnd` is called once, unless the relay is stopped before. */
  constructor(part: PeerPart, onEnd: (isSent: boolean) => void) {
    this.#part = part;
    this.#onEnd = onEnd;
  }

  /** Never rejects. */
  async start(outlet: Outlet, { peers, shortMaxMs }: RelayParts): Promise<void> {
    const { endpoint, token, request } = this.#part;
    const { signal } = this.#gone;
    const late = setTimeout(() => {
      this.#fail('slow');
    }, shortMaxMs);
    try {
      const bodyPatienceMs = Math.max(BODY_PATIENCE_MS, shortMaxMs);
      this.#read = await peers.open({ endpoint, token, request, bodyPatienceMs }, signal);
    } catch (thrown) {
      this.#fail(toRingloadError(thrown).code === 'peer_unreachable' ? 'broken' : 'refused');
      return;
    } finally {
      clearTimeout(late);
    }
    if (signal.aborted) this.#read.drop();
    else if (this.#read.lengthBytes === request.length) this.#send(this.#read, outlet);
    else this.#fail('broken');
  }

  /** The client is gone. */
  stop(): void {
    this.#read?.drop();
    this.#gone.abort();
  }

  #send(read: PeerRead, outlet: Outlet): void {
    read.sendTo(outlet, (failure) => {
      if (failure) {
        this.#fail('broken');
        return;
      }
      this.#part.onSent();
      this.#onEnd(true);
    });
  }

  #fail(why: PeerFailure): void {
    if (this.#gone.signal.aborted) return;
    this.stop();
    this.#part.onFailed(why);
    this.#onEnd(false);
  }
}
