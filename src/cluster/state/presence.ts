/**
 * The rule of a load with `ifMissing`: what the cluster has of a path, and what such a load may do about it. Pure.
 *
 * Such a load publishes only if it has `snapshot`, and then only the first snapshot. It never waits in the line of
 * another job. The peer that takes the request asks here, and so does `apply`, so that of many requests at once only
 * the first makes a job.
 */
import { hasAllFiles } from '../../base/model/load-filters.ts';
import { mayLackFreesAfter } from './apply/apply-free.ts';
import { TEAMS_FORMAT } from './cluster-format.ts';
import { newestJobOf, type ClusterState } from './cluster-state.ts';
import {
  isActiveState,
  mayPublish,
  rootsOf,
  type JobRecord,
  type RecordedSpec,
} from './records/job-record.ts';
import { freedShareOf, loadedPathsOf, touches, type PathRecord } from './records/loaded-paths.ts';
import type { ScheduleRecord } from './records/schedule-record.ts';
import {
  hasStaged,
  setsAround,
  snapshotSetAt,
  type PublishedSet,
} from './snapshots/snapshot-record.ts';
import { RootSet } from './root-set.ts';

export type Presence =
  | { readonly kind: 'snapshot'; readonly set: PublishedSet }
  /** The newest comes first. The state does not say whether the caches still have their bytes. */
  | { readonly kind: 'loaded'; readonly loads: readonly PathRecord[] }
  | { readonly kind: 'loading'; readonly job: JobRecord }
  /** The schedule has a marker, and has made no snapshot yet. */
  | { readonly kind: 'planned'; readonly schedule: ScheduleRecord }
  | {
      readonly kind: 'missing';
      readonly whyPlain: string | undefined;
      /** An ended load of the path whose marker the request has to take. */
      readonly unfinished: JobRecord | undefined;
    };

export interface PresenceRule {
  /** The loads up to this change number are known to lack bytes of the path. */
  readonly lackingUpTo: number;
  /** The files of removed snapshots count as no plain load. From format 11 on. */
  readonly followsRemoval?: true;
}

export interface Terms extends PresenceRule {
  /** Plain loads keep no path from its first snapshot. From format 12 on. */
  readonly isOverPlain: boolean;
}

/**
 * @param path one of the request's
 * @param isUnfreed whether no free has taken files of the load at the path
 */
export function presenceOf(
  state: ClusterState,
  asked: RecordedSpec,
  path: string,
  terms: Terms,
  isUnfreed = (load: PathRecord): boolean => isUnfreedAt(state, load, path),
): Presence {
  const set = snapshotSetAt(state, path);
  if (set) return { kind: 'snapshot', set };
  const covers = ({ spec }: { readonly spec: RecordedSpec }): boolean =>
    spec.index === undefined && RootSet.of(rootsOf(spec)).covers(path);
  const jobs = [...state.jobs.values()].filter(
    (it) => isActiveState(it.state) && covers(it) && isForReaders(state, it),
  );
  if (asked.snapshot) {
    const job = jobs.find(({ spec }) => spec.snapshot);
    if (job) return { kind: 'loading', job };
    const schedule = [...state.schedules.values()].find((it) => it.spec.when && covers(it));
    if (schedule) return { kind: 'planned', schedule };
  }
  const reason = asked.snapshot && whyPlain(state, path, terms);
  const publishes = asked.snapshot && !reason && terms.isOverPlain;
  const loads = (publishes ? [] : loadedPathsOf(state)).filter(
    (it) => it.number > terms.lackingUpTo && hasLoaded(it, asked, path) && isUnfreed(it),
  );
  if (loads.length > 0) return { kind: 'loaded', loads: loads.reverse() };
  // A plain load need not wait for the marker of a directory above it.
  const job = jobs.find(
    ({ spec }) => rootsOf(spec).includes(path) || (!publishes && brings(spec, asked) && !spec.when),
  );
  if (job) return { kind: 'loading', job };
  const last = asked.snapshot && !asked.when && !reason ? newestJobOf(state, { path }) : undefined;
  const unfinished = last?.spec.when && last.state !== 'SUCCEEDED' ? last : undefined;
  return { kind: 'missing', whyPlain: reason, unfinished };
}

