/**
 * What is wrong in the cluster and what to do about it, in words, the most important first. Pure: tests call
 * it with views of clusters.
 */
import { plural } from '../../src/cli/text/format.ts';
import { isWaiting, type ReaderRow } from '../../src/base/waits/reader-rows.ts';
import { groupBy } from '../../src/base/collections/group-by.ts';
import { checkCluster } from '../../src/admin/doctor/cluster-checks.ts';
import { formatSize } from '../../src/base/units.ts';
import type { CheckResult, ClusterView, MemberView } from '../../src/http/contract/services.ts';
import type { JobState, JobStatus } from '../../src/load/job/report/job-status.ts';
import { sentenceOf } from './sentence.ts';

export interface Trouble {
  /** `bad`: data or work is at risk. `warn`: look at it soon. `note`: good to know, nothing to do. */
  readonly weight: 'bad' | 'warn' | 'note';
  readonly title: string;
  readonly text: string;
  /** A command that helps. */
  readonly command?: string;
}

/** How a member stands, seen from the peer that answers. */
export type Standing = MemberView['state'] | 'unreachable';

/** What the first page shows beside the members. */
export interface Work {
  /** What the probes of `doctor` have found. */
  readonly faults?: readonly CheckResult[];
  readonly readers?: readonly ReaderRow[];
  /** Loaded paths of which a part is not in the caches, with the state of their newest load. */
  readonly incomplete: readonly { readonly path: string; readonly state: JobState }[];
  readonly running: readonly Pick<JobStatus, 'spec' | 'counters' | 'warning' | 'missedPeers'>[];
}

const NO_WORK: Work = { incomplete: [], running: [] };

export function troublesOf(view: ClusterView, work = NO_WORK): readonly Trouble[] {
  const all = [
    ...doctorTroubles(view, work),
    ...readerTroubles(work.readers ?? []),
    ...drainTroubles(view),
    ...diskTroubles(view),
    ...otherTroubles(view),
    ...repairTroubles(view),
    ...accessTroubles(view),
    ...differenceTroubles(view),
    ...versionTroubles(view),
    ...runningTroubles(work),
    ...dataTroubles(work),
  ];
  const order = ['bad', 'warn', 'note'];
  return all.sort((a, b) => order.indexOf(a.weight) - order.indexOf(b.weight));
}

/** All that `doctor` finds wrong, and its notes on guests and kept paths. What follows from the view needs no probe. */
function doctorTroubles(view: ClusterView, { faults = [] }: Work): readonly Trouble[] {
  const fresh = checkCluster(view, new Map()).filter(
    ({ level, subject }) =>
      level === 'wrong' || (level === 'note' && ['guests', 'loads'].includes(subject)),
  );
  const probed = faults.filter(
    ({ subject, text }) => subject !== 'cluster' && !fresh.some((each) => each.text === text),
  );
  return [...fresh, ...probed].map(({ level, text, remedy = 'see ringload doctor' }) => ({
    weight: level === 'wrong' ? 'bad' : 'warn',
    title: sentenceOf(text).replace(/\.$/, ''),
    ...adviceOf(remedy),
  }));
}

/** One for each cause. A reader of cached data that is as fast as its CPU is no fault. */
export function readerTroubles(readers: readonly ReaderRow[]): readonly Trouble[] {
  const byCause = groupBy(readers.filter(isWaiting), ({ cause }) => [cause]);
  return [...byCause].map(([cause, [first, ...others]]) => {
    const [title = '', reason = ''] = first?.sentence.split(/(?<=% of the time): /) ?? [];
    const more =
      others.length > 0
        ? `, and ${plural(others.length, 'other reader waits', 'other readers wait')} too`
        : '';
    return { weight: cause === 'cpu' ? 'note' : 'warn', title: title + more, ...adviceOf(reason) };
  });
}

/** A command at the end of the remedy stands by itself. */
function adviceOf(remedy: string): Pick<Trouble, 'text' | 'command'> {
  const [, text, command] = /^(.*?(?:Run|run|good|others|or)): (ringload .*)$/s.exec(remedy) ?? [];
  if (text === undefined || command === undefined) return { text: sentenceOf(remedy) };
  return { text: sentenceOf(text).replace(/\.$/, ':'), command };
}

function drainTroubles({ members }: ClusterView): readonly Trouble[] {
  return members
    .filter(({ state }) => state === 'draining')
    .map(({ address }) => ({
      weight: 'note',
      title: `${address} is leaving`,
      text: 'Its data moves to the other peers first. Let it run until it ends by itself.',
    }));
}

function diskTroubles(view: ClusterView): readonly Trouble[] {
  const isAilment = (id: string, path: string): boolean =>
    view.ailments?.some((it) => it.id === id && it.subject === path) === true;
  return (view.fullDisks ?? [])
    .filter(({ id, path }) => !isAilment(id, path))
    .map(({ id, path, freeBytes, neededBytes }) => ({
      weight: 'warn',
      title: `The disk below ${path} on ${addressOf(id, view)} is too full`,
      text: `${formatSize(freeBytes)} are free, and the cache may still grow by ${formatSize(neededBytes)}. Make room, or give the cache a smaller size in cache.directories.`,
    }));
}

