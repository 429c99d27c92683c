/**
 * Snapshots of directories in the cluster state. The state has none of their names: these are records in
 * the catalogues, in a *space* of their own for each pass of a load. See docs/publish.md.
 *
 * Each run of a load with `snapshot` takes the next number of the cluster when it is submitted. The
 * number orders snapshots and writes, and is part of the space. So a peer whose state is old never takes
 * a space for garbage that it does not know yet.
 */
import type { JobId, PeerId } from '../../../base/ids.ts';
import {
  activeJobsIn,
  isActiveState,
  lockNameOf,
  type JobRecord,
  type RecordedSpec,
} from '../records/job-record.ts';
import { hashOfText } from '../../../base/collections/change-marks.ts';
import { isPresent, type Member } from '../records/member.ts';
import { IMPORT_END, partsOfId, SHARED_END } from '../../../base/model/snapshots/snapshot-path.ts';
import type { PublishedSet, SnapshotRecord, SnapshotSet, SnapshotTag } from './snapshot-set.ts';
import type { SnapshotSets } from './snapshot-sets.ts';

export { isPublished } from './snapshot-set.ts';
export type {
  IdSeries,
  PublishedSet,
  SnapshotHolder,
  SnapshotRecord,
  SnapshotSet,
} from './snapshot-set.ts';

/** The part of the cluster state that this module looks at. */
export interface SnapshotState {
  readonly jobs: ReadonlyMap<JobId, JobRecord>;
  readonly snapshots: SnapshotSets;
  /** The newest number that a load has taken; 0 before the first. */
  readonly lastSnapshot: number;
  /** The announced steps (`src/write/snapshots/steps.ts`), and the last ones that were taken. */
  readonly snapshotSteps: readonly { readonly name: string; readonly isOpen: boolean }[];
}

/** Changes when a member comes, goes or starts again. */
export function startsDigestOf({
  members,
}: {
  readonly members: ReadonlyMap<PeerId, Member>;
}): number {
  const present = [...members.values()].filter(isPresent);
  return hashOfText(present.map(({ id, generation }) => [id, generation]).join());
}

/** Undefined unless the job makes a snapshot. */
export function spaceOfPass(
  { id, snapshotNumber, isShared, spec }: JobRecord,
  pass: number,
): string | undefined {
  if (snapshotNumber === undefined) return undefined;
  const end = spec.from ? IMPORT_END : isShared ? SHARED_END : '';
  return `@${String(snapshotNumber)}.${id}.${String(pass)}${end}`;
}

/** Whether no snapshot has this space, or ever will. */
export function isDeadSpace(state: SnapshotState, space: string): boolean {
  const [digits = '', jobId] = space.slice(1).split('.');
  const number = Number(digits);
  if (number > state.lastSnapshot) return false;
  const job = state.jobs.get(jobId as JobId);
  if (job?.snapshotNumber === number && isActiveState(job.state)) return false;
  return !state.snapshots.withSpace(space);
}

/** The published set whose root is the path or above it. */
export function snapshotSetAt(
  { snapshots }: Pick<SnapshotState, 'snapshots'>,
  path: string,
): PublishedSet | undefined {
  return snapshots.at(path);
}

/** The set of exactly this root, if it is published. */
export function publishedSetOf(
  { snapshots }: Pick<SnapshotState, 'snapshots'>,
  root: string,
): PublishedSet | undefined {
  const set = snapshots.at(root);
  return set?.root === root ? set : undefined;
}

export function currentOf({ snapshots, current }: PublishedSet): SnapshotRecord {
  return snapshots.find(({ id }) => id === current) as SnapshotRecord;
}

/** Whether the snapshot stays when newer ones push it out. */
export function isHeldOrTagged({ holders, tags }: SnapshotRecord): boolean {
  return holders.length > 0 || tags !== undefined;
}

/** The tags that name it: not those of pins, nor those that have moved on. */
export function namedTagsOf({ tags = [] }: SnapshotRecord): SnapshotTag[] {
  return tags.filter(({ isPin, isFormer }) => !isPin && !isFormer);
}

