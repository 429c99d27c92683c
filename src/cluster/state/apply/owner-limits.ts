/**
 * Holds principals to their limits. A command carries the limits of the principal on whose account it
 * works, and `apply` compares what that principal has before and after it. The log orders all commands, so
 * no two requests can take the same room, under one leader or under two.
 */
import type { ErrorCode } from '../../../base/errors.ts';
import type { PrincipalLimits } from '../../../base/model/principal-limits.ts';
import { isTagName } from '../../../base/model/snapshots/snapshot-path.ts';
import { formatSize } from '../../../base/units.ts';
import { refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import type { Command } from '../commands.ts';
import { countedJobs } from '../records/job-record.ts';
import { keptItems, sumOfBytes, type KeptItem } from '../kept-bytes.ts';
import { ROOTS_REMEDY, ownRootMaxCountOf, snapshotRootsOf } from '../snapshots/snapshot-limits.ts';
import { DATA_SETS_FORMAT, knowsDataSets } from '../cluster-format.ts';
import { currentOf, publishedSetOf } from '../snapshots/snapshot-record.ts';
import { resolveSnapshot } from '../snapshots/snapshot-ids.ts';

/** With `maxKept`, a principal gets a quarter of the cluster's rules and roots, however small they are. */
const PIN_MAX_COUNT = 250;
const NAMED_MAX_COUNT = 5;

/** The principal whose limits apply to the command. */
export function accountOf(state: ClusterState, command: Command): string | undefined {
  switch (command.kind) {
    case 'job.submit':
      return command.spec.owner;
    case 'job.retry':
    case 'job.claim':
      return state.jobs.get(command.jobId)?.spec.owner;
    case 'schedule.set':
      return command.settings.spec.owner;
    case 'schedule.run':
      return 'start' in command.outcome ? command.outcome.start.spec.owner : undefined;
    case 'rule.keep':
      return command.owner;
    case 'snapshot.hold':
      return command.holder.by;
    case 'namedJob.start':
      return command.job.by;
    case 'snapshot.tag':
      return command.by;
    case 'snapshot.promote':
      return resolveSnapshot(state.snapshots.get(command.root), command.id)?.snapshot.madeBy;
    default:
      return undefined;
  }
}

/** The paths of the jobs that run or wait. */
export function activeJobsOf({ jobs }: ClusterState, owner: string): string[] {
  return countedJobs(jobs)
    .filter(({ spec }) => spec.owner === owner)
    .map(({ spec }) => spec.path);
}

export function schedulesOf({ schedules }: ClusterState, owner: string): string[] {
  return [...schedules.values()].flatMap(({ spec }) => (spec.owner === owner ? spec.path : []));
}

export function pinsOf({ pins }: ClusterState, owner: string): string[] {
  return pins.flatMap((pin) => (pin.owner === owner ? pin.path : []));
}

interface CountLimit {
  readonly name: keyof PrincipalLimits;
  /** Default: the value of the limit. */
  readonly most?: (state: ClusterState) => number;
  readonly things: string;
  readonly of: (state: ClusterState, owner: string) => string[];
  /** Default: `limit_exceeded`. */
  readonly code?: ErrorCode;
  /** From `DATA_SETS_FORMAT` on. */
  readonly remedy?: string;
}

const COUNT_LIMITS: readonly CountLimit[] = [
  { name: 'maxSchedules', things: 'schedules', of: schedulesOf },
  { name: 'maxJobs', things: 'jobs that run or wait', of: activeJobsOf, code: 'overloaded' },
  { name: 'maxKept', most: () => PIN_MAX_COUNT, things: 'pins', of: pinsOf },
  {
    name: 'maxKept',
    most: ownRootMaxCountOf,
    things: 'paths with snapshots',
    of: snapshotRootsOf,
    remedy: ROOTS_REMEDY,
  },
];

/** Refuses a command that adds to what exceeds a limit. What exists beyond a lowered limit goes on. */
export function withinLimits(before: ClusterState, command: Command, applied: Applied): Applied {
  const { limits } = command;
  if (!limits || !applied.result.ok) return applied;
  const { owner, maxKept = Infinity } = limits;
  for (const { name, things, of, code = 'limit_exceeded', ...row } of COUNT_LIMITS) {
    if (limits[name] === undefined) continue;
    const most = row.most?.(before) ?? limits[name];
    const { length } = of(applied.state, owner);
    const had = length > most ? of(before, owner) : [];
    if (length <= Math.max(most, had.length)) continue;
    const has = had.length > 0 ? `, and has ${String(had.length)}: ${listText(had)}` : '';
    const remedy = row.remedy && before.format >= DATA_SETS_FORMAT ? `; ${row.remedy}` : '';
    const message = `${owner} may have ${String(most)} ${things} (${name})${has}${remedy}`;
    return refuse(before, code, message);
  }
  if (maxKept === Infinity || holdsReplaced(before, command)) return applied;
  const items = keptItems(applied.state, owner).filter(({ bytes }) => bytes > 0);
  const keptBytes = sumOfBytes(items);
  // A load that keeps what is cached already adds nothing, but must not promise what does not hold.
  const isPromise = command.kind === 'job.claim' || 'keepUntilMs' in command;
  const hadBytes = isPromise ? 0 : sumOfBytes(keptItems(before, owner));
  if (keptBytes <= Math.max(maxKept, hadBytes)) return applied;
  const texts = items.sort((a, b) => b.bytes - a.bytes).map(itemText);
  const message = `${owner} may keep ${formatSize(maxKept)} from eviction (maxKept), and needs at least ${formatSize(keptBytes)} with all copies: ${listText(texts)}`;
  return refuse(before, 'limit_exceeded', message);
}

/**
 * A publication can land between the start of a job and its hold. So a hold on the snapshot that the current one
 * has replaced is granted, as it was a moment earlier. It counts toward the limit like every such hold.
 */
function holdsReplaced(state: ClusterState, command: Command): boolean {
  if (command.kind !== 'snapshot.hold' || !knowsDataSets(state)) return false;
  const set = publishedSetOf(state, command.root);
  const replaced = set?.snapshots.find(({ id }) => id === currentOf(set).predecessor);
  return !!replaced && resolveSnapshot(set, command.id)?.snapshot.digest === replaced.digest;
}

function itemText({ kind, path, bytes, tag, id }: KeptItem): string {
  const ofTag = tag && (isTagName(tag) ? `tag ${tag} of ${path}` : `pin of ${tag}`);
  return `${formatSize(bytes)} for the ${ofTag ?? `${kind}${id ? ` ${id}` : ''} of ${path}`}`;
}

function listText(texts: readonly string[]): string {
  const moreCount = texts.length - NAMED_MAX_COUNT;
  const more = moreCount > 0 ? ` and ${String(moreCount)} more` : '';
  return texts.slice(0, NAMED_MAX_COUNT).join(', ') + more;
}
