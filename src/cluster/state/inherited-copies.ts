/**
 * A load that omits copies or selectors inherits them.
 *
 * Its job takes them from the earlier loads that had all its files. Of the runs of one load the newest count
 * holds, and of different loads the highest. Selectors add up. A load of only some of the files, such as a small
 * directory on every peer, must not multiply the others. So its copies stay with each file (`keepsCopies`), and
 * repair makes them.
 *
 * A directory that is published for the first time inherits two copies, because the store may not have them again.
 *
 * What is inherited gives way: to the members that there are, and then to whatever would fail the job. The second
 * copy of a publication gives way only to the members, because without it the loss of a host loses data. A snapshot
 * records what it has wanted, so that the next load tries again. On a lone peer that count waits for a second one.
 */
import type { ErrorCode } from '../../base/errors.ts';
import {
  copiesOf,
  EVERY_PEER,
  guestLabelsText,
  isSameCopies,
  LABEL_MAX_COUNT,
  sortedSet,
  unmatchedText,
  withCopiesOf,
  type Copies,
} from '../../base/model/copies.ts';
import { relatesJobs, TEAMS_FORMAT } from './cluster-format.ts';
import type { ClusterState } from './cluster-state.ts';
import { filtersOf, isWithin, reachOf } from './records/guests.ts';
import {
  lineOf,
  mayPublish,
  withCopies,
  type Inheritance,
  type JobRecord,
  type RecordedSpec,
  isActiveState,
} from './records/job-record.ts';
import { loadedPathsOf, recordOf, type PathRecord } from './records/loaded-paths.ts';
import { isOnRing, isSuspected } from './records/member.ts';
import { hasAllFiles } from '../../base/model/load-filters.ts';
import { currentOf, snapshotSetAt, type SnapshotRecord } from './snapshots/snapshot-record.ts';
import { RootSet } from './root-set.ts';

const CODES_OF_ROOM: readonly ErrorCode[] = ['cache_full', 'limit_exceeded'];

const PUBLISHED_COPY_COUNT = 2;

export function inheriting<Spec extends RecordedSpec>(
  state: ClusterState,
  asked: Spec,
): Inheritance & { readonly spec: Spec } {
  if (!relatesJobs(state)) return { spec: asked };
  const omitsCount = asked.replicaCount === 1 && !asked.hasOneCopy;
  const earlier = earlierCopies(state, asked);
  const live = [...state.members.values()].filter(isOnRing);
  // `all` is a count in a request.
  const isUsable = (it: string): boolean =>
    it === EVERY_PEER
      ? omitsCount
      : state.guests?.selectors.includes(it) === true || unmatchedText([it], live) === undefined;
  const on = asked.on
    ? []
    : sortedSet(earlier.on?.filter(isUsable) ?? []).slice(0, LABEL_MAX_COUNT);
  const isNew =
    state.format >= TEAMS_FORMAT &&
    mayPublish(asked) &&
    !(asked.on ?? on).includes(EVERY_PEER) &&
    !snapshotSetAt(state, asked.path);
  const leastCount = isNew ? Math.min(PUBLISHED_COPY_COUNT, live.length) : 1;
  const wantedCount = omitsCount ? Math.max(leastCount, earlier.replicaCount) : asked.replicaCount;
  const replicaCount = Math.min(wantedCount, respondingCount(state));
  const inherits = on.length > 0 || wantedCount > asked.replicaCount;
  const isLone = state.format >= TEAMS_FORMAT && isAlone(state) && !asked.on && on.length === 0;
  const isPlain = !asked.on && !asked.snapshot && !asked.metadataOnly && asked.fit === undefined;
  return {
    spec: withCopies(asked, withCopiesOf(asked, { replicaCount, ...(on.length > 0 && { on }) })),
    wantedCount,
    ...(inherits && { ownCopies: copiesOf(asked) }),
    ...(omitsCount && isLone && mayPublish(asked) && { beganAlone: true }),
    ...(omitsCount && isPlain && { keepsCopies: true }),
  };
}

/** The refusal of selectors that neither a member nor a guest stands for. Undefined: there are none. */
export function unmatchedAmong(state: ClusterState, on: readonly string[]): string | undefined {
  const forMembers = on.filter((each) => !state.guests?.selectors.includes(each));
  const unmatched = unmatchedText(forMembers, [...state.members.values()].filter(isOnRing));
  return unmatched && `${unmatched}; ${guestLabelsText()}`;
}

function isAlone({ members }: ClusterState): boolean {
  return [...members.values()].filter(isOnRing).length < PUBLISHED_COPY_COUNT;
}

/** The copies of the snapshot that a job has made. @param current the one that readers have been on */
export function snapshotCopiesOf(
  state: ClusterState,
  { spec, wantedCount: ofJob = 1, beganAlone }: JobRecord,
  current: SnapshotRecord | undefined,
): Copies & Pick<SnapshotRecord, 'wantedCount'> {
  const waitingCount = current ? (current.wantedCount ?? 1) : PUBLISHED_COPY_COUNT;
  const wantedCount = Math.max(ofJob, beganAlone ? waitingCount : 1);
  const hasFewer = state.format >= TEAMS_FORMAT && spec.replicaCount < wantedCount;
  return { ...copiesOf(spec), ...(hasFewer && { wantedCount }) };
}

