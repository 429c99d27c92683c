/** Checks the cluster as a whole: leader, members, and what differs between them. */
import { shell } from '../base/text/shell.ts';
import { groupBy } from '../base/collections/group-by.ts';
import { isDiskAilment } from '../base/ailments.ts';
import {
  REPEAT_ADVICE,
  riskText,
  type NextSnapshot,
} from '../base/model/snapshots/snapshot-risk.ts';
import type { CheckResult, ClusterView, MemberView } from '../contract/values.ts';
import {
  CLUSTER,
  hint,
  note,
  ok,
  startOrRemove,
  wrong,
  AFTER_FAILURE,
  MORE_ROOM,
} from './check.ts';
import { kindOf } from '../stores/table.ts';
import { quorumOf, spareVotersText } from '../base/model/quorum.ts';
import { smallCachesAmong } from '../base/model/weights.ts';
import { isReplaced } from '../cluster/state/records/member.ts';
import { formatSize } from '../base/units.ts';
import {
  pathStateText,
  NO_ROOM,
  type SnapshotCondition,
} from '../base/model/reports/path-state.ts';
import type { PathLoad } from '../load/job/report/path-load.ts';
import { shortageText } from '../base/model/reports/disk-shortage.ts';

/** What a peer's wall clock shows, less that of this peer, in milliseconds. */
export type ClockOffsets = ReadonlyMap<string, number>;

const CLOCK = 'clock';
const CONFIG = 'config';
const GUESTS = 'guests';
const SNAPSHOT = 'snapshot';
const ZONES = 'zones';
const STORE_REMEDY =
  "loaded files stay readable, except in a live store; 'ringload doctor' says how to fix it";
const NAMED_MAX_COUNT = 8;
/** Five peers in three zones differ by this factor, and cannot do better. */
const UNEVEN_FACTOR = 2;
/** Certificates, and the signatures of S3 requests, allow a difference of minutes. */
const CLOCK_WRONG_MS = 60_000;
const CLOCK_NOTE_MS = 2000;

/**
 * The part of a clock's offset that is certain. A response that was slow on its way makes the clock of
 * its sender seem behind, by `travelMs` at most.
 */
export function leastOffset(seenMs: number, travelMs: number): number {
  return seenMs >= 0 ? seenMs : Math.min(0, seenMs + travelMs);
}

/** @param offsets by the address of each peer that responded */
export function checkCluster(
  view: ClusterView,
  offsets: ClockOffsets,
  loads: readonly PathLoad[] = [],
): readonly CheckResult[] {
  return [
    ...checkLeader(view),
    ...checkMembers(view),
    ...checkAilments(view, offsets),
    ...checkCopies(view, loads),
    ...checkWeights(view),
    ...checkGuests(view),
    ...checkSnapshots(view),
    ...checkSnapshotStates(view),
    ...(view.failedLoads ?? []).map(({ path, text, isPublished }) => ({
      ...note(
        'loads',
        text,
        isPublished
          ? `${AFTER_FAILURE}; until then, readers get its current snapshot`
          : `${AFTER_FAILURE}; to give it up and end this note, run: ${shell`ringload cache free ${path}`}`,
      ),
      path,
    })),
    ...checkZones(view),
    ...checkClocks(offsets),
    ...checkVersions(view.members),
    ...checkSettings(view),
  ];
}

function checkLeader({ leaderId, stale, members }: ClusterView): readonly CheckResult[] {
  const voters = members.filter(({ role }) => role !== 'learner');
  const lost = voters.filter(({ reachable }) => reachable === false);
  const noun = voters.length === 1 ? 'voter is' : 'voters are';
  const counts = `${String(voters.length - lost.length)} of ${String(voters.length)} ${noun} reachable`;
  const leader = members.find(({ id }) => id === leaderId);
  if (stale || !leader) {
    const [text, remedy] = withoutLeader(leader, lost, voters.length);
    return [wrong(CLUSTER, `${text}: ${counts}; reads of cached files go on`, remedy)];
  }
  const spare = spareVotersText(voters.length, voters.length - lost.length);
  const names = lost.length > 0 ? ` (not ${lost.map(({ address }) => address).join(', ')})` : '';
  const results = [ok(CLUSTER, `peer ${leader.address} leads, ${counts}${names}; ${spare}`)];
  if (voters.length >= 3) return results;
  const text =
    voters.length === 1
      ? `only one peer votes, so loads stop if ${leader.address} fails`
      : 'only two peers vote, so loads stop if either fails';
  const remedy =
    members.length < 3
      ? `start ${members.length === 2 ? 'a third peer' : 'two more peers'} with ${shell`--join ${leader.address}`}`
      : 'keep three peers running, with raft.maxVoters at 3 or more';
  return [hint(CLUSTER, text, remedy), ...results];
}

