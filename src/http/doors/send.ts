/**
 * Sends files for the routes. A serving thread that has the connection reads and sends the bytes. The main
 * thread does so only for connections that could not be handed to one.
 */
import type { ServerResponse } from 'node:http';
import { errorFor, NOBODY } from '../../access/principal.ts';
import type { Clock } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import { WRITE_STALL_MAX_MS } from '../../base/http/closing.ts';
import { exactly, openResponse, readRange, type FileSource } from '../../files/door.ts';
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

/** @param file its path; with `find` if the door knows better where it is */
export async function serveContent(
  ctx: HttpContext,
  deps: HttpDeps,
  file: string | (Pick<FileSource, 'find'> & { readonly path: string }),
  window?: ContentRequest['window'],
): Promise<void> {
  const { files } = ctx.state.services;
  const thread = threadOf(ctx);
  const request = { isHead: ctx.method === 'HEAD', headers: ctx, window };
  const path = typeof file === 'string' ? file : file.path;
  const source = typeof file === 'string' ? files : { ...file, open: files.open.bind(files) };
  const call = { path, via: thread?.via, resumed: thread?.resumed };
  const { status, headers, opened } = await openResponse(source, call, (record) => {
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
      ctx.respond = false;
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

interface StreamedBody {
  /** Absent: the end of the source is the end of the body. */
  readonly lengthBytes?: number;
  readonly chunks: AsyncIterable<Uint8Array>;
  /** Called for each chunk after it was sent. */
  readonly recycle: (chunk: Uint8Array) => void;
}

/**
 * Sends the headers that are set on `ctx` with the first chunk, so that earlier errors can still get an
 * error document. If the client disconnects, the source is closed.
 * @throws the error of the source if it fails before its first chunk; later errors cut the connection
 */
async function streamBody(ctx: HttpContext, body: StreamedBody, deps: HttpDeps): Promise<void> {
  const { res } = ctx;
  const source = body.chunks[Symbol.asyncIterator]();
  const chunks = { [Symbol.asyncIterator]: () => source };
  // Not awaited, because the source may still wait for its own data. It has its own deadline.
  const close = (): void => void source.return?.().catch(ignore);
  res.on('error', ignore).once('close', close);
  try {
    const { lengthBytes } = body;
    for await (const chunk of lengthBytes === undefined ? chunks : exactly(lengthBytes, chunks)) {
      if (!(await write(res, chunk, deps.clock))) break;
      body.recycle(chunk);
    }
    res.end();
  } catch (thrown) {
    if (res.destroyed) return;
    if (!res.headersSent) throw thrown;
    deps.logger.warn('connection cut: the source of the body failed', {
      requestId: ctx.state.requestId,
      error: toRingloadError(thrown).message,
    });
    res.destroy();
  } finally {
    close();
  }
}

/** Resolves when the kernel has the whole chunk. False: the client is gone, or has accepted nothing. */
function write(res: ServerResponse, chunk: Uint8Array, clock: Clock): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(WRITE_STALL_MAX_MS, () => res.destroy());
    const end = (isSent = false): void => {
      timer.cancel();
      res.off('close', end);
      resolve(isSent);
    };
    if (res.destroyed) end();
    else
      res.on('close', end).write(chunk, (error) => {
        if (!error) end(true);
      });
  });
}

function ignore(): void {
  // Nothing to do.
}
