/**
 * Sends files for the routes: those that only a route can find, by the id of Alluxio or a revision of the
 * hub, and requests in forms that `thread-doors.ts` does not take. The serving thread that has the
 * connection reads and sends the bytes.
 */
import { NOBODY } from '../../../read/rights/principal.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { openResponse, type FileSource } from '../../../read/engine/door.ts';
import type { ThreadSender } from '../../../read/read-plan.ts';
import type { HttpContext, HttpDeps } from '../context.ts';
import type { BatchRequest } from '../../contract/batch-request.ts';
import { FORMATS, type BatchOrder } from './batch.ts';
import { contentResponse, type ContentRequest } from './content.ts';

/** Undefined: the main thread has the connection. */
export function threadOf({ res }: HttpContext): ThreadSender | undefined {
  return (res as { readonly thread?: ThreadSender }).thread;
}

/** @throws overloaded when the serving threads stop */
export function senderOf(ctx: HttpContext): ThreadSender {
  const thread = threadOf(ctx);
  if (thread) return thread;
  ctx.set('Connection', 'close');
  throw new RingloadError('overloaded', 'this peer serves no files while it stops');
}

/** @param file its path; with `find` if the door knows better where it is */
export async function serveContent(
  ctx: HttpContext,
  file: string | (Pick<FileSource, 'find'> & { readonly path: string }),
  window?: ContentRequest['window'],
): Promise<void> {
  const { files } = ctx.state.services;
  const thread = senderOf(ctx);
  const request = { isHead: ctx.method === 'HEAD', headers: ctx, window };
  const path = typeof file === 'string' ? file : file.path;
  const source = typeof file === 'string' ? files : { ...file, open: files.open.bind(files) };
  const call = { path, via: thread.via };
  const { opened, ...head } = await openResponse(source, call, (record) => {
    try {
      return contentResponse(record, request);
    } catch (thrown) {
      const isOutside = toRingloadError(thrown).code === 'range_not_satisfiable';
      if (isOutside) ctx.set('Content-Range', `bytes */${record.sizeBytes}`);
      throw thrown;
    }
  });
  const headers = [...head.fixed.fields, ...head.headers];
  ctx.status = head.status;
  for (const [name, value] of headers) ctx.set(name, value);
  if (!opened) return;
  try {
    await thread.send(opened);
    ctx.respond = false;
  } catch (thrown) {
    for (const [name] of headers) ctx.remove(name);
    throw thrown;
  }
}

/** For the batches that a serving thread does not take by itself: see `ThreadDoors.matchBatch`. */
export function serveBatch(ctx: HttpContext, deps: HttpDeps, batch: BatchRequest): Promise<void> {
  const thread = senderOf(ctx);
  return deps.requestLimits.batches.run(async () => {
    ctx.status = 200;
    ctx.set('Content-Type', FORMATS[batch.format].type);
    await thread.produce({ ...batch, principal: ctx.state.caller ?? NOBODY } satisfies BatchOrder);
    ctx.respond = false;
  });
}