/** Why no leader has confirmed the state of the cluster, and what to do. */
function withoutLeader(
  leader: MemberView | undefined,
  lost: readonly MemberView[],
  voterCount: number,
): readonly [text: string, remedy: string] {
  if (lost.length > 0 && voterCount - lost.length < quorumOf(voterCount)) {
    const names = lost.map(({ address }) => address).join(', ');
    const recovery = 'if they or their disks are lost for good: ringload cluster recover';
    return ['no quorum', `start peers ${names}, or check the network to them; ${recovery}`];
  }
  if (!leader || leader.reachable === false) {
    const remedy = 'an election takes some seconds; if this lasts, see the logs of the voters';
    return ['no leader is known', remedy];
  }
  const remedy = 'if this lasts, check the load of its host and the disks of the voters';
  return [`peer ${leader.address} leads, but did not respond in time`, remedy];
}

function remedyFor({ address, state, reachable }: MemberView, mayRemove: boolean): string {
  if (reachable === true) return 'it runs; if this lasts, see its log and its link to the leader';
  if (state === 'suspect') return 'if this lasts, check its process and the network to it';
  return startOrRemove(address, mayRemove);
}

function checkMembers(view: ClusterView): readonly CheckResult[] {
  const { members, stale } = view;
  const results: CheckResult[] = [];
  const gone: MemberView[] = [];
  for (const member of members) {
    const { address, state, role, reachable } = member;
    if (state === 'draining') results.push(checkLeaving(member, view));
    if (state === 'up' || state === 'draining') continue;
    const isAway = !stale && reachable !== true;
    if (isAway && member.restartUntilMs !== undefined)
      results.push(
        note(
          CLUSTER,
          `peer ${address} is away for a planned restart`,
          'keep the others running until it is back',
        ),
      );
    else if (isAway && isReplaced(member, members)) {
      const text = `peer ${address} has joined with a new data directory, and its former member is still listed`;
      const remedy = 'wait: the cluster removes that member after liveness.downAfterMs';
      results.push(note(CLUSTER, text, remedy));
    } else if (isAway && state === 'down' && role === 'learner') gone.push(member);
    else results.push(wrong(CLUSTER, `peer ${address} is ${state}`, remedyFor(member, !stale)));
  }
  return [...results, ...checkGone(gone, view)];
}

function checkLeaving({ id, address }: MemberView, { members, repair }: ClusterView): CheckResult {
  const others = members.filter((it) => it.id !== id && it.state !== 'left');
  const down = others.find(({ state, role }) => state === 'down' && role !== 'learner');
  // Without this peer, one voter of two would be left, which is no quorum.
  if (down && others.filter(({ state }) => state !== 'down').length < 2)
    return wrong(
      CLUSTER,
      `peer ${address} cannot leave while the voter ${down.address} is down`,
      `start that one; if it is gone for good: ${shell`ringload cluster remove ${down.address} --force`}`,
    );
  if (!repair.some((it) => it.waitsForRoom))
    return hint(CLUSTER, `peer ${address} is leaving`, 'let it run until it ends by itself');
  return wrong(
    CLUSTER,
    `peer ${address} cannot leave, because the others have no room for its data`,
    `${MORE_ROOM}; to give up what only it has: ${shell`ringload cluster remove ${address} --force`}`,
  );
}