/** More than its `replicaCount` if the snapshot has lacked room or peers. */
export function wantedCountOf(state: ClusterState, snapshot: SnapshotRecord): number {
  const { replicaCount, wantedCount = replicaCount } = snapshot;
  return wantedCount > replicaCount && !isAlone(state) ? wantedCount : replicaCount;
}

export function respondingCount({ members }: ClusterState): number {
  return [...members.values()].filter((it) => isOnRing(it) && !isSuspected(it)).length;
}

function earlierCopies(state: ClusterState, asked: RecordedSpec): Copies {
  const reach = reachOf(asked);
  const isAbove = (path: string): boolean => reach.every((root) => isWithin(path, root));
  const lastFree = state.frees.findLast(
    ({ path, pins, inUse }) =>
      isAbove(path) && inUse.length === 0 && !pins.some(({ pinned }) => pinned),
  );
  const ended = loadedPathsOf(state).filter(
    (it) =>
      (it.state !== 'FAILED' || it.wantedCount !== undefined) &&
      it.number >= (lastFree?.number ?? 0),
  );
  const active = lineOf(state.jobs, asked).flatMap((it) => (it.spec.stage ? [] : recordOf(it)));
  const loads = [...ended, ...active].filter((record) => hadAllFiles(record, asked));
  const newest = new Map(loads.map((it) => [JSON.stringify([it.paths, it.filters]), it]));
  const snapshots = state.snapshots
    .around(reach[0] ?? '')
    .filter(({ root }) => isAbove(root))
    .map(currentOf)
    .map((it) => ({ ...copiesOf(it), wantedCount: wantedCountOf(state, it) }));
  const all: (Copies & Pick<PathRecord, 'wantedCount'>)[] = [...newest.values(), ...snapshots];
  const labels = loads.flatMap(({ on = [] }) => on).filter((it) => it !== EVERY_PEER);
  return {
    replicaCount: Math.max(1, ...all.map((it) => it.wantedCount ?? it.replicaCount)),
    on: [...labels, ...all.flatMap(({ on = [] }) => on)],
  };
}

function hadAllFiles(record: PathRecord, asked: RecordedSpec): boolean {
  const { paths, filters, index } = record;
  if (record.metadataOnly && !asked.metadataOnly) return false;
  if (record.isScattered) return asked.index !== undefined && index === asked.path;
  const roots = RootSet.of(paths);
  // A filter by time and a part differ from run to run.
  const takesAll = filters ? hasAllFiles(filters, asked) : !filtersOf(asked);
  return takesAll && reachOf(asked).every((root) => roots.covers(root));
}

/** The next step from the copies of the spec toward those of the request. Undefined: there is none. */
export function fewerCopies<Spec extends RecordedSpec>(
  spec: Spec,
  own: Copies | undefined,
  state: ClusterState,
): Spec | undefined {
  if (!own || isSameCopies(spec, own)) return undefined;
  const mostCount = Math.max(own.replicaCount, respondingCount(state));
  if (mostCount < spec.replicaCount) return { ...spec, replicaCount: mostCount };
  const isPublication = state.format >= TEAMS_FORMAT && mayPublish(spec);
  const publishedCount = isPublication ? Math.min(PUBLISHED_COPY_COUNT, mostCount) : 1;
  const leastCount = Math.max(own.replicaCount, publishedCount);
  if (!isSameCopies(spec, { ...own, replicaCount: spec.replicaCount })) {
    // Copies on every peer have included the second one.
    const count = spec.on?.includes(EVERY_PEER) ? leastCount : 1;
    return withCopies(spec, { ...own, replicaCount: Math.max(spec.replicaCount, count) });
  }
  if (spec.replicaCount <= leastCount) return undefined;
  const replicaCount = Math.floor((spec.replicaCount + leastCount) / 2);
  return withCopies(spec, { ...own, replicaCount });
}

/** More copies can cause a lack of room, and a conflict for lack of peers. */
export function mayHaveFailedForCopies(job: JobRecord): boolean {
  return hasFailedWith(job, [...CODES_OF_ROOM, 'conflict']);
}

export function mayHaveLackedRoom(job: JobRecord): boolean {
  return hasFailedWith(job, CODES_OF_ROOM);
}

function hasFailedWith({ failure, checkpoint }: JobRecord, codes: readonly ErrorCode[]): boolean {
  const causes = failure ? [failure, ...(checkpoint?.failures ?? [])] : [];
  return causes.some(({ code }) => codes.includes(code));
}

/** The jobs that run again with fewer copies. No pin protects what they have stored and do not need any more. */
export function jobsWithFewerCopies({ jobs }: Pick<ClusterState, 'jobs'>): JobRecord[] {
  return [...jobs.values()].filter(
    ({ state, run, spec, wantedCount = 1, droppedOn }) =>
      isActiveState(state) && run > 1 && (spec.replicaCount < wantedCount || !!droppedOn),
  );
}
