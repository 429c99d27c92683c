/**
 * The leader's duty to know the state of each loaded path, and to restore the kept ones from the store.
 *
 * A kept path is counted when a member goes or loses data, when it is pinned, and about every ten minutes. If
 * there are many snapshots, they take turns in that regular count. Any other path may be evicted at any time,
 * so it is counted only when a member goes, and when somebody asks.
 *
 * Counts wait until all members respond and have finished repair under the present ring. A count could miss
 * data that is still moving, and a member that only restarts still has its data.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import { within, backoff } from '../../base/clock.ts';
import { errorText, toRingloadError } from '../../base/errors.ts';
import type { JobId, PeerId } from '../../base/ids.ts';
import type { LostFiles } from '../../base/model/lost-files.ts';
import {
  type KeptPath,
  NO_ROOM,
  type LoadCondition,
  type PathCondition,
  unproved,
  pathStateText,
} from '../../base/model/path-state.ts';
import { StopController, type StopSignal } from '../../base/stop-signal.ts';
import { EMPTY_STATE, type ClusterState } from '../../cluster/state/cluster-state.ts';
import { repeatCommandOf } from '../../cluster/state/load-command.ts';
import { overlap, missedBy } from '../../cluster/state/records/holdings.ts';
import { isProved, loadedPathsOf } from '../../cluster/state/records/loaded-paths.ts';
import {
  ONLY_OWN_FILES,
  PathCare,
  type PathLack,
  silence,
  findingOfUnfinished,
} from './path-care.ts';
import {
  type WatchedPath,
  watchedLoadsOf,
  mainLoadsAmong,
  pathWith,
  exceedsLimits,
  isBehindSnapshots,
} from './watched-paths.ts';
import { Recounts, type RecountsOptions } from './recounts.ts';
import type { Duty } from '../../repair/repair-loop.ts';
import { peersOn } from '../../repair/ring-moves.ts';
import { isOnRing } from '../../cluster/state/records/member.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import { SnapshotEntries } from './snapshot-entries.ts';

export interface PathWatchOptions extends RecountsOptions {
  readonly state: ReplicatedState;
  readonly self: PeerId;
  readonly leader: () => PeerId | undefined;
  readonly calls: RecountsOptions['calls'] & {
    /** Tells the members that segments which they count as missing may be back. */
    readonly pathRestored: Call<null>;
  };
  /** False: kept paths are only counted. */
  readonly restores: boolean;
}

export interface PathReport {
  readonly keptPaths?: readonly KeptPath[];
  /** The number of snapshots that `keptPaths` leaves out. None of them has a known fault. */
  readonly unlistedSnapshots?: number;
  readonly losses?: readonly LostFiles[];
  readonly lossesUncounted?: true;
}

interface Entry {
  watched: WatchedPath;
  /** False if another kept load covers this one, and is reported and restored in its place. */
  isMain: boolean;
  /** Aborted when the entry is dropped or replaced, which ends its count. */
  readonly stop: StopController;
  finding?: PathLack | undefined;
  /** Why restoring has not helped. */
  failure?: string | undefined;
  failureCount: number;
  /** For a failed load, whose names nobody counts: the witnesses have brought back all that they know. */
  hasAskedWitnesses?: boolean;
  dueMs: number;
  /** A path that is not kept is counted again for a caller after this time. */
  freshUntilMs: number;
  counting?: Promise<void> | undefined;
}

/** The result of a count stays fresh for this many times as long as the count took. */
const REST_FACTOR = 30;
const RETRY_MS = { min: 2000, max: 600_000 };
/** How long a caller that asks for states waits for their counts. */
const PATIENCE_MS = 1000;
/**
 * After this many attempts to restore it, a path that still lacks something is `short`, even if no attempt
 * had an error.
 */
const STUCK_COUNT = 4;
/** The states from best to worst. A path has the worst state of its loads. */
const BEST_FIRST = ['whole', 'unproved', 'restoring', 'short'];
const UNCOUNTED = unproved('it has not been counted yet');

