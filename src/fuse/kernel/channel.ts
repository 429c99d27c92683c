/**
 * The daemon's end of `/dev/fuse`: reads requests in the event loop, runs their operations from a
 * table, and responds from the same thread. Every request gets exactly one response, EIO at the latest
 * when its deadline has passed.
 *
 * The kernel lets no program die while the daemon has its request. INTERRUPT does not tell a kill: it names
 * no signal, comes only for the first one, and not for direct I/O. So the check of the deadlines also asks
 * `/proc` about each thread that has waited for a while, and ends the requests of those that are being killed.
 *
 * Most notifications take locks in the kernel that a waiting request may hold. This thread has to stay
 * free to respond to that request, so other threads write them.
 */
import { writev, writevSync } from 'node:fs';
import type { Wait } from '../../base/waits/wait-meter.ts';
import { constants } from 'node:os';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { type ErrorCode, RingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { copiedPayload, Intake } from './intake.ts';
import { Notifier } from './notifier.ts';
import type { Payload } from './payloads.ts';
import { isBeingKilled } from './processes.ts';
import {
  IN_HEAD_BYTES,
  notifications,
  OP,
  readU64,
  responseHead,
  TRANSFER_MAX_BYTES,
  WITHOUT_RESPONSE,
} from './protocol.ts';
import type { Counters } from '../settings.ts';
import { stopBlocking, system } from './system.ts';
import { Responder } from './responder.ts';

export const { errno: ERRNO } = constants;

export interface FuseRequest {
  readonly opcode: number;
  /** The kernel's number of the request. */
  readonly unique: bigint;
  readonly nodeId: number;
  /** The thread that caused it; 0 if that is outside the daemon's namespace and those below it. */
  readonly pid: number;
  readonly uid: number;
  readonly arrivedAtMs: number;
  /** Another thread has had it, and has not served it. */
  readonly isFromThread: boolean;
  /** By `performance.now()`. An operation may move it. */
  deadlineMs: number;
  /** Set by an operation that reads. It ends with the response. */
  wait: Wait | undefined;
  /** Set by an operation that may wait without end. It is called when a signal reaches the program. */
  onInterrupt?: () => void;
  /** Its program was killed, so the channel has responded. The operation is not stopped. */
  isKilled: boolean;
  /** Set by a change. Its failure is then reported although no program waits for it. */
  onKilled?: () => void;
  /** The bytes of a WRITE, which its body may lack. Works once, until the operation has ended. */
  takePayload(): Payload;
  /** The bytes are free again when this returns. Only the first response or failure counts. */
  respond(...parts: readonly Uint8Array[]): void;
  /** The same from the thread pool, which copies many responses at a time. Resolves when the bytes are free. */
  respondBeside(parts: readonly Uint8Array[]): Promise<void>;
  /** Another thread has written the response. @param atMs by `performance.now()` */
  responded(atMs?: number): void;
  fail(errno: number): void;
}

/**
 * Responds to a request, or throws. `body` is valid until the first `await`. After a restart of the
 * daemon, the same request may arrive a second time.
 */
export type Operation = (request: FuseRequest, body: Buffer) => Promise<void> | void;

/** A result that a program has to expect, such as ENOTEMPTY. It is no failure of the mount. */
export class Refusal extends Error {
  readonly errno: number;

  constructor(errno: number) {
    super(`errno ${errno}`);
    this.errno = errno;
  }
}

/** By opcode. Any other request gets ENOSYS, after which the kernel mostly does without it. */
export type Operations = Record<number, Operation | undefined>;

interface StoredBytes {
  readonly nodeId: number;
  readonly offset: number;
  /** In shared memory. */
  readonly bytes: Uint8Array;
}

export interface ChannelOptions {
  readonly fd: number;
  readonly writeMaxBytes?: number | undefined;
  readonly timeoutMs: number;
  /** Of the threads that put bytes into the page cache. */
  readonly storerMaxCount: number;
  readonly counters: Counters;
  readonly logger: Logger;
  readonly onFailure: (request: FuseRequest, thrown: unknown) => void;
  /** The file system was unmounted. */
  readonly onEnd: () => void;
}

const ERRNO_OF: Partial<Record<ErrorCode, number>> = {
  unauthenticated: ERRNO.EACCES,
  forbidden: ERRNO.EACCES,
  ufs_forbidden: ERRNO.EACCES,
  ufs_changed: ERRNO.ESTALE,
  cache_full: ERRNO.ENOSPC,
  method_not_allowed: ERRNO.EROFS,
};
/** Requests in one turn of the event loop, so that sockets get their turn. */
const TURN_MAX_COUNT = 64;
const DEADLINE_CHECK_MS = 250;
/** Threads in one check. Reading `/proc` for a whole crowd would leave no time to serve it. */
const INSPECTED_MAX_COUNT = 32;
const KILLED_MAX_COUNT = 4096;

export class Channel {
  readonly #options: ChannelOptions;
  readonly #pending = new Set<FuseRequest>();
  /** A killed thread closes its files one by one. Those requests are checked as they arrive. */
  readonly #killed = new BoundedMap<number, true>(KILLED_MAX_COUNT);
  readonly #notifier: Notifier;
  /** A store may wait for a READ, and that for a peer. Changes must not wait behind it. */
  readonly #storer: Notifier;
  readonly #intake: Intake;
  readonly #responder: Responder;
  /** The pools that read the device. */
  readonly #borrowers = new Set<object>();
  /** Undefined: no further request is served. */
  #operations: Operations | undefined;
  #polling: { close(): void } | undefined;
  #isBehind = false;

  constructor(options: ChannelOptions) {
    this.#options = options;
    const { fd, storerMaxCount, logger } = options;
    this.#intake = new Intake(fd, options.writeMaxBytes ?? TRANSFER_MAX_BYTES);
    this.#responder = new Responder(fd);
    this.#notifier = new Notifier(fd, { name: 'notifying thread', maxCount: 1, logger });
    this.#storer = new Notifier(fd, { name: 'storing thread', maxCount: storerMaxCount, logger });
  }

  get pendingCount(): number {
    return this.#pending.size;
  }

  /** The latest request had to wait until this thread was done with the one before it. */
  get isBehind(): boolean {
    return this.#isBehind;
  }

  serve(operations: Operations): void {
    const { fd, onFailure, timeoutMs } = this.#options;
    this.#operations = operations;
    stopBlocking(fd);
    this.resume(this);
    setInterval(() => {
      const nowMs = performance.now();
      this.#intake.closeIdle();
      this.#endKilled(this.#nextToInspect(nowMs - DEADLINE_CHECK_MS));
      for (const request of this.#pending) {
        if (request.deadlineMs > nowMs) continue;
        const message = `no peer has served the request within ${timeoutMs} ms: the peers, or the store behind them, do not respond`;
        onFailure(request, new RingloadError('deadline_exceeded', message));
        request.fail(ERRNO.EIO);
      }
    }, DEADLINE_CHECK_MS).unref();
  }

  /**
   * Gives each open request its whole time again, because some wait for a good reason. The others still end when
   * their calls to the peers time out.
   */
  renewDeadlines(): void {
    const deadlineMs = performance.now() + this.#options.timeoutMs;
    for (const request of this.#pending)
      request.deadlineMs = Math.max(request.deadlineMs, deadlineMs);
  }

  /** Resolves when the process may exit. It must then do so at once. */
  async settle(): Promise<void> {
    for (let loading; (loading = this.#notifier.loading ?? this.#storer.loading);) await loading;
  }

  /** Further requests wait in the kernel. Those that were read still get their responses. */
  stopReading(): void {
    this.#operations = undefined;
    this.pause(this);
  }

  /** Other threads read the device until {@link resume}. */
  pause(borrower: object): void {
    this.#borrowers.add(borrower);
    this.#polling?.close();
    this.#polling = undefined;
  }

  resume(borrower: object): void {
    this.#borrowers.delete(borrower);
    if (this.#operations && this.#borrowers.size === 0)
      this.#polling ??= system().poll(this.#options.fd, () => this.#readTurn());
  }

  /** Serves a request that another thread has read. */
  accept(request: Buffer, arrivedAtMs: number): void {
    this.#dispatch(request, request.length, arrivedAtMs);
  }

  /** Only for messages that wait for no request. @returns whether the kernel has taken it */
  send(...parts: readonly Uint8Array[]): boolean {
    try {
      return writevSync(this.#options.fd, parts) > 0;
    } catch {
      // The request was aborted, or the kernel has dropped the node.
      return false;
    }
  }

  /** Resolves when the kernel has taken the notifications, which it gets in their order. */
  async notify(messages: readonly Buffer[]): Promise<void> {
    await this.#notifier.write(messages);
  }

  /** Puts bytes of files into the page cache. False for a part: the kernel does not have its node. */
  store(parts: readonly StoredBytes[]): Promise<readonly boolean[]> {
    return this.#storer.write(
      parts.map(({ nodeId, offset, bytes }) => notifications.store(nodeId, offset, bytes.length)),
      parts.map(({ bytes }) => bytes),
    );
  }

  /** Frees memory. Like a store, that may wait for a request, so changes do not queue behind it. */
  dropPages(nodeId: number, offset: number, length: number): void {
    this.#storer.offer(notifications.dropPages(nodeId, offset, length));
  }

  #readTurn(): void {
    for (let count = 0; count < TURN_MAX_COUNT && this.#polling; count++) {
      const length = this.#intake.next();
      if (length > 0) {
        this.#isBehind = count > 0;
        this.#dispatch(this.#intake.buffer, length, performance.now());
      } else if (length === -ERRNO.ENODEV || length === -ERRNO.ECONNABORTED) {
        this.stopReading();
        this.#options.onEnd();
      }
      if (length <= 0) return;
    }
  }

  /** The requests that have arrived until then take turns. */
  #nextToInspect(untilMs: number): FuseRequest[] {
    const waiting = [...this.#pending].filter(({ arrivedAtMs }) => arrivedAtMs <= untilMs);
    const pids = [...new Set(waiting.map(({ pid }) => pid))].slice(0, INSPECTED_MAX_COUNT);
    const next = waiting.filter(({ pid }) => pids.includes(pid));
    for (const request of next) if (this.#pending.delete(request)) this.#pending.add(request);
    return next;
  }

  #endKilled(requests: readonly FuseRequest[]): void {
    for (const pid of new Set(requests.map((request) => request.pid))) {
      if (isBeingKilled(pid)) this.#killed.set(pid, true);
      else this.#killed.delete(pid);
    }
    for (const request of requests) {
      // RELEASE is never repeated, and no program waits for it.
      if (!this.#killed.has(request.pid) || request.opcode === OP.RELEASE) continue;
      request.isKilled = true;
      request.onInterrupt?.();
      request.onKilled?.();
      // After EINTR the kernel looks the names of a change up again. But after any error of a LOOKUP
      // except ENOMEM, older kernels drop the name, which may be another program's working directory.
      request.fail(request.opcode === OP.LOOKUP ? ERRNO.ENOMEM : ERRNO.EINTR);
    }
  }

  #begin(request: FuseRequest): void {
    this.#pending.add(request);
  }

  /** @param atMs of its response. Absent: now. @returns false: it has ended before */
  #end(request: FuseRequest, atMs?: number): boolean {
    request.wait?.end(atMs);
    return this.#pending.delete(request);
  }

  #dispatch(buffer: Buffer, length: number, arrivedAtMs: number): void {
    const operations = this.#operations;
    if (!operations) return;
    const { counters, timeoutMs, onFailure } = this.#options;
    const opcode = buffer.readUInt32LE(4);
    const unique = buffer.readBigUInt64LE(8);
    counters.requests++;
    if (opcode === OP.IOCTL) {
      // Python asks each file that it opens whether it is a terminal, in every epoch.
      this.#responder.fail(unique, ERRNO.ENOTTY);
      return;
    }
    if (opcode === OP.INTERRUPT) {
      const interrupted = buffer.readBigUInt64LE(IN_HEAD_BYTES);
      for (const each of this.#pending) if (each.unique === interrupted) each.onInterrupt?.();
      return;
    }
    let payload: Payload | undefined;
    if (opcode === OP.WRITE)
      payload = buffer === this.#intake.buffer ? this.#intake.takePayload() : copiedPayload(buffer);
    const request: FuseRequest = {
      opcode,
      unique,
      nodeId: readU64(buffer, 16),
      pid: buffer.readUInt32LE(32),
      uid: buffer.readUInt32LE(24),
      arrivedAtMs,
      deadlineMs: arrivedAtMs + timeoutMs,
      isFromThread: buffer !== this.#intake.buffer,
      isKilled: false,
      wait: undefined,
      takePayload: () => {
        const taken = payload;
        payload = undefined;
        if (!taken) throw new Error('the request has no payload');
        return taken;
      },
      respond: (...parts) => {
        if (!this.#end(request)) return;
        if (parts[0] && parts.length === 1) this.#responder.respond(unique, parts[0]);
        else this.send(...responseOf(unique, parts));
      },
      respondBeside: (parts) =>
        new Promise((resolve) => {
          if (!this.#end(request)) resolve();
          else writev(this.#options.fd, responseOf(unique, parts), () => resolve());
        }),
      responded: (atMs) => void this.#end(request, atMs),
      fail: (errno) => {
        if (this.#end(request)) this.#responder.fail(unique, errno);
      },
    };
    const failed = (thrown: unknown): void => {
      if (thrown instanceof Refusal) request.fail(thrown.errno);
      else if (this.#pending.has(request) || (request.isKilled && request.onKilled))
        onFailure(request, thrown);
      request.fail(errnoOf(thrown));
    };
    if (!WITHOUT_RESPONSE.has(opcode)) this.#begin(request);
    const operation = operations[opcode];
    let running: Promise<void> | undefined;
    try {
      if (operation)
        running = operation(request, buffer.subarray(IN_HEAD_BYTES, length))?.catch(failed);
      else request.fail(ERRNO.ENOSYS);
    } catch (thrown) {
      failed(thrown);
    }
    if (payload) void Promise.resolve(running).then(() => payload?.release());
    if (this.#killed.has(request.pid) && this.#pending.has(request)) this.#endKilled([request]);
  }
}

function responseOf(unique: bigint, parts: readonly Uint8Array[]): Uint8Array[] {
  const bodyBytes = parts.reduce((sum, part) => sum + part.length, 0);
  return [responseHead(unique, 0, bodyBytes), ...parts];
}

function errnoOf(thrown: unknown): number {
  if (!(thrown instanceof RingloadError)) return ERRNO.EIO;
  return ERRNO_OF[thrown.code] ?? ERRNO.EIO;
}
