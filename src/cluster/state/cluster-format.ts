/**
 * The cluster format: which log entries and which fields of the cluster state may be used.
 *
 * A peer stops at a log entry that its version does not know, so a new kind of entry may only be
 * used when every member knows it. Each version reads all formats up to its own, `CLUSTER_FORMAT`,
 * and tells the cluster that number with every start. The cluster goes on using its old format until
 * a peer proposes a command that needs a newer one and every member that is not down reads it, or until all members
 * and guests read it (`coordination/format-switch.ts`). From then on the
 * state holds the new format: the cluster refuses members that do not read it.
 *
 * A peer runs only beside its own release and the one before it, so every member counts as reading the
 * format of that release, whatever an earlier start of it announced. Every command needs at least that format:
 * a new cluster begins in it, and an older one is raised to it. `apply` keeps the earlier formats for stored logs.
 *
 * Why one number and not a list of features: each member has to read the whole log, so it either
 * reads what the others write or it cannot be a member. A list would allow combinations of features
 * that no test covers.
 *
 * CONTRIBUTING.md tells how to add a command, a state field or a message.
 */
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import { hasAge } from '../../base/model/load-filters.ts';
import type { Command } from './commands.ts';
import { isPresent, type Announcement, type Member } from './records/member.ts';

/** Format of the first release, whose peers do not announce a format. */
export const FIRST_FORMAT = 1;

/** The newest format that this version reads and writes. */
export const CLUSTER_FORMAT = 13;

/** The oldest release that runs in one cluster with this version, and the newest format that it reads. */
export const PREVIOUS_RELEASE = { version: '0.9.0', format: 12 } as const;

/** The first format with labels of members, and with copies on selected peers. */
export const COPIES_FORMAT = 5;

/** The first format in which passes and snapshots share the records of unchanged files. */
export const SHARED_RECORDS_FORMAT = 9;
const RELATED_JOBS_FORMAT = 9;
const REPEATS_FORMAT = 9;
/** The first format in which the cluster knows how a data set was published, and loads only what is missing. */
export const DATA_SETS_FORMAT = 10;

/** The first format with tags of snapshots, and in which a pin of a versioned path keeps its snapshot. */
export const TAGS_FORMAT = 11;

/** The first format in which only its owner publishes a directory, and bytes that snapshots share count once. */
export const TEAMS_FORMAT = 12;

/** The first format in which ordinary paths follow their stores. */
export const CHECKS_FORMAT = 12;

/** From this format on, a failed job says whether it exceeds the capacity of the caches. */
export const CAPACITY_FORMAT = 12;

/** The first format in which a rollback stays, an age stays an age, and the newest starts decide a job's success. */
export const DECISIONS_FORMAT = 13;

/** The first format in which a version can have the time of its file. */
export const TIMED_FORMAT = 13;

/** The first format with staged snapshots, and with tags that move and have places. */
const STAGES_FORMAT = 13;

/** The first format in which members announce the directory of their own models. */
export const OWN_MODELS_FORMAT = 13;

/** The first format with planned restarts. */
const RESTARTS_FORMAT = 13;

/** The first format with users. */
const USERS_FORMAT = 13;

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

/** The kinds of commands that the previous release does not know. */
const FORMAT_OF_KIND: Partial<Record<Command['kind'], number>> = {
  'member.plan': RESTARTS_FORMAT,
  'user.add': USERS_FORMAT,
  'user.set': USERS_FORMAT,
  'user.revoke': USERS_FORMAT,
  'user.seal': USERS_FORMAT,
  'mount.time': TIMED_FORMAT,
  'snapshot.promote': STAGES_FORMAT,
};

/** The format that the cluster has to use before the command may be written to the log. */
export function formatNeededBy(command: Command): number {
  if (command.kind === 'job.submit' && command.spec.republish !== undefined)
    return DECISIONS_FORMAT;
  if (command.kind === 'schedule.set' && hasAge(command.settings.spec)) return DECISIONS_FORMAT;
  if (command.kind === 'namedJob.report' && command.hasRun) return DECISIONS_FORMAT;
  if (command.kind === 'job.submit' && command.spec.tag !== undefined) return STAGES_FORMAT;
  if (command.kind === 'snapshot.tag' && (command.move ?? command.on)) return STAGES_FORMAT;
  return FORMAT_OF_KIND[command.kind] ?? PREVIOUS_RELEASE.format;
}

/**
 * The formats that serve the command, best first. The cluster switches to the best one that every
 * running peer reads. Otherwise the command is applied as the previous release applies it.
 */
export function formatsWantedBy(command: Command): readonly number[] {
  const storesAge = command.kind === 'job.submit' && command.spec.snapshot && hasAge(command.spec);
  return storesAge || command.kind === 'snapshot.rollback' ? [DECISIONS_FORMAT] : [];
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
