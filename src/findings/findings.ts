/**
 * The one list of findings, which `doctor`, `cluster status`, `top`, `bench` and the console show. Pure.
 *
 * Each of them gives the facts that it has. The peers judge what only they know: their own hosts (`admin/doctor`),
 * a reader (`reader-cause.ts`) and a path (`path-cause.ts`).
 *
 * If the remedy of a new finding is a command, build it with the tag `shell`, and add a scene to
 * `tests/e2e/fault/remedies.test.ts`.
 */
import { sentenceEndOf } from '../base/waits/cause.ts';
import { isWaiting, type ReaderRow } from '../base/waits/reader-rows.ts';
import type {
  CheckLevel,
  CheckResult,
  ClusterChecks,
  ClusterView,
  ScheduleStatus,
} from '../contract/values.ts';
import type { JobStatus } from '../load/job/report/job-status.ts';
import type { PathLoad } from '../load/job/report/path-load.ts';
import { CLUSTER, hint, note } from './check.ts';
import { checkCluster, checkReports } from './cluster-checks.ts';
import { checkSchedules, SCHEDULE } from './schedule-checks.ts';

export interface Finding extends CheckResult {
  /** Addresses of the peers that have this result; `cluster`, or `here` for the machine of the command. */
  readonly at: readonly string[];
}

export interface Facts {
  readonly view?: ClusterView | undefined;
  /** What the probes of `doctor` have found. */
  readonly probed?: readonly (CheckResult & Partial<Finding>)[] | undefined;
  readonly readers?: readonly ReaderRow[] | undefined;
  readonly loads?: readonly PathLoad[] | undefined;
  /** Those that run. */
  readonly jobs?: readonly JobFacts[] | undefined;
  readonly schedules?: readonly ScheduleStatus[] | undefined;
}

type JobFacts = Pick<JobStatus, 'spec' | 'counters' | 'warning' | 'missedPeers' | 'awaitedMarker'>;

export const READERS = 'readers';
const LEVELS: readonly CheckLevel[] = ['wrong', 'note', 'ok'];

/** The most urgent comes first. */
export function findingsOf({
  view,
  probed = [],
  readers = [],
  loads = [],
  jobs = [],
  schedules = [],
}: Facts): Finding[] {
  const all = [
    ...readerChecks(readers),
    ...readers
      .filter(({ kind, figures }) => kind === 'fuse' && !figures)
      .map(({ name }) => note(READERS, `${name} has fallen silent`, 'if it is dead, mount again')),
    ...(view ? [...checkCluster(view, new Map(), loads), ...checkReports(view)] : []),
    // A probe may be older than the view.
    ...probed.filter(({ subject }) => !view || subject !== CLUSTER),
    ...jobs.flatMap(jobChecks),
    // The probes of `doctor` have these too.
    ...(view ? checkSchedules(schedules) : []),
  ];
  const named = new Set(all.map(({ subject, path }) => subject === 'loads' && path));
  for (const { paths, lack } of loads)
    if (lack && !paths.some((it) => named.has(it)))
      all.push({ ...note('loads', lack.text, lack.remedy), path: paths[0] ?? '' });
  const merged = new Map<string, Finding>();
  for (const check of all) {
    const found = { at: [CLUSTER], ...check };
    // Peers fail at different requests to one store: one of them is shown.
    const name = [
      check.level,
      withoutRequestId(check.text).replace(/(?<=be used:) cannot \w+ .*?: /g, ''),
      check.remedy,
    ].join();
    merged.set(name, {
      ...found,
      at: [...new Set(merged.get(name)?.at.concat(found.at) ?? found.at)],
    });
  }
  // What is wrong with a schedule is mostly the effect of another finding.
  const rankOf = ({ level, isHint, subject }: CheckResult): number =>
    LEVELS.indexOf(level) + (isHint ? 0.5 : subject === SCHEDULE ? 0.25 : 0);
  return [...merged.values()].sort((a, b) => rankOf(a) - rankOf(b));
}

/** The message of a store's error, as far as it is the same at all peers. */
export function withoutRequestId(text: string): string {
  return text.replace(/, request [^\s)]+/g, '');
}

export function probedOf({ cluster, peers }: ClusterChecks): NonNullable<Facts['probed']> {
  return cluster.concat(
    peers.flatMap((peer) => peer.checks.map((it) => ({ ...it, at: [peer.address] }))),
  );
}

/** For a list without a column of places. */
export function placedText([first = CLUSTER, ...others]: Finding['at'], text: string): string {
  const more = others.length > 0 ? ` and ${others.length} more` : '';
  return first === CLUSTER ? text : `peer ${first}${more}: ${text}`;
}

export function isUrgent({ level, isHint }: CheckResult): boolean {
  return level !== 'ok' && !isHint;
}

/** One for each cause and remedy. A reader of cached data that is as fast as its CPU is no fault, nor is a writer. */
function readerChecks(readers: readonly ReaderRow[]): CheckResult[] {
  const alike = Map.groupBy(readers.filter(isWaiting), ({ cause, remedy = '' }) => cause + remedy);
  return [...alike.values()].flatMap(([first, ...others]) => {
    if (!first) return [];
    const { cause, sentence, remedy } = first;
    const more =
      others.length > 0 ? ` (${others.length + 1} mounts and peers have this cause)` : '';
    const text = sentence.slice(0, -sentenceEndOf(remedy).length) + more;
    return (cause === 'cpu' || cause === 'writing' ? hint : note)(READERS, text, remedy);
  });
}

function jobChecks({
  spec: { path },
  counters,
  warning,
  missedPeers = [],
  awaitedMarker,
}: JobFacts): CheckResult[] {
  if (awaitedMarker !== undefined)
    return [
      { ...note('loads', `the load of ${path} waits for its marker ${awaitedMarker}`), path },
    ];
  const texts = [
    counters.failedFiles > 0 && `${counters.failedFiles} of its files have failed so far`,
    missedPeers.length > 0 && `it gets no response from ${missedPeers.join(', ')}`,
    warning,
  ].filter(Boolean);
  return texts.length > 0
    ? [{ ...note('loads', `the load of ${path} runs: ${texts.join('; ')}`), path }]
    : [];
}
