/**
 * `GET /v1/events`: changes of jobs, members, mounts and rules as Server-Sent Events (WHATWG HTML,
 * section 9.2), from any peer. The id of an event is the number of its log entry, so a client goes on at
 * another peer where it was. Several events may have one number: the comment `: 17` tells that all events
 * up to number 17 were sent.
 */
import { once } from 'node:events';
import { invalidArgument } from '../../base/errors.ts';
import { logIndex, type LogIndex } from '../../base/ids.ts';
import { EVENT_KINDS, type ClusterEvent, type EventKind } from '../../cluster/cluster-events.ts';
import { quoted } from '../../job/spec/canonical-path.ts';
import { clientGone } from '../client-gone.ts';
import type { HttpContext, HttpDeps, HttpRouter } from '../context.ts';
import type { Query } from '../query.ts';
import { beginLiveResponse } from '../stream-lines.ts';

const EVENT_STREAM = 'text/event-stream';
/** Proxies close connections that are silent for longer. */
const HEARTBEAT_MS = 15_000;

export function mountEvents(router: HttpRouter, deps: HttpDeps): void {
  router.get('/v1/events', (ctx) => {
    const query = ctx.state.query.allowOnly('after', 'kind', 'id');
    const after = numberOf(query.get('after') ?? (ctx.get('Last-Event-ID') || undefined));
    const accepts = filterOf(query);
    if (ctx.method === 'HEAD') {
      ctx.type = EVENT_STREAM;
      ctx.status = 200;
      return undefined;
    }
    return deps.requestLimits.watches.run(() => follow(ctx, deps, after, accepts));
  });
}

async function follow(
  ctx: HttpContext,
  deps: HttpDeps,
  after: LogIndex | undefined,
  accepts: (event: ClusterEvent) => boolean,
): Promise<void> {
  const { res } = ctx;
  const { events } = ctx.state.services;
  const gone = clientGone(res);
  beginLiveResponse(ctx, EVENT_STREAM);
  let timer = deps.clock.setTimer(HEARTBEAT_MS, beat);
  /** What is complete. Empty while events are sent. */
  let mark = '';
  function beat(): void {
    if (!res.writableNeedDrain) res.write(`:${mark}\n\n`);
    timer = deps.clock.setTimer(HEARTBEAT_MS, beat);
  }
  try {
    for (let number = after; !gone.aborted && !events.isClosed;) {
      const page = events.since(number);
      const accepted = page.events.filter(accepts);
      mark = '';
      // What a client knows from before may be gone.
      if (page.isWhole && !res.write(textOf('reset', page.number, {}))) {
        await once(res, 'drain', { signal: gone });
      }
      for (const event of accepted) {
        const { kind, number: id, value, ...rest } = event;
        const data = { ...rest, ...(value ?? { gone: true }) };
        if (!res.write(textOf(kind, id, data))) await once(res, 'drain', { signal: gone });
      }
      number = page.number;
      mark = ` ${String(number)}`;
      if (page.isWhole || accepted.length > 0) res.write(`:${mark}\n\n`);
      await events.untilNewer(number, gone);
    }
  } catch (thrown) {
    if (!gone.aborted) throw thrown;
  } finally {
    timer.cancel();
    res.end();
  }
}

function textOf(name: string, number: LogIndex, data: object): string {
  return `id: ${String(number)}\nevent: ${name}\ndata: ${JSON.stringify(data)}\n\n`;
}

function numberOf(text: string | undefined): LogIndex | undefined {
  if (text === undefined) return undefined;
  if (/^\d{1,15}$/.test(text)) return logIndex(Number(text));
  throw invalidArgument(`parameter after ${quoted(text)} must be the number of an event`);
}

function filterOf(query: Query): (event: ClusterEvent) => boolean {
  const kind = query.get('kind');
  const id = query.get('id');
  if (kind !== undefined && !EVENT_KINDS.includes(kind as EventKind)) {
    throw invalidArgument(
      `parameter kind ${quoted(kind)} is unknown: use ${EVENT_KINDS.join(', ')}`,
    );
  }
  return (event) =>
    (kind === undefined || event.kind === kind) && (id === undefined || event.id === id);
}
