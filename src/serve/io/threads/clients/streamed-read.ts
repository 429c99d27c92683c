/**
 * One request that this thread serves by itself, segment by segment: from this cache or from the
 * segment's owner. What cannot be sent the main thread sends, from the byte that was reached: it
 * knows other sources, and what to do about damage.
 */
import { toRingloadError } from '../../../../base/errors.ts';
import type { PeerConnections } from '../../../../data/io/peer-connections.ts';
import type { Outlet, PeerRead } from '../../../../data/io/peer-read.ts';
import type { Resumed } from '../../../../data/pieces.ts';
import type { StreamedPlan, LocalPart, RemotePart, PeerFailure } from '../../../read-plan.ts';
import type { FileBytes } from '../sending/memory-file.ts';
import { RangeSender, type SenderParts } from '../sending/range-sender.ts';
import type { SendOutlet } from '../sending/sender.ts';
import type { ClientResponse } from '../http/plain-response.ts';

type StreamedReadParts = SenderParts & RelayParts & { readonly writeStallMs: number };

/** An exchange calls exactly one of both, once. */
export interface ReadEnds {
  /** The main thread is to respond. @param resumed present if a part was sent */
  readonly onForward: (resumed?: Resumed) => void;
  readonly onOver: () => void;
}

export class StreamedRead implements SendOutlet {
  readonly #response: ClientResponse;
  readonly #answer: StreamedPlan;
  readonly #parts: StreamedReadParts;
  readonly #uses: ReadEnds;
  #sentBytes = 0;
  #part: LocalPart | undefined;
  #sender: RangeSender | PartRelay | undefined;
  /** The response is complete, the client is gone, or the main thread has taken over. */
  #isOver = false;

  constructor(
    response: ClientResponse,
    answer: StreamedPlan,
    parts: StreamedReadParts,
    uses: ReadEnds,
  ) {
    this.#response = response;
    this.#answer = answer;
    this.#parts = parts;
    this.#uses = uses;
  }

  start(): void {
    const { status, headers, body, bytes } = this.#answer;
    const response = this.#response;
    response.once('close', () => {
      if (this.#isOver) return;
      this.#isOver = true;
      this.#sender?.stop();
      this.#part?.close();
      this.#uses.onOver();
    });
    if (body) {
      this.#send(body.first);
      return;
    }
    response.writeHead(status, headers as string[]);
    response.end(bytes);
  }

  write(bytes: Buffer | FileBytes, done: (error?: Error | null) => void, room?: Buffer): void {
    const { status, headers, body } = this.#answer;
    const response = this.#response;
    if (this.#sentBytes === 0) {
      response.socket?.setTimeout(this.#parts.writeStallMs);
      response.writeHead(status, headers as string[]);
      if (room) response.useRoom?.(room);
    }
    this.#sentBytes += bytes.length;
    if (this.#sentBytes === body?.length) response.end(bytes, done);
    else response.write(bytes, done);
  }

  get takesFiles(): boolean | undefined {
    return this.#response.takesFiles;
  }

  #send(part: LocalPart | RemotePart): void {
    if ('range' in part) this.#sendOwn(part);
    else this.#relay(part);
  }

  #relay(part: RemotePart): void {
    this.#sender = new PartRelay(part, (isSent) => {
      this.#sender = undefined;
      this.#goOn(isSent);
    });
    void this.#sender.start(this, this.#parts);
  }

  #sendOwn(part: LocalPart): void {
    this.#part = part;
    this.#sender = new RangeSender(this, { range: part.range }, this.#parts, (end) => {
      this.#part = undefined;
      part.close();
      if (end.kind === 'sent') part.onSent();
      this.#goOn(end.kind === 'sent');
    });
    this.#sender.start();
  }

  #goOn(isWhole: boolean): void {
    const { body } = this.#answer;
    if (this.#isOver || !body || this.#sentBytes === body.length) return;
    const next = isWhole ? body.next(this.#sentBytes) : undefined;
    if (next) {
      this.#send(next);
      return;
    }
    this.#isOver = true;
    const { version } = body;
    const sentBytes = this.#sentBytes;
    this.#uses.onForward(sentBytes > 0 ? { sentBytes, version } : undefined);
  }
}

export interface RelayParts {
  readonly peers: PeerConnections;
  /** Longest wait for the head of a response, in milliseconds. */
  readonly shortMaxMs: number;
}

/** The least that the main thread waits for a body that stands still. */
const BODY_PATIENCE_MS = 2000;

/**
 * Sends one part of a response on from another peer, as its bytes arrive. The peer has checked them.
 * A peer that is slow to begin, or stands still, is given up soon: the main thread knows other sources.
 */
class PartRelay {
  readonly #part: RemotePart;
  readonly #onEnd: (isSent: boolean) => void;
  readonly #gone = new AbortController();
  readonly #request: { ended(): void };
  #read: PeerRead | undefined;

  /** `onEnd` is called once, unless the relay is stopped before. */
  constructor(part: RemotePart, onEnd: (isSent: boolean) => void) {
    this.#part = part;
    this.#onEnd = onEnd;
    this.#request = part.peer.begin();
  }

  /** Never rejects. */
  async start(outlet: Outlet, { peers, shortMaxMs }: RelayParts): Promise<void> {
    const { request, peer } = this.#part;
    const { endpoint, token } = peer;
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
    this.#request.ended();
    this.#read?.drop();
    this.#gone.abort();
  }

  #send(read: PeerRead, outlet: Outlet): void {
    read.sendTo(outlet, (failure) => {
      if (failure) {
        this.#fail('broken');
        return;
      }
      this.#request.ended();
      this.#part.onSent();
      this.#onEnd(true);
    });
  }

  #fail(why: PeerFailure): void {
    if (this.#gone.signal.aborted) return;
    this.stop();
    this.#part.peer.onFailed(why);
    this.#onEnd(false);
  }
}
