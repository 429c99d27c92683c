/**
 * A connection that carries plain requests (`plain-request.ts`), one after another. At the first other
 * request the connection goes to `node:http`, with every byte of that request (`other-requests.ts`).
 */
import type { Socket } from 'node:net';
import type { FileBytes } from '../sending/memory-file.ts';
import {
  lendSocket,
  sendBytes,
  sendFile,
  type SocketWrite,
  takesFiles,
} from '../sending/socket-files.ts';
import { type PlainRequest, PLAIN_HEAD_MAX_BYTES, readPlainRequest } from './plain-request.ts';
import { PlainResponse, type ResponseOutlet } from './plain-response.ts';
import { takeReads } from './socket-reads.ts';
import { KEPT_OPEN_MS } from '../../../../../base/http/closing.ts';

export interface ConnectionUses {
  readonly headersTimeoutMs: number;
  /** The raw response after that time. Default: one without a body. */
  readonly timedOut?: string | undefined;
  readonly nowMs: () => number;
  readonly keepsAlive: () => boolean;
  readonly onRequest: (request: PlainRequest, response: PlainResponse) => void;
  /** No `node:http` stands behind this port; see {@link readPlainRequest}. */
  readonly isOnlyParser?: boolean;
  /** The connection is given up. Its next bytes are these, which begin with another request. */
  readonly onOther: (bytes: Buffer) => void;
  readonly onClose: () => void;
}

export const TIMED_OUT = 'HTTP/1.1 408 Request Timeout\r\nConnection: close\r\n\r\n';

export class PlainConnection implements ResponseOutlet {
  readonly takesFiles: boolean;
  readonly #socket: Socket;
  readonly #uses: ConnectionUses;
  /** Not read yet. */
  #bytes: Buffer | undefined;
  #response: PlainResponse | undefined;
  /** When the wait for the rest of a head, or for the next request, began. */
  #sinceMs: number;
  /** Whether it has asked for anything yet. */
  #isUsed: boolean;
  #hasEnded = false;
  #checkedMs = 0;
  /** Its client is to connect again. */
  #isDismissed = false;
  /** The client was told that this response is the last one. */
  #isLast = false;
  /** Of the response under way: how long the client may take nothing. */
  #stallMs = 0;
  #isTimed = false;
  readonly #listeners = {
    data: this.#received.bind(this),
    end: (): void => {
      this.#hasEnded = true;
      if (!this.#response) this.#socket.end();
    },
    timeout: this.destroy.bind(this),
    error: (): void => undefined,
    close: (): void => {
      this.#response?.over();
      this.#uses.onClose();
    },
  };

  /** @param isUsed it has had requests that `node:http` has read */
  constructor(socket: Socket, uses: ConnectionUses, isUsed = false) {
    this.#isUsed = isUsed;
    this.#socket = socket;
    this.#uses = uses;
    this.#sinceMs = uses.nowMs();
    this.takesFiles = takesFiles(socket);
    for (const [event, listener] of Object.entries(this.#listeners)) socket.on(event, listener);
    takeReads(socket, (bytes) => {
      const isAlone = !this.#bytes;
      this.#received(bytes);
      if (isAlone && this.#bytes) this.#bytes = Buffer.from(this.#bytes);
    });
  }

  /** The next response is the last one. */
  dismiss(): void {
    this.#isDismissed = true;
  }

  /** @param isEvenNew also if its first request is still to come */
  closeIfIdle(isEvenNew = false): void {
    if ((this.#isUsed || isEvenNew) && !this.#response && !this.#bytes) this.#socket.destroy();
  }

  /** To be called now and then: a timer for each request would cost more than the request. */
  check(nowMs: number): void {
    if (this.#response) {
      if (this.#stallMs > 0 && !this.#isTimed) this.#time(this.#stallMs);
      return;
    }
    // After a stall of this thread, timers run before a request that came in time is read.
    const waitedMs = this.#checkedMs - this.#sinceMs;
    this.#checkedMs = nowMs;
    if (!this.#bytes) {
      if (waitedMs > KEPT_OPEN_MS) this.#socket.destroy();
    } else if (waitedMs > this.#uses.headersTimeoutMs) {
      this.#socket.end(this.#uses.timedOut ?? TIMED_OUT, () => this.#socket.destroy());
    }
  }

  #time(ms: number): void {
    this.#isTimed = ms > 0;
    this.#socket.setTimeout(ms);
  }

  #received(bytes: Buffer): void {
    if (!this.#bytes && !this.#response) this.#sinceMs = this.#uses.nowMs();
    this.#bytes = this.#bytes ? Buffer.concat([this.#bytes, bytes]) : bytes;
    if (!this.#response) this.#next();
    else if (this.#bytes.length > PLAIN_HEAD_MAX_BYTES) this.#socket.pause();
  }

  #next(): void {
    const bytes = this.#bytes;
    if (!bytes) return;
    const request = readPlainRequest(bytes, this.#uses.isOnlyParser);
    if (request === 'more') return;
    if (request === 'other') {
      this.#handOver(Buffer.from(bytes));
      return;
    }
    const { lengthBytes, method } = request;
    this.#bytes = lengthBytes === bytes.length ? undefined : bytes.subarray(lengthBytes);
    if (request.isLast) this.#isLast = true;
    this.#isUsed = true;
    this.#stallMs = 0;
    const response = new PlainResponse(this, method === 'HEAD');
    this.#response = response;
    this.#uses.onRequest(request, response);
  }

  get #keepsAlive(): boolean {
    return this.#uses.keepsAlive() && !this.#hasEnded && !this.#isLast;
  }

  keepsAlive(): boolean {
    if (this.#isDismissed) this.#isLast = true;
    return this.#keepsAlive;
  }

  setTimeout(ms: number): void {
    this.#stallMs = ms;
    if (this.#isTimed) this.#time(ms);
  }

  destroy(): void {
    this.#socket.destroy();
  }

  sendFile(head: string, bytes: FileBytes, done: (error?: Error | null) => void): void {
    sendFile(this.#socket, head, bytes, done);
  }

  lend(write: SocketWrite): Promise<number> {
    return lendSocket(this.#socket, write);
  }

  write(pieces: readonly Uint8Array[], done: (error?: Error | null) => void): void {
    const socket = this.#socket;
    const last = pieces.at(-1);
    if (last && pieces.length === 1 && this.takesFiles) {
      sendBytes(socket, last, done);
      return;
    }
    if (pieces.length > 1) socket.cork();
    for (const piece of pieces) {
      if (piece === last) socket.write(piece, done);
      else socket.write(piece);
    }
    if (pieces.length > 1) socket.uncork();
    if (!last) done();
  }

  onResponded(): void {
    this.#response = undefined;
    this.#sinceMs = this.#uses.nowMs();
    if (this.#isTimed) this.#time(0);
    if (!this.#keepsAlive && !this.#bytes) {
      this.#socket.end();
      return;
    }
    if (this.#socket.isPaused()) this.#socket.resume();
    if (this.#bytes) this.#next();
  }

  #handOver(bytes: Buffer): void {
    const socket = this.#socket;
    for (const [event, listener] of Object.entries(this.#listeners)) socket.off(event, listener);
    takeReads(socket, undefined);
    socket.pause();
    socket.unshift(bytes);
    this.#bytes = undefined;
    this.#uses.onOther(bytes);
    socket.resume();
  }
}
