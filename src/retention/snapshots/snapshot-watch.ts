/**
 * The leader's duty to know the state of each snapshot, and to restore from the store what it has lost.
 *
 * A snapshot is counted when a member goes or loses data, and about every ten minutes. If there are many, they
 * take turns in that regular count.
 *
 * Counts wait until all members respond and have finished repair under the present ring. A count could miss
 * data that is still moving, and a member that only restarts still has its data.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import { backoff } from '../../base/clock.ts';
import { errorText, toRingloadError } from '../../base/errors.ts';
import type { JobId, PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import {
  SILENCE,
  UNCOUNTED,
  WHOLE,
  pathStateText,
  unproved,
  type PathCondition,
  type SnapshotCondition,
} from '../../base/model/reports/path-state.ts';
import { StopController, type StopSignal } from '../../base/stop-signal.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import { EMPTY_STATE, type ClusterState } from '../../cluster/state/cluster-state.ts';
import type { Duty, RepairLoop } from '../../repair/repair-loop.ts';
import type { RepairStatus } from '../../repair/repairer.ts';
import { isRepaired, peersOn } from '../../repair/ring-moves.ts';
import { Restorer, type RestorerOptions, type SnapshotLack } from './restorer.ts';
import { SnapshotEntries, type WatchedSnapshot } from './snapshot-entries.ts';

export interface SnapshotWatchOptions extends RestorerOptions {
  readonly state: ReplicatedState;
  readonly self: PeerId;
  readonly leader: () => PeerId | undefined;
  readonly calls: RestorerOptions['calls'] & {
    readonly repairStatus: Pick<Call<null, RepairStatus>, 'askAll'>;
    /** Tells the members that segments which they count as missing may be back. */
    readonly pathRestored: Call<null>;
  };
  readonly loop: RepairLoop;
  readonly logger: Logger;
  /** False: snapshots are only counted. */
  readonly restores: boolean;
}

export interface SnapshotReport {
  /** The states of snapshots. */
  readonly keptPaths?: readonly SnapshotCondition[];
  /** The number of snapshots that it leaves out. None of them has a known fault. */
  readonly unlistedSnapshots?: number;
}

interface Entry {
  snapshot: WatchedSnapshot;
  /** Aborted when the entry is dropped or replaced, which ends its count. */
  readonly stop: StopController;
  finding?: SnapshotLack | undefined;
  /** Why restoring has not helped. */
  failure?: string | undefined;
  failureCount: number;
  dueMs: number;
}

const RETRY_MS = { min: 2000, max: 600_000 };
/**
 * After this many attempts to restore it, a snapshot that still lacks something is `short`, even if no attempt
 * had an error.
 */
const STUCK_COUNT = 4;
/** The states from best to worst. */
const BEST_FIRST = ['whole', 'unproved', 'restoring', 'short'];

export class SnapshotWatch {
  readonly #options: SnapshotWatchOptions;
  readonly #duty: Duty;
  readonly #entries = new SnapshotEntries<Entry>();
  /** The last cluster state that was followed. Undefined unless this peer leads. */
  #seen: ClusterState | undefined;
  #peers: readonly PeerId[] = [];

