/**
 * The state that the cluster agrees on: members, ring epoch, jobs, schedules, path rules, frees, mounts.
 *
 * States are immutable: `apply` returns a new one, so a reader may keep the state that it has. Equal
 * states are serialised to equal bytes on every peer.
 */
import type { UserRecord } from './records/user-record.ts';
import type { TimedStores } from '../../stores/timed-versions.ts';
import { RingloadError, toWireError, type ErrorCode } from '../../base/errors.ts';
import { epoch, type ClusterId, type Epoch, type JobId, type PeerId } from '../../base/ids.ts';
import { meantAmong } from '../../base/model/meant-job.ts';
import type { PathRule } from '../../base/model/path-rule.ts';
import type { PlacementKind } from '../../base/model/placement.ts';
import { LOADS_FORMAT, NO_CHANGES, type ChangeLog } from './records/changes.ts';
import { CLUSTER_FORMAT, FIRST_FORMAT, newerFormat } from './cluster-format.ts';
import type { CommandResult } from './commands.ts';
import type { FreeRecord } from './records/frees.ts';
import {
  isMeant,
  isSameLoad,
  isActiveState,
  type JobRef,
  type JobRecord,
} from './records/job-record.ts';
import type { PathRecord } from './records/loaded-paths.ts';
import type { Member } from './records/member.ts';
import type { MountRecord } from './records/mount-record.ts';
import type { NamedJob } from './snapshots/named-jobs.ts';
import type { PinState, SparedPins } from './records/pin-record.ts';
import { NO_RENAMES, type RenameLog } from './records/renames.ts';
import type { ScheduleRecord } from './records/schedule-record.ts';
import type { SnapshotState, SnapshotSet } from './snapshots/snapshot-record.ts';
import type { GuestState } from './records/guests.ts';
import type { LoadMark } from './records/load-marks.ts';
import type { RequestTable } from './records/requests.ts';
import { SnapshotSets } from './snapshots/snapshot-sets.ts';

export interface ClusterState extends SnapshotState, PinState {
  /** The cluster format in use; see `cluster-format.ts`. */
  readonly format: number;
  /** Absent before `cluster.create` is applied. */
  readonly clusterId: ClusterId | undefined;
  /** Raft number of the next member. */
  readonly nextRaftId: number;
  readonly epoch: Epoch;
  /**
   * `new` is `ring` in a cluster that changes to `zones` by itself: see `areZonesDue`. Older versions
   * drop that value, so `apply` must treat it as `ring`.
   */
  readonly placement: PlacementKind | 'new';
  readonly members: ReadonlyMap<PeerId, Member>;
  /** Dead members that were dropped to make room, oldest first. Each may come back. */
  readonly dropped: readonly Pick<Member, 'id' | 'raftId'>[];
  readonly jobs: ReadonlyMap<JobId, JobRecord>;
  /** Absent before `LOADS_FORMAT`: read it with `loadedPathsOf`. */
  readonly loadedPaths?: readonly PathRecord[];
  /** By path; the rule that was changed last is the last one. */
  readonly rules: ReadonlyMap<string, PathRule>;
  /** Number of the newest change that is a free; 0 before the first. */
  readonly lastFree: number;
  /** By number: all frees that some member has not carried out yet, and the newest finished ones. */
  readonly frees: readonly FreeRecord[];
  readonly changes: ChangeLog;
  /** By number. */
  readonly loadMarks: readonly LoadMark[];
  readonly renames: RenameLog;
  readonly requests: readonly RequestTable[];
  /** By path. Mounts of the peers' own configurations are not among them. */
  readonly mounts: ReadonlyMap<string, MountRecord>;
  /** By id. */
  readonly schedules: ReadonlyMap<string, ScheduleRecord>;
  /** Number of the newest job that a schedule has started; 0 before the first. */
  readonly lastRun: number;
  /** Absent until the first guest comes, or the first load for guests. */
  readonly guests?: GuestState;
  /** Absent if the switch to `CHECKS_FORMAT` has found none. */
  readonly sparedPins?: SparedPins;
  /** Absent until a store has kept an ETag for other bytes. */
  readonly timedStores?: TimedStores;
  /** Absent until the first one is made. */
  readonly users?: readonly UserRecord[];
  /** Training jobs. Absent until the first one starts. */
  readonly namedJobs?: readonly NamedJob[];
}

