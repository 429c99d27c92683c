/**
 * The cluster format: which log entries and which fields of the cluster state may be used.
 *
 * A peer stops at a log entry that its version does not know, so a new kind of entry may only be
 * used when every member knows it. Each version reads all formats up to its own, `CLUSTER_FORMAT`,
 * and tells the cluster that number with every start. The cluster goes on using its old format until
 * a peer proposes a command that needs a newer one and every member that is not down reads it. From then on the
 * state holds the new format: the cluster refuses members that do not read it.
 *
 * A peer runs only beside its own release and the one before it, so every member counts as reading the
 * format of that release, whatever an earlier start of it announced.
 *
 * Why one number and not a list of features: each member has to read the whole log, so it either
 * reads what the others write or it cannot be a member. A list would allow combinations of features
 * that no test covers.
 *
 * CONTRIBUTING.md tells how to add a command, a state field or a message.
 */
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import { snapshotPlaceOf } from '../../base/model/snapshot-path.ts';
import { FORMAT_2_SETTINGS } from '../../stores/settings.ts';
import { CHANGES_FORMAT, LOADS_FORMAT } from './records/changes.ts';
import type { Command } from './commands.ts';
import { isPresent, type Announcement, type Member } from './records/member.ts';
import type { MountChanges } from './records/mount-record.ts';
import { OWNERS_FORMAT, KEPT_PATHS_FORMAT } from './records/pin-record.ts';
import { LISTED_FORMAT, RENAMES_FORMAT } from './records/renames.ts';
import { GUESTS_FORMAT } from './records/guests.ts';

/** Format of the first release, whose peers do not announce a format. */
export const FIRST_FORMAT = 1;

/** The newest format that this version reads and writes. */
export const CLUSTER_FORMAT = 12;

/** The oldest release that runs in one cluster with this version, and the newest format that it reads. */
export const PREVIOUS_RELEASE = { version: '0.8.0', format: 11 } as const;

/** The first format with labels of members, and with copies on selected peers. */
export const COPIES_FORMAT = 5;

/** The first format in which passes and snapshots share the records of unchanged files. */
export const SHARED_RECORDS_FORMAT = 9;
const RELATED_JOBS_FORMAT = 9;
const REPEATS_FORMAT = 9;
/** The first format with the setting `protectHidden`. A peer that does not know it would leave the store out. */
const HIDDEN_FORMAT = 10;
/** The first format in which the cluster knows how a data set was published, and loads only what is missing. */
export const DATA_SETS_FORMAT = 10;
/** The first format with `writes=live`. A peer that does not know it would leave the store out. */
const LIVE_FORMAT = 11;
/** The first format in which the hosts of a training job share a hold, and its start makes a snapshot after a removal and spares cached files. */
const JOB_STARTS_FORMAT = 11;

/** The first format with tags of snapshots, and in which a pin of a versioned path keeps its snapshot. */
export const TAGS_FORMAT = 11;

/** The first format with loads from lock files, and with the setting `oldVersions`. */
const IMPORTS_FORMAT = 11;

/** Whether passes and snapshots share the records of unchanged files, and members tell of their losses. */
export function sharesRecords({ format }: Pick<State, 'format'>): boolean {
  return format >= SHARED_RECORDS_FORMAT;
}

/** Whether jobs have follow-ups, inherit copies, and take turns for room. */
export function relatesJobs({ format }: Pick<State, 'format'>): boolean {
  return format >= RELATED_JOBS_FORMAT;
}

/** Whether the line of a snapshot's predecessors leaves out those with the same files. */
export function skipsRepeats({ format }: Pick<State, 'format'>): boolean {
  return format >= REPEATS_FORMAT;
}

/** Whether snapshots store their settings and keep their ids, and an active job takes options of later requests. */
export function knowsDataSets({ format }: Pick<State, 'format'>): boolean {
  return format >= DATA_SETS_FORMAT;
}

