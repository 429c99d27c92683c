/**
 * The data endpoint of a peer: plain HTTP/1.1 on a port of its own, for peers only. It serves
 * verified ranges of segments, and reads a segment through for a reader elsewhere.
 *
 * A thread of its own listens, reads and sends (`threads/`), so that bulk bytes do not pass this
 * one. This file checks tokens, chooses the copy, and handles damage. A segment keeps its place until
 * the thread has finished with it, however the connection ends.
 */
import { timingSafeEqual } from 'node:crypto';
import type { GateBounds } from '../../base/descriptors.ts';
import { RingloadError, toRingloadError, toWireError } from '../../base/errors.ts';
import { WRITE_STALL_MAX_MS, type Grace } from '../../base/http/closing.ts';
import type { Logger } from '../../base/logger.ts';
import type { TlsPort } from '../../base/tls-files.ts';
import type { PlacedSegment, SegmentKey } from '../../cache/segment-store.ts';
import type { Following } from '../../data/fill-trail.ts';
import { hotMemory, type HotMemory } from '../hot-memory.ts';
import {
  parseSegmentRequest,
  SEGMENT_PATH,
  type SegmentRequest,
} from '../../data/segment-request.ts';
import { servedRange, type ServedRange } from '../read-plan.ts';
import { ServingThread } from './serving-thread.ts';
import type { FromServing, ServingOptions, ToServing } from './threads/peers/serving-messages.ts';

export interface SegmentServerOptions {
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  /** Bearer tokens of which peers present one, with commas between; absent: no authentication. */
  readonly token: () => string | undefined;
  /** Peers that present no token are served, too. Default false. */
  readonly isTokenOptional?: boolean;
  readonly open: (
    request: SegmentRequest,
    signal: AbortSignal,
  ) => Promise<PlacedSegment | undefined>;
  /** A thread that finds segments by itself, in place of one that asks for each request. */
  readonly thread?: { readonly file: URL; readonly data: object };
  /** Called with the index entries that the thread has read by itself, one for each read. */
  readonly onReads?: (entries: Uint32Array) => void;
  /** The thread has ended. It may be started again. */
  readonly onThreadLost?: () => void;
  /** A fill of that segment that can be followed now; absent: there never is one. */
  readonly follow?: (key: SegmentKey) => Following | undefined;
  /** Called for each fill that a peer has followed to its end. */
  readonly onFollowed?: (bytes: { readonly ringBytes: number; readonly diskBytes: number }) => void;
  readonly bounds: GateBounds;
  /** Files that the thread keeps open. */
  readonly openFileMaxCount: number;
  /** Memory for blocks that are read again and again. Default: nothing is kept. */
  readonly hot?: HotMemory;
  /** A reader that takes no bytes for this time is cut off. Default a minute. */
  readonly writeStallMs?: number;
  /** Absent: `close` cuts open responses at once. */
  readonly grace?: Grace;
  /** A fill that stands still for this time is not followed: the follower has other sources. Default 5 s. */
  readonly followStallMs?: number;
  /** Absent: connections without TLS only. */
  readonly tls?: TlsPort | undefined;
  /** Called for each connection that the gate refused. */
  readonly onRefused: () => void;
  readonly logger: Logger;
}

export interface SegmentServer {
  readonly port: number;
  close(): Promise<void>;
}

/** A request that the thread is answering, or for which it waits for the main thread. */
interface Asked {
  readonly gone: AbortController;
  segment?: PlacedSegment;
  following?: Following;
}

/** @throws address_in_use */
export async function startSegmentServer(options: SegmentServerOptions): Promise<SegmentServer> {
  const server = new DataServer(options);
  const port = await server.start();
  return { port, close: () => server.close() };
}

class DataServer {
  readonly #options: SegmentServerOptions;
  readonly #asked = new Map<number, Asked>();
  readonly #thread: ServingThread<ToServing, FromServing>;

  constructor(options: SegmentServerOptions) {
    this.#options = options;
    const { host, bounds, openFileMaxCount, hot = hotMemory(0), logger } = options;
    const { writeStallMs = WRITE_STALL_MAX_MS, followStallMs = 5000 } = options;
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
    this.#thread = new ServingThread({
      what: 'data endpoint',
      file:
        options.thread?.file ??
        new URL(`./threads/peers/serving-worker.${extension}`, import.meta.url),
      workerData: (port): ServingOptions => ({
        ...options.thread?.data,
        host,
        port,
        bounds,
        openFileMaxCount,
        hot,
        writeStallMs,
        followStallMs,
        tls: options.tls,
      }),
      hear: (message) => {
        this.#hear(message);
      },
      // Peers read from other owners until the thread runs again.
      onLost: () => {
        options.onThreadLost?.();
        for (const id of [...this.#asked.keys()]) this.#release(id);
      },
      grace: options.grace,
      logger,
    });
  }

