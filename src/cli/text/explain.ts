/**
 * Explains why a file is, or is not, cached. Combines the placement of the file, the state of the
 * cluster, and the results of loads. Pure: the caller provides the data.
 */
import { unmatchedText, type Copies } from '../../base/model/copies.ts';
import type { PeerId } from '../../base/ids.ts';
import { isInPart } from '../../base/model/part.ts';
import { isCorrupt } from '../../cache/file-catalog.ts';
import type { EvictionCause } from '../../cache/index/evictions.ts';
import type { ClusterView, FilePlacement, SegmentPlacement } from '../../contract/values.ts';
import { isActive, type JobStatus } from '../../load/job/report/job-status.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import type { RuleAnswer } from '../../client/responses.ts';
import {
  formatCopies,
  formatCount,
  formatDuration,
  formatSize,
  formatTime,
  plural,
} from './format.ts';
import type { PathLoad } from '../../load/job/report/path-load.ts';
import type { LoadFilters } from '../../base/model/load-filters.ts';
import { filtersText } from '../../load/job/report/filters-text.ts';
import { decidingRule } from '../../base/model/path-rule.ts';

/**
 * `fully`: every segment is on all its owners; `readable`: every segment is on some peer;
 * `unknown`: no peer that responded has the file, but some did not respond.
 */
export type CachedExtent = 'fully' | 'readable' | 'partly' | 'not' | 'unknown';

export interface Explanation {
  readonly path: string;
  readonly cached: CachedExtent;
  readonly segmentCount: number;
  /** Segments that are on at least one peer. */
  readonly residentSegmentCount: number;
  readonly wantedCopyCount: number;
  /** Copies that are on an owner. */
  readonly residentCopyCount: number;
  /** Members that could not be asked; their copies are not counted. */
  readonly unanswered: readonly PeerId[];
  /** Sentences, the most important first. */
  readonly reasons: readonly string[];
}

/** The one of a load's filters that leaves the file out. */
type FilterOf = (filters: LoadFilters) => LoadFilters | undefined;

const CORRUPT_REASON =
  'it did not match the checksum of its store, so reads are refused until a load finds it sound';

const LIVE_REASON =
  'its store has writes=live: each open asks the store for the version, and the caches give only the bytes of that version';

const MAY_BE_LOST_REASON =
  'a load covers it, but no peer that responds has it as loaded: it may be on one that is unreachable';
const NOT_LOADED_REASON =
  "it is not loaded: peers cache only the segments that are read, and 'ringload load' loads it";

/** @param placement undefined when the cluster has no record of the file. */
export function explainFile(
  path: string,
  placement: FilePlacement | undefined,
  known: {
    readonly cluster: ClusterView;
    readonly jobs: readonly JobStatus[];
    readonly loads?: readonly PathLoad[];
    /** Rules that apply to the path. */
    readonly rules?: readonly RuleAnswer[];
    readonly filterOf?: FilterOf;
  },
): Explanation {
  const { cluster, jobs, loads = [], rules = [] } = known;
  const segments = placement?.segments ?? [];
  const unanswered = placement?.unanswered ?? [];
  const counts = countCopies(segments);
  const segmentCount = placement ? segmentCountOf(placement) : 0;
  const cached = placement ? extentOf(placement, counts) : 'not';
  const wanted = segments.filter(({ index }) => placement && isInPart(placement.record, index));
  const outsideCount = segments.length - wanted.length;
  const isLoaded = (placement?.record.loadedBy ?? placement?.record.snapshot) !== undefined;
  const mayBeLost =
    loads.length > 0 && cluster.members.some(({ reachable }) => reachable === false);
  const missing = missingReasons(wanted, unanswered, cluster, isLoaded);
  const reasons = [
    ...(isCorrupt(placement?.record) ? [CORRUPT_REASON] : []),
    ...(placement && !isLoaded ? [mayBeLost ? MAY_BE_LOST_REASON : NOT_LOADED_REASON] : []),
    ...(placement?.isLive ? [LIVE_REASON] : []),
    ...ruleReasons(rules, placement?.isLive),
    ...(placement ? selectionReasons(placement.record, cluster) : []),
    ...(placement ? [] : ['no peer has the metadata of this file']),
    ...(placement && segments.length === 0 ? [noSegmentsReason(placement)] : []),
    ...(segments.length < segmentCount
      ? [
          `only ${plural(segments.length, 'segment')} of ${formatCount(segmentCount)} could be checked`,
        ]
      : []),
    ...(outsideCount > 0 ? [partReason(outsideCount, segments.length)] : []),
    ...missing,
    ...evictionReasons(wanted, cluster),
    ...(cached === 'fully' || (outsideCount > 0 && missing.length === 0)
      ? []
      : jobReasons(path, jobs, loads, known.filterOf)),
    ...strayReasons(segments),
    ...(cached === 'fully' ? [] : silentReasons(segments, unanswered, cluster)),
    ...(cluster.stale ? ['no quorum confirms the state of the cluster at the moment'] : []),
  ];
  return { path, cached, segmentCount, ...counts, unanswered, reasons };
}

