/**
 * What is wrong in the cluster and what to do about it, in words, the most important first. Pure: tests call
 * it with views of clusters.
 */
import { plural } from '../../src/cli/text/format.ts';
import { riskRemedy, riskText } from '../../src/base/model/snapshot-risk.ts';
import { formatSize } from '../../src/base/units.ts';
import type { ClusterView, MemberView } from '../../src/http/contract/services.ts';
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

/** Without a quorum nobody judges who is up, so only the links of the peer that answers count. */
export function standingOf(member: MemberView, view: ClusterView): Standing {
  const isLost = view.stale && member.reachable === false && member.state !== 'down';
  return isLost ? 'unreachable' : member.state;
}

/** What the first page shows beside the members. */
export interface Work {
  /** Loaded paths of which a part is not in the caches, with the state of their newest load. */
  readonly incomplete: readonly { readonly path: string; readonly state: JobState }[];
  readonly running: readonly Pick<JobStatus, 'spec' | 'counters' | 'warning' | 'missedPeers'>[];
}

const NO_WORK: Work = { incomplete: [], running: [] };

export function troublesOf(view: ClusterView, work = NO_WORK): readonly Trouble[] {
  const all = [
    ...quorumTroubles(view),
    ...memberTroubles(view),
    ...snapshotTroubles(view),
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

function quorumTroubles(view: ClusterView): readonly Trouble[] {
  const voters = view.members.filter(({ role }) => role !== 'learner');
  const seen = voters.filter(({ reachable }) => reachable !== false);
  const away = voters.filter(({ reachable }) => reachable === false).map(({ address }) => address);
  if (2 * seen.length <= voters.length) {
    return [
      {
        weight: 'bad',
        title: `No majority: this peer reaches ${seen.length} of ${plural(voters.length, 'voter')}`,
        text: `Cached files can still be read. Loads wait, and nothing can be changed, until a majority is back. Start ${namesOf(away)} again with their data.`,
      },
    ];
  }
  if (view.leaderId !== undefined && !view.stale) return [];
  return [
    {
      weight: 'warn',
      title: 'The peers are choosing a new leader',
      text: 'This takes moments. Reads go on, and loads go on after it. Below is what this peer knows.',
    },
  ];
}

function memberTroubles(view: ClusterView): readonly Trouble[] {
  return view.members.flatMap((member): readonly Trouble[] => {
    const { address } = member;
    switch (standingOf(member, view)) {
      case 'down':
        return [
          {
            weight: 'bad',
            title: `${address} is down`,
            text: `Reads use the copies on other peers, or the under store. Start the peer again with its data.${view.stale ? '' : ' If the host is lost for good, remove it:'}`,
            // Nobody can be removed without a majority.
            ...(!view.stale && { command: `ringload cluster remove ${address} --force` }),
          },
        ];
      case 'suspect':
        return [
          {
            weight: 'warn',
            title: `${address} does not answer`,
            text: 'If it still does not respond, the others take over its part. Look at its process and its network.',
          },
        ];
      case 'draining':
        return [
          {
            weight: 'note',
            title: `${address} is leaving`,
            text: 'Its data moves to the other peers first. Let it run until it ends by itself.',
          },
        ];
      default:
        return [];
    }
  });
}

function snapshotTroubles(view: ClusterView): readonly Trouble[] {
  return (view.snapshotsAtRisk ?? []).map((risk) => ({
    weight: 'bad',
    title: `A snapshot of ${risk.root} is at risk`,
    text: `${sentenceOf(riskText(risk))} ${sentenceOf(riskRemedy(risk))}`,
  }));
}

function diskTroubles(view: ClusterView): readonly Trouble[] {
  return (view.fullDisks ?? []).map(({ id, path, freeBytes, neededBytes }) => ({
    weight: 'warn',
    title: `The disk below ${path} on ${addressOf(id, view)} is too full`,
    text: `${formatSize(freeBytes)} are free, and the cache may still grow by ${formatSize(neededBytes)}. Make room, or give the cache a smaller size in cache.directories.`,
  }));
}

/** What several peers say in the same words is told once. */
function otherTroubles(view: ClusterView): readonly Trouble[] {
  const peersOf = new Map<string, string[]>();
  for (const { id, text } of view.troubles ?? []) {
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
  const isThere =
    member.reachable !== false && ['up', 'draining'].includes(standingOf(member, view));
  return member.role === 'leader' && !view.stale && isThere;
}
