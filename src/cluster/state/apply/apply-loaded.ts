/**
 * Keeps the records of loaded paths (`records/loaded-paths.ts`): adds those of runs that end, takes out what
 * is freed, and bounds their size.
 *
 * No load is refused for lack of room here. The smallest loads of the principal whose records take the most
 * room are merged into a record that only says where their files lie, and how many copies they may have.
 */
import { isPublished } from '../snapshots/snapshot-record.ts';
import { EVERY_PEER, LABEL_MAX_COUNT } from '../../../base/model/copies.ts';
import { KIB, MIB } from '../../../base/units.ts';
import { knowsDataSets } from '../cluster-format.ts';
import type { ClusterState } from '../cluster-state.ts';
import { LOADS_FORMAT } from '../records/changes.ts';
import type { FreeRecord } from '../records/frees.ts';
import { activeJobsIn, isActiveState, type JobRecord } from '../records/job-record.ts';
import {
  fewPathsAbove,
  freedShareOf,
  recordsOfJobs,
  touches,
  withEndedRun,
  type PathRecord,
} from '../records/loaded-paths.ts';
import { isWithin } from '../records/guests.ts';
import type { SnapshotRecord, SnapshotSet } from '../snapshots/snapshot-record.ts';
import { sizeOf } from '../record-size.ts';

type Records = readonly PathRecord[];

/** Adds the fields that the records have only in earlier formats (`src/compat/old-holdings.ts`). */
export interface LoadNotes {
  afterCommand(records: Records, before: ClusterState, state: ClusterState): Records;
  afterRun(records: Records, job: JobRecord, before: ClusterState, state: ClusterState): Records;
  ofFormerSnapshots(record: PathRecord, newest: SnapshotRecord, state: ClusterState): object;
  afterFree(record: PathRecord, free: FreeRecord, before: ClusterState): object;
}

export const LOADED_MAX_BYTES = 8 * MIB;
export const LOADED_MAX_COUNT = 2048;
const MERGE_MAX_COUNT = 32;
/** A file adds as much to the size of a load as these bytes do. */
const FILE_BYTES = 256 * KIB;

/** Follows every command. */
export function withLoadedPaths(
  before: ClusterState,
  state: ClusterState,
  given?: LoadNotes,
): ClusterState {
  if (state.format < LOADS_FORMAT || state === before) return state;
  let records = state.loadedPaths;
  if (!records) return { ...state, loadedPaths: bounded(recordsOfJobs(state)) };
  const holds = knowsDataSets(state);
  const notes = holds ? given : undefined;
  records = notes?.afterCommand(records, before, state) ?? records;
  for (const old of state.jobs === before.jobs ? [] : activeJobsIn(before.jobs)) {
    const job = state.jobs.get(old.id);
    if (!job || isActiveState(job.state) || job.spec.from) continue;
    records = withEndedRun(records, job, state, holds);
    records = notes?.afterRun(records, job, before, state) ?? records;
  }
  const hasFewerSets = holds && state.snapshots.size < before.snapshots.size;
  for (const { before: set, after } of hasFewerSets
    ? state.snapshots.changesSince(before.snapshots)
    : [])
    if (isPublished(set) && !after) records = withFormerSnapshots(records, set, state, notes);
  const free = state.lastFree !== before.lastFree && state.frees.at(-1);
  if (free) records = records.flatMap((record) => afterFree(record, free, before, given) ?? []);
  return records === state.loadedPaths ? state : { ...state, loadedPaths: bounded(records) };
}

