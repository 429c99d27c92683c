/** Builds the status of a job from its record and, on the leader, from its live run. */
import { memberAwaitedBy } from '../../../../cluster/state/planned-restarts.ts';
import { cited, shell } from '../../../../base/text/shell.ts';
import { fromWireError, type WireError } from '../../../../base/errors.ts';
import type { PeerId, Term } from '../../../../base/ids.ts';
import type { ClusterState } from '../../../../cluster/state/cluster-state.ts';
import {
  isActiveState,
  type JobRecord,
  type PeerTally,
  type GuestTally,
} from '../../../../cluster/state/records/job-record.ts';
import { isPresent, isReplaced, isSuspected } from '../../../../cluster/state/records/member.ts';
import { importOf } from '../../../../cluster/state/snapshots/snapshot-record.ts';
import { resolveSnapshot } from '../../../../cluster/state/snapshots/snapshot-ids.ts';
import type { Bottlenecks } from './bottleneck-watch.ts';
import { addTally, countersFrom, InventorySum } from './counters.ts';
import type { RunView } from '../run/run-contract.ts';
import type {
  Certificate,
  FailedFile,
  JobCounters,
  JobStatus,
  PeerRow,
} from '../../report/job-status.ts';
import {
  caveatsOf,
  fewerCopyWarnings,
  LACK_OF_ROOM,
  earlyEndWarning,
  FREE_ADVICE,
  hiddenWarnings,
  keptFileWarnings,
  markerWarning,
  noMatchWarning,
  partWarning,
  pausedScheduleWarnings,
  stagedFileWarnings,
  refusalWarning,
  secondCopyWarnings,
  setbackWarning,
  storeWaitWarning,
} from '../../report/warnings.ts';
import { departureWarningsOfJob, keptCountWarnings } from '../../snapshots/snapshot-warnings.ts';
import type { JobSpec } from '../../spec/spec.ts';
import { jobBefore } from '../job-queue.ts';
import { mayHaveLackedRoom } from '../../../../cluster/state/inherited-copies.ts';
import { selectionText } from '../../../../base/model/copies.ts';
import { roomTakerOf } from '../room-turns.ts';
import type { LiveStores } from '../../../../cluster/state/live-stores.ts';

export interface ViewContext {
  readonly state: ClusterState;
  readonly live: LiveStores;
  readonly term: Term;
  readonly leaderId: PeerId | undefined;
  /** Total time of the job's runs. */
  readonly elapsedMs: number;
  /** True when the responding peer could not confirm that its state is current. */
  readonly stale: boolean;
  /** Path of the list of failed files on this peer. */
  readonly failuresSavedTo: string | undefined;
  /** Leaves out failures, incidents and peers: for lists of many jobs. Default false. */
  readonly brief?: boolean;
  /** Place of a waiting job in the queue. */
  readonly queuePlace?: number | undefined;
  /** What is left of a wait that a store has announced to the live run. Default 0. */
  readonly storeWaitMs?: number | undefined;
  /** Why the store refuses the credentials of the live run. */
  readonly refusal?: WireError | undefined;
  /** Why the live run repeats a request to the store. */
  readonly setback?: WireError | undefined;
  /** Of the live run. */
  readonly awaitsMarker?: boolean | undefined;
  /** Of the live run. */
  readonly stalledMs?: number | undefined;
  /** Of the live run. */
  readonly bottlenecks?: Bottlenecks | undefined;
  /** Of the live run. */
  readonly guests?: GuestTally | undefined;
}

