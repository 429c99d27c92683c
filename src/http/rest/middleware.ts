/** Middleware for every request: request id, log line, error handler, and checks of URL and origin. */
import { randomUUID } from 'node:crypto';
import { foreignNameIn, isFromForeignPage, unknownNameMessage } from '../../auth/foreign-page.ts';
import { RingloadError } from '../../base/errors.ts';
import { WRITE_STALL_MAX_MS } from '../../base/http/closing.ts';
import { CUT_OFF_FIELD } from '../../base/http/cut-off.ts';
import { releaseOfAgent, WARNING_HEADER } from '../../base/http/client-version.ts';
import { ageWarning } from '../../cluster/state/release-age.ts';
import { CLUSTER_HEADER } from '../../base/http/cluster-header.ts';
import type { Logger } from '../../base/logger.ts';
import { quoted } from '../../load/job/spec/canonical-path.ts';
import type { HttpDeps, HttpMiddleware, PortRole } from './context.ts';
import { parseTarget, Query } from './query.ts';
import { replyProblem } from './reply.ts';
import { NO_CLIENT } from '../../write/once/attempt.ts';

/** Shorter responses are not counted: the system takes them at once. */
const LARGE_RESPONSE_LENGTH = 16 * 1024;
const REQUEST_ID = /^[A-Za-z0-9._:+/=-]{1,64}$/;

export const NOSNIFF = ['X-Content-Type-Options', 'nosniff'] as const;

/** The id that the client has given, if it is safe in headers and logs; else a new one. */
export function requestIdOf(given: string): string {
  return REQUEST_ID.test(given) ? given : randomUUID();
}

/**
 * The outermost middleware. It gives each request an id, logs and counts each response, and converts
 * errors to responses.
 */
export function respondToErrors(deps: HttpDeps, port: PortRole): HttpMiddleware {
  const { pathOfBucket } = deps.services;
  return async (ctx, next) => {
    ctx.state.requestId = requestIdOf(ctx.get('X-Request-Id'));
    ctx.state.path = ctx.req.url?.split('?', 1)[0] ?? '/';
    ctx.state.query = Query.EMPTY;
    ctx.state.pathOfBucket = pathOfBucket;
    ctx.state.caller = undefined;
    ctx.state.tellsMessage = port === 'worker';
    ctx.set('X-Request-Id', ctx.state.requestId);
    ctx.set(...NOSNIFF);
    const startedMs = deps.clock.nowMs();
    ctx.state.arrivedMs = startedMs;
    ctx.state.attempt = NO_CLIENT;
    ctx.res.once('close', () => {
      if (ctx.state.isLeftToThread) return;
      deps.onExchange({
        route: routeOf(ctx),
        method: ctx.method,
        status: ctx.res.statusCode,
        seconds: (deps.clock.nowMs() - startedMs) / 1000,
      });
      deps.logger.debug('answered', {
        requestId: ctx.state.requestId,
        method: ctx.method,
        path: ctx.state.path.slice(0, 256),
        status: ctx.res.statusCode,
        durationMs: Math.round(deps.clock.nowMs() - startedMs),
      });
    });
    const wasCutOff = deps.services.health.watchCutOff();
    // For a route that sends its head by itself.
    if (wasCutOff()) ctx.set(...CUT_OFF_FIELD);
    try {
      await next();
      if (typeof ctx.body === 'string' && ctx.body.length >= LARGE_RESPONSE_LENGTH) {
        deps.requestLimits.held.of(ctx)(ctx.body.length);
        // A client that accepts nothing must not keep its response in memory for ever.
        ctx.res.setTimeout(WRITE_STALL_MAX_MS);
      }
    } catch (thrown) {
      const problem = replyProblem(ctx, thrown);
      if (problem.status >= 500) logFault(deps.logger, ctx.state.requestId, thrown);
    }
    if (wasCutOff()) ctx.set(...CUT_OFF_FIELD);
  };
}

/** The pattern that the router matched. Unlike the URL it contains no ids or file paths. */
export function routeOf(ctx: object): string {
  const { _matchedRoute: route } = ctx as { readonly _matchedRoute?: unknown };
  return typeof route === 'string' ? route : 'other';
}