function partReason(outsideCount: number, count: number): string {
  const what =
    outsideCount === count
      ? 'the file is'
      : `${formatCount(outsideCount)} of its ${formatCount(count)} segments are`;
  return `its load had --fit: ${what} outside the part that is cached, as asked, and read from the store`;
}

/** Segments of the whole file. */
function segmentCountOf({ record, segmentCount, segments }: FilePlacement): number {
  if (segments.length === 0) return 0;
  const wholeCount = Math.ceil(record.sizeBytes / record.segmentSizeBytes);
  return segmentCount ?? Math.max(segments.length, wholeCount);
}

interface CopyCounts {
  readonly residentSegmentCount: number;
  readonly wantedCopyCount: number;
  readonly residentCopyCount: number;
}

function countCopies(segments: readonly SegmentPlacement[]): CopyCounts {
  let residentSegmentCount = 0;
  let wantedCopyCount = 0;
  let residentCopyCount = 0;
  for (const { owners, residentOn } of segments) {
    if (residentOn.length > 0) residentSegmentCount++;
    wantedCopyCount += owners.length;
    residentCopyCount += owners.filter((owner) => residentOn.includes(owner)).length;
  }
  return { residentSegmentCount, wantedCopyCount, residentCopyCount };
}

function noSegmentsReason({ record }: FilePlacement): string {
  return record.sizeBytes === 0
    ? 'the file is empty: there is no data to cache'
    : 'the file has no owner at the moment';
}

function extentOf(placement: FilePlacement, counts: CopyCounts): CachedExtent {
  const { record, segments, unanswered } = placement;
  if (segments.length === 0) return record.sizeBytes === 0 ? 'fully' : 'not';
  if (segments.length < segmentCountOf(placement)) {
    return counts.residentSegmentCount > 0 ? 'partly' : 'unknown';
  }
  if (counts.residentCopyCount === counts.wantedCopyCount) return 'fully';
  if (counts.residentSegmentCount === segments.length) return 'readable';
  if (counts.residentSegmentCount > 0) return 'partly';
  return unanswered.length > 0 ? 'unknown' : 'not';
}

/** Effects of the rules for the path and the directories above it. */
function ruleReasons(rules: readonly RuleAnswer[], isLive = false): string[] {
  const sorted = rules.toSorted((a, b) => b.path.length - a.path.length);
  const first = <Field extends keyof RuleAnswer>(
    field: Field,
    tell: (value: NonNullable<RuleAnswer[Field]>, path: string) => string | undefined,
  ): string[] => {
    const rule = decidingRule(rules, field);
    const value = rule?.[field];
    return rule && value !== undefined ? [tell(value, rule.path) ?? []].flat() : [];
  };
  return [
    ...first('freshness', (freshness, path) => {
      if (freshness === 'skip') return `the rule of ${path} forbids caching it`;
      if (freshness === 'immutable' || isLive) return undefined;
      const when =
        freshness === 'always'
          ? 'for each read'
          : `when the last answer is older than ${freshness}`;
      return `by the rule of ${path}, the store is asked for its version ${when}`;
    }),
    ...first('pinned', (pinned, path) =>
      pinned ? `it is pinned by the rule of ${path}, so it is never evicted` : undefined,
    ),
    ...first('priority', (priority, path) => `its priority is ${priority}, by the rule of ${path}`),
    ...first(
      'ttlMs',
      (ttlMs, path) => `the rule of ${path} evicts it after ${formatDuration(ttlMs)}`,
    ),
    ...sorted.flatMap(({ path, quotaBytes }) =>
      quotaBytes === undefined
        ? []
        : [
            `all files below ${path} together may use ${formatSize(quotaBytes)} of the caches, including copies`,
          ],
    ),
  ];
}

function selectionReasons(record: Copies, { members, guests = [] }: ClusterView): string[] {
  if (!record.on) return [];
  const live = members.filter(({ state }) => state === 'up' || state === 'suspect');
  return [
    `it was loaded with ${formatCopies(record)}`,
    ...[unmatchedText(record.on, [...live, ...guests]) ?? []].flat(),
  ];
}