/** What several peers say in the same words is told once. */
function otherTroubles(view: ClusterView): readonly Trouble[] {
  const peersOf = new Map<string, string[]>();
  for (const { id, text } of view.troubles ?? []) {
    if (view.ailments?.some((ailment) => ailment.text === text)) continue;
    peersOf.set(text, [...(peersOf.get(text) ?? []), addressOf(id, view)]);
  }
  return [...peersOf].map(([text, peers]) => ({
    weight: 'bad',
    title:
      peers.length > 1 && peers.length === view.members.length
        ? `All ${peers.length} peers have a problem`
        : `${namesOf(peers.sort())} ${peers.length === 1 ? 'has' : 'have'} a problem`,
    text: sentenceOf(text),
  }));
}

function repairTroubles(view: ClusterView): readonly Trouble[] {
  const busy = view.repair.filter(({ idle }) => !idle);
  if (busy.length === 0) return [];
  const leftBytes = sum(busy.map((each) => each.leftBytes));
  const rate = sum(busy.map((each) => each.bytesPerSecond));
  const left = leftBytes > 0 ? `${formatSize(leftBytes)} are left` : 'Files are being checked';
  return [
    {
      weight: 'note',
      title: 'Copies are moving to their new places',
      text: `The members have changed. ${left}${rate > 0 ? `, at ${formatSize(rate)}/s` : ''}. Reads and loads go on.`,
    },
  ];
}

function accessTroubles(view: ClusterView): readonly Trouble[] {
  const open = view.openRest ?? [];
  if (open.length === 0) return [];
  return [
    {
      weight: 'warn',
      title: 'Everybody on the network may use this cluster',
      text: `${namesOf(open.map((id) => addressOf(id, view)))} answer without a token. Make tokens, and set access.file:`,
      command: 'ringload access token NAME --role admin --file access.yaml',
    },
  ];
}

function differenceTroubles(view: ClusterView): readonly Trouble[] {
  return (view.differences ?? []).map(({ setting, values }) => {
    const texts = values.map(({ value, peers }) => {
      const users = namesOf(peers.map((id) => addressOf(id, view)));
      return `${value === '' ? 'none' : value} on ${users}`;
    });
    return {
      weight: 'warn',
      title: `The peers differ in ${setting}`,
      text: `${texts.join('; ')}. Give all peers the same value.`,
    };
  });
}

function versionTroubles({ members }: ClusterView): readonly Trouble[] {
  const versions = new Set(members.flatMap(({ version }) => version ?? []));
  if (versions.size < 2) return [];
  return [
    {
      weight: 'note',
      title: 'The peers run different versions',
      text: `${[...versions].sort().join(' and ')} work together. New abilities wait until all peers have them.`,
    },
  ];
}

function runningTroubles({ running }: Work): readonly Trouble[] {
  return running.flatMap(
    ({ spec, counters: { failedFiles }, warning, missedPeers = [] }): Trouble[] => {
      const texts = [
        ...(failedFiles > 0 ? [`${plural(failedFiles, 'file')} failed so far`] : []),
        ...(missedPeers.length > 0 ? [`it gets no response from ${namesOf(missedPeers)}`] : []),
        ...(warning === undefined ? [] : [warning]),
      ];
      if (texts.length === 0) return [];
      const text = texts.map((each) => sentenceOf(each)).join(' ');
      return [{ weight: 'warn', title: `The load of ${spec.path} has a problem`, text }];
    },
  );
}

function dataTroubles({ incomplete }: Work): readonly Trouble[] {
  const troubleOf = (state: JobState, title: string, text: string): Trouble[] => {
    const paths = incomplete.filter((each) => each.state === state).map(({ path }) => path);
    return paths.length === 0
      ? []
      : [{ weight: 'warn', title: `${title}: ${namesOf(paths)}`, text }];
  };
  return [
    ...troubleOf('FAILED', 'The last load failed', 'Its page under Loads has the causes.'),
    ...troubleOf(
      'SUCCEEDED',
      'Not fully cached any more',
      'Files were evicted or freed, or their peer is unreachable. Readers get them from the under store; a load brings them back.',
    ),
  ];
}

function addressOf(id: string, { members, guests = [] }: ClusterView): string {
  return [...members, ...guests].find((peer) => peer.id === id)?.address ?? id;
}

/** `a`, `a and b`, `a, b and 3 more` */
export function namesOf(names: readonly string[]): string {
  if (names.length > 4) return `${names.slice(0, 3).join(', ')} and ${names.length - 3} more`;
  const last = names.at(-1) ?? '';
  return names.length < 2 ? last : `${names.slice(0, -1).join(', ')} and ${last}`;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}

/** A peer remembers a leader that has died until it hears of another one. */
export function isLeading(member: MemberView, view: ClusterView): boolean {
  const isThere = member.reachable !== false && ['up', 'draining'].includes(member.state);
  return member.role === 'leader' && !view.stale && isThere;
}
