/**
 * Routes for snapshots of directories: `/v1/snapshots`. A load with `snapshot` makes them.
 *
 * A caller sees and holds the snapshots of which it may read a part. It removes those that it has made, and
 * promotes in, rolls back and removes the roots that it owns. It also moves, places and removes its own tags.
 * An admin does all that within all its paths.
 */
import * as z from 'zod';
import { invalidArgument, RingloadError } from '../../../../base/errors.ts';
import { chosenPath } from '../../../../base/model/snapshots/chosen-snapshots.ts';
import { snapshotPlaceOf } from '../../../../base/model/snapshots/snapshot-path.ts';
import { shell } from '../../../../base/text/shell.ts';
import { quoted } from '../../../../load/job/spec/canonical-path.ts';
import { boolean, json, route, whole, type Route, type Call } from '../../route.ts';
import { fields, flag, omissible, present } from '../../../../load/job/spec/fields.ts';
import { republish } from '../../../../load/job/spec/spec-fields.ts';
import * as schemas from '../../../../contract/schemas/snapshots.ts';
import { mayUse, partsOf } from '../../../../read/rights/principal.ts';
import { requireAdmin } from '../../access/use.ts';
import { requireMaker, requireOwner } from '../../access/caller-frees.ts';
import type { SnapshotStatus, SnapshotList } from '../../../../contract/values.ts';
import type { ValueOf } from '../../../../base/model/json-schema.ts';
import type { PageRequest } from '../../../../services/snapshots/snapshot-service.ts';
import {
  HOLD_DEFAULT_MS,
  holder,
  holdTime,
  hostOfJob,
  id,
  path,
  places,
  start,
  tag,
} from './snapshot-fields.ts';

type Removed = ValueOf<typeof schemas.snapshotsRemoved>;