export function hasStaged({ snapshots }: SnapshotSet): boolean {
  return snapshots.some(({ isStaged }) => isStaged);
}

/** The id of the staged snapshot whose files the job has found, for as long as that is staged. */
export function foundStagedBy(
  { snapshots }: Pick<SnapshotState, 'snapshots'>,
  { spec, stagedId }: JobRecord,
): string | undefined {
  return snapshots.get(spec.path)?.snapshots.find((it) => it.isStaged && it.id === stagedId)?.id;
}

/** Whether a load has made it the current one, or a promotion has. */
export function isPublication({ imported, isStaged }: SnapshotRecord): boolean {
  return imported === undefined && !isStaged;
}

/** Higher for the later of two publications. */
export function rankOf({ id, rank }: Pick<SnapshotRecord, 'id' | 'rank'>): number {
  return rank ?? partsOfId(id).number;
}

/** All that decides what readers get from the set: the id of its current snapshot, and its spaces. */
export function shownBy(set: SnapshotSet | undefined): string[] {
  return set ? [set.current ?? '', ...set.snapshots.map(({ space }) => space)] : [];
}

/** Active jobs that make snapshots. */
export function snapshotJobs({ jobs }: Pick<SnapshotState, 'jobs'>): JobRecord[] {
  return activeJobsIn(jobs).filter((job) => job.snapshotNumber !== undefined);
}

/** The roots that have a snapshot, or are getting their first one. */
export function snapshotRoots(state: SnapshotState): string[] {
  return [...new Set([...state.snapshots.keys(), ...snapshotJobs(state).map((j) => j.spec.path)])];
}

/** The published sets whose roots are at, above or below the path. */
export function setsAround(
  { snapshots }: Pick<SnapshotState, 'snapshots'>,
  path: string,
): PublishedSet[] {
  return snapshots.around(path);
}

/** The current snapshot and its line of predecessors, then the others from new to old. */
export function inOrderOfKeeping(
  set: Pick<SnapshotSet, 'current' | 'snapshots'>,
): SnapshotRecord[] {
  return [...new Set([...inLineOf(set), ...set.snapshots.toReversed()])];
}

/** The current snapshot and its line of predecessors. */
export function inLineOf({
  current,
  snapshots,
}: Pick<SnapshotSet, 'current' | 'snapshots'>): SnapshotRecord[] {
  const named = (id?: string): SnapshotRecord | undefined => snapshots.find((it) => it.id === id);
  const line = new Set<SnapshotRecord>();
  for (let next = named(current); next && !line.has(next); next = named(next.predecessor))
    line.add(next);
  return [...line];
}

type Maker = Pick<RecordedSpec, 'owner' | 'from' | 'keepSnapshots'>;

/** Whether the snapshot counts toward the number that a load keeps. Imports and publications count apart, and staged ones do not count. */
export function countsFor({ owner = '', from }: Maker, snapshot: SnapshotRecord): boolean {
  const isAlike = from ? snapshot.imported !== undefined : isPublication(snapshot);
  return snapshot.madeBy === owner && isAlike;
}

/** The snapshots that a further import pushes out. Readers keep the current one, and the way back from it. */
export function importsPushedOut(
  { current, snapshots }: Pick<SnapshotSet, 'current' | 'snapshots'>,
  maker: Maker,
): SnapshotRecord[] {
  const spared = [current, snapshots.find(({ id }) => id === current)?.predecessor];
  return snapshots
    .filter((it) => countsFor(maker, it) && !it.isSurplus && !spared.includes(it.id))
    .reverse()
    .slice((maker.keepSnapshots ?? 1) - 1);
}

/** The snapshot that the principal of this import has made from the same lock file. */
export function importOf(set: SnapshotSet | undefined, spec: Maker): SnapshotRecord | undefined {
  return set?.snapshots.find((it) => countsFor(spec, it) && it.imported === lockNameOf(spec));
}