export const EMPTY_STATE: ClusterState = {
  format: FIRST_FORMAT,
  clusterId: undefined,
  nextRaftId: 1,
  epoch: epoch(0),
  placement: 'ring',
  members: new Map(),
  dropped: [],
  jobs: new Map(),
  rules: new Map(),
  lastFree: 0,
  frees: [],
  changes: NO_CHANGES,
  loadMarks: [],
  renames: NO_RENAMES,
  requests: [],
  mounts: new Map(),
  schedules: new Map(),
  lastRun: 0,
  snapshots: SnapshotSets.of(),
  lastSnapshot: 0,
  snapshotSteps: [],
  pins: [],
  claims: [],
};

/** The active job that loads the same; if there is none, the job of it that was created last. */
export function newestJobOf(
  state: ClusterState,
  spec: Parameters<typeof isSameLoad>[1],
): JobRecord | undefined {
  return newestWhere(state, (job) => isSameLoad(job.spec, spec));
}

/** The job that the reference names. A path means an import only if it has no other load. */
export function jobOf(state: ClusterState, ref: JobRef): JobRecord | undefined {
  if ('id' in ref) return state.jobs.get(ref.id);
  const isNamed = ({ spec }: JobRecord): boolean => isMeant(ref, spec);
  const load = 'path' in ref && newestWhere(state, (job) => isNamed(job) && !job.spec.from);
  return load || newestWhere(state, isNamed);
}

function newestWhere(
  state: ClusterState,
  matches: (job: JobRecord) => boolean,
): JobRecord | undefined {
  return meantAmong([...state.jobs.values()].filter(matches), isActiveState);
}

/** Whether the job is one of the last two of a schedule. These take no room in the history of jobs. */
export function isScheduled(
  { schedules }: Pick<ClusterState, 'schedules'>,
  job: JobRecord,
): boolean {
  return job.scheduleId !== undefined && schedules.has(job.scheduleId);
}

export function serializeState(state: ClusterState): string {
  return JSON.stringify({
    format: state.format,
    clusterId: state.clusterId,
    nextRaftId: state.nextRaftId,
    epoch: state.epoch,
    members: [...state.members.values()],
    jobs: [...state.jobs.values()],
    rules: [...state.rules.values()],
    lastFree: state.lastFree,
    frees: state.frees,
    // Absent where there is none: states of the first format have the bytes that its versions write.
    ...(state.placement !== 'ring' && { placement: state.placement }),
    ...(state.dropped.length > 0 && { dropped: state.dropped }),
    ...(state.changes.revision > 0 && { changes: state.changes }),
    ...(state.loadedPaths && { loadedPaths: state.loadedPaths }),
    ...(state.format >= LOADS_FORMAT && { loadMarks: state.loadMarks }),
    ...(state.renames.last > 0 && { renames: state.renames }),
    ...(state.requests.length > 0 && { requests: state.requests }),
    ...(state.mounts.size > 0 && { mounts: [...state.mounts.values()] }),
    ...(state.schedules.size > 0 && { schedules: [...state.schedules.values()] }),
    ...(state.pins.length > 0 && { pins: state.pins }),
    ...(state.claims.length > 0 && { claims: state.claims }),
    ...(state.guests && { guests: state.guests }),
    ...(state.sparedPins && { sparedPins: state.sparedPins }),
    ...(state.timedStores && { timedStores: state.timedStores }),
    ...(state.users && { users: state.users }),
    ...(state.namedJobs && { namedJobs: state.namedJobs }),
    ...(state.lastRun > 0 && { lastRun: state.lastRun }),
    ...(state.lastSnapshot > 0 && {
      lastSnapshot: state.lastSnapshot,
      snapshotSteps: state.snapshotSteps,
      snapshots: state.snapshots.values(),
    }),
  });
}

