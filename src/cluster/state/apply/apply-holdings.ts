/** All that changes the holding of a loaded path (`records/holdings.ts`), from cluster format 10 on. */
import type { PeerId } from '../../../base/ids.ts';
import { done, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import type { FreeRecord } from '../records/frees.ts';
import { commonDirectoryOf, isWithin } from '../records/guests.ts';
import {
  countOfVerdict,
  givenUpAfter,
  hasCatalogue,
  holdingOf,
  overlap,
} from '../records/holdings.ts';
import type { Holding, Recount } from '../records/holding-record.ts';
import type { JobRecord } from '../records/job-record.ts';
import {
  isProved,
  recordOf,
  takesAllFiles,
  touches,
  type PathRecord,
} from '../records/loaded-paths.ts';
import { isOnRing } from '../records/member.ts';
import { setsAround, startsDigestOf, type SnapshotSet } from '../records/snapshot-record.ts';
import { RootSet } from '../root-set.ts';

type Records = readonly PathRecord[];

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
export function afterRun(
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
  const isWitnessed = hasSucceeded && (copyCount > 1 || job.checkpoint?.isWitnessed === true);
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

/** @param isFreed whether the free takes all files at a path */
export function afterPartialFree(
  record: PathRecord,
  free: FreeRecord,
  before: ClusterState,
  isFreed: (path: string) => boolean,
): Holding {
  const held = outdated(holdingOf(record, before), free.number);
  return { ...held, givenUp: held.givenUp.filter(({ path }) => !isFreed(path)) };
}

/** A member that returns has its names again. */
export function afterMembers(records: Records, before: ClusterState, state: ClusterState): Records {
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
export function afterLostVersions(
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

/**
 * The files stay loaded when the last snapshot of their directory goes. Their record has no count and no sure witnesses
 * until the leader has counted them, some seconds later. If a member is lost before that, the path is `unproved` until
 * it is loaded again.
 */
export function withFormerSnapshots(
  records: Records,
  { root, snapshots }: SnapshotSet,
  state: ClusterState,
): Records {
  const newest = snapshots.at(-1);
  if (!newest) return records;
  const { jobId, madeBy, replicaCount, fileCount, bytes, starts } = newest;
  const number = state.changes.last;
  const record: PathRecord = {
    paths: [root],
    jobId,
    state: 'SUCCEEDED',
    wasSnapshot: true,
    ...(madeBy !== '' && { owner: madeBy }),
    replicaCount,
    wantedCount: 1,
    number,
    fileCount,
    bytes,
  };
  const derived = holdingOf(record, state);
  const gone = starts === startsDigestOf(state) ? [] : derived.gone.slice(-LISTED_MAX_COUNT);
  const others = records.filter((it) => !it.wasSnapshot || !isWithin(root, it.paths[0] ?? ''));
  return [...others, { ...record, held: { ...derived, gone, isWitnessed: false } }];
}

/** Takes what the leader has found after a finished repair, unless a member or the paths have changed meanwhile. */
export function recount(state: ClusterState, command: CommandOf<'paths.count'>): Applied {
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