/** @param run the live run, on the leader. Without it the figures come from the last checkpoint. */
export function viewJob(job: JobRecord, run: RunView | undefined, context: ViewContext): JobStatus {
  const tallies = run?.tallies ?? recordedTallies(job);
  const counters = withTraffic(run?.counters ?? recordedCounters(job), tallies);
  const { leaderId, brief = false } = context;
  const failures = run?.failures ?? recordedFailures(job);
  // Why not while it runs: a file that matches may still be listed.
  const noMatch =
    job.state === 'SUCCEEDED' ? noMatchWarning(job.spec as JobSpec, counters) : undefined;
  const storeWaitMs = isActiveState(job.state) ? Math.ceil(context.storeWaitMs ?? 0) : 0;
  const refusal = isActiveState(job.state) ? context.refusal : undefined;
  const isLive = run !== undefined && isActiveState(job.state);
  const awaitedMarker = isLive && context.awaitsMarker ? job.spec.when : undefined;
  // A load that stands still has no bottleneck.
  const standsStill = (refusal ?? awaitedMarker ?? context.stalledMs) !== undefined;
  const bottlenecks = isLive && !standsStill ? context.bottlenecks : undefined;
  const bottleneck = storeWaitMs > 0 ? 'store' : bottlenecks?.ofJob;
  const caveats = job.checkpoint?.caveats ?? caveatsOf(job.spec as JobSpec);
  const fit = run?.fit ?? job.checkpoint?.fit;
  const guests = context.guests?.count ? context.guests : job.checkpoint?.guests;
  // The leader does not see how guests get on.
  const stalledMs = isLive && !guests?.awaited ? context.stalledMs : undefined;
  const warnings = [
    partWarning(fit, job.state === 'SUCCEEDED' ? 'cached' : 'to be cached') ?? [],
    storeWaitMs > 0 ? storeWaitWarning(storeWaitMs) : [],
    refusal ? refusalWarning(refusal) : [],
    isLive && !refusal && context.setback ? setbackWarning(context.setback) : [],
    noMatch ?? warningOf(counters, failures) ?? [],
    job.checkpoint?.listWarning ?? [],
    removalWarnings(job, context.state),
    earlyEndWarnings(job),
    turnWarnings(job, context),
    copyWarnings(job),
    guestWarnings(guests),
    fullDiskWarnings(job, context.state),
    hiddenWarnings(job.spec as JobSpec, context.state, context.live),
    departureWarningsOfJob(context.state, job),
    keptCountWarnings(job),
    restartWarnings(context.state, job),
    pausedScheduleWarnings(context.state, job),
    stagedFileWarnings(job),
    awaitedMarker === undefined ? [] : markerWarning(job.spec.path, awaitedMarker),
  ].flat();
  return {
    id: job.id,
    spec: brief ? briefly(job.spec as JobSpec) : (job.spec as JobSpec),
    ...(job.scheduleId !== undefined && { scheduleId: job.scheduleId }),
    ...snapshotOf(job, context.state),
    ...(job.stagedId !== undefined && { stagedId: job.stagedId }),
    state: stateOf(job, run, context),
    ...(context.queuePlace !== undefined && { queuePlace: context.queuePlace }),
    ...(warnings.length > 0 && { warning: warnings.join('; ') }),
    ...(awaitedMarker !== undefined && { awaitedMarker }),
    ...(isLive && context.setback && { storeFails: true }),
    ...(storeWaitMs > 0 && { storeWaitMs }),
    ...(bottleneck && { bottleneck }),
    ...(bottleneck === 'setting' && bottlenecks && { limitingSettings: bottlenecks.settings }),
    ...(stalledMs !== undefined && { stalledMs }),
    ...(caveats.length > 0 && { caveats }),
    ...(job.checkpoint?.newFileCount && { newFileCount: job.checkpoint.newFileCount }),
    ...(job.failure && { failure: job.failure }),
    createdAtMs: job.createdAtMs,
    ...(job.endedAtMs !== undefined && { endedAtMs: job.endedAtMs }),
    elapsedMs: context.elapsedMs,
    counters,
    ...(fit && { fit }),
    listingDone: run?.listingDone ?? job.checkpoint?.listingDone ?? false,
    pass: run?.pass ?? job.checkpoint?.pass ?? 1,
    retryQueueLength: run?.retryQueueLength ?? 0,
    peers: brief ? [] : peerRows(context.state, tallies, run, bottlenecks),
    ...missedPeersOf(run, context.state),
    ...(guests && { guests }),
    ...(counters.loadedBytes > 0 && { amplification: counters.ufsBytes / counters.loadedBytes }),
    trafficIncomplete: isTrafficIncomplete(job, tallies),
    ...(job.digest !== undefined && {
      digest: job.digest,
      certificate: certificateOf(job, context),
    }),
    failedFiles: brief ? [] : failures,
    recentFailedTasks: brief ? [] : (run?.failedTasks ?? []),
    recentRetryingTasks: brief ? [] : (run?.retryingTasks ?? []),
    ...(counters.failedFiles > 0 &&
      context.failuresSavedTo !== undefined && { failedFilesSavedTo: context.failuresSavedTo }),
    term: context.term,
    epoch: context.state.epoch,
    ...(leaderId !== undefined && { leaderId }),
    stale: context.stale,
  };
}

/** The record of a job that has given way keeps the state of its last checkpoint. */
function stateOf(
  { state }: JobRecord,
  run: RunView | undefined,
  { queuePlace }: ViewContext,
): JobStatus['state'] {
  if (!isActiveState(state)) return state;
  return queuePlace === undefined ? (run?.state ?? state) : 'WAITING';
}

