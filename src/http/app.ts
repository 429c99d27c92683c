/**
 * The REST interface of a peer as a Koa app: Ringload's API and the APIs of Alluxio, over the same
 * services. The app does not listen on a port; `src/peer` does.
 *
 * Order of the middleware: the error handler, the checks of the client and of the request, the routes
 * with the roles that they want, and the response 404 or 405 (with Allow) for requests that match no route.
 */
import Router from '@koa/router';
import { METHODS } from 'node:http';
import Koa from 'koa';
import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/logger.ts';
import { attemptOf } from './rest/attempts.ts';
import { SignedGrants } from './rest/access/grants.ts';
import {
  admission,
  admitGrantee,
  findCaller,
  guard,
  requireCaller,
  type Callers,
} from './rest/access/guard.ts';
import { MASTER_ROUTES, RESOURCE_ROUTES } from './alluxio/enterprise.ts';
import { loadRoutes } from './alluxio/load.ts';
import { workerHealthRoute, workerRoutes } from './alluxio/worker/routes.ts';
import type { WorkerServices } from './alluxio/worker/directory.ts';
import { HEALTH_ROUTES } from './rest/api/health.ts';
import { API_ROUTES } from './rest/api/openapi.ts';
import type { Http1, HttpDeps, HttpExchange, HttpState, PortRole } from './rest/context.ts';
import {
  refuseForeignPages,
  respondToErrors,
  checkRequest,
  refuseUnrouted,
} from './rest/middleware.ts';
import type { HubRepositories } from './hub/repositories.ts';
import { explainUnrouted } from './hub/errors.ts';
import { hubRoutes } from './hub/routes.ts';
import { RequestLimits } from './rest/request-limits.ts';
import { methodAndPath, serve, type Route } from './rest/route.ts';
import type { HttpServices } from './rest/services.ts';

export interface HttpAppOptions {
  readonly logger: Logger;
  readonly clock: Clock;
  /** Default `rest`. `worker` serves every `/v1/load` in the worker dialect. */
  readonly port?: PortRole;
  /** Services for the other routes of the `worker` port. */
  readonly worker?: WorkerServices;
  /** The version that `/version` returns. */
  readonly version?: string;
  readonly onExchange: (exchange: HttpExchange) => void;
  /** Who may use the port. */
  readonly callers: Callers;
  /** Names of this peer, for {@link refuseForeignPages}. Default: only localhost. */
  readonly hosts?: readonly string[];
  /** What the hub's protocol serves. Absent: the port has no such routes. */
  readonly repositories?: HubRepositories;
}

/** Mount with `http.createServer(SERVER_OPTIONS, createHttpApp(…).callback())`. */
export function createHttpApp(
  services: HttpServices,
  options: HttpAppOptions,
): Koa<HttpState, Http1> {
  const requestLimits = new RequestLimits(options.clock, services.limits.bodyMaxBytes);
  const deps: HttpDeps = {
    services,
    loads: services.jobs,
    requestLimits,
    logger: options.logger,
    clock: options.clock,
    version: options.version ?? 'unknown',
    onExchange: options.onExchange,
  };
  const port = options.port ?? 'rest';
  const { callers } = options;
  const admit = admission(services, deps);
  const router = new Router<HttpState, Http1>({ methods: [...METHODS], sensitive: true });
  for (const route of routeTable(deps, { files: requestLimits.limited(services.files) }, options)) {
    const [method, path] = methodAndPath(route);
    router[method.toLowerCase() as Lowercase<typeof method>](route.pattern ?? path, async (ctx) => {
      admitGrantee(ctx, route, admit);
      guard(ctx, route, callers);
      ctx.state.attempt = await attemptOf(ctx, route, deps);
      return serve(route, ctx, deps);
    });
  }
  const app = new Koa<HttpState, Http1>();
  app.on('error', (error: Error & { code?: string }) => {
    // A client that disconnects early is not an error of this peer.
    const isGone = ['ECONNRESET', 'EPIPE', 'ERR_STREAM_PREMATURE_CLOSE'].includes(error.code ?? '');
    const level = isGone ? 'debug' : 'error';
    deps.logger[level]('HTTP error outside the routes', { error: error.message });
  });
  app.use(respondToErrors(deps, port));
  app.use(refuseForeignPages(options.hosts ?? []));
  app.use(findCaller(callers, admit));
  app.use(checkRequest(deps, port));
  app.use(router.routes());
  app.use((ctx, next) => {
    requireCaller(ctx, callers, 'read');
    return next();
  });
  if (options.repositories) app.use(explainUnrouted);
  app.use(refuseUnrouted((path) => allowedMethods(router, path)));
  return app;
}

/** All routes of a port. The first one that matches a request serves it. */
export function routeTable(
  deps: HttpDeps,
  services: Pick<HttpServices, 'files'>,
  options: Pick<HttpAppOptions, 'port' | 'worker' | 'repositories' | 'callers'>,
): readonly Route[] {
  const { port = 'rest', worker, repositories, callers } = options;
  const grants = new SignedGrants(callers, deps.clock);
  return [
    workerHealthRoute(port),
    ...loadRoutes(port),
    ...MASTER_ROUTES,
    ...RESOURCE_ROUTES,
    // On the worker port some paths of Ringload's API have the meaning that Alluxio gives them.
    ...(worker
      ? [...workerRoutes(deps, worker, services.files), ...HEALTH_ROUTES]
      : [...API_ROUTES, ...(repositories ? hubRoutes(repositories, grants) : [])]),
  ];
}

function allowedMethods(router: Router<HttpState, Http1>, path: string): readonly string[] {
  const methods = router.match(path, 'OPTIONS').path.flatMap((layer) => layer.methods);
  return [...new Set(methods)].sort();
}
