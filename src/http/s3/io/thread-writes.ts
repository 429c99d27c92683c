/**
 * Runs the writes of S3 clients in the store thread. The main thread authenticates the request and sends
 * the write notices. The body goes from the serving thread straight to the store thread, which checks
 * it and gives it to the store.
 */
import type { MessagePort } from 'node:worker_threads';
import { invariant } from '../../../base/invariant.ts';
import { HeaderMap, type Field } from '../../../base/http/header-map.ts';
import {
  ChunkReceiver,
  GONE,
  RemoteChunks,
} from '../../../load/fill/io/store-thread/chunk-port.ts';
import type { CallName, ThreadCalls } from '../../../load/fill/io/store-thread/thread-calls.ts';
import type { Call } from '../authenticator.ts';
import type { Bucket } from '../../contract/buckets.ts';
import type { LongResponse, S3Response } from '../message.ts';
import { S3Error, toWriteError } from '../s3-error.ts';
import type { Writes } from '../writes/object-writes.ts';
import type { WriteNotices } from '../writes/write-steps.ts';

interface WriteOrder extends Pick<Call, 'method' | 'target' | 'caller' | 'document'> {
  readonly headers: readonly Field[];
  readonly body: MessagePort | undefined;
  readonly bucket: Bucket;
}

type Refusal = Pick<S3Error, 'code' | 'message' | 'status' | 'fields' | 'headers'>;

/** An event says that the response may take long, with the headers that are known so far. */
const WRITE: CallName<
  WriteOrder,
  { response: S3Response } | { refusal: Refusal },
  readonly Field[]
> = 'write';
/** The event says that all peers know. The reply says whether the store may have changed. */
const NOTICE: CallName<readonly string[], void, true, boolean> = 'write-notice';

/** The half of the main thread. */
export class ThreadWrites implements Writes {
  readonly #thread: ThreadCalls;

  constructor(thread: ThreadCalls, notices: WriteNotices) {
    this.#thread = thread;
    thread.handle(NOTICE, async (paths, { emit, reply }) => {
      const notice = await notices.begin(paths);
      emit(true);
      // If the thread has failed, the end of the write is unknown.
      await notice.end((await reply) ?? true);
    });
  }

  respond(call: Call, bucket: Bucket): Promise<S3Response | LongResponse> {
    const { method, target, caller, document } = call;
    const headers = [...call.headers.names()].flatMap((name) =>
      call.headers.all(name).map((value): Field => [name, value]),
    );
    const body = call.body instanceof RemoteChunks ? call.body.connect() : undefined;
    invariant(body !== undefined || call.body === undefined, 'a body comes from a serving thread');
    let early: readonly Field[] = [];
    return new Promise((resolve, reject) => {
      const onEvent = (known: readonly Field[]): void => {
        early = known;
        resolve({ pending, earlyHeaders: () => early });
      };
      const order = { method, target, caller, headers, body, document, bucket };
      const pending = this.#thread
        .call(WRITE, order, { onEvent, transfer: body ? [body] : [] })
        .result.then(
          (outcome) => {
            if ('response' in outcome) return outcome.response;
            const { code, message, ...parts } = outcome.refusal;
            throw new S3Error(code, message, parts);
          },
          (thrown: unknown) => {
            body?.close();
            throw toWriteError(thrown);
          },
        );
      pending.then(resolve, reject);
    });
  }
}

/** The half of the store thread. @param open gets the notices that the writes have to use */
export function handleWrites(
  main: ThreadCalls,
  open: (notices: WriteNotices) => Promise<Writes>,
): void {
  const notices: WriteNotices = {
    begin: async (paths) => {
      const { reply, result } = await main.open(NOTICE, paths);
      return {
        end: (mayHaveChanged) => {
          reply(mayHaveChanged);
          return result;
        },
      };
    },
  };
  main.handle(WRITE, async ({ bucket, ...order }, { emit }) => {
    const body = order.body && new ChunkReceiver(order.body, GONE);
    const headers = new HeaderMap(order.headers);
    try {
      const call = { ...order, headers, body };
      const response = await (await open(notices)).respond(call, bucket);
      if (!('pending' in response)) return { response };
      const emitHeaders = (): void => {
        emit(response.earlyHeaders());
      };
      emitHeaders();
      void response.headReceived?.then(emitHeaders);
      return { response: await response.pending };
    } catch (thrown) {
      const { code, message, status, fields, headers: more } = toWriteError(thrown);
      return { refusal: { code, message, status, fields, headers: more } };
    } finally {
      await body?.return();
    }
  });
}
