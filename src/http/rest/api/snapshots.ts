/** Routes for snapshots of directories: `/v1/snapshots`. A load with `snapshot` makes them. */
import * as z from 'zod';
import { invalidArgument } from '../../../base/errors.ts';
import { parseDurationMs } from '../../../base/units.ts';
import { canonicalRoot } from '../../../load/job/spec/canonical-path.ts';
import { boolean, fields, json, route, type Route } from '../route.ts';
import * as schemas from '../../contract/schemas/snapshots.ts';

const LEASE_MIN_MS = 1000;
const LEASE_DEFAULT_MS = 5 * 60_000;
const LEASE_MAX_MS = 86_400_000;
const HOLDER_MAX_LENGTH = 256;

const path = z
  .string('must be a path such as s3://bucket/data')
  .transform((text) => canonicalRoot(text));
const id = z.string('must be the id of a snapshot, its number as text, or current');
const flag = z.boolean('must be true or false').nullish();
const HOLDER_RULE = `must be a name of 1 to ${HOLDER_MAX_LENGTH} characters`;
const holder = z.string(HOLDER_RULE).min(1, HOLDER_RULE).max(HOLDER_MAX_LENGTH, HOLDER_RULE);
const LEASE_RULE = 'must be a duration from 1s to 1d';
const lease = z
  .string(LEASE_RULE)
  .transform((text) => Math.round(parseDurationMs(text)))
  .refine((ms) => ms >= LEASE_MIN_MS && ms <= LEASE_MAX_MS, LEASE_RULE);

export const SNAPSHOT_ROUTES = [
  route('GET /v1/snapshots', {
    role: 'read',
    summary: 'List snapshots, each with its versioned path and its holders',
    input: {
      path: path
        .optional()
        .describe('only those of this path, or of the directory above it that has some'),
      check: boolean(false).describe('true looks for every file of each snapshot on the peers'),
    },
    output: { 200: json(schemas.snapshotList, 'snapshots, oldest first') },
    run: ({ path, check }, { services }) => services.snapshots.list(path, check),
  }),

  route('POST /v1/snapshots/rollback', {
    role: 'load',
    change: 'keyed',
    summary: 'Switch a path to another of its snapshots. Stops its load and pauses its schedule',
    body: fields(schemas.rollbackRequest, { path, id: id.nullish() }),
    output: { 200: json(schemas.snapshot, 'the current snapshot') },
    run: ({ body: { path, id } }, { services }) =>
      services.snapshots.rollBack(path, id ?? undefined),
  }),

  route('POST /v1/snapshots/remove', {
    role: 'load',
    change: 'keyed',
    summary: 'Remove one snapshot of a path, or all. The under store does not change',
    body: fields(schemas.removeRequest, { path, id: id.nullish(), all: flag, force: flag }),
    output: { 200: json(schemas.snapshotsRemoved, 'removed') },
    run: async ({ body: { path, id, all, force } }, { services }) => {
      if ((typeof id === 'string') === (all === true))
        throw invalidArgument('fields id, all: give one of them');
      return { removed: await services.snapshots.remove(path, id ?? undefined, force === true) };
    },
  }),

  route('POST /v1/snapshots/hold', {
    role: 'read',
    change: 'keyed',
    summary:
      'Hold a snapshot for a time, so that newer snapshots do not push it out. The same request with its id renews the hold',
    body: fields(schemas.holdRequest, { path, id, holder, lease: lease.nullish() }),
    output: { 200: json(schemas.snapshot, 'the snapshot, as it was before') },
    run: ({ body: { path, id, holder, lease } }, { services }) =>
      services.snapshots.hold(path, id, holder, lease ?? LEASE_DEFAULT_MS),
  }),

  route('POST /v1/snapshots/release', {
    role: 'read',
    change: 'keyed',
    summary: 'End a hold of the caller',
    body: fields(schemas.releaseRequest, { path, id, holder }),
    output: { 200: json(schemas.snapshotReleased, 'whether there was such a hold') },
    run: async ({ body: { path, id, holder } }, { services }) => ({
      released: await services.snapshots.release(path, id, holder),
    }),
  }),
] satisfies readonly Route[];