/** One result for all members that are down and have no vote. */
function checkGone(gone: readonly MemberView[], view: ClusterView): readonly CheckResult[] {
  const { members, repair, epoch, snapshotsAtRisk = [] } = view;
  if (gone.length === 0) return [];
  const names = gone.slice(0, NAMED_MAX_COUNT).map(({ address }) => address);
  const rest = gone.length > names.length ? ` and ${gone.length - names.length} more` : '';
  const down =
    gone.length === 1 ? `peer ${names.join()} is` : `peers ${names.join(', ')}${rest} are`;
  const removal = shell`ringload cluster remove ${gone.length === 1 ? names.join() : 'ADDRESS'} --force`;
  if (snapshotsAtRisk.length > 0) {
    const remedy = `start the hosts that still have their disks; for the others: ${removal}`;
    return [wrong(CLUSTER, `${down} down, and a snapshot lacks copies`, remedy)];
  }
  const done = repair.filter((each) => each.epoch === epoch && each.leftSegments === 0);
  const repaired = new Set(done.map(({ id }) => id));
  if (members.some(({ id, state }) => state === 'up' && !repaired.has(id))) {
    const remedy = repair.some((it) => it.waitsForRoom) ? MORE_ROOM : 'wait until repair has ended';
    return [wrong(CLUSTER, `${down} down, and repair has not ended`, remedy)];
  }
  const remedy = `start the hosts that should run; the others may stay listed, or: ${removal}`;
  return [hint(CLUSTER, `${down} down, without a vote, and repair has ended`, remedy)];
}

/** A peer that has responded has named its disks itself. */
function checkAilments(view: ClusterView, responded: ClockOffsets): readonly CheckResult[] {
  const { members, guests = [] } = view;
  const checked = new Set(
    [...members, ...guests].flatMap(({ id, address }) => (responded.has(address) ? id : [])),
  );
  const ailments =
    view.ailments?.filter((each) => !isDiskAilment(each) || !checked.has(each.id)) ?? [];
  const names = new Map([
    ...members.map(({ id, address }) => [id, `peer ${address}`] as const),
    ...guests.map(({ id, address }) => [id, `guest ${address}`] as const),
  ]);
  return ailments.map(({ id, kind, subject, text, remedy }) => ({
    ...wrong(kind.replace(/_.*/, ''), `${names.get(id) ?? id}: ${text}`, remedy),
    ...(kindOf(subject) && { path: subject }),
  }));
}

/** What members tell without a probe. Their own checks say more. */
export function checkReports(view: ClusterView): readonly CheckResult[] {
  const { members, fullDisks = [], openRest = [], troubles = [], ailments = [] } = view;
  const addresses = new Map(members.map(({ id, address }) => [id, address]));
  const at = (id: MemberView['id'], check: CheckResult) => ({
    ...check,
    at: [addresses.get(id) ?? id],
  });
  return [
    ...troubles
      .filter(({ text }) => !ailments.some((it) => it.text === text))
      .map(({ id, text }) =>
        at(id, wrong('ready', text, text.startsWith('the store ') ? STORE_REMEDY : undefined)),
      ),
    ...fullDisks
      .filter(({ id, path }) => !ailments.some((it) => it.id === id && it.subject === path))
      .map((disk) =>
        at(disk.id, note('disk', shortageText(disk.path, disk), 'make room, or shrink the cache')),
      ),
    ...openRest.map((id) =>
      at(
        id,
        note(
          'access',
          'REST is open to everybody who reaches it',
          'give clients tokens, and remove access.anonymousRole and cluster.insecure',
        ),
      ),
    ),
  ];
}

/** Repair counts segments without their names. */
function shortPathsText(view: ClusterView, loads: readonly PathLoad[]): string {
  const short = [...snapshotStatesOf(view).map((it) => ({ ...it, paths: [it.path] })), ...loads]
    .filter(({ pathState }) => pathState === 'short' || pathState === 'restoring')
    .flatMap(({ paths }) => paths);
  const paths = [...new Set(short)];
  if (paths.length === 0) return '';
  const more = paths.length > 3 ? ` and ${String(paths.length - 3)} more` : '';
  return `; files are missing in ${paths.slice(0, 3).join(', ')}${more}`;
}

function checkWeights({ members }: ClusterView): readonly CheckResult[] {
  const small = smallCachesAmong(members.filter(({ share }) => share > 0));
  return small.map(({ text, remedy }) => hint(CLUSTER, `${text}: it fills first`, remedy));
}

