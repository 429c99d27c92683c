/** The route `/v1/load`. Port, parameter `dialect` and HTTP method decide which dialect answers. */
import { invalidArgument } from '../../base/errors.ts';
import { readOptionalJsonObject } from '../body.ts';
import type { HttpContext, HttpDeps, PortRole } from '../context.ts';
import { operationOf, type LoadOperation } from './load-request.ts';
import { quoted } from '../../job/spec/canonical-path.ts';
import { RefusedRequest } from '../problem.ts';
import type { Route } from '../route.ts';
import { serveReferenceLoad } from './reference-load.ts';
import { serveWorkerLoad } from './worker/load.ts';

export function loadRoutes(port: PortRole): readonly Route[] {
  const serve = async (ctx: HttpContext, deps: HttpDeps): Promise<void> => {
    const operation = operationOf(ctx.state.query);
    if (ctx.method === 'HEAD' && operation !== 'progress') {
      ctx.set('Allow', 'GET, POST');
      throw new RefusedRequest(405, 'method_not_allowed', `HEAD does not ${operation} a load`);
    }
    const dialect = dialectOf(ctx, port, operation);
    const body = await readOptionalJsonObject(ctx, deps);
    const answer = dialect === 'worker' ? serveWorkerLoad : serveReferenceLoad;
    await answer(ctx, deps, { operation, body });
  };
  return [
    { name: 'GET /v1/load', role: 'load', progressRole: 'read', handle: serve },
    { name: 'POST /v1/load', role: 'load', progressRole: 'read', handle: serve },
  ];
}

function dialectOf(
  ctx: HttpContext,
  port: PortRole,
  operation: LoadOperation,
): 'reference' | 'worker' {
  const asked = ctx.state.query.get('dialect')?.toLowerCase();
  if (port === 'worker' || asked === 'worker') return 'worker';
  if (asked === 'reference') return 'reference';
  if (asked !== undefined) {
    throw invalidArgument(`parameter dialect ${quoted(asked)} is unknown: use worker or reference`);
  }
  return ctx.method === 'GET' && operation !== 'progress' ? 'worker' : 'reference';
}
