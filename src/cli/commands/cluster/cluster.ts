/** `cluster status|peers|leader|transfer|remove|placement|audit`. */
import { cited, shell } from '../../../base/text/shell.ts';
import { invalidArgument, RingloadError } from '../../../base/errors.ts';
import type { ClusterView, MemberView, RepairView } from '../../../contract/values.ts';
import {
  formatTime,
  peerNames,
  plural,
  printable,
  tableLines,
  fieldLines,
  formatCount,
  formatRate,
  formatSize,
} from '../../text/format.ts';
import type { CommandInput } from '../../input.ts';
import type { CliContext } from '../../context.ts';
import { requireAllMembers } from '../../partial.ts';
import { didYouMean } from '../../../admin/config/nearest.ts';
import { lostLines, lostSnapshots } from '../../snapshots/snapshot.ts';
import { quorumOf, spareVotersText, standingOf } from '../../../base/model/quorum.ts';
import { MORE_ROOM } from '../../../findings/check.ts';
import { findingsOf, isUrgent } from '../../../findings/findings.ts';
import { findingLines, workOf } from '../../findings.ts';
import { isAbsent, isDead, pathsField, restartLines, standingLines } from './standing.ts';

export async function runClusterStatus(context: CliContext): Promise<number> {
  const client = await context.connect();
  const view = await client.cluster();
  const work = await workOf(client, view);
  const findings = findingsOf({ view, ...work }).filter(isUrgent);
  const blocks = [
    findingLines(findings, context.peerFlag),
    fieldLines([
      pathsField(view, work),
      (context.hasDetails || hasRepairNews(view)) && ['repair', repairText(view)],
    ]),
    peerTable(view, context.hasDetails),
    guestTable(view),
    repairTable(view),
    context.hasDetails ? detailLines(view) : [],
  ].flatMap((block) => (block.length > 0 ? ['', ...block] : []));
  await context.print({ ...view, findings }, () => [
    ...standingLines(view, findings, context.peerFlag),
    ...restartLines(view),
    ...blocks,
  ]);
  return 0;
}

function detailLines(view: ClusterView): string[] {
  const leader = leaderOf(view);
  const { appliedIndex, commitIndex } = view;
  return fieldLines([
    ['members', membersText(view)],
    ['votes', votesText(view)],
    ['leader', leader ? `${leader.address} (${leader.id})` : 'none'],
    view.guests !== undefined && ['guests', formatCount(view.guests.length)],
    ['cluster', view.clusterId],
    view.placement !== undefined && ['placement', placementText(view)],
    ['ring version', formatCount(view.epoch)],
    ['term', formatCount(view.term)],
    ['log', `${formatCount(appliedIndex)} applied of ${formatCount(commitIndex)} committed`],
  ]);
}

export async function runClusterPeers(context: CliContext): Promise<number> {
  const client = await context.connect();
  const view = await client.cluster();
  await context.print({ members: view.members }, () => peerTable(view, context.hasDetails));
  return 0;
}

export async function runClusterLeader(context: CliContext): Promise<number> {
  const client = await context.connect();
  const view = await client.cluster();
  const leader = leaderOf(view);
  if (!leader) throw new RingloadError('no_leader', 'no leader is elected at the moment');
  await context.print({ leader, stale: view.stale }, () => [
    `${printable(leader.address)} ${leader.id}`,
  ]);
  if (view.stale) context.terminal.message(`ringload: ${votesText(view)}`);
  return 0;
}

export async function runClusterTransfer(
  context: CliContext,
  input: CommandInput,
): Promise<number> {
  const client = await context.connect();
  const member = memberNamed(await client.cluster(), input.argument(0));
  await client.transferLeadership(member.id);
  await context.print({ leaderId: member.id }, () => [
    `${printable(member.address)} (${member.id}) leads now`,
  ]);
  return 0;
}