  constructor(options: SnapshotWatchOptions) {
    this.#options = options;
    this.#duty = options.loop.add({ isRoutine: true, round: (_, signal) => this.#round(signal) });
    options.state.onChange(() => this.#follow());
  }

  close(): void {
    for (const { stop } of this.#entries.all()) stop.abort();
  }

  /** Has all snapshots counted again, because their data may be lost. */
  doubt(): void {
    this.#entries.wakeAll();
    if (this.#entries.size > 0) this.#duty.request();
  }

  /** The known states. It asks no member, and is empty unless this peer leads. */
  report(): SnapshotReport {
    this.#follow();
    const listed = this.#entries.listed(({ finding, failure }) => !!(finding?.lacks ?? failure));
    const unlistedSnapshots = this.#entries.size - listed.length;
    const rankOf = ({ pathState }: PathCondition): number => BEST_FIRST.indexOf(pathState);
    const keptPaths = smallFirst(listed)
      .map((entry) => this.#stateOf(entry))
      .sort((a, b) => rankOf(a) - rankOf(b));
    return {
      ...(keptPaths.length > 0 && { keptPaths }),
      ...(unlistedSnapshots > 0 && { unlistedSnapshots }),
    };
  }

  /** Undefined unless this peer leads, and the job has made a snapshot. */
  conditionOf(jobId: JobId): PathCondition | undefined {
    this.#follow();
    const entry = this.#entries.ofJob(jobId);
    return entry && this.#conditionOf(entry);
  }

  #stateOf(entry: Entry): SnapshotCondition {
    return { path: entry.snapshot.root, snapshot: entry.snapshot.id, ...this.#conditionOf(entry) };
  }

  #conditionOf({ finding, failure }: Entry): PathCondition {
    const { restores, placement } = this.#options;
    if (!finding && !failure) return UNCOUNTED;
    if (!failure && !finding?.lacks)
      return this.#peers.every(placement().isReachable) ? WHOLE : unproved(SILENCE);
    return {
      pathState: restores && !failure ? 'restoring' : 'short',
      reason: [finding?.reason, failure].filter(Boolean).join('; '),
      hasAllBytes: finding?.lacks === 'copies',
    };
  }

  #follow(): void {
    const { state, placement, clock, self, leader } = this.#options;
    const [before, now] = [this.#seen, leader() === self ? state.current : undefined];
    this.#seen = now;
    const parts = ['epoch', 'rules', 'snapshots'] as const;
    if (parts.every((it) => before?.[it] === now?.[it])) return;
    const sets = (now ?? EMPTY_STATE).snapshots;
    const peers = sets.size > 0 ? peersOn(placement()) : [];
    const hasLostPeer = this.#peers.some((peer) => !peers.includes(peer));
    const isSameRing = before?.epoch === now?.epoch;
    this.#peers = peers;
    const entryOf = (snapshot: WatchedSnapshot, known: Entry | undefined): Entry => {
      if (known && (isSameRing || (!hasLostPeer && known.finding && !known.finding.lacks)))
        return Object.assign(known, { snapshot });
      // A new snapshot needs no count, because the verdict of its load has checked it.
      const checked = isSameRing && { finding: {}, dueMs: clock.nowMs() + RETRY_MS.max };
      return { snapshot, stop: new StopController(), failureCount: 0, dueMs: 0, ...checked };
    };
    this.#entries.follow(sets, entryOf, !isSameRing);
    // Another pin or quota may make room, so retry the snapshots that could not be restored.
    if (before?.rules !== now?.rules)
      for (const entry of this.#awake()) if (entry.failure) entry.dueMs = 0;
    if (this.#due().length > 0) this.#duty.request();
  }

  #awake(): Entry[] {
    return this.#entries.awake(this.#options.clock.nowMs());
  }

  #due(): Entry[] {
    const nowMs = this.#options.clock.nowMs();
    return this.#awake().filter(({ dueMs }) => dueMs <= nowMs);
  }

  /** Counts all due snapshots before it restores any, so that each has a state while another is being restored. */
  async #round(signal: StopSignal): Promise<boolean> {
    const { clock, logger, calls, placement } = this.#options;
    this.#follow();
    const due = new Set(smallFirst(this.#due()));
    if (due.size > 0 && !(await isRepaired(calls, placement()))) return false;
    for (const entry of due) entry.dueMs = Infinity;
    for (const step of [this.#count.bind(this), this.#settle.bind(this)]) {
      for (const entry of due) {
        signal.throwIfAborted();
        await step(entry).catch((thrown: unknown) => {
          logger.debug('a snapshot is not in order yet', { reason: errorText(thrown) });
          entry.dueMs = clock.nowMs();
          due.delete(entry);
        });
      }
    }
    const nowMs = clock.nowMs();
    this.#entries.rest((it) => it.dueMs > nowMs && it.failureCount === 0 && !it.finding?.lacks);
    return this.#due().length === 0 && this.#awake().every((it) => it.failureCount === 0);
  }

  async #count(entry: Entry): Promise<void> {
    entry.stop.throwIfAborted();
    const finding = await new Restorer(this.#options, entry.snapshot, entry.stop).count();
    entry.stop.throwIfAborted();
    entry.finding = finding;
  }

  /** Restores what it can, and sets the time of the next count. */
  async #settle(entry: Entry): Promise<void> {
    const { clock, logger, restores } = this.#options;
    const [before, beganMs] = [entry.failure, clock.nowMs()];
    if (restores) {
      entry.failure = await this.#restore(entry).catch((thrown: unknown) => {
        if (!/^(?:ufs_|path_not_mounted)/.test(toRingloadError(thrown).code)) throw thrown;
        return entry.finding?.lacks && `the store fails: ${errorText(thrown)}`;
      });
    }
    if (entry.failure && !before) logger.warn(pathStateText(this.#stateOf(entry)));
    const isOpen = entry.failure ?? entry.finding?.lacks;
    entry.failureCount = isOpen ? entry.failureCount + 1 : 0;
    const pauseMs = isOpen ? backoff(entry.failureCount, RETRY_MS.min, RETRY_MS.max) : RETRY_MS.max;
    // The duration counts only from the second attempt on. The first may have been long because it restored
    // much.
    const restMs = entry.failureCount > 1 ? 2 * (clock.nowMs() - beganMs) : 0;
    // Keep an earlier time that `doubt` may have set meanwhile.
    entry.dueMs = Math.min(entry.dueMs, clock.nowMs() + Math.max(pauseMs, restMs));
  }

  /** Resolves with the reason if the snapshot stays `short`. */
  async #restore(entry: Entry): Promise<string | undefined> {
    const { logger, calls, placement } = this.#options;
    const { snapshot, stop, finding, failureCount } = entry;
    if (!finding?.lacks) return undefined;
    if (failureCount === 0)
      logger.info('restoring a snapshot', { path: snapshot.root, reason: finding.reason });
    const failure = await new Restorer(this.#options, snapshot, stop).restore(finding);
    await this.#count(entry);
    const lacks = entry.finding?.lacks;
    if (failureCount === 0 || !lacks) void calls.pathRestored.askAll(placement().members, null);
    const stuck = failureCount >= STUCK_COUNT ? 'restoring makes no progress' : undefined;
    return lacks && (failure ?? stuck);
  }
}

/** Sorts by the number of files, so that one large snapshot cannot delay all others. */
function smallFirst(entries: Entry[]): Entry[] {
  return entries.sort((a, b) => a.snapshot.fileCount - b.snapshot.fileCount);
}
