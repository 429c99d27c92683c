/**
 * The body of one response of another peer, on its way from the peer to an outlet.
 *
 * At most two buffers are on their way to the outlet. While both are, nothing is received, and
 * another reader may take the connection: this read then asks again for the missing bytes.
 *
 * Where the kernel can, most of a long body goes from socket to socket. Node reads the first bytes of
 * each burst, which tells that there are some, and the last byte of the body.
 *
 * Invariant: the last byte leaves only when exactly the promised length has arrived.
 */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { ReadBudget } from '../../cache/read-budget.ts';
import type { Outlet } from '../pieces.ts';
import type { ConnectionLease } from './connection-share.ts';
import type { BodyTaker, HttpConnection } from '../../base/net/io/http-connection.ts';

export interface PeerReadParts {
  /** Memory to receive into; `take` returns at least `byteCount` bytes. */
  readonly buffers: { take(byteCount: number): Buffer; giveBack(buffer: Buffer): void };
  readonly room: ReadBudget;
  readonly nowMs: () => number;
  /** Absent: every byte is copied. */
  readonly splicer?: Splicer<Piece>;
}

interface Piece {
  readonly length: number;
}

export interface Splicer<Bytes> {
  readonly isUsable: boolean;
  /** Calls `write` at once with what has arrived at the socket, if anything has. */
  splice(socketFd: number, maxBytes: number, write: (bytes: Bytes) => void): void;
}

/** A response whose head was judged good. Of its body, only `first` was read. */
export interface OpenedResponse {
  readonly connection: HttpConnection;
  readonly lease: ConnectionLease;
  readonly lengthBytes: number;
  /** CRC32C of the whole segment, as its holder knows it. */
  readonly crc32c: number;
  /** Lies in memory of the connection; valid until the connection reads on. */
  readonly first: Buffer;
}

interface PeerReadUses {
  /** The body must make progress at least this often while it is wanted. */
  readonly patienceMs: number;
  /** Opens a response that begins at that byte. @throws peer_unreachable, deadline_exceeded, … */
  readonly askAgain: (fromBytes: number) => Promise<OpenedResponse>;
  /** All of the body was received: the connection is free. */
  readonly onRead: (opened: OpenedResponse) => void;
  readonly onEnd: () => void;
}

/** Received at once. */
const PIECE_BYTES = 256 * 1024;
const UNSENT_MAX_COUNT = 2;
/** A shorter rest of a body is copied. */
const SPLICE_MIN_BYTES = 128 * 1024;
/** Received at once if the bytes behind them can be spliced. */
const BURST_HEAD_BYTES = 4096;

export class PeerRead implements BodyTaker {
  readonly gathers = true;
  readonly lengthBytes: number;
  readonly crc32c: number;
  readonly #endpoint: string;
  readonly #parts: PeerReadParts;
  readonly #uses: PeerReadUses;
  #opened: OpenedResponse | undefined;
  #outlet: Outlet | undefined;
  #onEnd: (failure?: RingloadError) => void = () => undefined;
  /** The buffer that the kernel reads into next. */
  #room: Buffer | undefined;
  #receivedBytes = 0;
  #takenBytes = 0;
  #first: Buffer | undefined;
  #unsentCount = 0;
  #heldBytes = 0;
  /** Since when the next bytes are waited for; undefined while receiving is paused. */
  #waitsSinceMs: number | undefined;
  /** When receiving was paused last. */
  #restsSinceMs = 0;
  #isOver = false;

  constructor(opened: OpenedResponse, parts: PeerReadParts, uses: PeerReadUses) {
    this.lengthBytes = opened.lengthBytes;
    this.crc32c = opened.crc32c;
    this.#endpoint = opened.connection.endpoint;
    this.#opened = opened;
    this.#first = opened.first;
    this.#parts = parts;
    this.#uses = uses;
    this.#rest(opened);
  }

  /** Bytes given to the outlet. They leave even if the read fails later. */
  get sentBytes(): number {
    return this.#receivedBytes;
  }

  /** `onEnd` is called once, unless the read is dropped before. */
  sendTo(outlet: Outlet, onEnd: (failure?: RingloadError) => void): void {
    this.#outlet = outlet;
    this.#onEnd = onEnd;
    if (this.lengthBytes === 0) this.#end();
    else this.#goOn();
  }

  /** Ends the read without a report: its reader is gone. */
  drop(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    // Buffers on their way to the outlet may still be read there: they are not used again.
    this.#parts.room.giveBack(this.#heldBytes);
    this.#letGo();
    this.#uses.onEnd();
  }

  fail(failure: RingloadError): void {
    this.#end(failure);
  }