function checkCopies(view: ClusterView, loads: readonly PathLoad[]): readonly CheckResult[] {
  const { repair } = view;
  const results: CheckResult[] = [];
  if (repair.some(({ idle, leftBytes }) => !idle && leftBytes > 0))
    results.push(hint(CLUSTER, 'copies are moving to their new places; reads and loads go on'));
  const missingCount = repair.reduce((sum, { missingSegments }) => sum + missingSegments, 0);
  if (missingCount > 0) {
    const text = `${String(missingCount)} segments have no copy any more; reads get them from the store, unless they belong to a snapshot${shortPathsText(view, loads)}`;
    results.push(hint(CLUSTER, text));
  }
  const leftOutCount = repair.reduce((sum, { leftOutCopies = 0 }) => sum + leftOutCopies, 0);
  if (leftOutCount > 0) {
    const text = `repair has left out ${String(leftOutCount)} copies for lack of room`;
    results.push(note(CLUSTER, text, 'add a peer, or free data and load the paths again'));
  }
  return results;
}

function checkGuests({ guests = [], ailments = [] }: ClusterView): readonly CheckResult[] {
  const faults = guests.flatMap(({ id, address, fault }) => {
    if (fault === undefined || ailments.some((each) => each.id === id && isDiskAilment(each)))
      return [];
    const remedy = 'fix its disk or its cache settings, and restart it';
    return wrong(GUESTS, `guest ${address} cannot store files: ${fault}`, remedy);
  });
  const small = guests.filter(({ leftOutBytes }) => leftOutBytes > 0);
  const [first] = small;
  const count = `${String(guests.length)} guest${guests.length === 1 ? '' : 's'}`;
  if (!first && faults.length > 0) return faults;
  if (!first)
    return guests.length > 0 ? [ok(GUESTS, `${count}, with room for what selects them`)] : [];
  const example = `${first.address} leaves out ${formatSize(first.leftOutBytes)}`;
  const text = `${String(small.length)} of ${count} ${small.length === 1 ? 'has' : 'have'} no room for all selected files: ${example}`;
  return [
    ...faults,
    note(GUESTS, text, 'give them larger caches, or free the paths that they do not need'),
  ];
}

function checkSnapshots(view: ClusterView): readonly CheckResult[] {
  return (view.snapshotsAtRisk ?? []).map((risk) => {
    const { command, obstacle = REPEAT_ADVICE } = replacementOf(view, risk.root, risk.id);
    const otherwise = command ? `if they are gone for good: ${command}` : obstacle;
    const remedy =
      risk.lostFiles > 0
        ? `start the peers that are down; ${otherwise}`
        : 'peers copy these files by themselves; if this lasts, add a peer or make room in the caches';
    return { ...wrong(SNAPSHOT, riskText(risk), remedy), path: risk.root };
  });
}

/** A new snapshot does not mend a lost one, which then has to go. An id begins with its number. */
function replacementOf(view: ClusterView, root: string, id: string): NextSnapshot {
  const { nextSnapshots = [] } = view;
  const isReplacedBy = ({ path, snapshot, pathState }: SnapshotCondition): boolean =>
    path === root && pathState === 'whole' && parseInt(snapshot, 10) > parseInt(id, 10);
  return snapshotStatesOf(view).some(isReplacedBy)
    ? { command: shell`ringload snapshot remove ${root} ${id}` }
    : (nextSnapshots.find(({ path }) => path === root) ?? {});
}

export function snapshotStatesOf({ keptPaths = [] }: ClusterView): readonly SnapshotCondition[] {
  return keptPaths;
}

function checkSnapshotStates(view: ClusterView): readonly CheckResult[] {
  return snapshotStatesOf(view).flatMap((state) => {
    const { path, pathState, snapshot } = state;
    const text = pathStateText(state);
    if (pathState === 'restoring')
      return { ...note('loads', text, 'wait: it comes back by itself'), path };
    if (pathState !== 'short') return [];
    if (Object.values(NO_ROOM).some((it) => state.reason?.includes(it)))
      return {
        ...wrong('loads', text, `${MORE_ROOM}, or raise the limit; it then comes back`),
        path,
      };
    const { command, obstacle = REPEAT_ADVICE } = replacementOf(view, path, snapshot);
    const remedy = command
      ? `if you cannot undo that, and want the files that the store has now, run: ${command}`
      : `remove the cause; ${obstacle}`;
    return { ...wrong('loads', text, remedy), path };
  });
}

