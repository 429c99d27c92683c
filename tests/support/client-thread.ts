/** A serving thread without a cache: the main thread finds every file, and names all sources. */
import { workerData } from 'node:worker_threads';
import { silentLogger } from '../../src/base/logger.ts';
import { bucketsOf } from '../../src/http/contract/buckets.ts';
import { threadBatchBody, type BatchOrder } from '../../src/http/rest/doors/batch.ts';
import { Authenticator, type S3Clients } from '../../src/http/s3/authenticator.ts';
import { ObjectDoor } from '../../src/http/s3/object-door.ts';
import { calledFiles } from '../../src/node/ports/file-calls.ts';
import { systemClock, systemRandom } from '../../src/node/system.ts';
import { SourceChoice } from '../../src/read/engine/sources/source-choice.ts';
import { plannedHead, ThreadFiles } from '../../src/read/engine/thread-files.ts';
import { Dispatcher } from '../../src/read/server/io/threads/clients/dispatcher.ts';
import { SourceFiles } from '../../src/read/server/io/threads/sending/source-files.ts';
import {
  mainThreadCalls,
  type ClientThreadOptions,
} from '../../src/read/server/io/threads/thread-messages.ts';
import type { FileRead, RequestHead, ThreadEngine } from '../../src/read/read-plan.ts';

export interface ClientThreadData {
  /** Present: the thread has the door for objects. News are other clients. */
  readonly s3?: {
    readonly mounts: readonly string[];
    readonly domain: string;
    readonly clients: S3Clients;
  };
  /** The thread orders the range that a target `/from/length` names. */
  readonly ordersRanges?: boolean;
}

const options = workerData as ClientThreadOptions & ClientThreadData;
const { s3 } = options;
const nothing = (): undefined => undefined;
const nowMs = (): number => performance.now();
const files = new ThreadFiles({
  ...{ findRecord: nothing, openSegment: nothing, ownersOf: nothing, nowMs },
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

function rangeOf({ target }: RequestHead): FileRead | undefined {
  if (!/^\/\d+\/\d+$/.test(target)) return undefined;
  const [offset = 0, length = 0] = target.split('/').slice(1).map(Number);
  const order = {
    path: target,
    version: '',
    found: undefined,
    reader: '',
    range: { offset, length },
  };
  const body = { length, first: undefined, keep: nothing, next: nothing, rest: () => order };
  return {
    plan: { status: 206, headers: ['Content-Length', String(length)], body },
    replan: (failure) => Promise.resolve({ status: 500, headers: ['x-code', failure?.code ?? ''] }),
  };
}

const engine: ThreadEngine = {
  ...{ posted: nothing, onAdvice: nothing, takeReport: nothing },
  plan: options.ordersRanges === true ? rangeOf : objectOf,
  onNews: (clients) => authenticator?.replace(clients as S3Clients),
  produce: (order, request, recycle) =>
    threadBatchBody(order as BatchOrder, (item) => files.read(item), request, recycle),
};
new Dispatcher(options, {
  engine,
  files: new SourceFiles(options.openFileMaxCount, nowMs),
}).listen();
