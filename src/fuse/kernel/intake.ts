/**
 * Takes requests from `/dev/fuse`. While large WRITEs arrive, it splices requests into pipes: the kernel then
 * only refers to the written pages, and another thread copies them. Otherwise it spares that second call.
 */
import { closeSync } from 'node:fs';
import { constants } from 'node:os';
import type { Payload } from './payloads.ts';
import { IN_HEAD_BYTES, OP, REQUEST_MAX_BYTES } from './protocol.ts';
import { openRequestPipe, system } from './system.ts';

type Pipe = readonly [readFd: number, writeFd: number];

const PAYLOAD_AT = IN_HEAD_BYTES + 40;
const LARGE_BYTES = 64 * 1024;
/** So many requests after a large WRITE are spliced. */
const SPLICED_COUNT = 16;
/** All pipes of a user without root may have 64 MiB. These take half of it at most. */
const PIPE_MAX_COUNT = 32;
const { EINVAL, ENOSYS, EPERM } = constants.errno;

export class Intake {
  /** Has the last request, but perhaps not its payload. */
  readonly buffer = Buffer.allocUnsafeSlow(REQUEST_MAX_BYTES);
  readonly #discarded = Buffer.allocUnsafeSlow(REQUEST_MAX_BYTES);
  readonly #fd: number;
  readonly #writeMaxBytes: number;
  readonly #calls = system();
  readonly #free: Pipe[] = [];
  #openCount = 0;
  /** So many of the first free pipes were not needed since {@link closeIdle}. */
  #idleCount = 0;
  #isRefused = false;
  #splicesLeft = 0;
  #length = 0;
  /** Has the payload of the last request. */
  #filled: Pipe | undefined;

  constructor(fd: number, writeMaxBytes: number) {
    this.#fd = fd;
    this.#writeMaxBytes = writeMaxBytes;
  }

  /** @returns the length of the next request, or the negative `errno` */
  next(): number {
    const pipe = this.#splicesLeft > 0 ? (this.#free.pop() ?? this.#newPipe()) : undefined;
    this.#idleCount = Math.min(this.#idleCount, this.#free.length);
    const length = pipe ? this.#splice(pipe) : this.#read();
    if (length > 0)
      this.#splicesLeft = this.#isLargeWrite(length) ? SPLICED_COUNT : this.#splicesLeft - 1;
    return (this.#length = length);
  }

  /** To be called after each WRITE. */
  takePayload(): Payload {
    const [pipe, length] = [this.#filled, this.#length - PAYLOAD_AT];
    this.#filled = undefined;
    if (pipe) return { length, source: pipe[0], release: () => this.#giveBack(pipe) };
    return copiedPayload(this.buffer.subarray(0, this.#length));
  }

  /** To be called regularly: an empty pipe counts against the allowance of the user, too. */
  closeIdle(): void {
    for (const pipe of this.#free.splice(0, this.#idleCount)) this.#close(pipe);
    this.#idleCount = this.#free.length;
    this.#isRefused = false;
  }

  #close(pipe: Pipe): void {
    for (const fd of pipe) closeSync(fd);
    this.#openCount--;
  }

  #splice(pipe: Pipe): number {
    const { splice, read } = this.#calls;
    const length = splice(this.#fd, 0, pipe[1], 0, REQUEST_MAX_BYTES, 0);
    if (length === -EINVAL || length === -ENOSYS || length === -EPERM) {
      // A sandbox refuses the call.
      this.#isRefused = true;
      this.#close(pipe);
      return this.#read();
    }
    if (length > 0) read(pipe[0], this.buffer, length < LARGE_BYTES ? length : PAYLOAD_AT);
    if (this.#isLargeWrite(length)) this.#filled = pipe;
    else {
      if (length >= LARGE_BYTES) read(pipe[0], this.buffer.subarray(PAYLOAD_AT), length);
      this.#free.push(pipe);
    }
    return length;
  }

  #read(): number {
    return this.#calls.read(this.#fd, this.buffer, REQUEST_MAX_BYTES);
  }

  #isLargeWrite(length: number): boolean {
    return length >= LARGE_BYTES && this.buffer.readUInt32LE(4) === OP.WRITE;
  }

  #newPipe(): Pipe | undefined {
    if (this.#isRefused || this.#openCount >= PIPE_MAX_COUNT) return undefined;
    const pipe = openRequestPipe(this.#writeMaxBytes);
    if (pipe) this.#openCount++;
    else this.#isRefused = true;
    return pipe;
  }

  /** A write that has failed leaves its bytes in the pipe. */
  #giveBack(pipe: Pipe): void {
    this.#calls.read(pipe[0], this.#discarded, REQUEST_MAX_BYTES);
    this.#free.push(pipe);
  }
}

/** Of a whole WRITE request. */
export function copiedPayload(request: Buffer): Payload {
  const source = Buffer.from(request.subarray(PAYLOAD_AT));
  return { length: source.length, source, release: () => undefined };
}