function missingReasons(
  segments: readonly SegmentPlacement[],
  unanswered: readonly PeerId[],
  cluster: ClusterView,
  isLoaded: boolean,
): string[] {
  const missing = new Map<PeerId, number>();
  for (const { owners, residentOn } of segments) {
    for (const owner of owners) {
      if (!residentOn.includes(owner)) missing.set(owner, (missing.get(owner) ?? 0) + 1);
    }
  }
  return [...missing].map(([owner, count]) => {
    const member = cluster.members.find((candidate) => candidate.id === owner);
    const duty = `${isLoaded ? 'should hold' : 'would cache'} ${plural(count, 'segment')}`;
    if (!member) return `${owner} ${duty}, but is not a member any more`;
    if (member.state !== 'up') return `${member.address} ${duty}, but is ${member.state}`;
    if (unanswered.includes(owner)) return `${member.address} ${duty}, but could not be asked`;
    return `${member.address} ${duty}${isLoaded ? ', but does not' : ' at the next read'}`;
  });
}

const EVICTED_FOR: Readonly<Record<EvictionCause, string>> = {
  load: 'a load needed the room',
  read: 'it was idle, and a read needed the room',
  repair: 'repair needed the room for a copy',
  quota: 'a quota was full',
  ttl: 'its time to live had ended',
  shrink: 'the cache had to become smaller',
};

function evictionReasons(
  segments: readonly SegmentPlacement[],
  { members }: ClusterView,
): string[] {
  const all = segments.flatMap(({ evictions = [] }) => evictions);
  return [...Map.groupBy(all, ({ peer, cause }) => `${peer} ${cause}`).values()].map((alike) => {
    const { peer, cause, atMs } = alike.reduce((a, b) => (a.atMs > b.atMs ? a : b));
    const name = members.find(({ id }) => id === peer)?.address ?? peer;
    const what = `${plural(alike.length, 'segment')} at ${formatTime(atMs)}`;
    return `${name} evicted ${what}: ${Object.hasOwn(EVICTED_FOR, cause) ? EVICTED_FOR[cause] : cause}`;
  });
}

/** Members that do not own the file but may have copies and could not be asked. */
function silentReasons(
  segments: readonly SegmentPlacement[],
  unanswered: readonly PeerId[],
  cluster: ClusterView,
): string[] {
  const owners = new Set(segments.flatMap((segment) => segment.owners));
  return unanswered
    .filter((peer) => !owners.has(peer))
    .map((peer) => cluster.members.find(({ id }) => id === peer)?.address ?? peer)
    .map((name) => `${name} could not be asked: it may hold copies`);
}

function strayReasons(segments: readonly SegmentPlacement[]): string[] {
  let count = 0;
  for (const { owners, residentOn } of segments) {
    count += residentOn.filter((peer) => !owners.includes(peer)).length;
  }
  return count === 0
    ? []
    : [`${plural(count, 'more copy', 'more copies')} on peers that are not owners (any more)`];
}

/** The result of the newest load that covers the path. */
function jobReasons(
  path: string,
  jobs: readonly JobStatus[],
  [load]: readonly PathLoad[],
  filterOf: FilterOf | undefined,
): string[] {
  const job = jobs.find(({ spec }) => mayCover(spec, path));
  if (!job && load) return [`load ${load.jobId} of ${load.paths[0] ?? path} ${jobOutcome(load)}`];
  if (!job) return ['there was no load of this path or of a directory above it'];
  const name = `load ${job.id} of ${job.spec.path}`;
  const failed = job.failedFiles.find((file) => file.path === path);
  if (failed) return [`${name} could not load it: ${failed.code}: ${failed.message}`];
  const filter = filterOf?.(job.spec);
  if (filter) return [`${name} has left it out, by ${filtersText(filter)}`];
  return [`${name} ${jobOutcome(job)}`, ...specReasons(job)];
}

/**
 * Whether the job loads the path, as far as this is known here: jobs with an index file are not
 * covered, and of many paths only the first ones are known.
 */
function mayCover({ path: root, paths = [root], index }: JobStatus['spec'], path: string): boolean {
  if (index !== undefined) return false;
  return paths.some((each) => isAtOrBelow(each, path));
}

function jobOutcome(job: Pick<JobStatus, 'state' | 'endedAtMs' | 'failure'>): string {
  if (isActive(job.state)) return `is ${job.state}: the file may still be loaded`;
  const when = job.endedAtMs === undefined ? '' : ` at ${formatTime(job.endedAtMs)}`;
  if (job.state === 'STOPPED') return `was stopped${when}: submit it again to resume it`;
  if (job.state === 'SUCCEEDED') {
    return `succeeded${when}: missing segments were evicted later or lost with members, or the file or the ring changed`;
  }
  return job.failure
    ? `failed${when}: ${job.failure.code}: ${job.failure.message}`
    : `failed${when}`;
}

function specReasons({ spec }: JobStatus): string[] {
  const filters = filtersText(spec);
  return [
    ...(spec.metadataOnly ? ['that load requested metadata only'] : []),
    ...(filters === '' ? [] : [`that load took only the files that pass ${filters}`]),
  ];
}