/** Whether the load may start just as it is. The peer that asks has judged the loads of which a part was freed. */
export function isMissing(state: ClusterState, spec: RecordedSpec, rule: PresenceRule): boolean {
  const terms = { ...rule, isOverPlain: state.format >= TEAMS_FORMAT };
  return rootsOf(spec).every((path) => {
    const found = presenceOf(state, spec, path, terms, ({ proof }) => proof?.lastFree === 0);
    return found.kind === 'missing' && !found.whyPlain && !found.unfinished;
  });
}

/** Whether the success of a job leaves the request nothing to load within the job's paths. */
export function brings(job: RecordedSpec, asked: RecordedSpec): boolean {
  if (job.snapshot) return true;
  const hasBytes = !job.metadataOnly || asked.metadataOnly === true;
  return hasBytes && hasAllFiles(job, asked) && (job.fit ?? asked.fit) === asked.fit;
}

function isForReaders({ format }: ClusterState, { spec }: JobRecord): boolean {
  return !spec.from || mayPublish(spec) || format < TEAMS_FORMAT;
}

function hasLoaded(load: PathRecord, asked: RecordedSpec, path: string): boolean {
  const { filters, metadataOnly, paths } = load;
  if (!filters || (metadataOnly && !asked.metadataOnly)) return false;
  return RootSet.of(paths).covers(path) && hasAllFiles(filters, asked);
}

/** A load loses its proof when one of its paths is freed. */
export function isUnfreedAt(state: ClusterState, load: PathRecord, path: string): boolean {
  const { proof, number, isScattered } = load;
  if (proof?.lastFree === 0) return true;
  if (load.state !== 'SUCCEEDED' || isScattered || mayLackFreesAfter(state.frees, number))
    return false;
  return state.frees.every((free) => free.number <= number || freedShareOf(path, free) === 'none');
}

/** A snapshot would end a plain schedule, and stand in the way of another's snapshots. */
export function whyPlain(
  state: ClusterState,
  path: string,
  { followsRemoval, isOverPlain }: Partial<Terms> = {},
): string | undefined {
  if (setsAround(state, path).length > 0) return 'a directory below it has snapshots';
  if (state.snapshots.touching(path).some(hasStaged)) return 'a snapshot of its files is staged';
  // The publisher of a directory above may try again after a failure.
  const counts = ({ state: now, spec }: JobRecord): boolean =>
    isActiveState(now) || (now !== 'SUCCEEDED' && spec.snapshot === true && spec.path !== path);
  const others = [
    ...state.schedules.values(),
    ...[...state.jobs.values()].filter((it) => counts(it) && isForReaders(state, it)),
  ]
    .map(({ spec }) => spec)
    .filter((spec) => spec.index === undefined && touches(rootsOf(spec), path));
  if (others.some(({ snapshot }) => snapshot))
    return 'another load is to make the snapshots of its files';
  if (isOverPlain) {
    const plain = [...state.schedules.values()].find(({ spec }) => others.includes(spec));
    return plain && `schedule ${plain.id} loads its files without snapshots`;
  }
  // The files of a scattered load may lie anywhere within its paths, unless it knows no paths at all.
  // A run whose filters have taken no file leaves those of earlier runs loaded.
  const hasFilesIn = ({ paths, fileCount, state: end, wasSnapshot }: PathRecord): boolean =>
    !(wasSnapshot && followsRemoval) &&
    (fileCount > 0 || end === 'SUCCEEDED') &&
    paths[0] !== '' &&
    touches(paths, path);
  return others.length > 0 || loadedPathsOf(state).some(hasFilesIn)
    ? 'its files are loaded without snapshots'
    : undefined;
}