export const SNAPSHOT_ROUTES = [
  route('GET /v1/snapshots', {
    right: { role: 'read', paths: 'partly' },
    summary: 'List snapshots, each with its versioned path, its tags and its holders',
    input: {
      path: path
        .optional()
        .describe('only those of this path, or of the directory above it that has some'),
      id: id
        .optional()
        .describe(
          'only the snapshot that this id, number or tag means, also if it is not listed under that id',
        ),
      check: boolean(false).describe('true looks for every file of each snapshot on the peers'),
      frees: boolean(false).describe(
        'true asks the peers what the removal of each snapshot would free',
      ),
      limit: whole('must be 1 or more', 1)
        .optional()
        .describe(
          'only the snapshots of so many directories, in the order of their paths; absent: all',
        ),
      after: path.optional().describe('`next` of the page before'),
    },
    output: { 200: json(schemas.snapshotList, 'snapshots, oldest first') },
    run: async ({ path, check, frees, ...choice }, call): Promise<SnapshotList> => {
      const id = choice.id && path ? meant(call, path, choice.id) : choice.id;
      const listed = await list(call, path, check, { ...choice, id });
      if (!frees) return listed;
      return { ...listed, snapshots: await call.services.usage.withFrees(listed.snapshots) };
    },
  }),

  route('POST /v1/snapshots/rollback', {
    right: { role: 'load', paths: 'named' },
    change: 'keyed',
    summary:
      'Switch a path to another of its snapshots. Rejects the files that readers leave, stops its load and pauses its schedule',
    body: fields('SnapshotRollback', {
      path,
      id: omissible(id).describe('default: the snapshot that readers were on before'),
    }),
    output: { 200: json(schemas.snapshot, 'the current snapshot') },
    run: async ({ body: { path, id } }, call): Promise<SnapshotStatus> => {
      const shown = await call.attempt.once(() => rollBack(call, path, id));
      return { ...shown, ...(await call.services.snapshots.stayingWrites(shown)) };
    },
  }),

  route('POST /v1/snapshots/promote', {
    right: { role: 'load', paths: 'named' },
    change: 'keyed',
    summary:
      'Publish a staged snapshot, as the end of a load does. Pauses no schedule and moves no job, and a rollback undoes it',
    body: fields('SnapshotPromote', {
      path,
      id,
      republish: republish.describe(
        'the id of a snapshot that a rollback has rejected. Without it, the promotion of its files fails with `files_rejected`',
      ),
    }),
    output: { 200: json(schemas.snapshot, 'the current snapshot') },
    run: ({ body: { path, id, republish } }, call): Promise<SnapshotStatus> =>
      call.attempt.once(() => promote(call, path, id, republish)),
  }),

  route('POST /v1/snapshots/remove', {
    right: { role: 'load', paths: 'named' },
    change: 'keyed',
    summary: 'Remove one snapshot of a path, or all. The under store does not change',
    body: fields(
      'SnapshotRemove',
      {
        path,
        id: omissible(id),
        all: omissible(flag).describe(
          'true removes all, and ends the loads and the schedule that would make more',
        ),
        force: omissible(flag).describe(
          'true also removes snapshots that are held, tagged or pinned',
        ),
      },
      {
        faultOf: ({ id, all }) =>
          (id !== undefined) === (all === true) && 'fields id, all: give one of them',
      },
    ),
    output: { 200: json(schemas.snapshotsRemoved, 'removed') },
    run: async ({ body: { path, id, force } }, call): Promise<Removed> => {
      const removed = await call.attempt.once(() => remove(call, path, id, force === true));
      return Array.isArray(removed) ? { removed } : removed;
    },
  }),

  route('POST /v1/snapshots/hand-over', {
    right: { role: 'admin', paths: 'named' },
    change: 'keyed',
    summary:
      "Give a snapshot directory another owner, with its schedule and the former owner's publications. Stops the loads of others that would publish it",
    body: fields('SnapshotHandOver', {
      path,
      to: z
        .string('must be the name of a principal')
        .describe('a principal with the role load on the path'),
    }),
    output: { 200: json(schemas.snapshot, 'the current snapshot') },
    run: async ({ body: { path, to } }, call): Promise<SnapshotStatus> => {
      await call.attempt.once(async () => {
        await ofPublishedRoot(call, path);
        await call.services.snapshots.handOver(path, to, call.attempt);
      });
      call.note({ action: 'snapshot', subject: path, details: `handed over to ${to}` });
      return named(call, await ofRoot(call, path), path, 'current').snapshot;
    },
  }),

  route('POST /v1/snapshots/tag', {
    right: { role: 'load', paths: 'named' },
    change: 'keyed',
    summary:
      'Give a snapshot a name, and keep it until that tag is removed. A name that another snapshot has is refused, unless it is to move',
    body: fields('SnapshotTag', {
      path,
      tag,
      id: omissible(id).describe(
        'default: `current`. With `on` and without `move`, that of the tag if it exists',
      ),
      move: omissible(flag).describe(
        'true moves the tag in one step, as its maker or an admin. It also keeps the snapshot that it leaves, until it moves again',
      ),
      on: omissible(places).describe(
        "the tag's places, as `on` of a load: members and guests with these labels keep its snapshot. An empty list removes them",
      ),
    }),
    output: { 200: json(schemas.snapshot, 'the snapshot that has the tag') },
    run: async ({ body: { path, tag: name, id, move, on } }, call): Promise<SnapshotStatus> => {
      const tagged = await call.attempt.once(async () => {
        const all = await ofRoot(call, path);
        const known = all.flatMap(({ tags = [] }) => tags).find((each) => each.name === name);
        const { by } = (move === true || on) && known ? known : { by: call.caller.name };
        if (by !== call.caller.name)
          requireAdmin(call, `${move ? 'move' : 'place'} the tag ${name}, which ${by} has made`);
        const { snapshot } = named(
          call,
          all,
          path,
          id ?? (known && on && !move ? name : 'current'),
        );
        const tagging = { name, by, ...(move && { move }), ...(on && { on }) };
        return call.services.snapshots.tag(snapshot, tagging, call.attempt);
      });
      call.note({ action: 'snapshot', subject: path, details: `tagged ${tagged} as ${name}` });
      return named(call, await ofRoot(call, path), path, tagged).snapshot;
    },
  }),

  route('POST /v1/snapshots/untag', {
    right: { role: 'load', paths: 'named' },
    change: 'keyed',
    summary:
      'Remove a tag, as its maker or an admin. A snapshot that newer ones have pushed out goes with its last tag',
    body: fields('SnapshotUntag', { path, tag }),
    output: { 200: json(schemas.snapshotUntagged, 'the tag is removed') },
    run: async ({ body: { path, tag: name } }, call) => {
      const id = await call.attempt.once(() => untag(call, path, name));
      const { snapshots } = await list(call, path);
      return { id, removed: !snapshots.some((each) => each.id === id) };
    },
  }),

  route('POST /v1/snapshots/hold', {
    right: { role: 'read', paths: 'partly' },
    change: 'keyed',
    summary:
      'Hold a snapshot for a time, so that newer snapshots do not push it out. The same request with its id renews the hold',
    body: fields('SnapshotHold', {
      path: path.describe('the snapshot directory, or a path below it'),
      id,
      holder,
      lease: omissible(holdTime)
        .transform((ms) => ms ?? HOLD_DEFAULT_MS)
        .describe('the hold ends unless it is renewed within this time: 1s to 1d, default 5m'),
      job: omissible(hostOfJob).describe(
        'the holder is a training job, whose hosts all get the snapshot of the first. `host` counts from 0, and `start` is new each time that the host starts. `isRenewal` is for its later requests, and `isUnique` says that no later job has this name',
      ),
    }),
    output: { 200: json(schemas.snapshot, 'the snapshot, as it was before') },
    run: async (
      { body: { path, id, holder: name, lease: leaseMs, job } },
      call,
    ): Promise<SnapshotStatus> => {
      const all = await confirmed(call, path);
      const holder = { name, by: call.caller.name, leaseMs };
      if (job) return holdForJob(call, all, { path, id, job }, holder);
      const held = await call.attempt.once(() => {
        const {
          tags: _,
          formerTags: _former,
          ...snapshot
        } = named(call, all, path, meant(call, path, id)).snapshot;
        // A snapshot may have thousands of holders and tags, which each renewal would write to the log.
        return call.attempt.responding({ ...snapshot, holders: [] }, (attempt) =>
          call.services.snapshots.hold(snapshot, holder, attempt),
        );
      });
      const { holders = [], tags, formerTags } = all.find((each) => each.id === held.id) ?? {};
      return { ...held, holders, ...present({ tags, formerTags }) };
    },
  }),

  route('POST /v1/snapshots/release', {
    right: { role: 'read', paths: 'partly' },
    change: 'keyed',
    summary: 'End a hold of the caller',
    body: fields('SnapshotRelease', {
      path,
      id,
      holder,
      start: omissible(start).describe(
        'only this start of a host leaves the hold of a training job, which ends with its last host',
      ),
      hasFailed: omissible(flag).describe(
        'with `start`: the host has failed, so it may be started again',
      ),
    }),
    output: { 200: json(schemas.snapshotReleased, 'whether there was such a hold') },
    run: async ({ body: { path, id, holder: name, start, hasFailed } }, call) => {
      const by = call.caller.name;
      const own = { name, by, ...(start !== undefined && present({ start, hasFailed })) };
      let absentCount = 0;
      const released = await call.attempt.once(async () => {
        const { snapshot } = named(call, await confirmed(call, path), path, meant(call, path, id));
        const isHeld = snapshot.holders.some((each) => each.name === name && each.by === by);
        if (start !== undefined)
          absentCount = call.services.snapshots.absentHosts(snapshot.root, own, start).length;
        return call.attempt.responding(isHeld, (attempt) =>
          call.services.snapshots.release(snapshot, own, attempt),
        );
      });
      return { released, ...(absentCount > 0 && { absentCount }) };
    },
  }),
] satisfies readonly Route[];