  /** To be called a few times a second. */
  check(nowMs: number): void {
    const { patienceMs } = this.#uses;
    if (this.#waitsSinceMs === undefined) {
      // A reader that rests for long must not keep a connection of the other peer busy.
      if (nowMs - this.#restsSinceMs >= patienceMs) this.#opened?.lease.callBack();
      return;
    }
    if (nowMs - this.#waitsSinceMs < patienceMs) return;
    this.#end(new RingloadError('deadline_exceeded', `${this.#endpoint} stalled in a body`));
  }

  room(): Buffer {
    if (!this.#room) {
      const wanted = Math.min(PIECE_BYTES, this.lengthBytes - this.#receivedBytes);
      // The more memory slow readers hold, the smaller are the buffers.
      this.#room = this.#take(Math.min(wanted, Math.max(this.#parts.room.chunkBytes, wanted >> 2)));
    }
    return this.#splicedFd === undefined ? this.#room : this.#room.subarray(0, BURST_HEAD_BYTES);
  }

  took(bytes: Buffer): boolean {
    let buffer = this.#room;
    if (buffer?.buffer === bytes.buffer) {
      this.#room = undefined;
    } else {
      buffer = this.#take(bytes.length);
      bytes.copy(buffer);
    }
    return this.#received(buffer, bytes.length);
  }

  broke(reason: string): void {
    if (!this.#opened) return;
    const message = `${this.#endpoint} broke off: ${reason}`;
    this.#end(new RingloadError('peer_unreachable', message));
  }

  #take(byteCount: number): Buffer {
    const buffer = this.#parts.buffers.take(byteCount);
    this.#parts.room.take(buffer.length);
    this.#heldBytes += buffer.length;
    return buffer;
  }

  #giveBack(buffer: Buffer): void {
    const { buffers, room } = this.#parts;
    room.giveBack(buffer.length);
    this.#heldBytes -= buffer.length;
    buffers.giveBack(buffer);
  }

  /** @returns whether more is wanted now. */
  #received(buffer: Buffer, byteCount: number): boolean {
    if (this.#receivedBytes + byteCount > this.lengthBytes) {
      const message = `${this.#endpoint} sent more than it promised`;
      this.#end(new RingloadError('peer_unreachable', message));
      return false;
    }
    this.#receivedBytes += byteCount;
    const isLast = this.#receivedBytes === this.lengthBytes;
    const opened = this.#opened;
    if (isLast && opened) {
      this.#opened = undefined;
      this.#waitsSinceMs = undefined;
      this.#uses.onRead(opened);
    }
    this.#write(buffer.subarray(0, byteCount), () => {
      this.#giveBack(buffer);
    });
    if (isLast) return true;
    if (this.#unsentCount < UNSENT_MAX_COUNT) {
      this.#waitsSinceMs = this.#parts.nowMs();
      return true;
    }
    if (this.#opened) this.#rest(this.#opened);
    return false;
  }

  #write(bytes: Piece, giveBack: () => void): void {
    this.#unsentCount++;
    this.#outlet?.write(bytes as Buffer, (error) => {
      if (error || this.#isOver) return;
      giveBack();
      this.#takenBytes += bytes.length;
      this.#unsentCount--;
      if (this.#takenBytes === this.lengthBytes) this.#end();
      else this.#goOn();
      this.#splice();
    });
  }

  /** The socket of the peer, if the next bytes may be spliced. */
  get #splicedFd(): number | undefined {
    if (this.lengthBytes - this.#receivedBytes < SPLICE_MIN_BYTES) return undefined;
    const maySplice = this.#outlet?.takesFiles === true && this.#parts.splicer?.isUsable === true;
    return maySplice ? this.#opened?.connection.descriptor : undefined;
  }

  #splice(): void {
    const fd = this.#unsentCount === 0 && !this.#first ? this.#splicedFd : undefined;
    if (fd === undefined) return;
    const { splicer, room, nowMs } = this.#parts;
    const maxBytes = Math.min(room.chunkBytes, this.lengthBytes - this.#receivedBytes - 1);
    splicer?.splice(fd, maxBytes, (bytes) => {
      // What a full socket does not take is copied.
      room.take(bytes.length);
      this.#heldBytes += bytes.length;
      this.#receivedBytes += bytes.length;
      this.#waitsSinceMs = nowMs();
      this.#write(bytes, () => {
        room.giveBack(bytes.length);
        this.#heldBytes -= bytes.length;
      });
    });
  }

  /** Pauses receiving. Until it goes on, another reader may take the connection. */
  #rest({ connection, lease }: OpenedResponse): void {
    this.#waitsSinceMs = undefined;
    this.#restsSinceMs = this.#parts.nowMs();
    lease.rest(() => {
      this.#opened = undefined;
      connection.close('another reader needs the connection');
    });
  }

  #goOn(): void {
    if (this.#isOver || this.#waitsSinceMs !== undefined) return;
    if (this.#receivedBytes === this.lengthBytes) return;
    if (this.#opened?.lease.resume() === true) {
      this.#flow(this.#opened);
      return;
    }
    this.#opened = undefined;
    // The new request has its own time-outs.
    this.#waitsSinceMs = Infinity;
    this.#uses.askAgain(this.#receivedBytes).then(
      (again) => {
        this.#opened = again;
        this.#first = again.first;
        if (this.#isOver) this.#letGo();
        else this.#flow(again);
      },
      (thrown: unknown) => {
        this.#end(toRingloadError(thrown));
      },
    );
  }

  #flow({ connection }: OpenedResponse): void {
    this.#waitsSinceMs = this.#parts.nowMs();
    const first = this.#first;
    this.#first = undefined;
    const wantsMore = first === undefined || first.length === 0 || this.took(first);
    if (wantsMore && this.#opened) connection.flow(this);
  }

  #letGo(): void {
    const opened = this.#opened;
    this.#opened = undefined;
    opened?.connection.close('the rest of the answer is not needed');
    opened?.lease.end();
  }

  #end(failure?: RingloadError): void {
    if (this.#isOver) return;
    this.drop();
    this.#onEnd(failure);
  }
}
