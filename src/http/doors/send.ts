/**
 * Sends files for the routes. A serving thread that has the connection reads and sends the bytes. The main
 * thread does so only for connections that could not be handed to one.
 */
import { errorFor, NOBODY } from '../../access/principal.ts';
import { toRingloadError } from '../../base/errors.ts';
import { openResponse, readRange } from '../../files/door.ts';
import type { WantedRange } from '../../files/gatherer.ts';
import type { ThreadSender } from '../../serve/own-answers.ts';
import type { HttpContext, HttpDeps } from '../context.ts';
import { streamBody } from '../stream-body.ts';
import { batchBody, FORMATS, itemRefusal, itemResponse, type BatchOrder } from '../batch/packed.ts';
import type { BatchRequest } from '../batch/batch-request.ts';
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