/** @param isChecked looks for the files of those snapshots that the caller may read in whole */
async function list(
  call: Call,
  path: string | undefined,
  isChecked = false,
  { id: name, limit, after }: Omit<PageRequest, 'isShown'> & { id?: string | undefined } = {},
): Promise<SnapshotList> {
  const { caller, links } = call;
  const isShown = (root: string): boolean => partsOf(caller, root).length > 0;
  const page = (limit ?? after) === undefined ? undefined : { limit, after, isShown };
  const { snapshots: all, ...rest } = await call.services.snapshots.list(path, page);
  const snapshots: SnapshotStatus[] = [];
  for (const each of all.filter(({ root }) => isShown(root))) {
    if (
      name !== undefined &&
      call.services.snapshots.named(each.root, name)?.snapshot.id !== each.id
    )
      continue;
    const missing =
      isChecked && mayUse(caller, each.root) && (await call.services.snapshots.missing(each));
    const examples = missing && links.concern(each.root) ? { examples: [] } : {};
    const madeWith =
      name !== undefined && mayUse(caller, each.root) && call.services.snapshots.madeWith(each);
    snapshots.push({
      ...each,
      ...(madeWith && { madeWith }),
      ...(missing && { missing: { ...missing, ...examples } }),
    });
  }
  return { snapshots, ...rest };
}

