/** Routes for orchestrators and monitoring: health, readiness, metrics, version. */
import * as z from 'zod';
import { NOBODY, textFor, requireUse } from '../../../read/rights/principal.ts';
import { RETRY_AFTER_S } from '../problem.ts';
import { replyText } from '../reply.ts';
import { boolean, json, raw, route, type Route } from '../route.ts';
import * as schemas from '../../../contract/schemas/cluster.ts';
import { invalidArgument } from '../../../base/errors.ts';
import { snapshotPlaceOf } from '../../../base/model/snapshots/snapshot-path.ts';
import { jobPathOf, quoted } from '../../../load/job/spec/canonical-path.ts';
import type { HttpServices } from '../services.ts';

/** It checks no dependencies, because a restart of the peer would not repair a dependency. */
const liveness = {
  right: { role: 'open', paths: 'none' },
  summary: 'Check that the process is alive',
  ignoresUnknown: true,
  output: { 200: json(schemas.health, 'alive') },
  run: () => ({ status: 'ok' }),
} as const;

/** One text serves all requests that arrive while it is rendered. */
const rendering = new WeakMap<HttpServices['metrics'], Promise<string>>();

export const HEALTH_ROUTES = [
  route('GET /healthz', liveness),
  route('GET /livez', liveness),

  route('GET /readyz', {
    right: { role: 'open', paths: 'own' },
    summary:
      'Check whether this peer can accept loads, can serve reads of cached files, or has a path',
    ignoresUnknown: true,
    input: {
      check: z
        .enum(['load', 'loads', 'read', 'reads'], 'is unknown: use loads or reads')
        .transform((word) => (word.startsWith('load') ? 'loads' : 'reads'))
        .default('loads')
        .describe('loads (default) or reads; load and read mean the same'),
      synced: boolean(false).describe(
        'true: this peer has also caught up with the cluster since its start, or has long waited for a leader (see peer.revision)',
      ),
      path: z
        .string()
        .optional()
        .describe('as check=reads, and this peer has all loaded files of the path on its own disk'),
      snapshot: z
        .string()
        .optional()
        .describe(
          'with `path`: a tag or an id, whose files are meant. A guest that was ready for a tag stays so while it copies the snapshot to which that tag has moved',
        ),
    },
    output: {
      200: json(schemas.readiness, 'ready'),
      503: json(schemas.readiness, 'not ready, and why'),
    },
    run: async ({ check: asked, synced, path: given, snapshot }, { ctx, deps }) => {
      const { health } = deps.services;
      const path = given === undefined ? undefined : jobPathOf(given);
      if (path !== undefined) requireUse(ctx.state.caller ?? NOBODY, path);
      if (snapshot !== undefined && (path === undefined || snapshotPlaceOf(path)))
        throw invalidArgument(`snapshot ${quoted(snapshot)} needs a path that is not versioned`);
      const check = path === undefined ? asked : 'reads';
      const ofPeer = health.notReadyReasons(check, synced);
      const lack =
        path !== undefined && ofPeer.length === 0 ? await health.lackOf(path, snapshot) : undefined;
      // Everybody may ask, and the reason of a broken access file may quote a path.
      const shown = (text: string): string => textFor(ctx.state.caller ?? NOBODY, text);
      const reasons = (lack === undefined ? ofPeer : [lack]).map(shown);
      const warnings = health.warnings().map(shown);
      if (reasons.length === 0) return { status: 'ready', check, reasons, warnings };
      ctx.status = 503;
      ctx.set('Retry-After', String(RETRY_AFTER_S));
      return { status: 'not ready', check, reasons, warnings };
    },
  }),

  route('GET /metrics', {
    right: { role: 'metrics', paths: 'none' },
    summary: 'Return the metrics of this peer',
    ignoresUnknown: true,
    output: { 200: raw('metrics in the text format of Prometheus', 'text/plain') },
    run: async (_, { ctx, deps }) => {
      const { metrics } = deps.services;
      const text =
        rendering.get(metrics) ?? metrics.render().finally(() => rendering.delete(metrics));
      rendering.set(metrics, text);
      replyText(ctx, metrics.contentType, metrics.seenBy(ctx.state.caller, await text));
    },
  }),

  route('GET /version', {
    right: { role: 'read', paths: 'none' },
    summary: "Return Ringload's version",
    ignoresUnknown: true,
    output: { 200: json(schemas.version, 'version') },
    run: (_, { deps }) => ({ name: 'ringload', version: deps.version }),
  }),
] satisfies readonly Route[];
