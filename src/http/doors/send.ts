/**
 * Sends files for the routes. A serving thread that has the connection reads and sends the bytes. The main
 * thread does so only for connections that could not be handed to one.
 */
import type { ServerResponse } from 'node:http';
import { errorFor, NOBODY } from '../../access/principal.ts';
import type { Clock } from '../../base/clock.ts';
import { toRingloadError, RingloadError } from '../../base/errors.ts';
import { WRITE_STALL_MAX_MS } from '../../base/http/closing.ts';
import { openResponse, readRange } from '../../files/door.ts';
import type { WantedRange } from '../../files/gatherer.ts';
import type { ThreadSender } from '../../serve/read-plan.ts';
import type { HttpContext, HttpDeps } from '../context.ts';
import type { BatchRequest } from './batch-request.ts';
import { batchBody, FORMATS, itemRefusal, itemResponse, type BatchOrder } from './batch.ts';
import { contentResponse, type ContentRequest } from './content.ts';

/** Undefined: the main thread has the connection. */
export function threadOf({ res }: HttpContext): ThreadSender | undefined {
  return (res as { readonly thread?: ThreadSender }).thread;
}

export async function serveContent(
  ctx: HttpContext,
  deps: HttpDeps,
  path: string,
  window?: ContentRequest['window'],
): Promise<void> {
  const { files } = ctx.state.services;
  const thread = threadOf(ctx);
  const request = { isHead: ctx.method === 'HEAD', headers: ctx, window };
  const call = { path, via: thread?.via, resumed: thread?.resumed };
  const { status, headers, opened } = await openResponse(files, call, (record) => {
    try {
      return contentResponse(record, request);
    } catch (thrown) {
      const isOutside = toRingloadError(thrown).code === 'range_not_satisfiable';
      if (isOutside) ctx.set('Content-Range', `bytes */${record.sizeBytes}`);
      throw thrown;
    }
  });
  ctx.status = status;
  for (const [name, value] of headers) ctx.set(name, value);
  if (!opened) return;
  try {
    if (thread) await thread.send(opened);
    else {
      const recycle = (chunk: Uint8Array): void => files.recycle?.(chunk);
      await streamBody(ctx, { lengthBytes: opened.length, chunks: opened.body, recycle }, deps);
    }
    ctx.respond = false;
  } catch (thrown) {
    for (const [name] of headers) ctx.remove(name);
    throw thrown;
  }
}

export function serveBatch(ctx: HttpContext, deps: HttpDeps, batch: BatchRequest): Promise<void> {
  const { services, caller: principal = NOBODY } = ctx.state;
  const { files } = services;
  const thread = threadOf(ctx);
  const refusal = (thrown: unknown) => itemRefusal(errorFor(principal, toRingloadError(thrown)));
  return deps.requestLimits.batches.run(async () => {
    ctx.status = 200;
    ctx.set('Content-Type', FORMATS[batch.format].type);
    if (!thread) {
      const body = batchBody(
        batch,
        ({ path, range }) =>
          readRange(files, path, range).then(
            ({ record, length, body: chunks }) => ({ record, length, chunks }),
            (thrown: unknown) => Promise.reject(errorFor(principal, toRingloadError(thrown))),
          ),
        (chunk) => files.recycle?.(chunk),
      );
      const recycle = (chunk: Uint8Array): void => {
        body.recycle(chunk);
      };
      await streamBody(ctx, { chunks: body, recycle }, deps);
      return;
    }
    const order: BatchOrder = { ...batch, principal };
    await thread.produce(
      order,
      ({ target, via, resumed }) => {
        const { path, range } = JSON.parse(target) as WantedRange;
        return openResponse(files, { path, via, resumed }, (record) =>
          itemResponse(record, range),
        ).then(({ opened, ...head }) => ({ ...head, ...(opened && { body: opened }) }), refusal);
      },
      refusal,
    );
    ctx.respond = false;
  });
}

export interface StreamedBody {
  /** Absent: the end of the source is the end of the body. */
  readonly lengthBytes?: number;
  readonly chunks: AsyncIterable<Uint8Array>;
  /** Called for each chunk after it was sent. */
  readonly recycle?: (chunk: Uint8Array) => void;
}

/**
 * Sends the headers that are set on `ctx`, then the body. Nothing is sent before the first chunk has
 * arrived, so that earlier errors can still be answered with an error document.
 *
 * Invariant: the last chunk is written only after the source has ended with the declared length. If the
 * source fails, or yields too few or too many bytes, the connection is cut, so that a client never takes
 * a wrong body for a complete one. If the client disconnects, the source is closed.
 * @throws the error of the source if it fails before its first chunk; later errors cut the connection
 */
