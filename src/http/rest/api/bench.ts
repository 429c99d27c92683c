/** Routes for `ringload bench`. */
import * as z from 'zod';
import { isUuid, peerId } from '../../../base/ids.ts';
import { GIB, MIB } from '../../../base/units.ts';
import { canonicalLoadPath } from '../../../load/job/spec/canonical-path.ts';
import { benchEvent, benchUse } from '../../../contract/schemas/bench.ts';
import { boolean, json, lines, route, whole, type Route } from '../route.ts';

export const BENCH_ROUTES = [
  route('POST /v1/bench', {
    right: { role: 'admin', paths: 'all' },
    summary:
      'Measure the store, the cache disks and the links with the files of a path. The run ends when the client disconnects',
    input: {
      path: z
        .string()
        .transform((text) => canonicalLoadPath(text))
        .describe('file or directory'),
      timeMs: whole('must be 1000 to 600000', 1000, 600_000)
        .default(60_000)
        .describe('the time of the whole run; default 60000'),
      sizeBytes: whole(`must be at least ${MIB}`, MIB)
        .default(16 * GIB)
        .describe('the most that one peer fetches for one row; default 16 GiB'),
      holds: boolean(false).describe(
        'true: the report names cached ranges, and the run lasts while the client reads them',
      ),
    },
    output: { 200: lines(benchEvent, 'the plan, the steps, and the report') },
    run:
      (request, { services }) =>
      (gone: AbortSignal) =>
        services.bench.run(request, gone),
  }),

  route('GET /v1/bench/use', {
    right: { role: 'admin', paths: 'all' },
    summary: 'Watch the threads and the disk reads of peers for a moment',
    input: {
      ms: whole('must be 1 to 30000', 1, 30_000).default(1000).describe('how long'),
      peer: z
        .string()
        .refine(isUuid, "must be a peer's id")
        .transform(peerId)
        .optional()
        .describe('absent: all members together'),
    },
    output: { 200: json(benchUse, 'what the system tells') },
    run: ({ ms, peer }, { services }) => services.bench.watch(ms, peer),
  }),
] satisfies readonly Route[];