/** @param all the snapshots of the path @throws pending while the host has to wait for another */
async function holdForJob(
  call: Call,
  all: readonly SnapshotStatus[],
  { path, id, job }: { path: string; id: string; job: z.output<typeof hostOfJob> },
  holder: { name: string; by: string; leaseMs: number },
): Promise<SnapshotStatus> {
  const { root } = named(call, all, path, id).snapshot;
  const held = await call.attempt.once(() =>
    call.services.snapshots.holdForJob({ root, id, job: present(job) }, holder, call.attempt),
  );
  if (held.id !== undefined)
    return named(call, await confirmed(call, path), path, held.id).snapshot;
  const message = `${root} was rolled back after ${holder.name} began, and its other hosts have yet to show that they still run`;
  throw new RingloadError('pending', message);
}

/** The snapshot that readers were on when these files were published, or else the next older one. For a staged one, the current one. */
export function predecessorOf(
  all: readonly SnapshotStatus[],
  { id, predecessor, staged }: SnapshotStatus,
): SnapshotStatus | undefined {
  if (staged) return all.find(({ current }) => current);
  const at = all.findIndex((each) => each.id === id);
  return (
    all.find((each) => each.id === predecessor) ??
    all.findLast((each, index) => index < at && !each.imported && !each.staged)
  );
}

async function rollBack(call: Call, root: string, id: string | undefined): Promise<SnapshotStatus> {
  const all = await ofPublishedRoot(call, root);
  const current = named(call, all, root, 'current').snapshot;
  const wanted =
    id === undefined ? predecessorOf(all, current) : named(call, all, root, id).snapshot;
  if (!wanted)
    throw new RingloadError(
      'conflict',
      `roll back ${root}: it has no snapshot before ${current.id}`,
    );
  const { owner = '' } = current;
  if (owner !== call.caller.name)
    requireAdmin(call, `roll back ${root}, whose snapshots ${owner} owns`);
  const shown = await call.attempt.responding({ ...wanted, current: true }, (attempt) =>
    call.services.snapshots.rollBack(root, wanted.id, attempt),
  );
  call.note({ action: 'snapshot', subject: root, details: `rolled back to ${shown.id}` });
  return shown;
}

async function promote(
  call: Call,
  root: string,
  id: string,
  rejected: string | undefined,
): Promise<SnapshotStatus> {
  const { services, caller } = call;
  const { staged: _, ...wanted } = named(call, await ofRoot(call, root), root, id).snapshot;
  const { count } = wanted.current ? { count: 0 } : await services.snapshots.missing(wanted);
  if (count > 0) {
    const message = `promote snapshot ${wanted.id} of ${root}: no reachable peer has ${count} of its files; bring the peers back, or stage it again`;
    throw new RingloadError('snapshot_lost', message);
  }
  const asOwner = caller.role === 'admin' ? undefined : caller.name;
  const promotion = present({ root, id: wanted.id, asOwner, republish: rejected });
  const shown = await call.attempt.responding({ ...wanted, current: true }, (attempt) =>
    services.snapshots.promote(promotion, attempt),
  );
  call.note({ action: 'snapshot', subject: root, details: `promoted ${shown.id}` });
  return shown;
}

