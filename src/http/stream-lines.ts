/**
 * Streams values as lines of JSON, for requests that may take long.
 *
 * While there is no new value, the last line is repeated every 5 s, so that clients and proxies do not
 * close the connection. An error after the headers is sent as a line too: `{"error": …}`. An answer that
 * ends without a report or an error is incomplete.
 */
import { once } from 'node:events';
import { problemOf } from './problem.ts';
import { clientGone } from './client-gone.ts';
import type { HttpContext, HttpDeps } from './context.ts';

export const LINES_TYPE = 'application/x-ndjson';
const REPEAT_MS = 5000;

type Begin = (gone: AbortSignal) => AsyncIterable<unknown> | Promise<AsyncIterable<unknown>>;

/**
 * Streams the values that `begin` returns. Its signal aborts when the client disconnects.
 * @throws the errors of `begin`; overloaded (503) when too many streams are open
 */
export function streamLines(ctx: HttpContext, deps: HttpDeps, begin: Begin): Promise<void> {
  return deps.requestLimits.streams.run(() => stream(ctx, deps, begin));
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

async function stream(ctx: HttpContext, deps: HttpDeps, begin: Begin): Promise<void> {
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
