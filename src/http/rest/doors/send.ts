/** Sends files for the routes. The serving thread that has the connection reads and sends the bytes. */
import { errorFor, NOBODY } from '../../../read/rights/principal.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { openResponse, type FileSource } from '../../../read/engine/door.ts';
import { PermittedFiles } from '../../../read/engine/permitted-files.ts';
import type { InnerResponder, ThreadSender } from '../../../read/read-plan.ts';
import type { HttpContext, HttpDeps } from '../context.ts';
import type { HttpServices } from '../../contract/services.ts';
import type { BatchRequest } from '../../contract/batch-request.ts';
import { FORMATS, itemRefusal, itemResponse, type BatchOrder, type ItemTarget } from './batch.ts';
import { contentResponse, type ContentRequest } from './content.ts';

/** Undefined: the main thread has the connection. */
export function threadOf({ res }: HttpContext): ThreadSender | undefined {
  return (res as { readonly thread?: ThreadSender }).thread;
}

/** @throws overloaded before the serving threads have started, and when they stop */
export function senderOf(ctx: HttpContext): ThreadSender {
  const thread = threadOf(ctx);
  if (thread) return thread;
  ctx.set('Connection', 'close');
  throw new RingloadError('overloaded', 'this peer serves no files while it starts or stops');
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
  const call = { path, via: thread.via, resumed: thread.resumed };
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

/** Sends those files of batches that a serving thread cannot find by itself. */
export function batchItems(services: Pick<HttpServices, 'files' | 'resolveLinks'>): InnerResponder {
  const failed: InnerResponder['failed'] = (error, { target }) =>
    itemRefusal(errorFor((JSON.parse(target) as ItemTarget).principal, error));
  return {
    failed,
    answer: (request) => {
      const { target, via, resumed } = request;
      const { path, range, principal } = JSON.parse(target) as ItemTarget;
      const files = new PermittedFiles(services.files, principal, services.resolveLinks);
      return openResponse(files, { path, via, resumed }, (record) =>
        itemResponse(record, range),
      ).then(
        ({ opened, ...head }) => ({ ...head, ...(opened && { body: opened }) }),
        (thrown: unknown) => failed(toRingloadError(thrown), request),
      );
    },
  };
}