/** @throws data_dir_foreign when a newer version wrote the state */
export function parseState(serialized: string): ClusterState {
  const raw = JSON.parse(serialized) as {
    format: number;
    clusterId?: ClusterId;
    nextRaftId: number;
    epoch: Epoch;
    placement?: ClusterState['placement'];
    members: Member[];
    dropped?: ClusterState['dropped'];
    jobs: JobRecord[];
    /** Absent in states of versions without rules. */
    rules?: PathRule[];
    /** Absent in states of versions without frees. */
    lastFree?: number;
    frees?: FreeRecord[];
    changes?: ChangeLog;
    loadedPaths?: PathRecord[];
    loadMarks?: LoadMark[];
    renames?: RenameLog;
    requests?: RequestTable[];
    mounts?: MountRecord[];
    schedules?: ScheduleRecord[];
    lastRun?: number;
    guests?: GuestState;
    sparedPins?: SparedPins;
    timedStores?: TimedStores;
    users?: UserRecord[];
    namedJobs?: NamedJob[];
    pins?: PinState['pins'];
    claims?: PinState['claims'];
    snapshots?: SnapshotSet[];
    lastSnapshot?: number;
    snapshotSteps?: ClusterState['snapshotSteps'];
  };
  if (!(raw.format >= FIRST_FORMAT && raw.format <= CLUSTER_FORMAT)) {
    throw newerFormat(raw.format);
  }
  return {
    format: raw.format,
    clusterId: raw.clusterId,
    nextRaftId: raw.nextRaftId,
    epoch: raw.epoch,
    placement: raw.placement ?? 'ring',
    members: new Map(raw.members.map((member) => [member.id, member])),
    dropped: raw.dropped ?? [],
    jobs: new Map(raw.jobs.map((job) => [job.id, job])),
    rules: new Map((raw.rules ?? []).map((rule) => [rule.path, rule])),
    lastFree: raw.lastFree ?? 0,
    frees: raw.frees ?? [],
    changes: raw.changes ?? NO_CHANGES,
    ...(raw.loadedPaths && { loadedPaths: raw.loadedPaths }),
    loadMarks: raw.loadMarks ?? [],
    renames: raw.renames ?? NO_RENAMES,
    requests: raw.requests ?? [],
    mounts: new Map((raw.mounts ?? []).map((mount) => [mount.path, mount])),
    schedules: new Map((raw.schedules ?? []).map((schedule) => [schedule.id, schedule])),
    lastRun: raw.lastRun ?? 0,
    ...(raw.guests && { guests: raw.guests }),
    ...(raw.sparedPins && { sparedPins: raw.sparedPins }),
    ...(raw.timedStores && { timedStores: raw.timedStores }),
    ...(raw.users && { users: raw.users }),
    ...(raw.namedJobs && { namedJobs: raw.namedJobs }),
    pins: raw.pins ?? [],
    claims: raw.claims ?? [],
    snapshots: SnapshotSets.of(raw.snapshots),
    lastSnapshot: raw.lastSnapshot ?? 0,
    snapshotSteps: raw.snapshotSteps ?? [],
  };
}

/** The result of applying a command: the next state, and the response to the proposer. */
export interface Applied {
  readonly state: ClusterState;
  readonly result: CommandResult;
}

export function done(state: ClusterState, value: unknown): Applied {
  return { state, result: { ok: true, value } };
}

export function refuse(state: ClusterState, code: ErrorCode, message: string): Applied {
  return { state, result: { ok: false, error: toWireError(new RingloadError(code, message)) } };
}