export class PathWatch {
  readonly #options: PathWatchOptions;
  readonly #duty: Duty;
  readonly #recounts: Recounts;
  /** The entries of plain loads, by their key. */
  #entries = new Map<string, Entry>();
  readonly #snapshots = new SnapshotEntries<Entry>();
  /** The last cluster state that was followed. Undefined unless this peer leads. */
  #seen: ClusterState | undefined;
  #peers: readonly PeerId[] = [];

  constructor(options: PathWatchOptions) {
    this.#options = options;
    this.#duty = options.loop.add({ isRoutine: true, round: (_, signal) => this.#round(signal) });
    this.#recounts = new Recounts(options);
    options.state.onChange(() => this.#follow());
  }

  close(): void {
    for (const { stop } of [...this.#entries.values(), ...this.#snapshots.all()]) stop.abort();
  }

  /** Has these paths counted again, because their data may be lost. @param paths default: all */
  doubt(paths: readonly string[] = ['']): void {
    for (const entry of this.#entries.values())
      if (overlap(entry.watched.paths, paths)) [entry.dueMs, entry.freshUntilMs] = [0, 0];
    this.#snapshots.wakeAround(paths);
    if (this.#entries.size + this.#snapshots.size > 0) this.#duty.request();
  }

  /** The known states of the kept paths. It asks no member, and is empty unless this peer leads. */
  report(): PathReport {
    this.#follow();
    const listed = this.#snapshots.listed(({ finding, failure }) => !!(finding?.lacks ?? failure));
    const unlistedSnapshots = this.#snapshots.size - listed.length;
    const all = smallFirst([...listed, ...this.#entries.values()]);
    const rankOf = ({ pathState }: KeptPath): number => BEST_FIRST.indexOf(pathState);
    const ofLoads = all
      .filter(isKept)
      .map((entry) => this.#keptPathOf(entry))
      .sort((a, b) => rankOf(a) - rankOf(b));
    const keptPaths = [...new Map(ofLoads.map((it) => [it.snapshot ?? it.path, it])).values()];
    const open = all.filter((entry) => this.#mayHaveLost(entry));
    return {
      ...(keptPaths.length > 0 && { keptPaths }),
      ...(unlistedSnapshots > 0 && { unlistedSnapshots }),
      losses: open.flatMap(({ finding }) => finding?.loss ?? []),
      ...(open.some(({ finding }) => !finding) && { lossesUncounted: true }),
    };
  }

  /**
   * The states of successful loads and of snapshots, by job. A count that takes too long is reported as
   * `unproved`, and goes on for the next caller.
   */
  async conditionsOf(jobIds: readonly JobId[]): Promise<LoadCondition[]> {
    const { clock } = this.#options;
    this.#follow();
    const whole = [...this.#entries.values()].filter(({ watched }) => !watched.isPart);
    const byJob = new Map(whole.map((entry) => [jobOf(entry.watched), entry]));
    const entries = jobIds.map((id) => byJob.get(id) ?? this.#snapshots.ofJob(id));
    const untilMs = clock.nowMs() + PATIENCE_MS;
    const isStale = (it: Entry): boolean => !isKept(it) && it.freshUntilMs <= clock.nowMs();
    const stale = new Set(entries.flatMap((it) => (it && isStale(it) ? it : [])));
    const countAll = async (): Promise<void> => {
      if (stale.size === 0 || !(await this.#isSettled())) return;
      for (const entry of stale) {
        if (clock.nowMs() >= untilMs) return;
        await (entry.counting ??= this.#count(entry).finally(() => (entry.counting = undefined)));
        stale.delete(entry);
      }
    };
    await within(
      clock,
      PATIENCE_MS,
      countAll().catch(() => undefined),
    );
    return entries.map((it) =>
      it && !stale.has(it)
        ? { ...this.#conditionOf(it), path: pathWith(it.watched, it.finding?.at) }
        : UNCOUNTED,
    );
  }

  #keptPathOf(entry: Entry): KeptPath {
    const { snapshot, load } = entry.watched;
    const path = pathWith(entry.watched, entry.finding?.at);
    const condition = this.#lackOfOthers(entry) ?? this.#conditionOf(entry);
    const isShort = load && condition.pathState === 'short';
    const command = isShort && repeatCommandOf(load);
    return {
      path,
      ...(snapshot && { snapshot: snapshot.id }),
      ...condition,
      ...(command && { command }),
    };
  }

  /**
   * The state of a path that a team with `maxKept` has pinned, if it is `short` of files that another
   * principal has loaded last.
   */
  #lackOfOthers({ watched: { load, paths, isPart }, finding }: Entry): PathCondition | undefined {
    if (!isPart || finding?.lacks || !load.paths.every((it) => paths.includes(it)))
      return undefined;
    const all = [...this.#entries.values()].find((it) => it.watched.load === load && !isKept(it));
    const condition = all && this.#conditionOf(all);
    if (condition?.pathState !== 'short') return undefined;
    return { ...condition, reason: `${condition.reason ?? ''}; ${ONLY_OWN_FILES}` };
  }

  #conditionOf(entry: Entry): PathCondition {
    const found = this.#foundConditionOf(entry);
    const isHidden =
      found.pathState === 'short' && isBehindSnapshots(this.#options.state.current, entry.watched);
    return isHidden
      ? unproved(`readers get a later snapshot; behind it, ${found.reason ?? ''}`)
      : found;
  }

  #foundConditionOf({ finding, failure, watched }: Entry): PathCondition {
    if (!finding && !failure) return UNCOUNTED;
    const lacks = finding?.lacks;
    const reason = [finding?.reason, failure].filter(Boolean).join('; ');
    const hasAllBytes = lacks === 'copies';
    if (failure || lacks === 'versions') return { pathState: 'short', reason, hasAllBytes };
    if (lacks === 'proof') return unproved(reason);
    if (lacks)
      return { pathState: this.#restores(watched) ? 'restoring' : 'short', reason, hasAllBytes };
    if (!this.#peers.every(this.#options.placement().isReachable))
      return unproved(silence().message);
    return { pathState: 'whole', hasAllBytes: true };
  }

  #restores({ isKept: kept }: WatchedPath): boolean {
    return kept && this.#options.restores;
  }

  #mayHaveLost({ watched: { load, isPart } }: Entry): boolean {
    return (
      !!load && !isPart && isProved(load) && missedBy(load, this.#options.state.current).length > 0
    );
  }

  #follow(): void {
    const { state, placement, clock, self, leader } = this.#options;
    const [before, now] = [this.#seen, leader() === self ? state.current : undefined];
    this.#seen = now;
    this.#recounts.follow(now);
    const parts = ['epoch', 'format', 'rules', 'snapshots'] as const;
    if (parts.every((it) => before?.[it] === now?.[it]) && isSameLoads(before, now)) return;
    const all = now ? watchedLoadsOf(now) : [];
    const sets = (now ?? EMPTY_STATE).snapshots;
    const peers = all.length + sets.size > 0 ? peersOn(placement()) : [];
    const hasLostPeer = this.#peers.some((peer) => !peers.includes(peer));
    const old = this.#entries;
    const knownJobs = new Set([...old.values()].map(({ watched }) => jobOf(watched)));
    const keptLoads = new Set(all.flatMap((it) => (it.isKept && !it.isPart ? it.load : [])));
    const main = new Set(
      mainLoadsAmong(now ? loadedPathsOf(now).filter((it) => keptLoads.has(it)) : []),
    );
    const isSameRing = before?.epoch === now?.epoch && before?.format === now?.format;
    [this.#entries, this.#peers] = [new Map<string, Entry>(), peers];
    const entryOf = (watched: WatchedPath, known: Entry | undefined): Entry => {
      const holds =
        known && (isSameRing || (!hasLostPeer && known.finding && !known.finding.lacks));
      const entry: Entry = holds
        ? known
        : {
            watched,
            isMain: true,
            stop: new StopController(),
            failureCount: 0,
            dueMs: 0,
            freshUntilMs: 0,
          };
      // A load that has just ended needs no count, because its verdict has checked it.
      if (isSameRing && !known && !knownJobs.has(jobOf(watched)))
        Object.assign(entry, {
          finding: watched.load?.state === 'FAILED' ? findingOfUnfinished(watched.load) : {},
          hasAskedWitnesses: true,
          dueMs: clock.nowMs() + RETRY_MS.max,
        });
      if (isOvertaken(entry, watched)) [entry.dueMs, entry.freshUntilMs] = [0, 0];
      entry.watched = watched;
      entry.isMain = !watched.load || !!watched.isPart || main.has(watched.load);
      return entry;
    };
    for (const it of all) this.#entries.set(it.key, entryOf(it, old.get(it.key)));
    this.#snapshots.follow(sets, entryOf, !isSameRing);
    for (const [key, entry] of old) if (this.#entries.get(key) !== entry) entry.stop.abort();
    // A new partial load replaces versions without all their bytes, so other loads of its paths are counted
    // again.
    for (const it of all) if (leavesBytesOut(it) && !knownJobs.has(jobOf(it))) this.doubt(it.paths);
    // A path that was unpinned makes room, so retry the paths that could not be restored.
    if (
      [...old].some(
        ([key, entry]) => isKept(entry) && !this.#entries.has(key) && before?.rules !== now?.rules,
      )
    )
      for (const entry of this.#awake()) if (entry.failure) entry.dueMs = 0;
    if (this.#due().length > 0) this.#duty.request();
  }

  #awake(): Entry[] {
    return [...this.#snapshots.awake(this.#options.clock.nowMs()), ...this.#entries.values()];
  }

  #due(): Entry[] {
    const nowMs = this.#options.clock.nowMs();
    return this.#awake().filter(
      (it) =>
        it.dueMs <= nowMs &&
        (isKept(it) || (this.#mayHaveLost(it) && (!it.finding || it.finding.loss))),
    );
  }

  async #isSettled(): Promise<boolean> {
    const { placement, calls } = this.#options;
    const { responses } = await calls.repairStatus.askAll(this.#peers, null);
    return this.#peers.every((peer) => responses.get(peer)?.epoch === placement().epoch);
  }

  /** Counts all due paths before it restores any, so that each has a state while another is being restored. */
  async #round(signal: StopSignal): Promise<boolean> {
    const { clock, logger } = this.#options;
    this.#follow();
    const due = new Set(smallFirst(this.#due()));
    if (due.size > 0 && !(await this.#isSettled())) return false;
    for (const entry of due) entry.dueMs = Infinity;
    for (const step of [this.#count.bind(this), this.#settle.bind(this)]) {
      for (const entry of due) {
        signal.throwIfAborted();
        await step(entry).catch((thrown: unknown) => {
          logger.debug('a loaded path is not in order yet', { reason: errorText(thrown) });
          entry.dueMs = clock.nowMs();
          due.delete(entry);
        });
      }
    }
    const nowMs = clock.nowMs();
    this.#snapshots.rest((it) => it.dueMs > nowMs && it.failureCount === 0 && !it.finding?.lacks);
    return this.#due().length === 0 && this.#awake().every((it) => it.failureCount === 0);
  }

  async #count(entry: Entry): Promise<void> {
    const { clock, logger } = this.#options;
    const beganMs = clock.nowMs();
    entry.stop.throwIfAborted();
    const finding = await new PathCare(this.#options, entry.watched, entry.stop).count();
    entry.stop.throwIfAborted();
    if (
      finding.loss &&
      !entry.finding?.loss &&
      this.#mayHaveLost(entry) &&
      !this.#restores(entry.watched)
    )
      logger.warn('files were lost with members that are gone: load the path again', {
        ...finding.loss,
      });
    if (finding.isNews && entry.watched.load) this.#recounts.request(entry.watched.load);
    entry.finding = finding;
    entry.freshUntilMs = beganMs + REST_FACTOR * (clock.nowMs() - beganMs);
  }

  /** Restores what it can, and sets the time of the next count. */
  async #settle(entry: Entry): Promise<void> {
    const { clock, logger } = this.#options;
    const [before, beganMs] = [entry.failure, clock.nowMs()];
    if (isKept(entry) && this.#restores(entry.watched)) {
      entry.failure = await this.#restore(entry).catch((thrown: unknown) => {
        if (!/^(?:ufs_|path_not_mounted)/.test(toRingloadError(thrown).code)) throw thrown;
        return entry.finding?.lacks && `the store fails: ${errorText(thrown)}`;
      });
    }
    if (entry.failure && !before) logger.warn(pathStateText(this.#keptPathOf(entry)));
    const isOpen = entry.failure ?? (isKept(entry) ? isLacking(entry) : entry.finding?.loss);
    entry.failureCount = isOpen ? entry.failureCount + 1 : 0;
    const pauseMs = isOpen ? backoff(entry.failureCount, RETRY_MS.min, RETRY_MS.max) : RETRY_MS.max;
    // The duration counts only from the second attempt on. The first may have been long because it restored
    // much.
    const restMs = entry.failureCount > 1 ? 2 * (clock.nowMs() - beganMs) : 0;
    // Keep an earlier time that `doubt` may have set meanwhile.
    entry.dueMs = Math.min(entry.dueMs, clock.nowMs() + Math.max(pauseMs, restMs));
  }

  /** Restores a kept path. Resolves with the reason if it stays `short`. */
  async #restore(entry: Entry): Promise<string | undefined> {
    const { state, logger, calls, proposer, placement } = this.#options;
    const { watched, stop } = entry;
    const { load, path } = watched;
    if (load && isLacking(entry) && exceedsLimits(state.current, path, proposer.limitsOf))
      return NO_ROOM.ofTeam;
    const care = new PathCare(this.#options, watched, stop);
    const isUncounted = load?.state === 'FAILED' && !entry.hasAskedWitnesses;
    let failure: string | undefined;
    if (entry.finding?.lacks === 'names' || entry.finding?.mayLackNames || isUncounted) {
      failure = await care.askWitnesses();
      await this.#count(entry);
      // If several members have gone, one may have been the witness of another, so guess the names.
      const goneCount = [...state.current.members.values()].filter((it) => !isOnRing(it)).length;
      const isUnproved = entry.finding?.mayLackNames && entry.finding.lacks !== 'names';
      if (goneCount > 1 && isUnproved && (await care.guessNames())) await this.#count(entry);
      entry.hasAskedWitnesses = !failure;
    }
    if (entry.finding && isLacking(entry)) {
      if (entry.failureCount === 0)
        logger.info('restoring a kept path', { path, reason: entry.finding.reason });
      failure = await care.restore(entry.finding, failure);
      await this.#count(entry);
      if (entry.failureCount === 0 || !isLacking(entry))
        void calls.pathRestored.askAll(placement().members, null);
    }
    const isStuck = isLacking(entry) && entry.failureCount >= STUCK_COUNT;
    return (
      entry.finding?.lacks && (failure ?? (isStuck ? 'restoring makes no progress' : undefined))
    );
  }
}

function isKept({ watched, isMain }: Entry): boolean {
  return watched.isKept && isMain;
}

/** Sorts by the number of files, so that one large path cannot delay all others. */
function smallFirst(entries: Entry[]): Entry[] {
  const countOf = ({ watched }: Entry): number => (watched.load ?? watched.snapshot).fileCount;
  return entries.sort((a, b) => countOf(a) - countOf(b));
}

function leavesBytesOut({ load }: WatchedPath): boolean {
  return load?.metadataOnly === true || load?.part !== undefined;
}

function isLacking({ finding }: Entry): boolean {
  return ['names', 'bytes', 'copies'].includes(finding?.lacks ?? '');
}

/** Whether the last count is outdated, because a load, a free or a reader may have changed what the path lacks. */
function isOvertaken({ finding, watched }: Entry, { load }: WatchedPath): boolean {
  const [before, now] = [watched.load?.held, load?.held];
  if (before === now) return false;
  if (JSON.stringify(before?.givenUp ?? []) !== JSON.stringify(now?.givenUp ?? [])) return true;
  return finding?.hasDoubts === true || (!!finding?.lacks && before?.changedAt !== now?.changedAt);
}

function jobOf({ load, snapshot }: WatchedPath): JobId {
  return (load ?? snapshot).jobId;
}

function isSameLoads(before: ClusterState | undefined, now: ClusterState | undefined): boolean {
  return (before?.loadedPaths ?? before?.jobs) === (now?.loadedPaths ?? now?.jobs);
}