  start(): Promise<number> {
    return this.#thread.start(this.#options.port);
  }

  close(): Promise<void> {
    return this.#thread.close();
  }

  #hear(message: FromServing): void {
    switch (message.kind) {
      case 'turned-away':
        this.#options.onRefused();
        break;
      case 'ask':
        void this.#open(message);
        break;
      case 'spoilt':
        void this.#drop(message.key);
        break;
      case 'damaged':
        this.#failed(message.id, (segment) => segment.damaged());
        break;
      case 'unread':
        this.#failed(message.id, (segment) => segment.unread(message.systemCode, message.message));
        break;
      case 'read':
        this.#options.onReads?.(message.entries);
        break;
      case 'followed':
        this.#options.onFollowed?.(message);
        break;
      case 'done':
        this.#release(message.id);
    }
  }

  async #drop(key: SegmentKey): Promise<void> {
    const { signal } = new AbortController();
    const segment = await this.#options.open({ key, offset: 0 }, signal).catch(() => undefined);
    segment?.damaged();
    segment?.close();
  }

  async #open(ask: Extract<FromServing, { kind: 'ask' }>): Promise<void> {
    const { id, target, authorization } = ask;
    const asked: Asked = { gone: new AbortController() };
    this.#asked.set(id, asked);
    try {
      if (!target.startsWith(`${SEGMENT_PATH}?`)) {
        throw new RingloadError('not_found', 'no such resource');
      }
      this.#authorize(authorization);
      const wanted = parseSegmentRequest(target);
      const following = wanted.follows ? this.#options.follow?.(wanted.key) : undefined;
      if (following) {
        this.#follow(id, asked, following);
        return;
      }
      const segment = await this.#options.open(wanted, asked.gone.signal);
      if (!segment) {
        const message = `segment ${String(wanted.key.index)} is not resident`;
        throw new RingloadError('not_found', message);
      }
      if (asked.gone.signal.aborted) {
        segment.close();
        return;
      }
      asked.segment = segment;
      const range = rangeOf(segment, wanted);
      this.#thread.post({ kind: 'serve', id, range });
    } catch (thrown) {
      if (!asked.gone.signal.aborted) this.#refuse(id, thrown);
    }
  }

  /** @throws unauthenticated */
  #authorize(authorization: string): void {
    const wanted = this.#options.token()?.split(',');
    if (!wanted || (authorization === '' && this.#options.isTokenOptional === true)) return;
    const given = /^Bearer (.+)$/.exec(authorization)?.[1]?.split(',') ?? [];
    if (wanted.some((token) => given.some((other) => isSameText(token, other)))) return;
    throw new RingloadError('unauthenticated', 'the data endpoint is for peers of this cluster');
  }

  #follow(id: number, asked: Asked, following: Following): void {
    asked.following = following;
    const { path, offset, lengthBytes, memory, judged } = following;
    this.#thread.post({ kind: 'follow', id, fill: { path, offset, lengthBytes, memory } });
    judged.then(
      (crc32c) => {
        this.#thread.post({ kind: 'judged', id, crc32c });
      },
      (thrown: unknown) => {
        this.#refuse(id, thrown);
      },
    );
  }

  #failed(id: number, judge: (segment: PlacedSegment) => RingloadError): void {
    const segment = this.#asked.get(id)?.segment;
    if (segment) this.#refuse(id, judge(segment));
  }

  #refuse(id: number, thrown: unknown): void {
    const error = toRingloadError(thrown);
    const { code, message } = error;
    if (code === 'internal') this.#options.logger.error('data request failed', { reason: message });
    const body = JSON.stringify(toWireError(error));
    this.#thread.post({ kind: 'refuse', id, status: error.httpStatus, body });
  }

  #release(id: number): void {
    const asked = this.#asked.get(id);
    this.#asked.delete(id);
    if (!asked) return;
    const { gone, segment, following } = asked;
    // An abort makes an error, which costs as much as a request. An open segment needs no abort.
    if (!segment && !following) gone.abort(new RingloadError('cancelled', 'the reader went away'));
    segment?.close();
    following?.close();
  }
}

function isSameText(left: string, right: string): boolean {
  const [one, other] = [Buffer.from(left), Buffer.from(right)];
  return one.length === other.length && timingSafeEqual(one, other);
}

/** @throws range_not_satisfiable */
function rangeOf(segment: PlacedSegment, wanted: SegmentRequest): ServedRange {
  const { lengthBytes: segmentBytes } = segment;
  const { offset: from } = wanted;
  const length = wanted.length ?? segmentBytes - from;
  if (length < 0 || from + length > segmentBytes) {
    const message = `the segment has ${String(segmentBytes)} bytes`;
    throw new RingloadError('range_not_satisfiable', message);
  }
  return servedRange(segment, from, length);
}
