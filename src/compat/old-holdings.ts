/**
 * All that changes a holding (`holding-record.ts`). Holdings count in the size of a record, which decides what `apply`
 * merges. Peers replay a stored log from different snapshots, and have to come to the same loaded paths. So holdings
 * change exactly as in 0.8.0, until cluster format 12 strips them.
 */
import type { PeerId } from '../base/ids.ts';
import type { LoadNotes } from '../cluster/state/apply/apply-loaded.ts';
import { done, refuse, type Applied, type ClusterState } from '../cluster/state/cluster-state.ts';
import type { FreeRecord } from '../cluster/state/records/frees.ts';
import { commonDirectoryOf } from '../cluster/state/records/guests.ts';
import type { JobRecord } from '../cluster/state/records/job-record.ts';
import {
  freedShareOf,
  isProved,
  recordOf,
  takesAllFiles,
  touches,
  type PathRecord,
} from '../cluster/state/records/loaded-paths.ts';
import { hasCatalogue, isOnRing } from '../cluster/state/records/member.ts';
import {
  setsAround,
  startsDigestOf,
  type SnapshotRecord,
} from '../cluster/state/snapshots/snapshot-record.ts';
import { RootSet } from '../cluster/state/root-set.ts';
import {
  countOfVerdict,
  givenUpAfter,
  holdingOf,
  overlap,
  type HeldRecord,
  type Holding,
  type Recount,
} from './holding-record.ts';

type Records = readonly HeldRecord[];

/** A leader of 0.8.0 has counted under this ring, these starts of members, and these changes. */
export interface CountCommand {
  readonly kind: 'paths.count';
  readonly epoch: number;
  readonly starts: number;
  readonly afterChange: number;
  readonly areWitnessed: boolean;
  readonly repairedUpTo: number;
  readonly found: readonly Recount[];
}

export const HOLDINGS: LoadNotes = { afterCommand, afterRun, ofFormerSnapshots, afterFree };

/** Of the members, and of the paths, in one list of a holding. */
const LISTED_MAX_COUNT = 16;

/** The same list if no holding changes. @param before the state from which a missing holding follows */
function withEach(
  records: Records,
  before: ClusterState,
  isMeant: (record: PathRecord) => boolean,
  change: (held: Holding, record: PathRecord) => Holding,
): Records {
  const next = records.map((record) =>
    record.state === 'SUCCEEDED' && isMeant(record)
      ? { ...record, held: change(holdingOf(record, before), record) }
      : record,
  );
  return next.every((record, at) => record === records[at]) ? records : next;
}

/** Names have come or gone by a pass or a free, so no number of them holds. */
function outdated({ count: _, loss, ...held }: Holding, number: number): Holding {
  const { fileCount: _lost, ...open } = loss ?? { of: [] };
  return { ...held, ...(loss && { loss: open }), changedAt: Math.max(held.changedAt, number) };
}

/** @param records with that of the run, which is the last one if it has any */
function afterRun(
  records: Records,
  job: JobRecord,
  before: ClusterState,
  state: ClusterState,
): Records {
  const run = recordOf(job);
  const hasSucceeded = job.state === 'SUCCEEDED';
  const own = hasSucceeded && !job.spec.snapshot ? records.at(-1) : undefined;
  const ringCount = [...state.members.values()].filter(isOnRing).length;
  const copyCount = Math.max(1, Math.min(run.replicaCount, ringCount));
  const isWitnessed = hasSucceeded && (copyCount > 1 || 'isWitnessed' in (job.checkpoint ?? {}));
  const owners = Object.keys(job.checkpoint?.expected ?? {}) as PeerId[];
  const gone = owners.filter((id) => !hasCatalogue(state.members.get(id)));
  const listed = hasSucceeded && takesAllFiles(run) ? run.paths : [];
  const isOther = (it: PathRecord): boolean =>
    run.number > 0 && it !== own && overlap(run.paths, it.paths);
  const next = withEach(records, before, isOther, (held, { paths }) => ({
    ...renewedAt(outdated(held, run.number), paths, listed, gone),
    copyCount: Math.min(held.copyCount, copyCount),
    ...(!isWitnessed && withoutWitnesses(held, job.numbers?.first ?? 0)),
  }));
  if (own?.jobId !== job.id) return next;
  const { pinned = 0, filtered = 0, unsure = 0 } = job.checkpoint?.kept ?? {};
  const isAlone = (): boolean =>
    !records.some(isOther) && own.paths.every((it) => setsAround(state, it).length === 0);
  // Any other file at its paths could hide a lost one.
  const hasAllNames =
    !job.spec.keepDeleted && pinned + filtered + unsure === 0 && (takesAllFiles(own) || isAlone());
  const count = hasAllNames && isProved(own) && countOfVerdict(own, state.changes);
  const lists = { gone, renewed: [], givenUp: [] };
  const held = { ...(count && { count }), changedAt: run.number, copyCount, isWitnessed, ...lists };
  return next.with(-1, { ...own, held });
}

/** @param pass the first one of a run whose records the witnesses may lack */
function withoutWitnesses(held: Holding, pass: number): Partial<Holding> {
  const from = held.isWitnessed ? pass : held.unwitnessedFrom;
  return from === undefined ? {} : { isWitnessed: false, unwitnessedFrom: Math.min(from, pass) };
}