function snapshotOf(job: JobRecord, state: ClusterState): Pick<JobStatus, 'snapshotId'> {
  const { path, stage } = job.spec;
  if (job.stagedId !== undefined && !stage) return {};
  const set = state.snapshots.get(path);
  const name = job.stagedId ?? String(job.snapshotNumber);
  const made =
    set?.snapshots.findLast(({ jobId }) => jobId === job.id) ??
    (job.state === 'SUCCEEDED' &&
      (job.spec.from ? importOf(set, job.spec) : resolveSnapshot(set, name)));
  return made ? { snapshotId: made.id } : {};
}

function missedPeersOf(
  run: RunView | undefined,
  { members }: ClusterState,
): Pick<JobStatus, 'missedPeers'> {
  const missed = (run?.missedPeers ?? []).map((peer) => members.get(peer)?.address ?? peer);
  return missed.length === 0 ? {} : { missedPeers: missed.sort() };
}

/** From so many failed files on, it is no accident that nearly all of them do not exist. */
const WARNED_MIN_COUNT = 100;
const WARNED_SHARE = 0.9;

/**
 * Says that a load has not heard from the store; and early that it has a wrong list of paths, because a
 * long list takes hours.
 */
function warningOf(
  { listedFiles, failedFiles, uncomparedFiles }: JobCounters,
  failures: readonly FailedFile[],
): string | undefined {
  if (uncomparedFiles > 0) {
    return `the store did not answer: ${uncomparedFiles} cached files could not be compared with it, and no deleted file was removed: ${FREE_ADVICE}`;
  }
  if (failedFiles < WARNED_MIN_COUNT || failedFiles < WARNED_SHARE * listedFiles) return undefined;
  const missing = failures.filter(({ code }) => code === 'ufs_not_found').length;
  if (missing < WARNED_SHARE * failures.length) return undefined;
  return `nearly all paths do not exist: ${failedFiles} of ${listedFiles}`;
}

function earlyEndWarnings({ state, checkpoint }: JobRecord): string[] {
  if ((state !== 'FAILED' && state !== 'STOPPED') || checkpoint?.cursor === undefined) return [];
  return checkpoint.listingDone || checkpoint.pass > 1 ? [] : [earlyEndWarning(checkpoint.cursor)];
}

function turnWarnings(job: JobRecord, { state }: ViewContext): string[] {
  const taker = roomTakerOf(state, job);
  if (taker)
    return [`the load waits for job ${taker.id}, because the caches have no room for both`];
  const before = jobBefore(state, job);
  return before ? [`the load waits for job ${before.id}, which loads the same`] : [];
}

function copyWarnings(job: JobRecord): string[] {
  const { spec, wantedCount, droppedOn, ownCopies } = job;
  return [
    fewerCopyWarnings(spec, wantedCount),
    mayHaveLackedRoom(job) ? secondCopyWarnings(spec, ownCopies) : [],
    droppedOn
      ? `unlike earlier loads it makes no copies on ${selectionText(droppedOn)}, ${LACK_OF_ROOM}`
      : [],
  ].flat();
}

function guestWarnings(guests: GuestTally | undefined): string[] {
  if (!guests) return [];
  const { incomplete, incompleteCount } = guests;
  const named = incomplete.map(({ address, reason }) => `guest ${address} lacks files: ${reason}`);
  const restCount = incompleteCount - incomplete.length;
  return restCount > 0 ? [...named, `${restCount} more guests lack files`] : named;
}

function fullDiskWarnings({ checkpoint }: JobRecord, { members }: ClusterState): string[] {
  const full = (checkpoint?.fullPeers ?? []).map((peer) => members.get(peer)?.address ?? peer);
  if (full.length === 0) return [];
  return [
    `other peers hold copies for ${full.sort().join(', ')}, whose disk is too full or does not work: see 'ringload doctor'`,
  ];
}

/** Says why files that the store has deleted may still be cached. */
function removalWarnings(
  { spec, failure, checkpoint }: JobRecord,
  { members }: ClusterState,
): string[] {
  if (checkpoint?.kept) {
    const { skippedFiles, removedFiles } = countersFrom(checkpoint.counters);
    // Without files of earlier loads there is no sign that anything was deleted.
    const unreached = skippedFiles + removedFiles > 0 ? checkpoint.kept.unreached : [];
    const late = unreached.map(
      (peer) =>
        `${members.get(peer)?.address ?? peer} was unreachable: if it has deleted files, it removes them when it is back`,
    );
    return [...keptFileWarnings(checkpoint.kept), ...late];
  }
  const hasListingFailed = failure?.code.startsWith('ufs_') === true && !checkpoint?.listingDone;
  // The load of a snapshot that fails changes nothing for readers.
  if (!hasListingFailed || spec.snapshot || (spec as JobSpec).keepDeleted) return [];
  // During an outage the caches are all that readers have.
  if (fromWireError(failure).retryable) return [];
  return [`the listing was empty or incomplete, so no deleted file was removed: ${FREE_ADVICE}`];
}

