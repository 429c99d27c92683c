/**
 * Decides why the caches cannot answer for a path, from its rules, its last load and its state. A remedy is a
 * command only if nothing is known that would make it fail.
 *
 * The load that it advises for lost files repeats `--include` and `--exclude`, but no filter by size or
 * time, so it may load more than the first one did.
 */
import { shell } from '../base/text/shell.ts';
import { WHOLE_PART } from '../base/model/part.ts';
import { decidingRule, formatFreshness } from '../base/model/path-rule.ts';
import { REPLACED, type PathCondition } from '../base/model/reports/path-state.ts';
import { namesOf, type LastingFilters } from '../base/model/load-filters.ts';
import { formatSize } from '../base/units.ts';
import { sumOf } from '../base/waits/activity.ts';
import type { Need, Reason } from '../base/waits/cause.ts';
import { isScheduled, type ClusterState } from '../cluster/state/cluster-state.ts';
import { copyCountOf } from '../cluster/state/kept-bytes.ts';
import { loadCommandOf } from '../cluster/state/load-command.ts';
import { isWithin, reachOf } from '../cluster/state/records/guests.ts';
import {
  activeJobsAround,
  isProved,
  isTouchedByLoad,
  loadedPathsOf,
  mayHaveLost,
  takesAllFiles,
  touches,
  type PathRecord,
} from '../cluster/state/records/loaded-paths.ts';
import { isOnRing } from '../cluster/state/records/member.ts';
import { snapshotSetAt } from '../cluster/state/snapshots/snapshot-record.ts';
import type { RuleBook } from '../cluster/state/rule-book.ts';
import { AFTER_FAILURE, MORE_ROOM } from './check.ts';
import { causeOfFailure, isGivenUp, lackedRoom } from './failed-jobs.ts';
import { replacedPinOf } from '../cluster/state/replaced-pins.ts';
import type { LoadPlan } from '../load/job/report/load-plan.ts';

export type WantedLoad = LastingFilters & { readonly path: string };

export interface PathFacts {
  readonly state: ClusterState;
  readonly rules: RuleBook;
  readonly wallMs: number;
  /** These two resolve with undefined if that is not known in time. */
  readonly conditionOf: (load: PathRecord) => Promise<PathCondition | undefined>;
  readonly planOf?: (load: WantedLoad) => Promise<LoadPlan | undefined>;
}

type Asked = PathFacts & Need & { readonly load: PathRecord | undefined };

/** If other loads take so much of the caches, `--fit` finds hardly any room. */
const CROWDED_SHARE = 0.75;
/** No cache fills evenly, or to its last byte. */
const USABLE_SHARE = 0.9;

export async function pathCauseOf(need: Need, facts: PathFacts): Promise<Reason> {
  const { directory, silent } = need;
  const { state } = facts;
  const load = lastLoadOf(state, directory);
  const asked = { ...facts, ...need, load };
  const ruled = ruleReason(asked);
  if (ruled) return ruled;
  const isSnapshot = snapshotSetAt(state, directory) !== undefined;
  const hadAll = isSnapshot || (load?.proof && takesAllFiles(load) && !load.metadataOnly);
  if (hadAll && silent !== undefined)
    return ['peer', `${silent} does not respond, and has a share of ${directory}`];
  const job = activeJobsAround(state, directory).find(({ spec }) =>
    reachOf(spec).some((root) => root !== '' && isWithin(root, directory)),
  );
  if (job?.state === 'WAITING') return ['loading', `the load of ${directory} has not begun yet`];
  const { bandwidthBps } = (job?.spec ?? {}) as { bandwidthBps?: number };
  const pace = bandwidthBps ? `, with a --bandwidth of ${formatSize(bandwidthBps)}/s` : '';
  if (job) return ['loading', `${directory} is still being loaded${pace}`];
  if (isSnapshot && !facts.rules.live.has(directory))
    return ['unknown', `it asks the store for ${directory}, which has a snapshot`];
  if (load) return loadReason(load, asked);
  const text = `${directory} is not ${isTouchedByLoad(state, directory) ? 'fully ' : ''}loaded`;
  return withLoad(['not-loaded', text], { path: directory }, asked);
}

/**
 * Of a load that has lately failed, or is short. Undefined if a later load, or a rule, explains that.
 * @param directory the one of its paths that lacks something
 */
