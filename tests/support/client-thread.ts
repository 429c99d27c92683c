/** A serving thread without a cache: the main thread finds every file, and is its store. */
import { workerData } from 'node:worker_threads';
import { WaitMeter } from '../../src/base/waits/wait-meter.ts';
import { silentLogger } from '../../src/base/logger.ts';
import { bucketsOf } from '../../src/contract/buckets.ts';
import { orderedBody, type BodyOrder } from '../../src/http/rest/doors/ordered-body.ts';
import { Authenticator, type S3Clients } from '../../src/http/s3/authenticator.ts';
import { ObjectDoor } from '../../src/http/s3/object-door.ts';
import { RingloadError } from '../../src/base/errors.ts';
import { ByteRoom } from '../../src/base/limits/byte-room.ts';
import { ThreadDoors, type NamedByRoute } from '../../src/http/rest/doors/thread-doors.ts';
import type { CallName } from '../../src/transfer/io/store-thread/thread-calls.ts';
import { StorePorts } from '../../src/transfer/io/store-thread/store-ports.ts';
import type { SegmentRequest } from '../../src/transfer/peers/segment-request.ts';
import type { Piece, PieceFlow, Pieces } from '../../src/transfer/pieces.ts';
import { threadRanges } from '../../src/peer/ports/source-calls.ts';
import { RangePieces } from '../../src/read/engine/sources/range-pieces.ts';
import { openPlaced } from '../../src/read/server/io/placed-reads.ts';
import { calledFiles } from '../../src/peer/ports/file-calls.ts';
import { systemClock, systemRandom } from '../../src/peer/system.ts';
import { SourceChoice } from '../../src/base/calls/source-choice.ts';
import { plannedHead } from '../../src/read/engine/door.ts';
import { ThreadFiles } from '../../src/read/engine/thread-files.ts';
import { Dispatcher } from '../../src/read/server/io/threads/clients/dispatcher.ts';
import { SourceFiles } from '../../src/read/server/io/threads/sending/source-files.ts';
import {
  mainThreadCalls,
  type ClientThreadOptions,
} from '../../src/read/server/io/threads/thread-messages.ts';
import type { FileRead, RequestHead, ThreadEngine } from '../../src/read/read-plan.ts';
import { threadFilesStandIns } from './stand-ins/read.ts';

export interface ClientThreadData {
  /** Present: the thread has the door for objects. News are other clients. */
  readonly s3?: {
    readonly mounts: readonly string[];
    readonly domain: string;
    readonly clients: S3Clients;
  };
  /** The thread sends the range that a target `/from/length` names, from the sources that it is told. */
  readonly sendsRanges?: boolean;
}

/** This cache, another peer, or a path of the store. */
export type Source =
  | 'here'
  | { readonly endpoint: string; readonly token: string; readonly fill?: SegmentRequest['fill'] }
  | { readonly path: string };

const SOURCES: CallName<undefined, readonly Source[]> = 'sources';

const options = workerData as ClientThreadOptions & ClientThreadData;
const { s3 } = options;
const nothing = (): undefined => undefined;
const nowMs = (): number => performance.now();
const stores = new StorePorts(mainThreadCalls, systemClock);
const ranges = threadRanges(mainThreadCalls, {
  ...{ stores, onRead: nothing, openSegment: nothing },
  waits: new WaitMeter(() => performance.now()),
  ...{ clock: systemClock, logger: silentLogger, ahead: new ByteRoom(0) },
  ...{ endpointOf: nothing, token: nothing, lacks: () => true, server: () => dispatcher },
  placement: () => {
    throw new Error('every file skips the caches');
  },
  choice: new SourceChoice({ clock: systemClock, random: systemRandom() }),
});
const doors = new ThreadDoors(
  { tokenless: {}, hosts: [], queryMaxBytes: 0, bodyMaxBytes: 0, pageSizeBytes: 0 },
  { nowMs, logger: silentLogger, versionOf: nothing },
);
const files = new ThreadFiles({
  ...threadFilesStandIns(),
  ...{ findRecord: nothing, openSegment: nothing, ownersOf: nothing, nowMs, ranges },
  main: calledFiles(mainThreadCalls),
  choice: new SourceChoice({ clock: systemClock, random: systemRandom() }),
});
const authenticator = s3 && new Authenticator({ ...s3.clients, wallMs: () => Date.now() });
const objects =
  authenticator &&
  new ObjectDoor({
    buckets: () => bucketsOf(s3),
    authenticator,
    domain: s3.domain,
    logger: silentLogger,
  });

function objectOf(head: RequestHead): FileRead | undefined {
  const request = /^(?:GET|HEAD)$/.test(head.method) ? objects?.match(head) : undefined;
  if (!request || 'list' in request) return undefined;
  return 'path' in request ? files.read(request) : { plan: plannedHead(request), replan: nothing };
}

const KEY = { path: 's3://b/k', version: 'v', segmentSizeBytes: 2 ** 30, index: 0 };

async function open(
  source: Source,
  offset: number,
  length: number,
  signal: AbortSignal,
): Promise<Piece> {
  if (source === 'here') {
    return (await openPlaced(mainThreadCalls, dispatcher.senders, [KEY, offset, length])) as Piece;
  }
  if ('path' in source) {
    const range = { ...source, version: '', sizeBytes: 0, offset, length };
    return stores.openRange(range, signal);
  }
  const { fill, ...peer } = source;
  const request = { key: KEY, offset, length, ...(fill && { fill }) };
  return dispatcher.peers.openPiece({ ...peer, request }, signal);
}

/** Sources one after another, each from the byte that was reached, as production has them. */
async function* piecesOf(offset: number, length: number, signal: AbortSignal): Pieces {
  let done = 0;
  let failure: RingloadError | undefined;
  for (const source of await mainThreadCalls.call(SOURCES, undefined).result) {
    const piece = await open(source, offset + done, length - done, signal);
    try {
      const report = yield piece;
      done += report.sentBytes;
      failure = report.failure;
    } finally {
      piece.close();
    }
    if (done === length && !failure) return;
  }
  throw failure ?? new RingloadError('internal', 'all sources ended early');
}

function rangeOf({ target }: RequestHead): FileRead | undefined {
  if (!/^\/\d+\/\d+$/.test(target)) return undefined;
  const [offset = 0, length = 0] = target.split('/').slice(1).map(Number);
  const rest = async (): Promise<PieceFlow> => {
    const controller = new AbortController();
    const pieces = piecesOf(offset, length, controller.signal);
    return new RangePieces(await pieces.next(), pieces, controller);
  };
  const body = { length, first: undefined, keep: nothing, next: nothing, rest };
  return {
    plan: { status: 206, headers: ['Content-Length', String(length)], body },
    replan: (failure) => Promise.resolve({ status: 500, headers: ['x-code', failure?.code ?? ''] }),
  };
}

const engine: ThreadEngine = {
  ...{ posted: nothing, onAdvice: nothing, takeReport: nothing, cutOffPhase: () => 0 },
  plan: options.sendsRanges === true ? rangeOf : objectOf,
  read: (named, head, client) => files.read(doors.take(named as NamedByRoute, head, client)),
  onNews: (clients) => authenticator?.replace(clients as S3Clients),
  produce: (order, request, recycle) =>
    orderedBody(order as BodyOrder, { readOf: (item) => files.read(item), request, recycle }),
};
const dispatcher: Dispatcher = new Dispatcher(options, {
  engine,
  logger: silentLogger,
  files: new SourceFiles(options.openFileMaxCount, nowMs),
});
dispatcher.listen();
