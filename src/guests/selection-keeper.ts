/**
 * Keeps the files on a guest that `--on` and `--replicas all` have selected for it, and the snapshots that tags
 * have placed there. A walk begins when the guest starts, and when a load, a free, a snapshot or a tag has changed
 * any of that. What comes first in the walk gets the room:
 *
 * 1. the placed snapshots that are in use, first those to which a tag has moved (`placed-snapshots.ts`)
 * 2. the loads that wait for the guest
 * 3. the selections of the cluster state, the newest first
 * 4. the loads that wait for it and only stage their snapshot, and the snapshots on trial
 * 5. the snapshots that tags have left
 *
 * One loop carries out frees, checks marks, fetches names and copies segments, one after the other. So if a
 * record was requested before a mark or a free arrived, it is in the catalogue by the time that mark or free
 * is dealt with.
 */
import { copiesOf } from '../base/model/copies.ts';
import { StopController, type StopSignal } from '../base/stop-signal.ts';
import type { Call } from '../base/calls/peer-call.ts';
import { backoff, within, type Clock } from '../base/clock.ts';
import { errorFields, RingloadError, toRingloadError } from '../base/errors.ts';
import type { JobId, PeerId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import { formatSize } from '../base/units.ts';
import type { SegmentCache } from '../cache/segment-cache.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { reachOf, selectionOf } from '../cluster/state/records/guests.ts';
import { isActiveState } from '../cluster/state/records/job-record.ts';
import { isOnRing } from '../cluster/state/records/member.ts';
import { carryOutFrees, carryOutMissedFrees, type GuestFreesOptions } from './guest-frees.ts';
import { checkMarks } from './mark-checks.ts';
import type { RingCopies } from './ring-copies.ts';
import { SelectionWalk, type SelectionWalkOptions, type WalkTally } from './selection-walk.ts';
import { touches } from '../cluster/state/records/loaded-paths.ts';
import { spaceOfPass } from '../cluster/state/snapshots/snapshot-record.ts';
import {
  havePlacesChanged,
  placedSnapshotsOf,
  type PlacedSnapshot,
} from '../cluster/state/snapshots/placed-snapshots.ts';
import type { FollowedState, GuestMarks } from '../versions/loads/guest-marks.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';
import type { RecordChecker } from '../versions/checks/record-checker.ts';
import type { RepairedCatalog } from '../versions/checks/repaired-catalog.ts';
import type { KeptNames } from './kept-names.ts';
import {
  scopeOfSnapshot,
  SelectedFiles,
  type Scope,
  type SelectedFilesOptions,
} from './selected-files.ts';
import type { CopyProgress } from './copy-progress.ts';

const RETRY_MIN_MS = 500;
const RETRY_MAX_MS = 300_000;
/** A load is told that copies have failed after this many walks. */
const FILL_ATTEMPT_COUNT = 4;
const FILL_HOLD_MS = 500;
/**
 * A guest that was stalled before a load gets this long before it reports the stall, because it may be able
 * to copy that load's files.
 */
const FILL_TRIAL_MS = 5000;
const OUTDATED = new RingloadError('cancelled', 'the selected files have changed');

type FillState =
  | { readonly state: 'copying' | 'complete' }
  | { readonly state: 'incomplete'; readonly reason: string };

export interface SelectionKeeperOptions extends SelectionWalkOptions, SelectedFilesOptions {
  readonly self: PeerId;
  readonly repaired: RepairedCatalog;
  readonly checker: RecordChecker;
  readonly marks: GuestMarks;
  readonly names: KeptNames;
  readonly progress: CopyProgress;
  readonly cache: SelectionWalkOptions['cache'] &
    GuestFreesOptions['cache'] &
    Pick<SegmentCache, 'hashed'>;
  readonly ring: RingCopies;
  readonly changes: ChangesInForce;
  readonly state: FollowedState & { readonly lastEntry: number };
  readonly fillCall: Pick<
    Call<{ jobId: JobId; run: number; pass: number; index?: number }, FillState>,
    'handle'
  >;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A pass of a load that waits for this guest. */
interface Fill {
  readonly name: string;
  readonly scope: Scope;
  readonly isStaging: boolean;
  readonly beganMs: number;
  readonly ended: Promise<void>;
  readonly end: () => void;
  result: FillState;
  attemptCount: number;
}

export class SelectionKeeper {
  readonly #options: SelectionKeeperOptions;
  readonly #closed = new AbortController();
  readonly #fills = new Map<JobId, Fill>();
  readonly #unfollow: () => void;
  /** Aborts the current or next walk when the selected files have changed. */
  #outdated = new StopController();
  #isWalkDue = true;
  /** The number of failed attempts since the last one that was complete or aborted. */
  #failureCount = 0;
  #wake = (): void => undefined;
  #walk: SelectionWalk | undefined;
  #lastWalk: SelectionWalk | undefined;
  #running: Promise<void> | undefined;

  constructor(options: SelectionKeeperOptions) {
    const { state, marks, fillCall, progress, clock } = options;
    this.#options = options;
    let before = state.current;
    this.#unfollow = state.onChange((next, { isSnapshot }) => {
      this.#follow(before, next, isSnapshot);
      before = next;
    });
    marks.onMark = ({ paths }) => this.#changed([state.current], paths);
    options.repaired.onDue(() => this.#walkAgain());
    fillCall.handle(async ({ jobId, run, pass, index = 0 }) => {
      const fill = state.lastEntry < index ? undefined : this.#fillOf(jobId, run, pass);
      if (!fill) return { state: 'copying' };
      await within(clock, FILL_HOLD_MS, fill.ended);
      const isOverdue = isCopying(fill) && clock.nowMs() - fill.beganMs > FILL_TRIAL_MS;
      const reason = isOverdue ? progress.stall : undefined;
      return reason === undefined ? fill.result : { state: 'incomplete', reason };
    });
  }

  /** Whether a load waits for this guest. */
  get isAwaited(): boolean {
    return [...this.#fills.values()].some(isCopying);
  }

  /** The figures of the last walk, until the current walk has got further than that one. */
  get tally(): Omit<WalkTally, 'missedBytes' | 'refusedBytes'> {
    const [running, last] = [this.#walk?.tally, this.#lastWalk?.tally];
    const isBehind = last && running && running.selectedBytes < last.selectedBytes;
    const {
      selectedBytes = 0,
      keptBytes = 0,
      leftOutBytes = 0,
    } = (isBehind ? last : running) ?? {};
    return { selectedBytes, keptBytes, leftOutBytes };
  }

  /** Whether selected files are still being copied, or are here and wait for the end of their load. */
  get isCopying(): boolean {
    const hasWork =
      this.#isWalkDue ||
      [...this.#fills.values()].some(({ result }) => result.state === 'complete');
    const isStalled = this.#options.progress.stall !== undefined;
    return hasWork && !isStalled && this.#failureCount < FILL_ATTEMPT_COUNT;
  }

  /** What is wrong with the cache, other than its size. */
  get fault(): string | undefined {
    return this.#options.diskFault() ?? this.#lastWalk?.fault;
  }

  /** Whether each selected segment in the cache has a lease. */
  get hasAllLeases(): boolean {
    return !this.#isWalkDue && this.#lastWalk?.hasExpiring === false;
  }

  /** Call it when the cache has got more room. */
  grown(): void {
    if ((this.#walk?.tally.leftOutBytes ?? 0) > 0) this.#walkAgain();
  }

  /** To be called when the cache knows all its segments. */
  start(): void {
    this.#running ??= this.#run();
  }

  /** Ends the pause before the next attempt. Call it when members may be reachable again. */
  retry(): void {
    this.#wake();
  }

  /** Call it when a disk has failed with its segments, or has come back with them. */
  diskChanged(): void {
    this.#options.marks.update({ hasUnknownBytes: true });
    this.#walkAgain();
  }

  async close(): Promise<void> {
    this.#unfollow();
    this.#closed.abort(OUTDATED);
    this.#walkAgain();
    await within(this.#options.clock, FILL_HOLD_MS, this.#running ?? Promise.resolve());
  }

  #fillOf(jobId: JobId, run: number, pass: number): Fill | undefined {
    const name = `${String(run)} ${String(pass)}`;
    const known = this.#fills.get(jobId);
    if (known?.name === name) return known;
    const job = this.#options.state.current.jobs.get(jobId);
    const paths = job && isActiveState(job.state) && selectionOf(job.spec)?.paths;
    if (!paths) return undefined;
    const { promise: ended, resolve: end } = Promise.withResolvers<void>();
    const scope: Scope = {
      paths,
      space: spaceOfPass(job, pass),
      copies: copiesOf(job.spec),
      isOfFill: true,
      ...(job.spec.stage && { isWhole: true }),
    };
    const fill: Fill = {
      name,
      scope,
      isStaging: job.spec.stage === true,
      beganMs: this.#options.clock.nowMs(),
      ended,
      end,
      result: { state: 'copying' },
      attemptCount: 0,
    };
    this.#fills.set(jobId, fill);
    this.#walkAgain();
    return fill;
  }

  #follow(before: ClusterState, next: ClusterState, hasGap: boolean): void {
    const frees = next.lastFree === before.lastFree ? [] : next.frees;
    const added = frees.filter(({ number }) => number > before.lastFree);
    const changed = [...added.map(({ path }) => path), ...changedRoots(before, next)];
    for (const id of this.#fills.keys())
      if (!isActiveState(next.jobs.get(id)?.state ?? 'STOPPED')) this.#fills.delete(id);
    const hasOtherPlaces = havePlacesChanged(before, next, this.#options.labels);
    if (hasGap || hasOtherPlaces || hasMemberReturned(before, next)) this.#walkAgain();
    else if (changed.length > 0) this.#changed([before, next], changed);
    else if (next.members !== before.members) this.retry();
  }

  #changed(states: readonly ClusterState[], roots: readonly string[]): void {
    const { names, labels } = this.#options;
    const own = states.flatMap((state) => [
      ...names.selections(state).flatMap(({ paths }) => paths),
      ...placedSnapshotsOf(state, labels).map(({ root }) => root),
    ]);
    if (own.some((path) => touches(roots, path))) this.#walkAgain();
    else this.#wake();
  }

  #walkAgain(): void {
    this.#isWalkDue = true;
    this.#outdated.abort(OUTDATED);
    this.#wake();
  }

  async #run(): Promise<void> {
    const { clock, logger } = this.#options;
    while (!this.#closed.signal.aborted) {
      const woken = new Promise<void>((resolve) => (this.#wake = resolve));
      const signal = (this.#outdated = new StopController());
      const isWhole = await this.#work(signal).catch((thrown: unknown) => {
        if (!signal.aborted)
          logger.warn('the selected files are not copied yet', errorFields(thrown));
        return false;
      });
      if (isWhole) await woken;
      else await within(clock, backoff(++this.#failureCount, RETRY_MIN_MS, RETRY_MAX_MS), woken);
      // An aborted walk resets the pause too, so that a load that waits does not inherit the pauses of
      // earlier walks.
      if (isWhole || signal.aborted) this.#failureCount = 0;
    }
  }

  /** Makes one attempt. Resolves with false if something is left for another one. */
  async #work(signal: StopSignal): Promise<boolean> {
    const { marks, names, logger } = this.#options;
    await carryOutFrees(this.#options);
    await names.dropRemovedSnapshots();
    const failures = await checkMarks(this.#options);
    const isChecked = failures.length === 0;
    signal.throwIfAborted();
    if (!isChecked)
      logger.info('the files of a load are not checked yet', errorFields(failures[0]));
    if (this.#isWalkDue) {
      const isWhole = await this.#walkAll(signal);
      signal.throwIfAborted();
      this.#isWalkDue = !isWhole || !isChecked;
    }
    if (marks.progress.hasUnknownBytes) {
      const isSure = await carryOutMissedFrees(this.#options, signal);
      signal.throwIfAborted();
      if (isSure) marks.update({ hasUnknownBytes: false });
    }
    return isChecked && !this.#isWalkDue && !marks.progress.hasUnknownBytes;
  }

  async #walkAll(signal: StopSignal): Promise<boolean> {
    const { progress, logger, state, labels } = this.#options;
    const selected = new SelectedFiles(this.#options, signal);
    const fills = [...this.#fills.values()].reverse();
    const placed = placedSnapshotsOf(state.current, labels);
    const placedFor = (purpose: PlacedSnapshot['purpose']): Scope[] =>
      placed
        .filter((it) => it.purpose === purpose)
        .map(({ root, snapshot }) => ({ ...scopeOfSnapshot(root, snapshot), isWhole: true }));
    const scopes = [
      ...placedFor('followed'),
      ...placedFor('use'),
      ...fills.filter(({ isStaging }) => !isStaging).map(({ scope }) => scope),
      ...(await selected.scopes()),
      ...fills.filter(({ isStaging }) => isStaging).map(({ scope }) => scope),
      ...placedFor('trial'),
      ...placedFor('former'),
    ];
    const unlisted = new Map<Scope, RingloadError>();
    for (const scope of scopes) {
      await selected
        .fetchNames(scope)
        .catch((thrown: unknown) => unlisted.set(scope, toRingloadError(thrown)));
      signal.throwIfAborted();
    }
    const segments = await this.#options.cache.hashed();
    const walk = (this.#walk = new SelectionWalk(this.#options, signal));
    const failures: string[] = [];
    /** Copies one scope. Resolves with the reason if files are missing for which the cache has room. */
    const take = async (scope: Scope) => {
      const { missedBytes } = walk.tally;
      const thrown = await walk
        .take(selected.pagesOf(scope, (shelf) => walk.takesAll(shelf, segments)))
        .then(() => unlisted.get(scope), toRingloadError);
      signal.throwIfAborted();
      // A retryable error, such as an unreachable member, is no fault of this guest, which may well have all
      // files.
      if (thrown && !thrown.retryable) walk.obstacle ??= thrown;
      const bytes = walk.tally.missedBytes - missedBytes;
      const missed = `${formatSize(bytes)} were not copied: ${walk.failure?.message ?? 'evicted'}`;
      const failure = thrown?.message ?? (bytes > 0 ? missed : undefined);
      if (failure !== undefined) failures.push(failure);
      return failure;
    };
    try {
      for (const [at, scope] of scopes.entries()) {
        const before = { ...walk.tally };
        const failure = await take(scope);
        const fill = fills.find((each) => each.scope === scope);
        if (fill) endFill(fill, keptOutSince(before, walk), failure);
        // Loads that wait are tried again without walking what comes after them.
        const isLastFill = fill && !scopes.slice(at + 1).some(({ isOfFill }) => isOfFill);
        if (isLastFill && fills.some(isCopying)) return false;
      }
      walk.releaseEarlier();
    } finally {
      walk.end();
    }
    if (walk.obstacle) progress.failed(walk.obstacle);
    else progress.succeeded();
    const { selectedBytes, leftOutBytes, refusedBytes } = (this.#lastWalk = walk).tally;
    if (refusedBytes > 0)
      logger.warn('this guest cannot store selected files', { refusedBytes, reason: walk.fault });
    if (leftOutBytes > 0)
      logger.warn('this guest has no room for all files that select it', {
        selectedBytes,
        leftOutBytes,
      });
    if (failures.length > 0) logger.info('selected files are missing', { reason: failures[0] });
    return failures.length === 0 && this.#options.diskFault() === undefined;
  }
}

/** Texts that say how many bytes the cache has not taken since `before`, and why. */
function keptOutSince(before: WalkTally, { tally, fault = '' }: SelectionWalk): string[] {
  const refusedBytes = tally.refusedBytes - before.refusedBytes;
  const leftOutBytes = tally.leftOutBytes - before.leftOutBytes;
  return [
    refusedBytes > 0 ? `it cannot store ${formatSize(refusedBytes)}: ${fault}` : [],
    leftOutBytes > 0 ? `it has no room for ${formatSize(leftOutBytes)}` : [],
  ].flat();
}

function isCopying({ result }: Fill): boolean {
  return result.state === 'copying';
}

function endFill(fill: Fill, keptOut: readonly string[], failure: string | undefined): void {
  if (failure !== undefined && ++fill.attemptCount < FILL_ATTEMPT_COUNT) return;
  const reason = [keptOut, failure ?? []].flat().join(', and ');
  fill.result = reason === '' ? { state: 'complete' } : { state: 'incomplete', reason };
  fill.end();
}

/** Whether a member that was down is on the ring again. It brings its records back. */
function hasMemberReturned(before: ClusterState, next: ClusterState): boolean {
  const members = before.members === next.members ? [] : [...next.members.values()];
  return members.some((each) => isOnRing(each) && before.members.get(each.id)?.state === 'down');
}

/** The paths of loads that have ended, and the roots that show another snapshot. */
function changedRoots(before: ClusterState, next: ClusterState): string[] {
  const jobs = before.jobs === next.jobs ? [] : [...before.jobs.values()];
  const ended = jobs.filter(
    ({ id, state }) =>
      isActiveState(state) && !isActiveState(next.jobs.get(id)?.state ?? 'STOPPED'),
  );
  const stepped = next.snapshots
    .changesSince(before.snapshots)
    .filter((it) => it.before && it.before.current !== it.after?.current);
  return [...ended.flatMap(({ spec }) => reachOf(spec)), ...stepped.map(({ root }) => root)];
}
