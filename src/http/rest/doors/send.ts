/**
 * Gives requests for files back from their routes to the serving thread that has the connection. A route
 * only names the file: by the id of Alluxio, by a revision of the hub, or in a form of the target that
 * `thread-doors.ts` does not take.
 */
import { NOBODY } from '../../../read/rights/principal.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { ThreadSender } from '../../../read/read-plan.ts';
import type { HttpContext, HttpDeps } from '../context.ts';
import type { BatchRequest } from '../../../contract/batch-request.ts';
import { FORMATS, type BatchOrder } from './batch.ts';
import { routeOf } from '../middleware.ts';
import type { Named } from './file-request.ts';
import type { NamedByRoute } from './thread-doors.ts';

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

/** The thread makes the response, and counts it. */
export function leaveToThread(ctx: HttpContext, named: Omit<Named, 'route'>): void {
  const principal = ctx.state.caller ?? NOBODY;
  senderOf(ctx).read({ ...named, route: routeOf(ctx), principal } satisfies NamedByRoute);
  ctx.state.isLeftToThread = true;
  ctx.respond = false;
}

/** For the batches that a serving thread does not take by itself: see `ThreadDoors.matchBatch`. */
export function serveBatch(ctx: HttpContext, deps: HttpDeps, batch: BatchRequest): Promise<void> {
  const thread = senderOf(ctx);
  return deps.requestLimits.batches.run(async () => {
    ctx.status = 200;
    ctx.set('Content-Type', FORMATS[batch.format].type);
    await thread.produce({ ...batch, principal: ctx.state.caller ?? NOBODY } satisfies BatchOrder);
    ctx.respond = false;
  }, ctx.state.caller?.name);
}
