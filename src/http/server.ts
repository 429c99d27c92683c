/**
 * Settings for the `node:http` server, and responses that are sent without the app: while the peer starts,
 * with too many connections, and to invalid HTTP. `src/peer` opens the server.
 */
import type { IncomingMessage, ServerOptions, ServerResponse } from 'node:http';
import { randomUUID } from 'node:crypto';
import type { Duplex } from 'node:stream';
import { KEEP_ALIVE_OPTIONS, sendLastResponse, type UnreadClient } from '../base/http/closing.ts';
import type { PortRules } from '../read/read-plan.ts';
import type { PortRole } from './rest/context.ts';
import {
  PROBLEM_TYPE,
  problemOf,
  RefusedRequest,
  RETRY_AFTER_S,
  type Problem,
} from './rest/problem.ts';
import { JSON_TYPE } from './rest/reply.ts';

/** Limits for slow and too large requests, far above the needs of any client of the API. */
export const SERVER_OPTIONS = {
  headersTimeout: 10_000,
  requestTimeout: 30_000,
  ...KEEP_ALIVE_OPTIONS,
  maxHeaderSize: 16 * 1024,
} as const satisfies ServerOptions;

/**
 * Handles requests while the peer starts: the port is already open while the peer waits to join a
 * cluster. Without this handler these requests would get no response.
 */
export function respondWhileStarting(
  request: IncomingMessage,
  response: ServerResponse,
  detail = 'this peer is starting, and has not joined or rejoined its cluster yet',
): void {
  const reply =
    pathOf(request) === '/readyz'
      ? { type: JSON_TYPE, body: { status: 'not ready', check: 'loads', reasons: [detail] } }
      : { type: PROBLEM_TYPE, body: problemWith(new RefusedRequest(503, 'no_leader', detail)) };
  // A connection that has asked for a file cannot move to a serving thread later.
  response.shouldKeepAlive = false;
  respondUnavailable(request, response, reply);
}

/** Refuses requests on connections above the limit. Only the liveness routes still respond with `ok`. */
export function respondTooMany(
  request: IncomingMessage,
  response: ServerResponse,
  detail: string,
): void {
  response.shouldKeepAlive = false;
  respondUnavailable(request, response, { type: PROBLEM_TYPE, body: tooManyProblem(detail) });
}

/** Sends 503 with `reply`, but 200 to requests that ask whether the process is alive. */
function respondUnavailable(
  request: IncomingMessage,
  response: ServerResponse,
  reply: { readonly type: string; readonly body: object },
): void {
  const isAlive = ['/healthz', '/livez'].includes(pathOf(request));
  const text = JSON.stringify(isAlive ? { status: 'ok' } : reply.body);
  response.writeHead(isAlive ? 200 : 503, {
    'Content-Type': isAlive ? JSON_TYPE : reply.type,
    'Content-Length': Buffer.byteLength(text),
    ...(isAlive ? {} : { 'Retry-After': RETRY_AFTER_S }),
  });
  response.end(request.method === 'HEAD' ? undefined : text);
  request.resume();
}

function pathOf(request: IncomingMessage): string {
  return request.url?.split('?', 1)[0] ?? '';
}

/** The refusal as raw HTTP text, for connections that are closed before a request was read. */
export function tooManyText(detail: string): string {
  return textOf(tooManyProblem(detail), { 'Retry-After': String(RETRY_AFTER_S) });
}

function tooManyProblem(detail: string): Problem {
  return problemWith(new RefusedRequest(503, 'overloaded', detail));
}

function problemWith(refusal: RefusedRequest): Problem {
  return problemOf(refusal, { requestId: randomUUID() });
}

/** An error document as raw HTTP text. The connection has to be closed after it. */
function textOf(problem: Problem, headers: Readonly<Record<string, string>> = {}): string {
  const body = JSON.stringify(problem);
  const lines = [
    `HTTP/1.1 ${problem.status} ${problem.title}`,
    `Content-Type: ${PROBLEM_TYPE}`,
    `Content-Length: ${Buffer.byteLength(body)}`,
    ...Object.entries(headers).map(([name, value]) => `${name}: ${value}`),
    'Connection: close',
  ];
  return `${lines.join('\r\n')}\r\n\r\n${body}`;
}

const FILE_TARGETS = {
  rest: [
    '/v1/files?',
    '/v1/files/?',
    '/v1/files/content',
    '/v1/files/batch',
    '/v1/files/ranges',
    '/v1/files/list',
    '/v1/files/children',
    '/v1/writes',
    '/hf/',
  ],
  worker: ['chunk', 'range', 'file', 'head', 'tail'].map((name) => `/v1/${name}/`),
};

/** How a serving thread reads the connections of this port. */
export function portRules(role: PortRole): PortRules {
  const text = (code?: string): string => textOf(problemWith(refusalOf(code)));
  return {
    headMaxBytes: SERVER_OPTIONS.maxHeaderSize,
    headTooLarge: text('HPE_HEADER_OVERFLOW'),
    timedOut: text('ERR_HTTP_REQUEST_TIMEOUT'),
    badTarget: text('HPE_INVALID_URL'),
    notHttp: text(),
    fileTargets: FILE_TARGETS[role],
  };
}

/** Handler for `clientError`: sends an error document instead of Node's empty 400. */
export function respondToClientError(error: Error & { code?: string }, socket: Duplex): void {
  if (error.code === 'ECONNRESET') {
    socket.destroy();
    return;
  }
  sendLastResponse(socket as Duplex & UnreadClient, textOf(problemWith(refusalOf(error.code))));
}

function refusalOf(code: string | undefined): RefusedRequest {
  switch (code) {
    case 'HPE_HEADER_OVERFLOW':
      return new RefusedRequest(431, 'payload_too_large', 'request headers are too large');
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return new RefusedRequest(408, 'deadline_exceeded', 'request did not arrive in time');
    case 'HPE_INVALID_URL': {
      const detail = 'request target contains characters that must be percent-encoded';
      return new RefusedRequest(400, 'invalid_argument', detail);
    }
    default:
      return new RefusedRequest(400, 'invalid_argument', 'request is not valid HTTP/1.1');
  }
}
