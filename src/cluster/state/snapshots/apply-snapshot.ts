/** Commands about snapshots, and what the commands about jobs, frees and mounts mean for them. */
import { shell } from '../../../base/text/shell.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import { withChanges } from '../apply/apply-change.ts';
import { done, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import { mayPublish, type JobRecord, type RecordedSpec } from '../records/job-record.ts';
import {
  hasStaged,
  inLineOf,
  isPublished,
  publishedSetOf,
  isHeldOrTagged,
  snapshotJobs,
  type SnapshotRecord,
  type SnapshotSet,
} from './snapshot-record.ts';
import { isUsedUp } from '../shares.ts';
import { sizeLimitText, snapshotLimitText } from './snapshot-limits.ts';
import { rejectedByRollback } from './rejected-files.ts';
import { DECISIONS_FORMAT, knowsDataSets, sharesRecords } from '../cluster-format.ts';
import { resolveSnapshot, withLiveSeries, withoutId } from './snapshot-ids.ts';
import { ownerOf, scheduleOfRoot } from './directory-owners.ts';
import { whyNotTagged, withoutLoneFormerTags } from './tag-rules.ts';
import { importObstacle, keepsImportsApart, nestedImportText } from './apply-import.ts';

/** Of all snapshots of one root: a folder on each host of the largest cluster, twice. */
const HOLDER_MAX_COUNT = 2000;
/** So many steps that were taken are remembered, because a proposer may repeat its command. */
const TAKEN_MAX_COUNT = 16;

export function announceStep(
  state: ClusterState,
  { name }: CommandOf<'snapshot.announce'>,
): Applied {
  if (state.snapshotSteps.some((step) => step.name === name)) return done(state, null);
  return done({ ...state, snapshotSteps: [...state.snapshotSteps, { name, isOpen: true }] }, null);
}

export function withdrawStep(
  state: ClusterState,
  { name }: CommandOf<'snapshot.withdraw'>,
): Applied {
  const snapshotSteps = state.snapshotSteps.filter((step) => step.name !== name);
  return done({ ...state, snapshotSteps }, null);
}

/** Applies a command, and ends the step that it names. That step must be announced. */
export function asStep<Step extends { readonly step?: string }>(
  state: ClusterState,
  command: Step,
  take: (state: ClusterState, command: Step) => Applied,
): Applied {
  const name = command.step;
  if (name === undefined) return take(state, command);
  const step = state.snapshotSteps.find((each) => each.name === name);
  if (!step)
    return refuse(state, 'overloaded', 'the change of a snapshot took too long: try again');
  if (!step.isOpen) return done(state, null);
  const { state: next, result } = take(state, command);
  const open = next.snapshotSteps.filter((each) => each.isOpen && each !== step);
  const taken = next.snapshotSteps.filter(({ isOpen }) => !isOpen);
  if (result.ok) taken.push({ name, isOpen: false });
  return { state: { ...next, snapshotSteps: [...taken.slice(-TAKEN_MAX_COUNT), ...open] }, result };
}

/** Why a load may not make a snapshot. Undefined: it may, or makes none. */
export function snapshotObstacle(state: ClusterState, spec: RecordedSpec): string | undefined {
  if (!spec.snapshot) return undefined;
  const { path } = spec;
  const counts = (load: RecordedSpec): boolean => mayPublish(load) || !keepsImportsApart(state);
  const roots = [
    ...state.snapshots
      .touching(path)
      .flatMap((set) => (isPublished(set) || hasStaged(set) ? set.root : [])),
    ...snapshotJobs(state).flatMap((job) => (counts(job.spec) ? job.spec.path : [])),
  ];
  const nested = roots.find(
    (root) => root !== path && (isAtOrBelow(root, path) || isAtOrBelow(path, root)),
  );
  if (nested !== undefined && counts(spec)) {
    if (spec.from) return nestedImportText(state, path, nested);
    const text = `snapshot of ${path}: ${nested} has snapshots, and one such path must not be below another`;
    const remedy = `their maker or an admin removes them with: ${shell`ringload snapshot remove ${nested} --all`}`;
    return knowsDataSets(state) ? `${text}; ${remedy}` : text;
  }
  const limit = snapshotLimitText(state, spec);
  if (limit) return `snapshot of ${path}: ${limit}`;
  return whyNotTagged(state.snapshots.get(path), spec) ?? importObstacle(state, spec);
}

/** The state with a run that begins. If it makes a snapshot, it takes the next number. */
export function withNewRun(state: ClusterState, begun: JobRecord): ClusterState {
  const { snapshotNumber: _, isShared: _shared, ...job } = begun;
  if (!job.spec.snapshot) return { ...state, jobs: new Map(state.jobs).set(job.id, job) };
  const lastSnapshot = state.lastSnapshot + 1;
  const shared = sharesRecords(state) && !job.spec.from && { isShared: true as const };
  const jobs = new Map(state.jobs).set(job.id, { ...job, ...shared, snapshotNumber: lastSnapshot });
  return { ...state, jobs, lastSnapshot };
}

/** Stops the load of a newer snapshot, pauses the schedule, and rejects the files that readers leave. */
export function rollBack(state: ClusterState, command: CommandOf<'snapshot.rollback'>): Applied {
  const { root, atMs } = command;
  const set = publishedSetOf(state, root);
  const wanted = resolveSnapshot(set, command.id)?.snapshot;
  if (!set || !wanted) return missing(state, command);
  if (wanted.isStaged) {
    const message = `roll back ${root}: snapshot ${wanted.id} is staged, and readers were never on it; to publish it, run: ${shell`ringload snapshot promote ${root} ${wanted.id}`}`;
    return refuse(state, 'conflict', message);
  }
  const schedules = new Map(state.schedules);
  for (const schedule of schedules.values()) {
    if (!schedule.spec.snapshot || schedule.spec.path !== root) continue;
    schedules.set(schedule.id, { ...schedule, isPaused: true, revision: schedule.revision + 1 });
  }
  const publishes = ({ path, from, stage }: RecordedSpec): boolean =>
    path === root && !from && !stage;
  const stopped = withoutLoads({ ...state, schedules }, publishes, atMs);
  // This publishes an import, so the next rollback returns from it.
  const isNew = wanted.imported !== undefined && !inLineOf(set).includes(wanted);
  const shown = { ...withSurplus(wanted, false), ...(isNew && { predecessor: set.current }) };
  const snapshots = set.snapshots.map((each) =>
    each === wanted ? withRollback(shown, false) : withRollback(each, true),
  );
  const { rejected: _, ...others } = set;
  const rejected = state.format >= DECISIONS_FORMAT && rejectedByRollback(set, wanted);
  const next = { ...others, current: wanted.id, snapshots, ...rejected };
  return done(withStep(withSet(stopped, next), root), null);
}

/**
 * The new owner gets the schedule, and the publications of the former one, so that its loads push them out. What
 * others are still publishing stops.
 */
export function handOver(state: ClusterState, command: CommandOf<'snapshot.handOver'>): Applied {
  const { root, to, atMs } = command;
  const set = publishedSetOf(state, root);
  if (!set) return refuse(state, 'not_found', `${root} has no snapshots`);
  const former = ownerOf(state, set);
  const snapshots = set.snapshots.map((each) =>
    each.madeBy === former && (each.imported === undefined || each.id === set.current)
      ? { ...each, madeBy: to }
      : each,
  );
  const schedules = new Map(state.schedules);
  const schedule = scheduleOfRoot(state, root);
  if (schedule && schedule.spec.owner !== to) {
    const spec = { ...schedule.spec, owner: to };
    schedules.set(schedule.id, { ...schedule, spec, revision: schedule.revision + 1 });
  }
  const isOfOthers = ({ path, from, owner }: RecordedSpec): boolean =>
    path === root && !from && owner !== to;
  const stopped = withoutLoads({ ...state, schedules }, isOfOthers, atMs);
  return done(withSet(stopped, { ...set, owner: to, snapshots }), null);
}

/** Tells the training jobs that hold the snapshot whether a rollback has left it. */
function withRollback(snapshot: SnapshotRecord, isLeft: boolean): SnapshotRecord {
  if (!snapshot.holders.some(({ job }) => job)) return snapshot;
  const holders = snapshot.holders.map((holder) => {
    if (!holder.job || holder.job.isUnique) return holder;
    const { isRolledBack: _, asking: _asking, ...job } = holder.job;
    return { ...holder, job: { ...job, ...(isLeft && { isRolledBack: true as const }) } };
  });
  return { ...snapshot, holders };
}

/** An id that has outlasted its snapshot goes alone: the snapshot that it means has an id of its own. */
export function removeSnapshot(
  state: ClusterState,
  { root, id, force, atMs, onlyImports }: CommandOf<'snapshot.remove'>,
): Applied {
  const set = state.snapshots.get(root);
  const meant =
    id === undefined ? (set?.snapshots ?? []) : [resolveSnapshot(set, id)?.snapshot ?? []].flat();
  if (onlyImports && isPublished(set))
    return refuse(state, 'conflict', `remove the snapshots of ${root}: it was published meanwhile`);
  if (isPublished(set) && id === set.current) {
    const message = `remove snapshot ${id} of ${root}: it is the current one; roll back first, or remove all`;
    return refuse(state, 'conflict', message);
  }
  const held = force ? undefined : meant.find(({ holders }) => holders.length > 0);
  if (held) {
    const [holder] = held.holders;
    const remedy = holder?.isOfNamedJobs
      ? `its owner or an admin can run: ${shell`ringload snapshot forget-job NAME --by ${holder.by}`}`
      : 'end that';
    const message = `remove snapshot ${held.id} of ${root}: ${holder?.name ?? ''} holds it; ${remedy}, or add --force`;
    return refuse(state, 'conflict', message);
  }
  const tagged = force ? undefined : meant.find((each) => each.tags && each.id === (id ?? each.id));
  const [tag] = tagged?.tags ?? [];
  if (tagged && tag) {
    const [what, remedy] = tag.isPin
      ? ['a pin', shell`ringload cache unpin ${tag.name}`]
      : [
          `the tag ${tag.name}${tag.isFormer ? ', which has left it last,' : ''}`,
          shell`ringload snapshot untag ${root} ${tag.name}`,
        ];
    const message = `remove snapshot ${tagged.id} of ${root}: ${what} keeps it; add --force, or first run: ${remedy}`;
    return refuse(state, 'conflict', message);
  }
  // The loads and the schedule there are those of its coming publisher.
  if (onlyImports) return done({ ...state, snapshots: state.snapshots.without(root) }, null);
  if (id === undefined)
    return done(
      withoutRoots(state, root, (path) => path === root, atMs),
      null,
    );
  if (!set) return done(state, null);
  return done(withSet(state, withoutId(set, id)), null);
}

/**
 * Ends the arrangement of these roots: their snapshots, and the loads and schedules that make more. The
 * plain records that the snapshots have hidden may be older than what readers have seen, so they are doubted.
 * @param top all that are meant are at or below it
 */
export function withoutRoots(
  state: ClusterState,
  top: string,
  isMeant: (root: string) => boolean,
  atMs: number | undefined,
): ClusterState {
  const ended = state.snapshots.touching(top).filter(({ root }) => isMeant(root));
  const planned = [...state.schedules.values(), ...snapshotJobs(state)];
  if (ended.length === 0 && !planned.some(({ spec }) => spec.snapshot && isMeant(spec.path)))
    return state;
  const snapshots = ended.reduce((sets, { root }) => sets.without(root), state.snapshots);
  const schedules = new Map(
    [...state.schedules].filter(([, { spec }]) => !spec.snapshot || !isMeant(spec.path)),
  );
  const marks = ended
    .filter(isPublished)
    .map(({ root }) => ({ kind: 'removal', path: root, isDeep: true }) as const);
  const doubted = marks.length > 0 ? withChanges(state, marks) : state;
  return withoutLoads({ ...doubted, snapshots, schedules }, ({ path }) => isMeant(path), atMs);
}

export function withStep(state: ClusterState, path: string): ClusterState {
  return withChanges(state, [{ kind: 'step', path }]);
}

function withoutLoads(
  state: ClusterState,
  isMeant: (spec: RecordedSpec) => boolean,
  atMs: number | undefined,
): ClusterState {
  const jobs = new Map(state.jobs);
  for (const job of snapshotJobs(state)) {
    const endedAtMs = atMs ?? job.runStartedAtMs + (job.runElapsedMs ?? 0);
    if (isMeant(job.spec)) jobs.set(job.id, { ...job, state: 'STOPPED', endedAtMs });
  }
  return { ...state, jobs };
}

/** A snapshot that was renewed or removed meanwhile is left out. */
export function measureShares(
  state: ClusterState,
  command: CommandOf<'snapshot.measure'>,
): Applied {
  const set = state.snapshots.get(command.root);
  if (!set) return done(state, null);
  const shares = new Map(command.shares);
  const snapshots = set.snapshots.map((each) => {
    const shared = shares.get(each.space);
    return shared ? { ...each, shared } : each;
  });
  return done(withSet(state, { ...set, snapshots }), null);
}

/** Takes or renews a hold. */
export function hold(state: ClusterState, command: CommandOf<'snapshot.hold'>): Applied {
  const { root, id, holder } = command;
  const set = state.snapshots.get(root);
  const snapshot = resolveSnapshot(set, id)?.snapshot;
  if (!set || !snapshot) return missing(state, command);
  const others = snapshot.holders.filter(
    ({ name, by, isOfNamedJobs }) => isOfNamedJobs || name !== holder.name || by !== holder.by,
  );
  const holds = { taken: set.snapshots.flatMap((it) => it.holders), maxCount: HOLDER_MAX_COUNT };
  const isNew = others.length === snapshot.holders.length;
  if (isNew && isUsedUp(state, holds, holder.by, ({ by }) => by === holder.by)) {
    const message = `hold snapshot ${id}: the snapshots of ${root} have ${String(holds.taken.length)} holders already`;
    return refuse(state, 'conflict', message);
  }
  const limit = isNew && sizeLimitText(state, holder.by);
  if (limit) return refuse(state, 'conflict', `hold snapshot ${id}: ${limit}`);
  return done(withSnapshot(state, set, { ...snapshot, holders: [...others, holder] }), null);
}

export function release(state: ClusterState, command: CommandOf<'snapshot.release'>): Applied {
  const { root, id, name, by, renewedAtMs } = command;
  const set = state.snapshots.get(root);
  const snapshot = resolveSnapshot(set, id)?.snapshot;
  if (!set || !snapshot) return done(state, null);
  const holders = snapshot.holders.filter(
    (each) =>
      each.isOfNamedJobs ||
      each.name !== name ||
      each.by !== by ||
      each.renewedAtMs !== (renewedAtMs ?? each.renewedAtMs),
  );
  return done(withSnapshot(state, set, { ...snapshot, holders }), null);
}

function missing(state: ClusterState, { root, id }: { root: string; id: string }): Applied {
  return refuse(state, 'not_found', `${root} has no snapshot ${id}`);
}

function withSnapshot(state: ClusterState, set: SnapshotSet, next: SnapshotRecord): ClusterState {
  const snapshots = set.snapshots.map((each) => (each.id === next.id ? next : each));
  return withSet(state, { ...set, snapshots });
}

export function withSurplus(
  { isSurplus: _, ...snapshot }: SnapshotRecord,
  isSurplus: boolean,
): SnapshotRecord {
  return { ...snapshot, ...(isSurplus && { isSurplus }) };
}

/** Drops the surplus snapshots that nobody holds or has tagged. A directory that is left with imports has no owner. */
export function withSet(state: ClusterState, set: SnapshotSet): ClusterState {
  const snapshots = withoutLoneFormerTags(set).snapshots.filter(
    (each) => !each.isSurplus || isHeldOrTagged(each),
  );
  if (snapshots.length === 0) return { ...state, snapshots: state.snapshots.without(set.root) };
  const left = withLiveSeries({ ...set, snapshots });
  const { owner: _, ...ownerless } = left;
  const isOwned = isPublished(left) || hasStaged(left);
  return { ...state, snapshots: state.snapshots.with(isOwned ? left : ownerless) };
}