export async function runClusterRemove(context: CliContext, input: CommandInput): Promise<number> {
  const client = await context.connect();
  const view = await client.cluster();
  const member = memberNamed(view, input.argument(0), 'dead');
  const force = input.flag('force');
  const warning = force ? undefined : lackOfRoomWithout([member], view);
  await client.removeMember(member.id, { force });
  const text = `${printable(member.address)} (${member.id})`;
  const lost = force ? await lostSnapshots(context, client) : [];
  const result = {
    member: member.id,
    state: force ? 'left' : 'draining',
    ...(warning && { warning }),
  };
  await context.print({ ...result, ...(lost.length > 0 && { lostSnapshots: lost }) }, () => [
    force
      ? `removed ${text}; the other peers now restore its copies, and ${cited(shell`ringload cluster status` + context.peerFlag)} reports any that are lost`
      : `draining ${text}: it leaves after its data has moved`,
    ...(warning ? [`warning: ${warning}`] : []),
    ...lostLines(lost),
  ]);
  return 0;
}

/** Undefined if the caches that stay can hold all that is cached, or if one of them does not tell. */
export function lackOfRoomWithout(
  leaving: readonly MemberView[],
  { members }: ClusterView,
): string | undefined {
  const staying = members.filter((member) => !leaving.includes(member) && member.share > 0);
  const roomBytes = staying.reduce((sum, each) => sum + (each.capacityBytes ?? Infinity), 0);
  const usedBytes = members.reduce((sum, each) => sum + (each.usedBytes ?? 0), 0);
  if (usedBytes <= roomBytes) return undefined;
  return (
    `the other members have room for ${formatSize(roomBytes)} of the ${formatSize(usedBytes)} that are cached, ` +
    "so files may lose copies, and data that has one copy may evict other data; 'ringload cache check PATH' shows what is left"
  );
}

export async function runClusterPlacement(
  context: CliContext,
  input: CommandInput,
): Promise<number> {
  const wanted = input.argument(0);
  if (wanted !== 'zones' && wanted !== 'ring') {
    throw invalidArgument(`the placement must be zones or ring, not '${printable(wanted)}'`);
  }
  const isDry = input.flag('dryRun');
  const client = await context.connect();
  const change = await client.setup.place(wanted, isDry);
  const { before, zones, segments, bytes, unanswered } = change;
  const changed = `${isDry ? 'would change' : 'changed'} from ${before} to ${wanted}`;
  const moves = `${formatSize(bytes)} in ${plural(segments, 'copy', 'copies')}, from peer to peer`;
  const silent = plural(unanswered.length, 'member');
  await context.print({ ...change, dryRun: isDry }, () =>
    fieldLines([
      ['placement', before === wanted ? `${wanted}, unchanged` : changed],
      ['zones', zones.map(zoneName).join(', ')],
      ['to move', moves],
      unanswered.length > 0 && ['note', `${silent} did not respond: more may move`],
      !isDry && segments > 0 && ['progress', 'ringload cluster status'],
    ]),
  );
  return 0;
}

function zoneName(zone: string): string {
  return zone === '' ? 'no zone' : printable(zone);
}

function placementText({ placement, members }: ClusterView): string {
  if (placement !== 'zones') return 'ring';
  const owners = members.filter(({ share }) => share > 0);
  const zones = [...Map.groupBy(owners, ({ zone }) => zone)].map(
    ([zone, peers]) => `${zoneName(zone)} (${plural(peers.length, 'peer')})`,
  );
  return `zones: ${zones.sort().join(', ')}`;
}

/**
 * Finds the member with this address, this id, or an id that begins with the text. A host that was replaced
 * may have two members with one address, until the cluster has removed the dead one.
 * @param wanted which of the two
 * @throws not_found, or invalid_argument when the text fits several members.
 */
