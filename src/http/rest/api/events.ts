/**
 * `GET /v1/events`: changes of jobs, members, mounts and rules as Server-Sent Events (WHATWG HTML,
 * section 9.2), from any peer. The id of an event is the number of its log entry, so a client goes on at
 * another peer where it was. Several events may have one number: the comment `: 17` tells that all events
 * up to number 17 were sent.
 */
import { once } from 'node:events';
import * as z from 'zod';
import { logIndex, type LogIndex } from '../../../base/ids.ts';
import { EVENT_KINDS, type ClusterEvent } from '../../../cluster/state/cluster-events.ts';
import { EVENT_HEARTBEAT_MS } from '../../../contract/event-heartbeat.ts';
import type { HttpContext, HttpDeps } from '../context.ts';
import { beginLiveResponse, clientGone } from '../reply.ts';
import { oneOf, raw, route, whole, type Route } from '../route.ts';
import { mayUse, messageFor } from '../../../read/rights/principal.ts';
import { parseField } from '../../../load/job/spec/fields.ts';

const EVENT_STREAM = 'text/event-stream';

const eventNumber = whole('must be the number of an event');

export const EVENT_ROUTES = [
  route('GET /v1/events', {
    right: { role: 'read', paths: 'own' },
    summary:
      'Follow the changes of jobs, members, stores and rules as Server-Sent Events. Their ids are the same on all peers',
    input: {
      after: eventNumber
        .optional()
        .describe('id of the last event; absent: begin with all that there is'),
      kind: oneOf(EVENT_KINDS).optional().describe('job, member, mount or rule'),
      id: z.string().optional().describe('id of a job or member, path of a store or rule'),
    },
    output: {
      200: raw(
        'events `job`, `member`, `mount` and `rule`; after `reset` everything is sent again from the start',
        EVENT_STREAM,
      ),
    },
    run: async ({ after, kind, id }, { ctx, deps, caller }) => {
      const header = ctx.get('Last-Event-ID') || undefined;
      const last = after ?? parseField('parameter after', eventNumber.optional(), header);
      const number = last === undefined ? undefined : logIndex(last);
      const accepts = (event: ClusterEvent): boolean =>
        (kind === undefined || event.kind === kind) &&
        (id === undefined || event.id === id) &&
        (event.paths ?? []).every((path) => mayUse(caller, path));
      if (ctx.method === 'HEAD') ctx.set('Content-Type', EVENT_STREAM);
      else
        await deps.requestLimits.watches.run(
          () => follow(ctx, deps, number, accepts),
          ctx.state.caller?.name,
        );
    },
  }),
] satisfies readonly Route[];

async function follow(
  ctx: HttpContext,
  deps: HttpDeps,
  after: LogIndex | undefined,
  accepts: (event: ClusterEvent) => boolean,
): Promise<void> {
  const { res } = ctx;
  const { events } = deps.services;
  const gone = clientGone(res);
  beginLiveResponse(ctx, EVENT_STREAM);
  let timer = deps.clock.setTimer(EVENT_HEARTBEAT_MS, beat);
  /** What is complete. Empty while events are sent. */
  let mark = '';
  function beat(): void {
    if (!res.writableNeedDrain) res.write(`:${mark}\n\n`);
    timer = deps.clock.setTimer(EVENT_HEARTBEAT_MS, beat);
  }
  try {
    for (let number = after; !gone.aborted && !events.isClosed;) {
      // The client opens a new stream, which has its new rights.
      if (ctx.state.hasOtherPaths()) break;
      const page = events.since(number);
      const accepted = page.events.filter(accepts);
      mark = '';
      // What a client knows from before may be gone.
      if (page.isWhole && !res.write(textOf('reset', page.number, {}))) {
        await once(res, 'drain', { signal: gone });
      }
      for (const event of accepted) {
        const { kind, number: id, value, ...rest } = event;
        const { failure } = (value ?? {}) as { readonly failure?: { readonly message: string } };
        const shown = failure && { failure: messageFor(ctx.state.use.caller, failure) };
        const data = { ...rest, ...(value ?? { gone: true }), ...shown };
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
