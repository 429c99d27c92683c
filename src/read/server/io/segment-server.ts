/**
 * The data endpoint of a peer: plain HTTP/1.1 on a port of its own, for peers only. It serves
 * verified ranges of segments, and reads a segment through for a reader elsewhere.
 *
 * The data threads listen, read and send (`threads/`), so that bulk bytes do not pass this
 * one. This file checks tokens, chooses the copy, and handles damage. A segment keeps its place until
 * the thread has finished with it, however the connection ends.
 */
import { timingSafeEqual } from 'node:crypto';
import { RingloadError, toRingloadError, toWireError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import {
  CHECKSUM_BLOCK_BYTES,
  type PlacedSegment,
  type SegmentKey,
} from '../../../cache/segment-cache.ts';
import type { Following } from '../../../transfer/fill-trail.ts';
import {
  CRC_HEADER,
  parseSegmentRequest,
  SEGMENT_PATH,
  TAIL_BYTES,
  TAIL_HEADER,
  type SegmentRequest,
} from '../../../transfer/peers/segment-request.ts';
import { PortThreads, type PortOptions } from './port-threads.ts';
import type { ThreadListeners } from './serving-thread.ts';
import type { ThreadExchange } from './thread-exchange.ts';
import type { FollowedFill } from './threads/peers/fill-follower.ts';
import type { PeerThreadOptions } from './threads/thread-messages.ts';

export interface SegmentServerOptions extends PortOptions {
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
  /** Called with the index entries that the thread has read by itself, one for each read. */
  readonly onReads: (entries: Uint32Array) => void;
  /** A fill of that segment that can be followed now; absent: there never is one. */
  readonly follow: (key: SegmentKey) => Following | undefined;
  /** Called for each fill that a peer has followed to its end. */
  readonly onFollowed: (bytes: { readonly ringBytes: number; readonly diskBytes: number }) => void;
  /** A fill that stands still for this time is not followed: the follower has other sources. Default 8 s. */
  readonly followStallMs?: number;
}

export interface SegmentServer {
  readonly port: number;
  close(): Promise<void>;
}

/** While the secret of the cluster changes, peers present its tokens in as many combinations. */
const ACCEPTED_MAX_COUNT = 4;

/** @throws address_in_use */
export async function startSegmentServer(options: SegmentServerOptions): Promise<SegmentServer> {
  const { followStallMs = 8000 } = options;
  let accepted: readonly string[] = [];
  /** From now on, all threads serve requests with this authorization by themselves. */
  const admit = (authorization: string): void => {
    authorize(options, authorization);
    if (accepted.some((other) => isSameText(other, authorization))) return;
    accepted = [authorization, ...accepted].slice(0, ACCEPTED_MAX_COUNT);
    threads.notify(accepted);
  };
  const listeners: ThreadListeners = {
    onRequest: (exchange) => {
      respond(options, exchange, admit).catch((thrown: unknown) => {
        refuse(exchange, toRingloadError(thrown), options.logger);
      });
    },
    onMessage: (message) => {
      if (message.kind === 'corrupt') void drop(options, message.key);
      else if (message.kind === 'read') options.onReads(message.entries);
      else if (message.kind === 'followed') options.onFollowed(message);
    },
  };
  const threads = new PortThreads<PeerThreadOptions>({
    ...options,
    what: 'data endpoint',
    name: 'data thread',
    data: { followStallMs },
    listenersOf: () => listeners,
  });
  await threads.start();
  return threads;
}

async function drop({ open }: SegmentServerOptions, key: SegmentKey): Promise<void> {
  const { signal } = new AbortController();
  const segment = await open({ key, offset: 0 }, signal).catch(() => undefined);
  segment?.damaged();
  segment?.close();
}

/** @throws the error that the peer is to get */
async function respond(
  options: SegmentServerOptions,
  exchange: ThreadExchange,
  admit: (authorization: string) => void,
): Promise<void> {
  const { target, headers } = exchange.request;
  if (!target.startsWith(`${SEGMENT_PATH}?`))
    throw new RingloadError('not_found', 'no such resource');
  admit(headers[0]?.[1] ?? '');
  const wanted = parseSegmentRequest(target);
  const following = wanted.follows ? options.follow(wanted.key) : undefined;
  if (following) return follow(exchange, following, wanted.offset);
  const gone = new AbortController();
  exchange.onOver = () => gone.abort(new RingloadError('cancelled', 'the reader went away'));
  const segment = await options.open(wanted, gone.signal).catch((thrown: unknown) => {
    if (!gone.signal.aborted) throw thrown;
  });
  if (gone.signal.aborted) return segment?.close();
  if (!segment)
    throw new RingloadError('not_found', `segment ${String(wanted.key.index)} is not resident`);
  // An abort makes an error, which costs as much as a request. An open segment needs no abort.
  exchange.onOver = () => segment.close();
  const { offset: from, length = segment.lengthBytes - from } = wanted;
  if (length < 0 || from + length > segment.lengthBytes) {
    const message = `the segment has ${String(segment.lengthBytes)} bytes`;
    throw new RingloadError('range_not_satisfiable', message);
  }
  exchange.begin({ status: 200, headers: [[CRC_HEADER, String(segment.crc32c)]] }, length);
  const failure = await exchange.sendPlaced(segment, from, length);
  if (failure) throw failure;
}

/** The thread sends the blocks as they arrive, and the checksum when the fill was judged good. */
async function follow(exchange: ThreadExchange, following: Following, from: number): Promise<void> {
  const { path, offset, lengthBytes, memory, judged } = following;
  exchange.onOver = () => following.close();
  if (from % CHECKSUM_BLOCK_BYTES !== 0 || from >= lengthBytes)
    throw new RingloadError(
      'range_not_satisfiable',
      'a fill is followed from one of its blocks on',
    );
  const head = { status: 200, headers: [[TAIL_HEADER, String(TAIL_BYTES)] as const] };
  void exchange.produce(head, { path, offset, lengthBytes, memory, from } satisfies FollowedFill);
  exchange.finish(new TextEncoder().encode((await judged).toString(16).padStart(TAIL_BYTES, '0')));
}

function refuse(exchange: ThreadExchange, error: RingloadError, logger: Logger): void {
  if (error.code === 'internal') logger.error('data request failed', { reason: error.message });
  const body = new TextEncoder().encode(JSON.stringify(toWireError(error)));
  exchange.sendWhole({ status: error.httpStatus, headers: [], body });
}

/** @throws unauthenticated */
function authorize(options: SegmentServerOptions, authorization: string): void {
  const wanted = options.token()?.split(',');
  if (!wanted || (authorization === '' && options.isTokenOptional === true)) return;
  const given = /^Bearer (.+)$/.exec(authorization)?.[1]?.split(',') ?? [];
  if (wanted.some((token) => given.some((other) => isSameText(token, other)))) return;
  throw new RingloadError('unauthenticated', 'the data endpoint is for peers of this cluster');
}

function isSameText(left: string, right: string): boolean {
  const [one, other] = [Buffer.from(left), Buffer.from(right)];
  return one.length === other.length && timingSafeEqual(one, other);
}