/** @returns only the ids unless a tag ends, which is also the form of the responses that earlier releases have stored */
async function remove(
  call: Call,
  root: string,
  id: string | undefined,
  force: boolean,
): Promise<string[] | Removed> {
  const all = await ofRoot(call, root);
  const one = id === undefined ? undefined : named(call, all, root, id);
  requireMaker(call, one ? [one.snapshot] : all, 'remove');
  if (!one) requireOwner(call, all, 'remove');
  const removed = (one ? [one] : all).map((each) => each.id);
  const endedTags = all
    .filter((each) => removed.includes(each.id))
    .flatMap(({ tags = [] }) => tags.map(({ name, by }) => ({ root, name, by })));
  const response = await call.attempt.responding(
    endedTags.length > 0 ? { removed, endedTags } : removed,
    (attempt) => call.services.snapshots.remove(root, one?.id, force, attempt),
  );
  call.note({ action: 'snapshot', subject: root, details: `removed ${one?.id ?? 'all'}` });
  return response;
}

/** @returns the id of the snapshot that had the tag */
async function untag(call: Call, root: string, name: string): Promise<string> {
  const { id, tags } = named(call, await ofRoot(call, root), root, name).snapshot;
  const by = tags?.find((each) => each.name === name)?.by ?? '';
  if (by !== call.caller.name) requireAdmin(call, `remove the tag ${name}, which ${by} has made`);
  const untagged = await call.attempt.responding(id, (attempt) =>
    call.services.snapshots.untag(root, { name, by }, attempt),
  );
  call.note({ action: 'snapshot', subject: root, details: `removed the tag ${name} of ${id}` });
  return untagged;
}

/** For a request that only reads, so it needs no leader. @throws not_found */
export async function snapshotAt(call: Call, path: string, name: string): Promise<SnapshotStatus> {
  refuseVersioned(path);
  return named(call, (await list(call, path)).snapshots, path, meant(call, path, name)).snapshot;
}

/** For a reader in a job, `current` is the snapshot that the ordinary path shows to it. */
function meant({ caller }: Call, path: string, name: string): string {
  const chosen = name === 'current' ? chosenPath(caller.snapshots, path) : path;
  return chosen === path ? name : (snapshotPlaceOf(chosen)?.id ?? name);
}

function refuseVersioned(path: string): void {
  const place = snapshotPlaceOf(path);
  if (place)
    throw invalidArgument(
      `${path} is a versioned path: name the path ${place.livePath} and the id ${place.id}`,
    );
}

async function confirmed(call: Call, path: string): Promise<readonly SnapshotStatus[]> {
  const { snapshots, stale } = await list(call, path);
  if (stale) throw new RingloadError('no_leader', 'no leader could be asked for the snapshots');
  return snapshots;
}

async function ofRoot(call: Call, root: string): Promise<readonly SnapshotStatus[]> {
  refuseVersioned(root);
  const all = await confirmed(call, root);
  const own = all.filter((each) => each.root === root);
  if (own.length > 0) return own;
  const hint = all[0] ? `: it lies below ${all[0].root}, which has` : '';
  throw new RingloadError('not_found', `${root} has no snapshots${hint}`);
}

async function ofPublishedRoot(call: Call, root: string): Promise<readonly SnapshotStatus[]> {
  const all = await ofRoot(call, root);
  if (all.some(({ current }) => current)) return all;
  const staged = all.findLast((each) => each.staged);
  const publish = staged
    ? shell`ringload snapshot promote ${root} ${staged.id}`
    : shell`ringload load ${root} --from FILE --snapshot`;
  const message = `${root} has only ${staged ? 'staged snapshots' : 'imports'}, and no current snapshot; to publish one, run: ${publish}`;
  throw new RingloadError('conflict', message);
}

/** @param all those of the path that the caller sees @throws not_found */
function named(
  { services }: Call,
  all: readonly SnapshotStatus[],
  path: string,
  name: string,
): NonNullable<ReturnType<Call['services']['snapshots']['named']>> {
  const roots = [...new Set(all.map(({ root }) => root))].sort((a, b) => b.length - a.length);
  const found = roots.map((root) => services.snapshots.named(root, name)).find(Boolean);
  if (found) return found;
  const names = all.flatMap(({ id, tags = [] }) => [id, ...tags.map((each) => each.name)]);
  const known = all.length > 0 ? `: it has ${names.join(', ')}` : '';
  throw new RingloadError('not_found', `${path} has no snapshot ${quoted(name)}${known}`);
}