/** Shortens a long list of paths, because a list of jobs is one response. */
function briefly(spec: JobSpec): JobSpec {
  if (spec.paths === undefined || spec.paths.length <= BRIEF_PATH_COUNT) return spec;
  return { ...spec, paths: spec.paths.slice(0, BRIEF_PATH_COUNT) };
}

const BRIEF_PATH_COUNT = 10;

function certificateOf({ checkpoint }: JobRecord, { state, brief }: ViewContext): Certificate {
  const combined = new InventorySum();
  const peers: Certificate['peers'][number][] = [];
  for (const [id, sum] of Object.entries(checkpoint?.expected ?? {})) {
    const peerId = id as PeerId;
    combined.addAll(new InventorySum(sum));
    const address = state.members.get(peerId)?.address ?? '';
    peers.push({ peerId, address, ...new InventorySum(sum).toJSON() });
  }
  peers.sort((a, b) => (a.address < b.address ? -1 : 1));
  const epoch = checkpoint?.epoch ?? 0;
  return { ...combined.toJSON(), epoch, peers: brief === true ? [] : peers };
}

/** Whether a peer ended before it reported all its work. That part of the traffic is unknown. */
function isTrafficIncomplete(
  { checkpoint, digest }: JobRecord,
  tallies: ReadonlyMap<PeerId, PeerTally>,
): boolean {
  const isGone = (peer: PeerId): boolean => digest !== undefined && !checkpoint?.expected[peer];
  return [...tallies].some(([peer, { previous }]) => previous.ufsBytes > 0 || isGone(peer));
}

function recordedTallies(job: JobRecord): ReadonlyMap<PeerId, PeerTally> {
  return new Map(Object.entries(job.checkpoint?.tallies ?? {}) as [PeerId, PeerTally][]);
}

/**
 * While a later pass counts again, the counters of the previous pass apply. This is also true for a
 * job that was stopped in the meantime.
 */
function recordedCounters({ checkpoint }: JobRecord): JobCounters {
  return countersFrom(checkpoint?.lastPassCounters ?? checkpoint?.counters ?? {});
}

function recordedFailures({ checkpoint }: JobRecord): readonly FailedFile[] {
  const failures = checkpoint?.lastPassCounters ? checkpoint.lastPassFailures : undefined;
  return failures ?? checkpoint?.failures ?? [];
}

function withTraffic(counters: JobCounters, tallies: ReadonlyMap<PeerId, PeerTally>): JobCounters {
  let ufsBytes = 0;
  let copiedBytes = 0;
  for (const { previous, current } of tallies.values()) {
    ufsBytes += previous.ufsBytes + current.ufsBytes;
    copiedBytes += previous.copiedBytes + current.copiedBytes;
  }
  return { ...counters, ufsBytes, copiedBytes };
}

function peerRows(
  state: ClusterState,
  tallies: ReadonlyMap<PeerId, PeerTally>,
  run: RunView | undefined,
  bottlenecks: Bottlenecks | undefined,
): PeerRow[] {
  const rows: PeerRow[] = [];
  for (const [peerId, { previous, current }] of tallies) {
    const sum = addTally(previous, current);
    const bottleneck = bottlenecks?.ofOwner(peerId);
    const absence = absenceOf(peerId, state);
    rows.push({
      peerId,
      address: state.members.get(peerId)?.address ?? '',
      segmentCount: sum.segmentCount,
      storedBytes: sum.storedBytes,
      ufsBytes: sum.ufsBytes,
      copiedBytes: sum.copiedBytes,
      inflightTaskCount: run?.outCountOf(peerId) ?? 0,
      ...(bottleneck && { bottleneck }),
      ...(absence && { absence }),
    });
  }
  return rows.sort((a, b) => (a.address < b.address ? -1 : 1));
}

function restartWarnings(state: ClusterState, job: JobRecord): string[] {
  const member = isActiveState(job.state) ? memberAwaitedBy(state, job) : undefined;
  if (!member) return [];
  const cancel = shell`ringload cluster plan-restart --cancel`;
  return [
    `it waits for the planned restart of ${member.address}, whose share it would copy; ${cited(cancel)} lets it go on`,
  ];
}

function absenceOf(peer: PeerId, { members }: ClusterState): PeerRow['absence'] {
  const member = members.get(peer);
  if (!member || !isPresent(member)) return 'removed';
  if (!isSuspected(member)) return undefined;
  return isReplaced(member, [...members.values()]) ? 'replaced' : 'unreachable';
}