/** Refuses misdirected, malformed and too large requests before any route handles them. */
export function checkRequest(deps: HttpDeps, port: PortRole): HttpMiddleware {
  return async (ctx, next) => {
    const { limits, clusterId } = deps.services;
    refuseOtherCluster(ctx, clusterId);
    const mayKnow = ctx.state.caller ?? ctx.get(CLUSTER_HEADER) === clusterId;
    if (mayKnow && clusterId !== undefined) ctx.set(CLUSTER_HEADER, clusterId);
    const release = ctx.state.caller && releaseOfAgent(ctx.get('User-Agent'));
    const warning = release && ageWarning('this client', release);
    if (warning) ctx.set(WARNING_HEADER, warning);
    const target = parseTarget(ctx.req.url ?? '/', limits.queryMaxBytes, {
      // Alluxio's Python clients put paths into queries without encoding them.
      isLenient: port === 'worker',
    });
    ctx.state.path = target.path;
    ctx.state.query = target.query;
    // Koa and the router parse the URL again, so they get only the checked path, without origin and
    // query. The original URL stays in ctx.originalUrl.
    ctx.req.url = target.path;
    if (Number(ctx.get('Content-Length')) > limits.bodyMaxBytes && !ctx.req.complete) {
      ctx.set('Connection', 'close');
    }
    await next();
  };
}

/** @throws other_cluster */
export function refuseOtherCluster(
  headers: { get(name: string): string },
  clusterId: string | undefined,
): void {
  const named = headers.get(CLUSTER_HEADER);
  if (named === '' || named === (clusterId ?? named)) return;
  const message = `this peer does not belong to the cluster ${quoted(named)}`;
  throw new RingloadError('other_cluster', message);
}

/** The innermost middleware, which runs only if no route matched. */
export function refuseUnrouted(
  allowedMethods: (path: string) => readonly string[],
): HttpMiddleware {
  return (ctx) => {
    const methods = allowedMethods(ctx.state.path);
    if (methods.length === 0) {
      throw new RingloadError('not_found', `there is no route for ${ctx.state.path.slice(0, 200)}`);
    }
    ctx.set('Allow', methods.join(', '));
    if (ctx.method === 'OPTIONS') {
      ctx.status = 204;
      return;
    }
    throw new RingloadError(
      'method_not_allowed',
      `method ${ctx.method} is not allowed here: use ${methods.join(', ')}`,
    );
  };
}

export function logFault(logger: Logger, requestId: string, thrown: unknown): void {
  const error = thrown instanceof Error ? thrown : new Error(String(thrown));
  const fields = { requestId, error: error.message };
  // A crowd of refused clients would fill the log. The metrics count refused requests.
  if (thrown instanceof RingloadError && thrown.code === 'overloaded') return;
  if (thrown instanceof RingloadError && thrown.code !== 'internal') {
    logger.warn('request failed', { ...fields, code: thrown.code });
  } else {
    logger.error('request failed: internal error', { ...fields, stack: error.stack });
  }
}

/** They tell nothing but whether this peer works, and orchestrators ask them under any name. */
const PROBES = new Set(['/healthz', '/livez', '/readyz', '/health']);
const LOOPBACK = /^(?:127\.|::1$|::ffff:127\.)/;

/** @param hosts names that clients on this machine may use for this peer, in lower case. */
export function refuseForeignPages(hosts: readonly string[]): HttpMiddleware {
  return async (ctx, next) => {
    if (!PROBES.has(ctx.state.path))
      refuseForeignPage(ctx, ctx.req.socket.localAddress ?? '', hosts);
    await next();
  };
}

/** @throws forbidden */
export function refuseForeignPage(
  headers: { get(name: string): string },
  localAddress: string,
  hosts: readonly string[],
): void {
  const host = headers.get('host');
  if (
    isFromForeignPage({ host, origin: headers.get('origin'), site: headers.get('sec-fetch-site') })
  ) {
    throw new RingloadError('forbidden', 'a page of another web site caused this request');
  }
  const name = LOOPBACK.test(localAddress) ? foreignNameIn(host, hosts) : undefined;
  if (name !== undefined) throw new RingloadError('forbidden', unknownNameMessage(name));
}
