/** Sends responses: whole ones with an exact Content-Length, and streams of lines. */
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { RingloadError } from '../../base/errors.ts';
import { isTemporary, PROBLEM_TYPE, problemOf, retryAfterOf, type Problem } from './problem.ts';
import type { HttpContext, HttpDeps } from './context.ts';

export const JSON_TYPE = 'application/json';
export const LINES_TYPE = 'application/x-ndjson';
const REPEAT_MS = 5000;

/** Sends a text without changing it. */
export function replyText(ctx: HttpContext, type: string, body: string): void {
  // ctx.type would add a charset, which Alluxio's responses do not have.
  ctx.set('Content-Type', type);
  ctx.body = body;
}

export function replyJson(ctx: HttpContext, value: unknown, status = 200): void {
  ctx.status = status;
  replyText(ctx, JSON_TYPE, JSON.stringify(value));
}

/**
 * Responds with the error document for `thrown`.
 * @returns the document, for the log
 */
export function replyProblem(ctx: HttpContext, thrown: unknown): Problem {
  const problem = problemOf(thrown, ctx.state);
  ctx.status = problem.status;
  if (isTemporary(problem.status)) ctx.set('Retry-After', retryAfterOf(problem));
  // Alluxio's clients read `message`. RFC 9457 allows additional members.
  const body =
    ctx.state.tellsMessage || isDialectPath(ctx.state.path)
      ? { message: problem.detail, ...problem }
      : problem;
  replyText(ctx, PROBLEM_TYPE, JSON.stringify(body));
  return problem;
}

function isDialectPath(path: string): boolean {
  return path === '/v1/load' || path.startsWith('/v1/load/') || path.startsWith('/api/v1/');
}

/**
 * Aborts with `cancelled` when the connection of the response closes. For a response that may take long,
 * a client that closes its side has left: only a write could tell the difference.
 */
export function clientGone(response: ServerResponse): AbortSignal {
  const client = new AbortController();
  const { socket } = response;
  const cut = (): void => void response.destroy();
  if (socket?.readableEnded === true) cut();
  socket?.once('end', cut);
  response.once('close', () => {
    socket?.off('end', cut);
    client.abort(new RingloadError('cancelled', 'the client disconnected'));
  });
  return client.signal;
}

/** Begins a stream of values. The signal aborts when the client disconnects. */
export type Lines<Line> = (gone: AbortSignal) => AsyncIterable<Line> | Promise<AsyncIterable<Line>>;

/**
 * Streams values as lines of JSON, for requests that may take long.
 *
 * While there is no new value, the last line is repeated every 5 s, so that clients and proxies do not
 * close the connection. An error after the headers is sent as a line too: `{"error": …}`. A response that
 * ends without a report or an error is incomplete.
 * @throws the errors of `begin`; overloaded (503) when too many streams are open
 */
export function streamLines(
  ctx: HttpContext,
  deps: HttpDeps,
  begin: Lines<unknown>,
  limit = deps.requestLimits.streams,
): Promise<void> {
  return limit.run(() => stream(ctx, deps, begin), ctx.state.caller?.name);
}

/**
 * Sends the head of a response whose parts the client needs as soon as they are written. Without
 * `X-Accel-Buffering`, nginx holds them back until its buffer is full.
 */
export function beginLiveResponse(ctx: HttpContext, type: string): void {
  ctx.status = 200;
  ctx.set({ 'Content-Type': type, 'Cache-Control': 'no-store', 'X-Accel-Buffering': 'no' });
  ctx.respond = false;
  ctx.res.flushHeaders();
}

async function stream(ctx: HttpContext, deps: HttpDeps, begin: Lines<unknown>): Promise<void> {
  const { res } = ctx;
  const gone = clientGone(res);
  const values = await begin(gone);
  beginLiveResponse(ctx, LINES_TYPE);
  let line = '{}\n';
  let timer = deps.clock.setTimer(REPEAT_MS, repeat);
  function repeat(): void {
    if (!res.writableNeedDrain) res.write(line);
    timer = deps.clock.setTimer(REPEAT_MS, repeat);
  }
  try {
    for await (const value of values) {
      line = `${JSON.stringify(value)}\n`;
      timer.cancel();
      timer = deps.clock.setTimer(REPEAT_MS, repeat);
      if (!res.write(line)) await once(res, 'drain', { signal: gone });
    }
  } catch (thrown) {
    const problem = problemOf(thrown, ctx.state);
    if (!gone.aborted) res.write(`${JSON.stringify({ error: problem })}\n`);
  } finally {
    timer.cancel();
    res.end();
  }
}
