/** One connection to the local socket of a peer: see `base/net/places.ts`. */
import { closeSync } from 'node:fs';
import { type LocalSockets, localSockets } from '../../base/net/io/local-socket.ts';
import type { PlaceOffer, PlaceRequest, PlaceResponse } from '../../base/net/places.ts';

/** Whoever gets it closes the descriptors. */
export interface Received<Message> {
  readonly message: Message;
  readonly fds: readonly number[];
}

const LINE_FEED = 10;
const received = Buffer.allocUnsafeSlow(256 * 1024);

export class PlaceLink {
  /** It was closed because the peer did not respond. */
  wasSilent = false;
  readonly #calls: LocalSockets;
  readonly #silenceMs: number;
  readonly #poll: { close(): void };
  #fd: number | undefined;
  #chunks: Buffer[] = [];
  #fds: number[] = [];
  #waiting: ((received: Received<unknown> | undefined) => void) | undefined;

  private constructor(calls: LocalSockets, fd: number, silenceMs: number) {
    this.#calls = calls;
    this.#fd = fd;
    this.#silenceMs = silenceMs;
    this.#poll = calls.onReadable(fd, () => this.#receive());
  }

  /** Undefined: the peer is not on this host, or does not serve this user. No token has been sent. */
  static async open(offer: PlaceOffer, silenceMs: number): Promise<PlaceLink | undefined> {
    const calls = localSockets();
    const fd = calls?.connect(offer.socket);
    if (!calls || fd === undefined) return undefined;
    const link = new PlaceLink(calls, fd, silenceMs);
    const { message, fds = [] } = (await link.#exchange(offer.challenge)) ?? {};
    closeAll(fds);
    if (message === offer.proof) return link;
    link.close();
    return undefined;
  }

  get isClosed(): boolean {
    return this.#fd === undefined;
  }

  /** Whether the peer runs at this moment, before the event loop would tell. */
  isAlive(): boolean {
    return this.#fd !== undefined && this.#calls.isOpen(this.#fd);
  }

  /** One at a time. Undefined: the link is closed. */
  ask(request: PlaceRequest): Promise<Received<PlaceResponse> | undefined> {
    return this.#exchange(request) as Promise<Received<PlaceResponse> | undefined>;
  }

  close(): void {
    if (this.#fd === undefined) return;
    this.#poll.close();
    closeAll([this.#fd, ...this.#fds]);
    this.#fd = undefined;
    this.#waiting?.(undefined);
  }

  #exchange(message: unknown): Promise<Received<unknown> | undefined> {
    const bytes = Buffer.from(`${JSON.stringify(message)}\n`);
    if (this.#fd !== undefined && !this.#calls.send(this.#fd, bytes)) this.close();
    if (this.#fd === undefined) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const waiting = (result: Received<unknown> | undefined): void => {
        clearTimeout(timer);
        this.#waiting = undefined;
        resolve(result);
      };
      const timer = setTimeout(() => {
        // A stall of this process is not the silence of the peer.
        this.#receive();
        if (this.#waiting !== waiting) return;
        this.wasSilent = true;
        this.close();
      }, this.#silenceMs);
      this.#waiting = waiting;
    });
  }

  #receive(): void {
    if (this.#fd === undefined) return;
    const count = this.#calls.receive(this.#fd, received, this.#fds);
    if (count === 0) return;
    if (count === undefined || !this.#waiting || this.#chunks.length > 64) {
      this.close();
      return;
    }
    this.#chunks.push(Buffer.from(received.subarray(0, count)));
    if (received[count - 1] !== LINE_FEED) return;
    try {
      const result = { message: JSON.parse(this.#text()) as unknown, fds: this.#fds };
      this.#fds = [];
      this.#waiting(result);
    } catch {
      this.close();
    }
  }

  #text(): string {
    const text = Buffer.concat(this.#chunks).toString();
    this.#chunks = [];
    return text;
  }
}

export function closeAll(fds: readonly number[]): void {
  for (const fd of fds) closeSync(fd);
}