/** The format in which a kind of command was added; kinds that are not listed are in the first one. */
const FORMAT_OF_KIND: Partial<Record<Command['kind'], number>> = {
  'cluster.useFormat': 2,
  'rule.keep': 2,
  'mount.remove': 2,
  'schedule.set': 4,
  'schedule.run': 4,
  'schedule.remove': 4,
  'changes.add': CHANGES_FORMAT,
  'changes.removed': CHANGES_FORMAT,
  'cache.free': CHANGES_FORMAT,
  'rename.begin': RENAMES_FORMAT,
  'rename.claim': RENAMES_FORMAT,
  'rename.end': RENAMES_FORMAT,
  'cluster.place': 5,
  'member.prune': 5,
  'member.drop': 7,
  'member.slow': LOADS_FORMAT,
  'guests.expect': GUESTS_FORMAT,
  'guests.forget': GUESTS_FORMAT,
  'job.claim': OWNERS_FORMAT,
  'job.missed': LOADS_FORMAT,
  'job.pass': LOADS_FORMAT,
  'job.yield': RELATED_JOBS_FORMAT,
  'paths.count': DATA_SETS_FORMAT,
  'pin.end': OWNERS_FORMAT,
  'pin.measure': OWNERS_FORMAT,
  'snapshot.announce': CHANGES_FORMAT,
  'snapshot.withdraw': 6,
  'snapshot.rollback': 6,
  'snapshot.remove': 6,
  'snapshot.hold': 6,
  'snapshot.release': 6,
  'snapshot.tag': TAGS_FORMAT,
  'snapshot.untag': TAGS_FORMAT,
};

/** The format that the cluster has to use before the command may be written to the log. */
export function formatNeededBy(command: Command): number {
  if (command.kind === 'mount.add') return formatOfMount(command.mount.path, command.mount);
  if (command.kind === 'mount.set') return formatOfMount(command.path, command.changes);
  if (command.kind === 'snapshot.hold' && command.job) return JOB_STARTS_FORMAT;
  if (command.kind === 'snapshot.release' && command.start !== undefined) return JOB_STARTS_FORMAT;
  if (command.kind === 'job.submit' && command.spec.from) return IMPORTS_FORMAT;
  if (command.kind === 'job.submit' && command.spec.sparesCached) return JOB_STARTS_FORMAT;
  if (command.kind === 'job.submit' && command.ifMissing)
    return command.ifMissing.followsRemoval ? JOB_STARTS_FORMAT : DATA_SETS_FORMAT;
  if (command.kind === 'rule.keep' && command.owner !== undefined) return KEPT_PATHS_FORMAT;
  if (ignoresNew(command)) return DATA_SETS_FORMAT;
  if (command.limits ?? ownsPins(command)) return OWNERS_FORMAT;
  if (makesSnapshots(command) || loadsPart(command)) return 6;
  if (selectsPeers(command)) return COPIES_FORMAT;
  if (command.kind === 'cache.freed' && command.others) return 5;
  return FORMAT_OF_KIND[command.kind] ?? FIRST_FORMAT;
}

/**
 * The formats that serve the command, best first. The cluster switches to the best one that every
 * running peer reads. Otherwise the command is applied as the previous release applies it.
 */
export function formatsWantedBy(command: Command): readonly number[] {
  const { kind, request } = command;
  if (command.kind === 'rename.begin' && command.listed) return [LISTED_FORMAT];
  if (pinsSnapshot(command)) return [TAGS_FORMAT, LOADS_FORMAT];
  if (STARTS_OF_LOADS.includes(kind))
    return [DATA_SETS_FORMAT, SHARED_RECORDS_FORMAT, LOADS_FORMAT];
  return request ? [LOADS_FORMAT] : [];
}

const STARTS_OF_LOADS: readonly Command['kind'][] = [
  'job.submit',
  'job.retry',
  'schedule.set',
  'schedule.run',
];

function pinsSnapshot(command: Command): boolean {
  if (command.kind === 'rule.set')
    return command.changes.pinned === true && snapshotPlaceOf(command.path) !== undefined;
  const isPin = command.kind === 'rule.keep' && command.untilMs !== null;
  return isPin && snapshotPlaceOf(command.path) !== undefined;
}