export async function lackOf(
  load: PathRecord,
  directory: string,
  facts: PathFacts,
): Promise<Reason | undefined> {
  const { state } = facts;
  const job = state.jobs.get(load.jobId);
  // A schedule has a finding of its own, which no single load ends.
  const isOpen =
    load.state === 'FAILED'
      ? job !== undefined && !isScheduled(state, job) && !isGivenUp(state, job, directory)
      : (await facts.conditionOf(load))?.pathState === 'short';
  if (!isOpen || lastLoadOf(state, directory) !== load) return undefined;
  // What a rule further in lets expire, or keeps out of the caches, no load brings for good.
  const isRuledOut = ({ path }: { readonly path: string }): boolean =>
    isWithin(directory, path) && !!ruleReason({ ...facts, directory: path, of: 'bytes', load });
  if (load.state !== 'FAILED' && facts.rules.rules.some(isRuledOut)) return undefined;
  const reason = await pathCauseOf({ directory, of: 'bytes' }, facts);
  return reason[0] === 'loading' || reason[0] === 'rule' ? undefined : reason;
}

function lastLoadOf(state: ClusterState, path: string): PathRecord | undefined {
  return loadedPathsOf(state).findLast(
    ({ paths, isScattered }) => !isScattered && paths.some((root) => isWithin(root, path)),
  );
}

function ruleReason({ directory, of, rules, load, wallMs }: Asked): Reason | undefined {
  const { freshness, ttlMs, pinned } = rules.effective(directory);
  const live = rules.live.has(directory) && rules.live.storeOf(directory);
  if (live && freshness !== 'skip' && of === 'versions')
    return [
      'rule',
      `the store ${live} has writes=live, so each open of a file in ${directory} asks it for the version`,
    ];
  if (freshness === 'skip' || (typeof freshness === 'object' && of === 'versions')) {
    const effect =
      freshness === 'skip'
        ? `keeps ${directory} out of the caches`
        : `makes reads of ${directory} ask the store for changes`;
    const text = `the rule "freshness ${formatFreshness(freshness)}" ${effect}, which only files that change need`;
    // The rule may be the setting of a store, or serve other paths too.
    return ['rule', text, shell`ringload cache rule ${directory} --freshness immutable`];
  }
  const ageMs = load?.proof ? wallMs - load.proof.submittedMs : 0;
  if (ttlMs === undefined || pinned || ageMs < ttlMs) return undefined;
  const text = `a rule lets the files of ${directory} expire after ${ttlMs / 1000} s`;
  const above = rules.rules.filter(({ path }) => isWithin(path, directory));
  const path = decidingRule(above, 'ttlMs')?.path ?? directory;
  return ['rule', text, shell`ringload cache rule ${path} --ttl none`];
}

async function loadReason(load: PathRecord, asked: Asked): Promise<Reason> {
  const { state, directory, wallMs, sinceMs = 0 } = asked;
  const path = load.paths.find((root) => isWithin(root, directory)) ?? directory;
  const job = state.jobs.get(load.jobId);
  const { endedAtMs = -Infinity } = job ?? {};
  const again = (reason: Reason) => withLoad(reason, { path, ...load.filters }, asked);
  if (load.state === 'STOPPED') return again(['not-loaded', `the load of ${path} was stopped`]);
  if (load.state === 'FAILED') {
    const text = `the last load of ${path} has failed`;
    if (job && lackedRoom(job)) return again(['room', `${text} for lack of room`]);
    const error = job && causeOfFailure(job);
    if (!error) return again(['not-loaded', text]);
    return ['not-loaded', `${text}: ${error.message}`, AFTER_FAILURE];
  }
  if (load.metadataOnly) return again(['not-loaded', `only the metadata of ${path} is loaded`]);
  const { part = WHOLE_PART } = load;
  if (part < WHOLE_PART)
    return again(['room', `--fit has loaded only ${(100 * part) / WHOLE_PART}% of ${path}`]);
  const { pathState, reason = '' } = (await asked.conditionOf(load)) ?? {};
  const hasLostMember = isProved(load) && mayHaveLost(load, state) && pathState !== 'whole';
  const how = hasLostMember ? 'a member has gone since its load' : 'it was evicted or lost';
  if (pathState === 'short' || hasLostMember) {
    // A filter by size may leave out the new version of a file whose old one is lost.
    const byName = { path, ...namesOf(load.filters ?? {}) };
    const lack = `the caches lack a part of ${path}`;
    // New versions take the room of the old ones.
    if (!hasLostMember && reason.startsWith(REPLACED))
      return ['evicted', `${lack}: ${reason}`, loadCommandOf(byName)];
    return withLoad(['evicted', `${lack}: ${how}`], byName, asked);
  }
  if (load.proof?.lastFree) return again(['not-loaded', `a part of ${path} was freed`]);
  if (!takesAllFiles(load) && load.part === undefined) {
    const text = `the filters of the load of ${path} have left files out`;
    return withLoad(['not-loaded', text], { path: directory }, asked);
  }
  if (Math.abs(wallMs - endedAtMs) < sinceMs)
    return ['loading', `the load of ${path} has only just ended`];
  // A read puts evicted bytes back, but makes no new file a loaded one.
  return asked.hasChecks
    ? again(['not-loaded', `${directory} has files that are new or changed since its load`])
    : again(['evicted', `the caches lack a part of ${path}`]);
}