export function memberNamed(
  view: ClusterView,
  name: string,
  wanted: 'alive' | 'dead' = 'alive',
): MemberView {
  const exact = view.members.filter((member) => member.id === name || member.address === name);
  const fitting =
    exact.length > 1 ? exact.filter((each) => isDead(each) === (wanted === 'dead')) : exact;
  if (fitting[0] && fitting.length === 1) return fitting[0];
  if (exact.length > 1) {
    const ids = exact.map(({ id }) => id).join(', ');
    throw invalidArgument(
      `${exact.length} members have the address '${name}': name one by its id, ${ids}`,
    );
  }
  const byPrefix = view.members.filter((member) => name.length >= 4 && member.id.startsWith(name));
  const [only] = byPrefix;
  if (only && byPrefix.length === 1) return only;
  if (byPrefix.length > 1) {
    throw invalidArgument(`'${name}' matches the beginning of ${byPrefix.length} member ids`);
  }
  if (view.guests?.some(({ id, address }) => id === name || address === name))
    throw invalidArgument(`'${name}' is a guest: it cannot lead, and it leaves when it is stopped`);
  const known = view.members.flatMap((member) => [member.address, member.id]);
  const hint = printable(didYouMean(name, known));
  throw new RingloadError('not_found', `no member has the id or address '${name}'${hint}`);
}

function leaderOf(view: ClusterView): MemberView | undefined {
  return view.members.find((member) => member.id === view.leaderId);
}

function votesText({ members, stale }: ClusterView): string {
  const voters = members.filter((member) => member.role !== 'learner');
  const liveCount = voters.filter((member) => member.reachable !== false).length;
  const counts = `${liveCount} of ${plural(voters.length, 'voter')} reachable`;
  if (liveCount < quorumOf(voters.length))
    return stale ? `${counts}: there is no quorum` : `${counts} from here; the leader has a quorum`;
  if (stale) return `${counts}: no leader confirms a quorum`;
  return `${counts}: ${spareVotersText(voters.length, liveCount)}`;
}

function membersText(view: ClusterView): string {
  const { members } = view;
  const counts = new Map<string, number>();
  for (const member of members) {
    const state = standingOf(member);
    counts.set(state, (counts.get(state) ?? 0) + 1);
  }
  const states = [...counts].map(([state, count]) => `${formatCount(count)} ${state}`);
  const voters = members.filter((member) => member.role !== 'learner').length;
  return `${formatCount(members.length)}: ${[...states, plural(voters, 'voter')].join(', ')}`;
}

/** @param hasDetails false: without Raft's word for a member that does not vote */
function peerTable(view: ClusterView, hasDetails: boolean): string[] {
  const hasLabels = view.members.some(({ labels }) => labels);
  return tableLines(
    [
      'PEER',
      'ID',
      'STATE',
      'ROLE',
      '>SHARE',
      '>WEIGHT',
      'ZONE',
      'VERSION',
      'STARTED',
      ...(hasLabels ? ['LABELS'] : []),
    ],
    view.members.map((member) => [
      printable(member.address),
      member.id,
      standingOf(member),
      member.role === 'learner' && !hasDetails ? 'member' : member.role,
      `${(100 * member.share).toFixed(1)}%`,
      String(member.weight),
      printable(member.zone === '' ? '-' : member.zone),
      printable(member.version ?? '-'),
      formatTime(member.startedAtMs ?? 0),
      ...(hasLabels ? [printable(member.labels?.join(',') ?? '-')] : []),
    ]),
  );
}

/** Empty without guests. */
function guestTable({ guests = [], members }: ClusterView): string[] {
  if (guests.length === 0) return [];
  const nameOf = peerNames({ members });
  return tableLines(
    [
      'GUEST',
      'UPSTREAM',
      'ZONE',
      '>USED',
      '>CACHE',
      '>HAS',
      '>SELECTED',
      '>NO ROOM',
      'VERSION',
      'STARTED',
      'LABELS',
    ],
    guests.map((guest) => [
      printable(guest.address),
      printable(nameOf(guest.hostId)),
      printable(guest.zone || '-'),
      ...[guest.usedBytes, guest.capacityBytes, guest.keptBytes, guest.selectedBytes].map(
        formatSize,
      ),
      guest.leftOutBytes > 0 ? formatSize(guest.leftOutBytes) : '-',
      printable(guest.version),
      formatTime(guest.startedAtMs),
      printable(guest.labels.join(',') || '-'),
    ]),
  );
}

