/** One connection to the local socket of a peer: see `base/net/places.ts`. */
import { closeSync } from 'node:fs';
import { type LocalSockets, localSockets } from '../../base/net/io/local-socket.ts';
import {
  LineJoiner,
  type PlaceOffer,
  type PlaceRequest,
  type PlaceResponse,
  readPlaceResponse,
} from '../../base/net/places.ts';

/** Whoever gets it closes the descriptors. */
export interface Received<Message> {
  readonly message: Message;
  readonly fds: readonly number[];
}

const RESPONSE_MAX_BYTES = 16 * 1024 * 1024;
const received = Buffer.allocUnsafeSlow(256 * 1024);

export class PlaceLink {
  /** It was closed because the peer did not respond. */
  wasSilent = false;
  onClose: (() => void) | undefined;
  readonly #calls: LocalSockets;
  readonly #silenceMs: number;
  readonly #poll: { close(): void };
  readonly #joiner = new LineJoiner(RESPONSE_MAX_BYTES);
  readonly #fds: number[] = [];
  readonly #ownFd: number;
  #holderCount = 1;
  /** Undefined: the link is closed. */
  #fd: number | undefined;
  /** Undefined: the link is closed. @throws if the line is not the response */
  #waiting: ((line: string | undefined) => void) | undefined;

  private constructor(calls: LocalSockets, fd: number, silenceMs: number) {
    this.#calls = calls;
    this.#fd = this.#ownFd = fd;
    this.#silenceMs = silenceMs;
    this.#poll = calls.onReadable(fd, () => this.#receive());
  }

  /** Undefined: the peer is not on this host, or does not serve this user or token. No token has been sent. */
  static async open(offer: PlaceOffer, silenceMs: number): Promise<PlaceLink | undefined> {
    if (offer.isRefused) return undefined;
    const calls = localSockets();
    const fd = calls?.connect(offer.socket);
    if (!calls || fd === undefined) return undefined;
    const link = new PlaceLink(calls, fd, silenceMs);
    const { message, fds = [] } =
      (await link.#exchange<unknown>(offer.challenge, JSON.parse)) ?? {};
    closeAll(fds);
    if (message === offer.proof) return link;
    link.close();
    return undefined;
  }

  get isClosed(): boolean {
    return this.#fd === undefined;
  }

  /** @returns the descriptor, which tells any thread whether the peer is still there, until {@link release} */
  hold(): number {
    this.#holderCount++;
    return this.#ownFd;
  }

  release(): void {
    if (--this.#holderCount === 0) closeSync(this.#ownFd);
  }

  /** One at a time. Undefined: the link is closed. */
  ask(request: PlaceRequest): Promise<Received<PlaceResponse> | undefined> {
    return this.#exchange(request, readPlaceResponse);
  }

  close(): void {
    if (this.#fd === undefined) return;
    this.#poll.close();
    closeAll(this.#fds);
    this.#fd = undefined;
    this.release();
    this.onClose?.();
    this.#waiting?.(undefined);
  }

  #exchange<Message>(
    message: unknown,
    read: (line: string) => Message,
  ): Promise<Received<Message> | undefined> {
    const bytes = Buffer.from(`${JSON.stringify(message)}\n`);
    if (this.#fd !== undefined && !this.#calls.send(this.#fd, bytes)) this.close();
    if (this.#fd === undefined) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const waiting = (line: string | undefined): void => {
        const result =
          line === undefined ? undefined : { message: read(line), fds: this.#fds.splice(0) };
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
    if (count === undefined || !this.#waiting) {
      this.close();
      return;
    }
    try {
      const line = this.#joiner.add(received.subarray(0, count));
      if (line !== undefined) this.#waiting(line);
    } catch {
      this.close();
    }
  }
}

export function closeAll(fds: readonly number[]): void {
  for (const fd of fds) closeSync(fd);
}