/** Advises this load if it has room, and otherwise what makes room. */
async function withLoad([cause, text]: Reason, wanted: WantedLoad, asked: Asked): Promise<Reason> {
  const { state, rules, load } = asked;
  const { path } = wanted;
  const plan = await asked.planOf?.(wanted);
  const command = loadCommandOf(wanted);
  const ofPart = replacedPinOf(state, { path }) === undefined ? `${command} --fit` : undefined;
  const others = loadedPathsOf(state).filter(({ paths }) => !touches(paths, path));
  const bytes = Math.max(plan?.counters.listedBytes ?? 0, load ? takenBytesOf(state, load) : 0);
  const capacityBytes = sumOf([...state.members.values()].filter(isOnRing), 'capacityBytes');
  const quota = rules.quotasOf(path).find((it) => it.quotaBytes < Math.min(bytes, capacityBytes));
  const held = others.filter((it) => it.proof ?? rules.effective(it.paths[0] ?? '').pinned);
  const takenBytes = held.reduce((sum, it) => sum + takenBytesOf(state, it), 0);
  // Without a plan, only the sizes of earlier loads tell. Two loads would then evict each other in turn.
  const isTight =
    !plan && load?.proof && (quota ?? bytes + takenBytes > USABLE_SHARE * capacityBytes);
  const lacksRoom = Boolean(isTight) || (plan?.fits === false && plan.counters.listedBytes > 0);
  const isCrowded = takenBytes > CROWDED_SHARE * capacityBytes;
  const [largest] = held.toSorted((a, b) => takenBytesOf(state, b) - takenBytesOf(state, a));
  const crowded = `${text}, and other loaded or pinned data fills the caches`;
  const crowding: Reason = [
    'room',
    largest?.paths[0] ? `${crowded}, above all ${largest.paths[0]}` : crowded,
    MORE_ROOM,
  ];
  const hasSize = plan?.complete === true || (load?.proof && takesAllFiles(load));
  if (asked.planOf && !hasSize && !lacksRoom && cause !== 'room') {
    // With `--fit`, a load takes all files if they have room, and neither fails nor evicts if not.
    const open = `${text}, and it is not known yet whether the caches have room for all of it`;
    return isCrowded ? crowding : [cause, open, ofPart ?? command];
  }
  if (!lacksRoom && (plan?.complete === true || cause !== 'room')) {
    const { ttlMs } = rules.effective(path);
    const evicted = plan?.evictions.filter((it) =>
      others.some(({ paths }) => touches(paths, it.path ?? '')),
    );
    const remarks = [
      ttlMs !== undefined && `a rule lets its files expire after ${ttlMs / 1000} s`,
      evicted?.[0] && `a load evicts ${formatSize(sumOf(evicted, 'bytes'))} of other loaded data`,
    ];
    const all = [text, ...remarks].filter(Boolean).join('; ');
    return [cause === 'room' ? 'not-loaded' : cause, all, command];
  }
  if (quota) {
    const small = `the quota of ${formatSize(quota.quotaBytes)} on ${quota.path} is too small for it`;
    const remedy = shell`ringload cache rule ${quota.path} --quota none`;
    return ['room', `${text}, and ${small}`, remedy];
  }
  if (isCrowded) return crowding;
  const wasFitted = load && (load.part ?? state.jobs.get(load.jobId)?.spec.fit) !== undefined;
  const beside =
    takenBytes > 0 ? ` beside ${formatSize(takenBytes)} of other loaded or pinned data` : '';
  const size = lacksRoom ? `, and the caches have no room for all of it${beside}` : '';
  return ['room', text + size, wasFitted || isTight ? MORE_ROOM : (ofPart ?? MORE_ROOM)];
}

function takenBytesOf(state: ClusterState, load: PathRecord): number {
  return load.metadataOnly ? 0 : load.bytes * copyCountOf(state, load);
}