/** `cluster audit`: the last changes that clients made, with who made them. */
export async function runClusterAudit(context: CliContext): Promise<number> {
  const client = await context.connect();
  const view = await client.audit();
  await context.print(view, () =>
    tableLines(
      ['TIME', 'WHO', 'FROM', 'ACTION', 'SUBJECT', 'DETAILS'],
      view.entries.map(({ atMs, who, from, action, subject, details = '-' }) => [
        formatTime(atMs),
        ...[who, from, action, subject, details].map(printable),
      ]),
    ),
  );
  await requireAllMembers(client, view.unanswered, 'their entries are missing');
  return 0;
}

/** A summary of the whole cluster in one line. */
export function repairText(view: ClusterView): string {
  const notes = repairNotesOf(view);
  const isAwaited = view.members.some((member) => member.state !== 'down' && isAbsent(member));
  const rest = isAwaited
    ? 'waits until the absent peer counts as down'
    : notes.length > 0
      ? 'ended'
      : 'complete';
  return [progressText(view.repair) ?? rest, ...notes].join(', ');
}

function repairNotesOf({ repair, members }: ClusterView): string[] {
  const missing = sumOf(repair, 'missingSegments');
  const leftOut = sumOf(repair, 'leftOutCopies');
  const silentCount = members.length - repair.length;
  return [
    ...(missing > 0 ? [`${plural(missing, 'segment')} without a copy`] : []),
    ...(leftOut > 0 ? [`${plural(leftOut, 'copy', 'copies')} left out for lack of room`] : []),
    ...(repair.some((it) => it.waitsForRoom) ? [`waiting for room (${MORE_ROOM})`] : []),
    ...(silentCount > 0 ? [`no response from ${plural(silentCount, 'member')}`] : []),
  ];
}

/** Members check their copies after every load, which is no news. */
function hasRepairNews(view: ClusterView): boolean {
  return view.repair.some((it) => !it.idle && hasFigures(it)) || repairNotesOf(view).length > 0;
}

/** Undefined if all are idle. */
function progressText(repair: readonly RepairView[]): string | undefined {
  const busy = repair.filter(({ idle }) => !idle);
  if (busy.length === 0) return undefined;
  if (!busy.some(hasFigures)) return 'checking the copies';
  const left = `${formatSize(sumOf(busy, 'leftBytes'))} in ${plural(sumOf(busy, 'leftSegments'), 'copy', 'copies')}`;
  const fileCount = sumOf(busy, 'leftFiles');
  const unchecked = fileCount > 0 ? `, ${plural(fileCount, 'file')} still to check` : '';
  const moved = formatSize(sumOf(busy, 'movedBytes'));
  return `${moved} moved at ${formatRate(sumOf(busy, 'bytesPerSecond'))}, ${left} still to move${unchecked}`;
}

/** A member that only checks its files has none. */
function hasFigures({ movedBytes, leftSegments, leftFiles }: RepairView): boolean {
  return movedBytes + leftSegments + leftFiles > 0;
}

/** A table of the members that are repairing; empty when there are none. */
function repairTable({ repair, members }: ClusterView): string[] {
  const busy = repair.filter((view) => !view.idle && hasFigures(view));
  if (busy.length === 0) return [];
  const nameOf = peerNames({ members });
  return tableLines(
    ['REPAIRING', '>MOVED', '>COPIES', '>LEFT', '>COPIES LEFT', '>FILES LEFT', '>RATE'],
    busy.map((view) => [
      printable(nameOf(view.id)),
      formatSize(view.movedBytes),
      formatCount(view.movedSegments),
      formatSize(view.leftBytes),
      formatCount(view.leftSegments),
      formatCount(view.leftFiles),
      formatRate(view.bytesPerSecond),
    ]),
  );
}

type Figure = Exclude<keyof RepairView, 'id' | 'epoch' | 'idle' | 'waitsForRoom'>;

function sumOf(views: readonly RepairView[], figure: Figure): number {
  return views.reduce((sum, view) => sum + (view[figure] ?? 0), 0);
}