function checkZones({ placement, members }: ClusterView): readonly CheckResult[] {
  const zones = [...groupBy(members, ({ zone }) => (zone === '' ? [] : [zone]))].sort(([a], [b]) =>
    a.localeCompare(b),
  );
  const names = zones.map(([zone]) => zone).join(', ');
  const without = members.filter(({ zone }) => zone === '').map(({ address }) => address);
  const results: CheckResult[] = [];
  if (zones.length > 0 && without.length > 0) {
    const effect = placement === 'zones' ? ', and count as a zone of their own' : '';
    const text = `peers ${without.join(', ')} have no zone${effect}`;
    results.push(hint(ZONES, text, 'give every peer its peer.zone'));
  }
  if (zones.length < 2) return results;
  if (placement !== 'zones') {
    const text = `the zones ${names} have no effect on placement: all copies of a file may lie in one`;
    return [...results, hint(ZONES, text, 'ringload cluster placement zones')];
  }
  const weights = zones.map(([, peers]) => peers.reduce((sum, { weight }) => sum + weight, 0));
  const [least, most] = [Math.min(...weights), Math.max(...weights)];
  if (most <= UNEVEN_FACTOR * least) {
    return [...results, ok(ZONES, `copies are spread over the zones ${names}`)];
  }
  const smallest = zones[weights.indexOf(least)]?.[0] ?? '';
  const text = `the largest zone has ${(most / least).toFixed(1)} times the weight of zone ${smallest}: with a copy for each zone, the caches there fill first`;
  return [...results, hint(ZONES, text, `add peers to zone ${smallest}`)];
}

/** Empty if the clock is right. */
export function checkClock(host: string, offsetMs: number): CheckResult[] {
  const ms = Math.abs(offsetMs);
  if (ms <= CLOCK_NOTE_MS) return [];
  const text = `the clock of ${host} is ${(ms / 1000).toFixed(1)} s ${offsetMs > 0 ? 'ahead' : 'behind'}`;
  const remedy = 'run a time service on every host, such as chrony';
  return [(ms > CLOCK_WRONG_MS ? wrong : note)(CLOCK, text, remedy)];
}

function checkClocks(offsets: ClockOffsets): readonly CheckResult[] {
  const results = [...offsets].flatMap(([address, ms]) => checkClock(`peer ${address}`, ms));
  if (results.length > 0 || offsets.size < 2) return results;
  return [
    ok(CLOCK, `the clocks of the peers differ by less than ${String(CLOCK_NOTE_MS / 1000)} s`),
  ];
}

function checkVersions(members: readonly MemberView[]): readonly CheckResult[] {
  const users = new Map<string, string[]>();
  for (const { version, address } of members) {
    if (version !== undefined) users.set(version, [...(users.get(version) ?? []), address]);
  }
  const [version] = users.keys();
  if (version === undefined) return [];
  if (users.size < 2) return [ok('version', `Ringload ${version}`)];
  const texts = [...users].map(([each, addresses]) => `${each} on ${addresses.join(', ')}`);
  const text = `the versions differ: ${texts.join('; ')}`;
  return [hint('version', text, 'finish the upgrade, see docs/install.md#upgrade')];
}

function checkSettings({ differences = [], members }: ClusterView): readonly CheckResult[] {
  if (members.every(({ reachable }) => reachable === false)) return [];
  if (differences.length === 0) return [ok(CONFIG, 'the peers have the same settings')];
  const addresses = new Map(members.map(({ id, address }) => [id, address]));
  return differences.map(({ setting, values }) => {
    const texts = values.map(({ value, peers }) => {
      const users = peers.map((id) => addresses.get(id) ?? id).join(', ');
      return `${value === '' ? 'none' : value} on ${users}`;
    });
    const [, path] = /^(?:mount|endpoint of) (.*)$/.exec(setting) ?? [];
    const remedy = remedyOfDifference(setting, path);
    const check = note(CONFIG, `${setting} differs: ${texts.join('; ')}`, remedy);
    return path === undefined ? check : { ...check, path };
  });
}

function remedyOfDifference(setting: string, mount: string | undefined): string {
  if (setting === 'access.file') return 'give all peers a copy of the same access file';
  if (mount === undefined) return `give ${setting} one value on all peers`;
  if (setting.startsWith('endpoint of ')) {
    return 'if these are different stores, give the store one endpoint on all peers';
  }
  return kindOf(mount)?.isDirectory
    ? 'give it the same entry in ufs.mounts on all peers'
    : `${shell`ringload mount add ${mount}`}, instead of ufs.mounts on each peer`;
}