function ownsPins(command: Command): boolean {
  if (command.kind === 'rule.set') return command.owner !== undefined;
  return command.kind === 'job.submit' && command.keepUntilMs !== undefined;
}

function makesSnapshots(command: Command): boolean {
  if (command.kind === 'schedule.set') return command.settings.spec.snapshot === true;
  return command.kind === 'job.submit' && command.spec.snapshot === true;
}

function ignoresNew(command: Command): boolean {
  if (command.kind === 'schedule.set') return command.settings.spec.ignoreNew === true;
  return command.kind === 'job.submit' && command.spec.ignoreNew === true;
}

function loadsPart(command: Command): boolean {
  if (command.kind === 'schedule.set') return command.settings.spec.fit !== undefined;
  return command.kind === 'job.submit' && command.spec.fit !== undefined;
}

function selectsPeers(command: Command): boolean {
  if (command.kind === 'member.announce') return command.member.labels !== undefined;
  if (command.kind === 'schedule.set') return command.settings.spec.on !== undefined;
  return command.kind === 'job.submit' && command.spec.on !== undefined;
}

const FORMAT_2_PATH = /^(?:s3|hf):\/\/[^/]/;
const FORMAT_2_ENDPOINT = /^https?:\/\/[^/]+\/?$/;

/**
 * Peers of format 2 drop other settings from their state, and with another path in it they take up no
 * mount at all. From format 3 on a peer stores any mount, and leaves out only those it cannot use.
 */
function formatOfMount(path: string, { path: _path, ...settings }: MountChanges): number {
  if (settings['writes'] === 'live') return LIVE_FORMAT;
  if (typeof settings['oldVersions'] === 'string') return IMPORTS_FORMAT;
  if (typeof settings['protectHidden'] === 'boolean') return HIDDEN_FORMAT;
  const isKnown = ([name, value]: [string, unknown]): boolean =>
    name === 'endpoint' && typeof value === 'string'
      ? FORMAT_2_ENDPOINT.test(value)
      : value === null || FORMAT_2_SETTINGS.includes(name);
  return FORMAT_2_PATH.test(path) && Object.entries(settings).every(isKnown) ? 2 : 3;
}

/** The error of a peer that meets a format which it does not read. */
export function newerFormat(format: number): RingloadError {
  const message = `read the cluster state: the cluster uses format ${String(format)}, this version of Ringload reads up to ${String(CLUSTER_FORMAT)}; install the version that the other peers run`;
  return new RingloadError('data_dir_foreign', message);
}

/** The part of the cluster state that this module looks at. */
interface State {
  readonly format: number;
  readonly members: ReadonlyMap<PeerId, Member>;
}

type Announcing = Pick<Announcement, 'generation' | 'reads'>;

/** The newest format that this start of the peer reads. The first release announces none. */
export function announcedFormat({ generation, reads }: Announcing): number | undefined {
  // Why the generation is compared: a peer of the first release keeps this field of a member from a
  // snapshot, even after the member was started again with an older version.
  return reads?.generation === generation ? reads.format : undefined;
}

/** Whether the start of the peer that made the announcement reads that format. */
export function readsFormat(peer: Announcing, format: number): boolean {
  return (announcedFormat(peer) ?? FIRST_FORMAT) >= format;
}

/** Members that do not read the format, also those that are down. */
export function membersWithout(state: State, format: number): Member[] {
  if (format <= Math.max(state.format, PREVIOUS_RELEASE.format)) return [];
  return [...state.members.values()].filter(
    (each) => isPresent(each) && !readsFormat(each, format),
  );
}

/** Members that keep the cluster from using the format. One that is down has to be upgraded to come back. */
export function membersHolding(state: State, format: number): Member[] {
  return membersWithout(state, format).filter((each) => each.state !== 'down');
}

/** The start generation of each member: it changes whenever a member may have another version. */
export function startsOf({ members }: State): [PeerId, number][] {
  return [...members.values()].filter(isPresent).map(({ id, generation }) => [id, generation]);
}