/** What was lost where a run has listed all names is back, or the store has deleted it. */
function renewedAt(
  held: Holding,
  paths: readonly string[],
  listed: readonly string[],
  gone: readonly PeerId[],
): Holding {
  if (listed.length === 0) return held;
  const isListed = (path: string): boolean => RootSet.of(listed).covers(path);
  const givenUp = held.givenUp.filter(({ path }) => !isListed(path));
  const { loss, ...rest } = held;
  if (paths.every(isListed)) return { ...rest, gone, renewed: [], givenUp };
  if (gone.length > 0 || (!loss && held.gone.length === 0)) return { ...held, givenUp };
  const added = listed.filter((root) => overlap([root], paths));
  const renewed = [...new Set([...held.renewed, ...added])].slice(-LISTED_MAX_COUNT);
  return { ...held, renewed, givenUp };
}

function afterFree(record: PathRecord, free: FreeRecord, before: ClusterState): object {
  if (record.state !== 'SUCCEEDED') return {};
  const held = outdated(holdingOf(record, before), free.number);
  const givenUp = held.givenUp.filter(({ path }) => freedShareOf(path, free) !== 'all');
  return { held: { ...held, givenUp } };
}

function afterCommand(records: Records, before: ClusterState, state: ClusterState): Records {
  const next = state.members === before.members ? records : afterMembers(records, before, state);
  return state.changes === before.changes ? next : afterLostVersions(next, before, state);
}

/** A member that returns has its names again. */
function afterMembers(records: Records, before: ClusterState, state: ClusterState): Records {
  const changed = (from: ClusterState, to: ClusterState): PeerId[] =>
    [...from.members.values()].flatMap((it) =>
      hasCatalogue(it) && !hasCatalogue(to.members.get(it.id)) ? it.id : [],
    );
  const [went, came] = [changed(before, state), changed(state, before)];
  const isAway = (id: PeerId): boolean => !came.includes(id);
  return withEach(
    records,
    before,
    () => went.length + came.length > 0,
    ({ loss, ...held }) => ({
      ...held,
      ...(loss?.of.some(isAway) && {
        loss: loss.of.every(isAway)
          ? loss
          : { of: loss.of.filter(isAway), ...(loss.isUnproved && { isUnproved: true }) },
      }),
      gone: [...held.gone.filter(isAway), ...went].slice(-LISTED_MAX_COUNT),
      renewed: went.length > 0 ? [] : held.renewed,
    }),
  );
}

/** The log forgets these files, and a later count would not miss them. */
function afterLostVersions(
  records: Records,
  before: ClusterState,
  { changes }: ClusterState,
): Records {
  const lost = givenUpAfter(changes, before.changes.last);
  if (lost.length === 0) return records;
  const lostPaths = lost.map(({ path }) => path);
  return withEach(
    records,
    before,
    ({ paths }) => overlap(paths, lostPaths),
    (held, { paths }) => {
      const own = [...held.givenUp, ...lost.filter(({ path }) => touches(paths, path))];
      const all = [...new Map(own.map((it) => [it.path, it])).values()];
      if (all.length <= LISTED_MAX_COUNT) return { ...held, givenUp: all };
      const many = all.splice(LISTED_MAX_COUNT - 1).map(({ path }) => path);
      const directory = { path: `${commonDirectoryOf(many)}/`, number: changes.last };
      return { ...held, givenUp: [...all, directory] };
    },
  );
}

function ofFormerSnapshots(
  record: PathRecord,
  newest: SnapshotRecord,
  state: ClusterState,
): object {
  const derived = holdingOf(record, state);
  const gone = newest.starts === startsDigestOf(state) ? [] : derived.gone.slice(-LISTED_MAX_COUNT);
  return { held: { ...derived, gone, isWitnessed: false } };
}

export function withoutHoldings(state: ClusterState): ClusterState {
  const records: Records | undefined = state.loadedPaths;
  return records
    ? { ...state, loadedPaths: records.map(({ held: _, ...record }) => record) }
    : state;
}

/** Takes what the leader has found after a finished repair, unless a member or the paths have changed meanwhile. */
export function recount(state: ClusterState, command: CountCommand): Applied {
  const { epoch, starts, afterChange, areWitnessed, repairedUpTo } = command;
  if (epoch !== state.epoch || starts !== startsDigestOf(state))
    return refuse(state, 'conflict', 'count the loaded paths: the members have changed');
  const found = new Map(command.found.map((it) => [it.jobId, it]));
  const counted = (held: Holding, { fileCount, loss }: Recount): Holding => {
    if (held.changedAt > afterChange) return held;
    const { loss: _, unwitnessedFrom: _from, ...rest } = held;
    return {
      ...rest,
      ...(fileCount !== undefined && { count: { fileCount, afterChange } }),
      ...(loss ? { loss: { ...loss, of: loss.of.slice(-LISTED_MAX_COUNT) } } : { renewed: [] }),
      ...(held.isWitnessed !== undefined && { isWitnessed: areWitnessed }),
      ...(repairedUpTo > 0 && { repairedUpTo }),
      gone: [],
    };
  };
  const loadedPaths = withEach(
    state.loadedPaths ?? [],
    state,
    ({ jobId }) => found.has(jobId),
    (held, { jobId }) => counted(held, found.get(jobId) as Recount),
  );
  return done({ ...state, loadedPaths }, null);
}
