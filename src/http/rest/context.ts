/** What every route gets: the services, logger and clock, and the typed context of Koa. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Next, ParameterizedContext } from 'koa';
import type { Principal } from '../../read/rights/principal.ts';
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { Query } from './query.ts';
import type { RequestLimits } from './request-limits.ts';
import type { Attempt } from '../../write/once/attempt.ts';
import type { Use } from './access/use.ts';
import type { CallerJobs } from './access/caller-jobs.ts';
import type { PermittedFiles } from '../../read/engine/permitted-files.ts';
import type { HttpServices } from './services.ts';

export interface HttpState {
  /** From X-Request-Id, or new. Safe to use in headers and logs. */
  requestId: string;
  /** The path of the URL, still percent-encoded. */
  path: string;
  query: Query;
  arrivedMs: number;
  attempt: Attempt;
  /** Present once something has asked for the body. */
  body?: Promise<Buffer>;
  pathOfBucket: HttpServices['pathOfBucket'];
  /** Undefined if the request has no valid token. */
  caller: Principal | undefined;
  use: Use;
  /** Whether the caller has got other paths since the request began, or has lost its token. */
  hasOtherPaths: () => boolean;
  /** What several protocols share, as the caller may use it. */
  services: { readonly files: PermittedFiles; readonly jobs: CallerJobs };
  /** True if all errors include the member `message`, which Alluxio's clients read. */
  tellsMessage: boolean;
  /** The route has named a file, and a serving thread responds. */
  isLeftToThread?: true;
}

/** Narrows the types of Koa: the ports speak only HTTP/1, and only `Set-Cookie` can be a list. */
export interface Http1 {
  req: IncomingMessage;
  res: ServerResponse;
  get(name: string): string;
}

export type HttpContext = Http1 & ParameterizedContext<HttpState>;
export type HttpMiddleware = (ctx: HttpContext, next: Next) => unknown;

/** The API of a port: `worker` on the port for Alluxio's Python clients, else `rest`. */
export type PortRole = 'rest' | 'worker';

export interface HttpDeps {
  /** Services that no caller's rights limit. `ctx.state.services` has the others. */
  readonly services: Omit<HttpServices, keyof HttpState['services']>;
  readonly loads: Pick<HttpServices['jobs'], 'loadsOf' | 'unfinishedAt' | 'receiveLock'>;
  readonly requestLimits: RequestLimits;
  readonly logger: Logger;
  readonly clock: Clock;
  /** Ringload's version, which `/version` returns. */
  readonly version: string;
  /** Called after each response, for metrics. */
  readonly onExchange: (exchange: HttpExchange) => void;
}

export interface HttpExchange {
  /** The pattern of the route, or `other` if no route matched. */
  readonly route: string;
  readonly method: string;
  readonly status: number;
  readonly seconds: number;
}