async function streamBody(ctx: HttpContext, body: StreamedBody, deps: HttpDeps): Promise<void> {
  const source = new CheckedSource(body);
  const client = new Client(ctx.res, deps.clock);
  let headersSent = false;
  try {
    for (;;) {
      const chunk = await client.orGone(source.next());
      if (chunk === 'gone') return;
      if (!headersSent) {
        headersSent = true;
        // The headers are sent together with the first chunk.
        ctx.respond = false;
      }
      if (chunk === undefined) break;
      if ((await client.write(chunk)) === 'gone') return;
      body.recycle?.(chunk);
    }
    ctx.res.end();
  } catch (thrown) {
    if (!headersSent) throw thrown;
    deps.logger.warn('connection cut: the source of the body failed', {
      requestId: ctx.state.requestId,
      error: thrown instanceof Error ? thrown.message : String(thrown),
    });
    ctx.res.destroy();
  } finally {
    client.release();
    if (!headersSent && client.isGone) ctx.respond = false;
    source.close();
  }
}

/** Yields exactly the declared number of bytes, or throws before it yields the last chunk. */
class CheckedSource {
  readonly #iterator: AsyncIterator<Uint8Array>;
  readonly #lengthBytes: number | undefined;
  #receivedBytes = 0;
  #isDone = false;

  constructor(body: StreamedBody) {
    this.#iterator = body.chunks[Symbol.asyncIterator]();
    this.#lengthBytes = body.lengthBytes;
  }

  /** Undefined at the end. */
  async next(): Promise<Uint8Array | undefined> {
    if (this.#isDone) return undefined;
    const step = await this.#iterator.next();
    if (step.done) {
      this.#finish();
      return undefined;
    }
    this.#receivedBytes += step.value.length;
    if (this.#receivedBytes >= (this.#lengthBytes ?? Infinity)) await this.#expectEnd();
    return step.value;
  }

  close(): void {
    if (this.#isDone) return;
    this.#isDone = true;
    // Not awaited, because the source may still wait for its own data. It has its own deadline.
    Promise.resolve(this.#iterator.return?.()).catch(() => undefined);
  }

  async #expectEnd(): Promise<void> {
    for (let step = await this.#iterator.next(); ; step = await this.#iterator.next()) {
      if (step.done) break;
      this.#receivedBytes += step.value.length;
      if (this.#receivedBytes > (this.#lengthBytes ?? Infinity)) break;
    }
    this.#finish();
  }

  #finish(): void {
    if (this.#lengthBytes !== undefined && this.#receivedBytes !== this.#lengthBytes) {
      throw new RingloadError(
        'internal',
        `file body: expected ${this.#lengthBytes} bytes, got ${this.#receivedBytes} or more`,
      );
    }
    this.#isDone = true;
  }
}

/** The client's connection. Detects that the client has disconnected or accepts no bytes. */
class Client {
  isGone: boolean;
  readonly #res: ServerResponse;
  readonly #clock: Clock;
  /** Ends the current wait. */
  #wake: () => void = ignore;

  constructor(res: ServerResponse, clock: Clock) {
    this.#res = res;
    this.#clock = clock;
    this.isGone = res.closed || res.destroyed;
    res.on('close', this.#onClose).on('error', ignore);
  }

  /**
   * The result of `work`, or `gone` as soon as the connection is closed.
   *
   * Promise.race with one long-lived promise would leak memory: each race leaves a callback on that
   * promise until the connection ends, and a body may have millions of chunks.
   */
  orGone<T>(work: Promise<T>): Promise<T | 'gone'> {
    return new Promise((resolve, reject) => {
      this.#wake = () => {
        resolve('gone');
      };
      work.then(resolve, reject);
      if (this.isGone) this.#wake();
    });
  }

  /** Resolves with `ok` when the kernel has the whole chunk. Then its memory can be used again. */
  async write(chunk: Uint8Array): Promise<'ok' | 'gone'> {
    if (this.isGone) return 'gone';
    const sent = new Promise<'ok'>((resolve) => {
      this.#res.write(chunk, (error) => {
        // After an error it is unknown whether the memory is still in use, so it stays unresolved.
        if (!error) resolve('ok');
      });
    });
    const timer = this.#clock.setTimer(WRITE_STALL_MAX_MS, () => this.#res.destroy());
    try {
      return await this.orGone(sent);
    } finally {
      timer.cancel();
    }
  }

  /** Stops watching the connection. The error handler stays, so that late socket errors are ignored. */
  release(): void {
    this.#res.off('close', this.#onClose);
    this.#wake = ignore;
  }

  readonly #onClose = (): void => {
    this.isGone = true;
    this.#wake();
  };
}

function ignore(): void {
  // Nothing to do.
}
