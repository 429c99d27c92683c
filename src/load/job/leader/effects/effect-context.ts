/** What a driver is given, and what it shares with the modules that perform the effects of its run. */
import type { Clock } from '../../../../base/clock.ts';
import { RingloadError, toWireError, type WireError } from '../../../../base/errors.ts';
import type { PeerId } from '../../../../base/ids.ts';
import type { Logger } from '../../../../base/logger.ts';
import type { Random } from '../../../../base/random.ts';
import type { JobId } from '../../../../base/ids.ts';
import type { Command, CommandOf } from '../../../../cluster/state/commands.ts';
import type { SharedBytes } from '../../../../cluster/state/snapshots/snapshot-set.ts';
import type { UnderStores } from '../../../../stores/under-store.ts';
import type { Placement } from '../../../../base/model/placement.ts';
import type {
  FreezeRequest,
  LackingReply,
  LackingRequest,
  MoveReply,
  MoveRequest,
  OwnerTransport,
  RoomRivals,
} from '../../protocol.ts';
import type { FailedFile } from '../../report/job-status.ts';
import type { Rooms } from '../../room/rooms.ts';
import type { TaskSignals } from '../../task-signals.ts';
import type { Attempts } from '../attempts.ts';
import type { Caches } from '../deleted-files.ts';
import type { ListingKeeper, EarlyPage, JobLister } from '../job-lister.ts';
import type { JobRun } from '../run/job-run.ts';
import type { RunStart } from '../run/run-contract.ts';
import type { RunEffect, RunEvent } from '../run/run-events.ts';
import type { DifferencesOptions } from '../unchanged/differences.ts';
import type { AwaitGuests, GuestWait } from './guest-wait.ts';
import type { PassNumbers } from './pass-numbers.ts';
import type { PassNumber } from '../../../../versions/loads/pass-number.ts';
import type { KeptPages } from '../checked-listing.ts';
import type { RangeMemory } from '../../../../versions/ranges/range-memory.ts';
import type { ListedSplits } from '../../listing/listed-splits.ts';
import type { Listed } from '../../snapshots/settled-listing.ts';
import type { LearnedRangesOptions } from '../unchanged/learned-ranges.ts';
import type { LockFiles } from '../../snapshots/lock-files.ts';

/** Stores all failed files of a job. The run only appends to it and never reads it. */
export interface FailureSink {
  append(failure: FailedFile): void;
}

export interface DriverOptions {
  readonly start: RunStart;
  /** Number of the newest change of files before this driver asks the store anything. Default 0. */
  readonly afterChange?: number;
  /** Commits the number of a pass that begins. Undefined: the pass has no number. */
  readonly takeNumber: () => Promise<PassNumber> | undefined;
  /** Resolves when every current peer knows that these members have missed the pass. */
  readonly markMissed: (paths: readonly string[], missed: readonly PeerId[]) => Promise<void>;
  readonly stores: UnderStores;
  readonly owners: OwnerTransport & {
    readonly move: (to: PeerId, request: MoveRequest) => Promise<MoveReply>;
    readonly freeze: (to: PeerId, request: FreezeRequest) => Promise<unknown>;
    readonly lacking: (to: PeerId, request: LackingRequest) => Promise<LackingReply>;
    readonly expectRanges: LearnedRangesOptions['expectRanges'];
  };
  readonly ranges: RangeMemory;
  readonly splits: ListedSplits;
  readonly keeper: ListingKeeper;
  /** The current snapshot, unless a file at the path has changed after this number. Absent: there is none. */
  readonly unchangedSince?: (number: number) => Listed | undefined;
  /** @throws stale_term or not_leader when this driver may not change the job any more. */
  readonly commit: (command: Command) => Promise<void>;
  readonly failures: FailureSink;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly lockFiles: Pick<LockFiles, 'entries'>;
  /** Undefined: every file gets tasks. */
  readonly compare: DifferencesOptions['compare'] | undefined;
  readonly keepsCopies?: true | undefined;
  /** Its passes do not wait for comparisons. Default false. */
  readonly isFirstLoad?: boolean;
  /** What the first pass need not list, once it has its number. */
  readonly checked?: () => KeptPages | undefined;
  /** The same for its first request. */
  readonly earlyPage?: () => EarlyPage | undefined;
  /** Where files that the store has deleted are removed. */
  readonly caches: Caches;
  /** Whether the caches have a file at or below the path. */
  readonly isCached: (path: string) => Promise<boolean>;
  /** Whether a current snapshot has the file. */
  readonly isPublished: (path: string) => Promise<boolean>;
  /** The number of the newest change. */
  readonly lastChange: () => number;
  readonly rooms: Rooms;
  /** Gives what makes the claim for a page, if the job has to claim what it keeps. */
  readonly claim: () => Claim | undefined;
  /** Why the job may not publish these files. Undefined: it may. */
  readonly whyWithheld: (found: Listed) => WireError | undefined;
  /** Measures what the snapshot of a pass shares with the others of its directory. @param bytes with all copies */
  readonly sharesOf: (jobId: JobId, pass: number, bytes: number) => Promise<SharedBytes>;
  /** Takes note of the selected guests. Undefined: the cluster has never had a guest. */
  readonly guests: (spec: RunStart['spec']) => AwaitGuests | undefined;
  readonly contend?: (rivals: RoomRivals) => Promise<void>;
  /** Called when peers that are not the owners hold copies, which repair has to move later. */
  readonly onDisplaced: () => void;
  /** Called when the driver stops without a verdict: it was deposed, or its own state is broken. */
  readonly onGiveUp: (error: RingloadError) => void;
}

/** It is given the bytes of one copy. */
export type Claim = (listedBytes: number, fetchedBytes: number) => CommandOf<'job.claim'>;

export interface EffectContext {
  readonly options: DriverOptions;
  readonly run: Pick<JobRun, 'pass' | 'passRef' | 'fit' | 'counters' | 'listedBytes' | 'placement'>;
  readonly numbers: Pick<PassNumbers, 'current'>;
  readonly lister: JobLister;
  readonly attempts: Attempts;
  guests: GuestWait | undefined;
  /** They are aborted when the driver stops. */
  readonly signals: TaskSignals;
  readonly placement: () => Placement;
  /** Passes the result of an effect to the run. */
  readonly dispatch: (event: RunEvent) => void;
  /** Stops the driver without a verdict. */
  readonly giveUp: (thrown: unknown) => void;
}

export type EffectOf<Kind extends RunEffect['kind']> = Extract<RunEffect, { kind: Kind }>;

/** Tells the run that the store has failed for good. @throws any other error: it is an internal fault */
export function listFailed({ dispatch }: EffectContext, thrown: unknown): void {
  if (!(thrown instanceof RingloadError)) throw thrown;
  dispatch({ kind: 'list-failed', error: toWireError(thrown) });
}