/** The files stay loaded when the last snapshot of their directory goes. */
function withFormerSnapshots(
  records: Records,
  { root, snapshots }: SnapshotSet,
  state: ClusterState,
  notes: LoadNotes | undefined,
): Records {
  const newest = snapshots.at(-1);
  if (!newest) return records;
  const { jobId, madeBy, replicaCount, fileCount, bytes } = newest;
  const record: PathRecord = {
    paths: [root],
    jobId,
    state: 'SUCCEEDED',
    wasSnapshot: true,
    ...(madeBy !== '' && { owner: madeBy }),
    replicaCount,
    wantedCount: 1,
    number: state.changes.last,
    fileCount,
    bytes,
  };
  const others = records.filter((it) => !it.wasSnapshot || !isWithin(root, it.paths[0] ?? ''));
  return [...others, { ...record, ...notes?.ofFormerSnapshots(record, newest, state) }];
}

/** Undefined if the free leaves nothing of the record's paths. */
function afterFree(
  record: PathRecord,
  free: FreeRecord,
  before: ClusterState,
  notes: LoadNotes | undefined,
): PathRecord | undefined {
  if (!touches(record.paths, free.path)) return record;
  const shares = record.paths.map((root) => freedShareOf(root, free));
  if (shares.every((share) => share === 'none')) return record;
  const paths = record.paths.filter((_, at) => shares[at] !== 'all');
  if (paths.length === 0) return undefined;
  const noted = knowsDataSets(before) && notes?.afterFree(record, free, before);
  const { proof, ...rest } = record;
  if (paths.length < shares.length) return { ...rest, ...noted, paths };
  return { ...record, ...noted, ...(proof && { proof: { ...proof, lastFree: free.number } }) };
}

function roomOf(records: readonly PathRecord[]): number {
  const minBytes = LOADED_MAX_BYTES / LOADED_MAX_COUNT;
  return records.reduce((sum, record) => sum + Math.max(minBytes, sizeOf(record)), 0);
}

function bounded(all: readonly PathRecord[]): readonly PathRecord[] {
  let records = all;
  while (roomOf(records) > LOADED_MAX_BYTES) {
    const [own = []] = [...Map.groupBy(records, ({ owner = '' }) => owner).values()]
      .filter(({ length }) => length > 2)
      .sort((a, b) => roomOf(b) - roomOf(a));
    const sorted = own
      .map((record) => ({ record, worth: worthOf(record) }))
      .sort((a, b) => a.worth - b.worth);
    const [, , third] = sorted;
    // Only admins make principals, so two records for each are bounded too.
    if (!third) break;
    // Loads of about the same size go together, so that not each load that ends needs a merge.
    const smallest = sorted
      .slice(0, MERGE_MAX_COUNT)
      .flatMap(({ record, worth }) => (worth <= 2 * Math.max(0, third.worth) ? record : []));
    // Guests search the paths of a record with selectors, so it is merged only with other such records.
    const kinds = [...Map.groupBy(smallest, ({ on }) => on === undefined).values()].filter(
      ({ length }) => length > 1,
    );
    const gone = new Set(kinds.flat());
    records = [
      ...kinds.map((kind) => kind.reduce(merged)),
      ...records.filter((each) => !gone.has(each)),
    ];
  }
  return records;
}

/** A load that has named each of its files, as those of written files do, proves nothing of a directory. */
function worthOf({ isScattered, index, paths, fileCount, bytes }: PathRecord): number {
  if (isScattered && index === undefined) return -1;
  return fileCount <= paths.length ? 0 : bytes + fileCount * FILE_BYTES;
}

function merged(one: PathRecord, other: PathRecord): PathRecord {
  const on = [...new Set([...(one.on ?? []), ...(other.on ?? [])])];
  return {
    paths: fewPathsAbove([...one.paths, ...other.paths]),
    isScattered: true,
    jobId: other.jobId,
    state: one.state === 'SUCCEEDED' ? one.state : other.state,
    ...(one.owner !== undefined && { owner: one.owner }),
    replicaCount: Math.max(one.replicaCount, other.replicaCount),
    ...(on.length > 0 && { on: on.length > LABEL_MAX_COUNT ? [EVERY_PEER] : on }),
    number: Math.max(one.number, other.number),
    fileCount: one.fileCount + other.fileCount,
    bytes: one.bytes + other.bytes,
  };
}
