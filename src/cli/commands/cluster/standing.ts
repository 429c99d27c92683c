/** The first lines of `cluster status`: whether the cluster works, and whether it has its data. */
import { snapshotStatesOf } from '../../../findings/cluster-checks.ts';
import { shell } from '../../../base/text/shell.ts';
import { PATH_STATES, type PathCondition } from '../../../base/model/reports/path-state.ts';
import { spareVoterCount } from '../../../base/model/quorum.ts';
import type { ClusterView, MemberView } from '../../../contract/values.ts';
import { startOrRemove } from '../../../findings/check.ts';
import type { Facts, Finding } from '../../../findings/findings.ts';
import { findingCountsText, withPeer } from '../../findings.ts';
import { type Field, formatCount, formatTime, plural, printable } from '../../text/format.ts';

export function isDead({ state, reachable }: MemberView): boolean {
  return state === 'down' || reachable === false;
}

export function isAbsent(member: MemberView): boolean {
  return isDead(member) || member.state === 'suspect';
}

/** Who may be away without anything being copied, and until when. */
export function restartLines({ members }: ClusterView): string[] {
  const planned = members.filter(({ restartUntilMs }) => restartUntilMs !== undefined);
  const away = planned.find(isAbsent);
  const untilMs = (away ?? planned[0])?.restartUntilMs;
  if (untilMs === undefined) return [];
  const text = away
    ? `${away.address} is away for a planned restart. Reads use the other copies, and nothing is copied for it`
    : `A restart of ${planned.map(({ address }) => address).join(', ')} is planned`;
  return [printable(`${text} until ${formatTime(untilMs)}.`)];
}

export function standingLines(
  view: ClusterView,
  findings: readonly Finding[],
  peerFlag: string,
): string[] {
  const { members, stale, leaderId } = view;
  const absent = members.filter(isAbsent);
  const upCount = members.length - absent.length;
  const peers = `${formatCount(upCount)} of ${plural(members.length, 'peer')} ${upCount === 1 ? 'is' : 'are'} up`;
  if (stale || !members.some(({ id }) => id === leaderId))
    return [`No leader responds, so loads have to wait. ${peers}.`];
  // A member that the cluster has judged has a finding.
  const [silent, ...others] = absent.filter(
    (it) => it.state === 'up' && it.restartUntilMs === undefined,
  );
  const { isSafe, text } = reserveOf(members);
  const found = findings.length > 0 && `, with ${findingCountsText(findings)}`;
  if (!silent) {
    const isWell = absent.length === 0 && (isSafe || members.length === 1);
    return [printable(`${peers}${found || (isWell ? ', and no problem is known' : '')}. ${text}`)];
  }
  const more = others.length > 0 ? ` and ${plural(others.length, 'other')} do` : ' does';
  return [
    `${silent.address}${more} not respond: ${peers}${found || ''}. ${text}`,
    withPeer(
      `Files with a copy on another peer stay readable → ${startOrRemove(silent.address, true)}`,
      peerFlag,
    ),
  ].map(printable);
}

/** How many more peers may fail before loads stop. */
function reserveOf(members: readonly MemberView[]): { isSafe: boolean; text: string } {
  const voters = members.filter(({ role }) => role !== 'learner');
  const live = voters.filter(({ reachable }) => reachable !== false);
  const count = spareVoterCount(voters.length, live.length);
  if (count > 0) {
    const any = count === 1 ? 'one peer fails' : `${formatCount(count)} peers fail`;
    return { isSafe: true, text: `Loads go on if any ${any}.` };
  }
  const address = live[0]?.address ?? '';
  const advice =
    members.length === 2 ? `: start a third peer with ${shell`--join ${address}`}` : '';
  const who = live.length === 1 ? address : 'another peer';
  return { isSafe: false, text: `Loads stop if ${who} fails${advice}.` };
}

const STATE_WORDS: Readonly<Record<PathCondition['pathState'], string>> = {
  whole: 'fully cached',
  restoring: 'being restored',
  short: 'short of files',
  unproved: "not counted ('ringload cache check PATH' does that)",
};

/** How many snapshots and other loaded paths have each state. */
export function pathsField(view: ClusterView, { loads = [] }: Facts): Field | false {
  const { unlistedSnapshots = 0 } = view;
  const snapshots = snapshotStatesOf(view);
  const all = [...snapshots, ...loads];
  const kinds = [
    snapshots.length > 0 ? plural(snapshots.length, 'snapshot') : [],
    loads.length > 0 ? plural(loads.length, 'plain path') : [],
  ].flat();
  const states = PATH_STATES.flatMap((state) => {
    const { length } = all.filter(({ pathState }) => pathState === state);
    if (length === 0) return [];
    return length === all.length
      ? STATE_WORDS[state]
      : `${formatCount(length)} ${STATE_WORDS[state]}`;
  });
  const parts = [
    kinds.length > 0 ? `${kinds.join(' and ')}: ${states.join(', ')}` : [],
    unlistedSnapshots > 0
      ? `${plural(unlistedSnapshots, 'older snapshot')} without a known fault`
      : [],
  ].flat();
  return parts.length > 0 && ['loaded', parts.join('; ')];
}
