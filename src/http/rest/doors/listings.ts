/** The listings of the REST port in a serving thread. A request that is not valid is left to its route. */
import type { Principal } from '../../../read/rights/principal.ts';
import type { Field } from '../../../base/http/header-map.ts';
import { releaseOfAgent } from '../../../base/http/client-version.ts';
import {
  cursorIn,
  followingCurrent,
  splitCursor,
} from '../../../base/model/snapshots/snapshot-cursor.ts';
import type { Logger } from '../../../base/logger.ts';
import { OVERLOADED } from '../../../base/limits/work-limit.ts';
import type { FileResponse } from '../../../read/engine/door.ts';
import type { PermittedNames } from '../../../read/engine/permitted-files.ts';
import { checkFilePath, jobPathOf } from '../../../load/job/spec/canonical-path.ts';
import { logFault } from '../middleware.ts';
import { isTemporary, PROBLEM_TYPE, problemOf, retryAfterOf } from '../problem.ts';
import type { RequestTarget } from '../query.ts';
import { refusal } from '../request-limits.ts';
import { JSON_TYPE } from '../reply.ts';

export const LIST_LIMIT_MAX = 1_000;

/** A FUSE mount of 0.9.0 keeps each page as news of the current snapshot, so its cursors name none. */
export function pageFor<Page extends { readonly next?: string }>(
  userAgent: string,
  page: Page,
): Page {
  return releaseOfAgent(userAgent)?.startsWith('0.9.') ? followingCurrent(page) : page;
}

/** Undefined: the target is no listing in its plainest form. @throws invalid_argument */
export function listingOf(
  { path: route, query }: RequestTarget,
  userAgent: string,
): ((names: PermittedNames) => Promise<object>) | undefined {
  if (route !== '/v1/files/list' && route !== '/v1/files/children') return undefined;
  const limitText = query.get('limit') ?? String(LIST_LIMIT_MAX);
  const limit = /^[1-9]\d*$/.test(limitText) ? Number(limitText) : Infinity;
  if (limit > LIST_LIMIT_MAX || query.get('check') !== undefined) return undefined;
  const after = query.get('after') || undefined;
  if (route === '/v1/files/list') {
    const root = checkFilePath(
      jobPathOf(query.allowOnly('root', 'after', 'limit').require('root')),
    );
    const request = { root, limit, after: after && checkCursor(after) };
    return async (names) => pageFor(userAgent, await names.list(request));
  }
  query.allowOnly('path', 'after', 'limit', 'recursive', 'loaded');
  const path = checkFilePath(jobPathOf(query.require('path')));
  const recursive = query.get('recursive') ?? 'false';
  if (recursive !== 'true' && recursive !== 'false') return undefined;
  const loaded = query.get('loaded');
  if (loaded !== undefined && loaded !== 'true') return undefined;
  const isLoadedOnly = loaded === 'true';
  const isRecursive = isLoadedOnly || recursive === 'true';
  return async (names) =>
    pageFor(userAgent, await names.children({ path, limit, after, isRecursive, isLoadedOnly }));
}

/** @throws invalid_argument */
export function checkCursor(cursor: string): string {
  const { after = '', continues } = splitCursor(cursor);
  return cursorIn(continues, checkFilePath(after));
}

export function jsonResponse(value: object, status = 200, type = JSON_TYPE): FileResponse {
  const bytes = Buffer.from(JSON.stringify(value));
  const headers: Field[] = [
    ['Content-Type', type],
    ['Content-Length', String(bytes.length)],
  ];
  return { status, headers, bytes };
}

/** The response and the log line that a route gives for this error. */
export function problemResponse(
  thrown: unknown,
  request: {
    readonly requestId: string;
    readonly caller: Principal;
    readonly tellsMessage?: boolean;
  },
  logger: Logger,
): FileResponse {
  const error = thrown instanceof Error && thrown.message === OVERLOADED ? refusal() : thrown;
  const problem = problemOf(error, request);
  if (problem.status >= 500) logFault(logger, request.requestId, error);
  const body = request.tellsMessage === true ? { message: problem.detail, ...problem } : problem;
  const response = jsonResponse(body, problem.status, PROBLEM_TYPE);
  if (!isTemporary(problem.status)) return response;
  return { ...response, headers: [['Retry-After', retryAfterOf(problem)], ...response.headers] };
}
