/**
 * One kept-alive connection to another peer's data endpoint: a request, the head of its answer, and
 * its body. The kernel reads the body straight into buffers that the reader names; no Node stream is
 * in between. Nothing is received unless a reader wants it.
 */
import { connect as connectPlain, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { TlsFiles } from '../../base/tls-files.ts';
import { peerOptions } from '../../tls/peer-options.ts';
import type { AnswerHead } from '../../ufs/under-store.ts';
import { DecipheredReads } from './deciphered-reads.ts';
import { headLength } from './http-head.ts';
import { HEAD_MAX_BYTES, parseHead } from './response-head.ts';

/** Receives a body. */
export interface BodyTaker {
  /** The buffer for the next bytes; called after each read but the last. */
  room(): Buffer;
  /** `bytes` of the body arrived, in that buffer or in another one. False: pause receiving. */
  took(bytes: Buffer): boolean;
  broke(reason: string): void;
}

export interface Answered {
  readonly head: AnswerHead;
  readonly bodyBytes: number;
  /** The part of the body that came with the head. Valid until the connection reads on. */
  readonly rest: Buffer;
}

export interface AnswerHandler {
  readonly resolve: (answered: Answered) => void;
  readonly reject: (error: Error) => void;
  /** Resolves with all of the body, which must be short. */
  readonly isWhole?: boolean;
}

/** Room behind the head, so that a short body comes with it in one read. */
const FIRST_BYTES = 64 * 1024;
/** Longest body of an answer that resolves whole. */
const WHOLE_MAX_BYTES = 256 * 1024;
/** Kept free in front of an answer: a thread that sends the body on writes its own head there. */
const ROOM_BYTES = 1024;
const SCRATCH_BYTES = ROOM_BYTES + HEAD_MAX_BYTES + WHOLE_MAX_BYTES;
const FREE_MAX_COUNT = 32;

const freeScratches: Buffer[] = [];

export class PeerConnection {
  readonly endpoint: string;
  #scratch = freeScratches.pop() ?? Buffer.allocUnsafeSlow(SCRATCH_BYTES);
  readonly #socket: Socket;
  readonly #onClosed: () => void;
  #handler: AnswerHandler | undefined;
  #taker: BodyTaker | undefined;
  #usedBytes = ROOM_BYTES;
  /** An answer that resolves whole, as far as it was read. */
  #answered: Answered | undefined;
  #isConnected = false;
  #isClosed = false;
  #keepAlive = true;
  /** Where the kernel puts the next bytes. Node asks for it after each read, also before a pause. */
  #target: Buffer = this.#scratch;
  /** What is told to go on after a pause. */
  readonly #source: Socket | DecipheredReads;

  /** @param tls needed when the endpoint begins with `https:` */
  constructor(endpoint: string, onClosed: () => void, tls?: TlsFiles) {
    this.endpoint = endpoint;
    this.#onClosed = onClosed;
    const { protocol, hostname, port } = new URL(endpoint);
    const host = hostname.replace(/^\[|\]$/g, '');
    const options = { host, port: Number(port || 80), noDelay: true };
    const onConnected = (): void => void (this.#isConnected = true);
    if (protocol === 'https:' && tls) {
      this.#socket = connectTls({ ...options, ...peerOptions(tls, host) }, onConnected);
      this.#source = new DecipheredReads(this.#socket, {
        target: () => this.#nextTarget(),
        read: (bytes) => this.#read(bytes),
        gathers: () => this.#taker !== undefined,
      });
    } else {
      const onread = {
        buffer: () => (this.#target = this.#nextTarget()),
        callback: (byteCount: number) => this.#read(this.#target.subarray(0, byteCount)),
      };
      this.#socket = connectPlain({ ...options, onread }, onConnected);
      this.#source = this.#socket;
    }
    this.#socket.on('error', (error: NodeJS.ErrnoException) => {
      this.close(error.code ?? error.message);
    });
    this.#socket.once('end', () => {
      this.close('the connection ended');
    });
    this.#socket.once('close', () => {
      this.close('the connection was closed');
    });
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get isConnected(): boolean {
    return this.#isConnected;
  }

  /** Whether the connection may take another request after the body. */
  get mayReuse(): boolean {
    return this.#keepAlive && !this.#isClosed;
  }

  /**
   * Resolves when the head has arrived; receiving is paused then. An answer that is not 200 resolves
   * with its whole body, the error. Rejects when the connection is closed.
   */
  ask(request: string): Promise<Answered> {
    return new Promise((resolve, reject) => {
      this.begin(request, { resolve, reject });
    });
  }

  begin(request: string, handler: AnswerHandler): void {
    this.#handler = handler;
    this.#usedBytes = ROOM_BYTES;
    this.#socket.ref();
    this.#socket.write(request, 'latin1');
    this.#source.resume();
  }

  /** Gives the memory of the last answer to the caller, until {@link giveBackScratch}. */
  takeScratch(): Buffer {
    const scratch = this.#scratch;
    this.#scratch = freeScratches.pop() ?? Buffer.allocUnsafeSlow(SCRATCH_BYTES);
    return scratch;
  }

  /** Receives the body. */
  flow(taker: BodyTaker): void {
    this.#taker = taker;
    this.#source.resume();
  }

  resume(): void {
    this.#source.resume();
  }

  /** The answer was read to its end. */
  rest(): void {
    this.#taker = undefined;
    this.#source.resume();
    // An idle connection must not keep the thread alive.
    this.#socket.unref();
  }

  close(reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#socket.destroy();
    this.#onClosed();
    this.#handler?.reject(new Error(reason));
    this.#handler = undefined;
    this.#taker?.broke(reason);
    this.#taker = undefined;
  }

  #nextTarget(): Buffer {
    if (this.#taker) return this.#taker.room();
    const begin = this.#handler ? this.#usedBytes : ROOM_BYTES;
    // What comes with the head of a long answer is copied, so it must not be much.
    if (this.#handler?.isWhole === true) return this.#scratch.subarray(begin);
    return this.#scratch.subarray(begin, ROOM_BYTES + HEAD_MAX_BYTES + FIRST_BYTES);
  }

  #read(bytes: Buffer): boolean {
    if (this.#taker) return this.#taker.took(bytes);
    if (!this.#handler) {
      // These bytes would be taken for the begin of the next answer.
      this.close('the peer sent data without a request');
      return false;
    }
    const before = this.#usedBytes - ROOM_BYTES;
    this.#usedBytes += bytes.length;
    if (this.#answered) return this.#takeRest(this.#handler, this.#answered);
    return this.#takeHead(this.#handler, before);
  }

  #takeHead(handler: AnswerHandler, before: number): boolean {
    const filled = this.#scratch.subarray(ROOM_BYTES, this.#usedBytes);
    const length = headLength(filled, before);
    if (length < 0) {
      if (filled.length < HEAD_MAX_BYTES) return true;
      this.close('the head is too large');
      return false;
    }
    const parsed = parseHead(filled.toString('latin1', 0, length - 4));
    if (parsed.kind === 'unfit') {
      this.close(parsed.why);
      return false;
    }
    const { head, bodyBytes } = parsed;
    const rest = filled.subarray(length);
    this.#keepAlive = parsed.keepAlive && rest.length <= bodyBytes;
    const answered = { head, bodyBytes, rest };
    if (handler.isWhole === true || head.status !== 200) return this.#takeRest(handler, answered);
    this.#handler = undefined;
    handler.resolve(answered);
    return false;
  }

  /** @returns whether to read on. An idle connection reads, too: it notices its end. */
  #takeRest(handler: AnswerHandler, { head, bodyBytes, rest }: Answered): boolean {
    const begin = rest.byteOffset - this.#scratch.byteOffset;
    const come = this.#scratch.subarray(begin, this.#usedBytes);
    if (bodyBytes > WHOLE_MAX_BYTES || come.length > bodyBytes) {
      this.close('the answer has another length than the range');
      return false;
    }
    this.#answered = { head, bodyBytes, rest: come };
    if (come.length < bodyBytes) return true;
    const answered = this.#answered;
    this.#answered = undefined;
    this.#handler = undefined;
    handler.resolve(answered);
    return !this.#isClosed;
  }
}

/** Takes back memory of {@link PeerConnection.takeScratch} that is not read any more. */
export function giveBackScratch(scratch: Buffer): void {
  if (freeScratches.length < FREE_MAX_COUNT) freeScratches.push(scratch);
}
