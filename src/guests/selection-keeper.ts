/**
 * Keeps on a guest what `--on` and `--replicas all` select. It walks through the selections of the cluster
 * state, the newest first, when the guest starts and when a load, a free or a snapshot has changed one. A load
 * that waits for the guest comes before all others.
 */
import { StopController, type StopSignal } from '../base/stop-signal.ts';
import type { Call } from '../base/calls/peer-call.ts';
import { backoff, within, type Clock } from '../base/clock.ts';
import { errorFields, RingloadError, toRingloadError } from '../base/errors.ts';
import type { JobId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import { isSelected } from '../base/model/copies.ts';
import { formatSize } from '../base/units.ts';
import { isCorrupt, type FileRecord, type ScanRequest } from '../cache/file-catalog.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import type { FreeRecord } from '../cluster/state/records/frees.ts';
import { isWithin, reachOf, selectionOf, type Selection } from '../cluster/state/records/guests.ts';
import { isActiveState, type LastingFilters } from '../cluster/state/records/job-record.ts';
import { isOnRing } from '../cluster/state/records/member.ts';
import { comparePaths, isAtOrBelow } from '../stores/path.ts';
import type { FilePage } from '../read/engine/door.ts';
import { carryOutFrees, carryOutMissedFrees, type GuestFreesOptions } from './guest-frees.ts';
import type { FollowedState, GuestRecords } from './guest-records.ts';
import type { RingCopies } from './ring-copies.ts';
import {
  SelectionWalk,
  type SelectedPage,
  type SelectionWalkOptions,
  type WalkTally,
} from './selection-walk.ts';
import type { TakenFiles } from './taken-files.ts';
import { selectionsOf } from '../cluster/state/records/loaded-paths.ts';

const PAGE_MAX_COUNT = 1000;
const RETRY_MIN_MS = 500;
const RETRY_MAX_MS = 300_000;
/** A load hears of missed copies after so many walks. */
const FILL_ATTEMPT_COUNT = 4;
const FILL_HOLD_MS = 500;
const OUTDATED = new RingloadError('cancelled', 'the selected files have changed');

type FillState =
  | { readonly state: 'copying' | 'complete' }
  | { readonly state: 'incomplete'; readonly reason: string };

export interface SelectionKeeperOptions extends SelectionWalkOptions {
  readonly cache: SelectionWalkOptions['cache'] & GuestFreesOptions['cache'];
  readonly ring: RingCopies;
  readonly state: FollowedState;
  readonly labels: readonly string[];
  readonly compileFilters: (filters: LastingFilters) => (record: FileRecord) => boolean;
  readonly taken: Pick<TakenFiles, 'add' | 'below'>;
  readonly fillCall: Pick<Call<{ jobId: JobId; run: number; pass: number }, FillState>, 'handle'>;
  readonly records: Pick<GuestRecords, 'keep' | 'changeCount'>;
  readonly files: {
    /** As readers see them. */
    list(request: ScanRequest): Promise<FilePage>;
    /** As loads have left them, also below the root of a snapshot. */
    listRecords(request: ScanRequest): Promise<FilePage>;
  };
  readonly mounts: () => readonly string[];
  /** Called for each record that the guest keeps. */
  readonly onKept: (path: string) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A pass of a load that waits for this guest. */
interface Fill {
  readonly name: string;
  readonly paths: readonly string[];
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
  #frees: FreeRecord[] = [];
  #mayHaveMissedFrees = true;
  /** Of the walk that runs, or is the next one. */
  #outdated = new StopController();
  #isWalkDue = true;
  #wake = (): void => undefined;
  #walk: SelectionWalk | undefined;
  #lastWalk: SelectionWalk | undefined;
  #running: Promise<void> | undefined;

  constructor(options: SelectionKeeperOptions) {
    const { state, fillCall, clock } = options;
    this.#options = options;
    let before = state.current;
    this.#unfollow = state.onChange((next, { isSnapshot }) => {
      this.#follow(before, next, isSnapshot);
      before = next;
    });
    fillCall.handle(async ({ jobId, run, pass }) => {
      const fill = this.#fillOf(jobId, `${String(run)} ${String(pass)}`);
      if (fill) await within(clock, FILL_HOLD_MS, fill.ended);
      return fill?.result ?? { state: 'copying' };
    });
  }

  /** That of the last walk, until the one that runs has got further. */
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

  /** What is wrong with the cache, other than its size. */
  get fault(): string | undefined {
    return this.#options.diskFault() ?? this.#lastWalk?.fault;
  }

  /** To be called when the cache knows all its segments. */
  start(): void {
    this.#running ??= this.#run();
  }

  /** A disk has gone with its segments, or is back with those that it had. */
  diskChanged(): void {
    this.#mayHaveMissedFrees = true;
    this.#walkAgain();
  }

  async close(): Promise<void> {
    this.#unfollow();
    this.#closed.abort(OUTDATED);
    this.#walkAgain();
    await within(this.#options.clock, FILL_HOLD_MS, this.#running ?? Promise.resolve());
  }

  #fillOf(jobId: JobId, name: string): Fill | undefined {
    const known = this.#fills.get(jobId);
    if (known?.name === name) return known;
    const job = this.#options.state.current.jobs.get(jobId);
    const paths = job && isActiveState(job.state) && selectionOf(job.spec)?.paths;
    if (!paths) return undefined;
    let end = (): void => undefined;
    const ended = new Promise<void>((resolve) => (end = resolve));
    const fill: Fill = { name, paths, ended, end, result: { state: 'copying' }, attemptCount: 0 };
    this.#fills.set(jobId, fill);
    this.#walkAgain();
    return fill;
  }

  #follow(before: ClusterState, next: ClusterState, hasGap: boolean): void {
    const frees = next.lastFree === before.lastFree ? [] : next.frees;
    const added = frees.filter(({ number }) => number > before.lastFree);
    const changed = [...added.map(({ path }) => path), ...changedRoots(before, next)];
    this.#frees.push(...added);
    this.#mayHaveMissedFrees ||= hasGap;
    for (const id of this.#fills.keys())
      if (!isActiveState(next.jobs.get(id)?.state ?? 'STOPPED')) this.#fills.delete(id);
    const own = changed.length > 0 ? this.#selectedPaths(before) : [];
    const touches = (root: string): boolean =>
      own.some((path) => isWithin(root, path) || isWithin(path, root));
    if (hasGap || changed.some(touches) || hasMemberReturned(before, next)) this.#walkAgain();
    else if (added.length > 0) this.#wake();
  }

  /** The newest first. */
  #selectedPaths(state: ClusterState): string[] {
    return [...new Set(this.#selections(state).flatMap(({ paths }) => paths))];
  }

  #selections(state: ClusterState): Selection[] {
    const own = selectionsOf(state).filter(({ on }) => isSelected(this.#options.labels, on));
    return own.reverse();
  }

  /** Whether a file selects this guest by its record, or is one that the selections follow. */
  #selector(selections: readonly Selection[]): (record: FileRecord) => boolean {
    const followed = selections.flatMap(({ paths, follows }) =>
      follows ? { paths, accepts: this.#options.compileFilters(follows) } : [],
    );
    return (record) =>
      isSelected(this.#options.labels, record.on ?? []) ||
      followed.some(
        ({ paths, accepts }) =>
          paths.some((path) => isWithin(path, record.path)) && accepts(record),
      );
  }

  #walkAgain(): void {
    this.#isWalkDue = true;
    this.#outdated.abort(OUTDATED);
    this.#wake();
  }

  async #run(): Promise<void> {
    const { clock, logger } = this.#options;
    for (let failureCount = 0; !this.#closed.signal.aborted;) {
      const woken = new Promise<void>((resolve) => (this.#wake = resolve));
      const signal = (this.#outdated = new StopController());
      const isWhole = await this.#work(signal).catch((thrown: unknown) => {
        if (!signal.aborted)
          logger.warn('the selected files are not copied yet', errorFields(thrown));
        return false;
      });
      if (isWhole) await woken;
      else await within(clock, backoff(++failureCount, RETRY_MIN_MS, RETRY_MAX_MS), woken);
      // A load that waits does not inherit the pauses of earlier walks.
      if (isWhole || signal.aborted) failureCount = 0;
    }
  }

  /** False: something is left for another attempt. */
  async #work(signal: StopSignal): Promise<boolean> {
    const frees = [...this.#frees];
    if (frees.length > 0) await carryOutFrees(this.#options, frees);
    this.#frees = this.#frees.slice(frees.length);
    if (this.#isWalkDue) {
      const isWhole = await this.#walkAll(signal);
      signal.throwIfAborted();
      this.#isWalkDue = !isWhole;
    }
    if (this.#mayHaveMissedFrees) {
      const isSure = await carryOutMissedFrees(this.#options, signal);
      signal.throwIfAborted();
      this.#mayHaveMissedFrees = !isSure;
    }
    return !this.#isWalkDue && !this.#mayHaveMissedFrees;
  }

  async #walkAll(signal: StopSignal): Promise<boolean> {
    const { state, logger } = this.#options;
    const walk = (this.#walk = new SelectionWalk(this.#options, signal));
    const failures: string[] = [];
    const ofLoad = this.#selector([]);
    const ofSelections = this.#selector(this.#selections(state.current));
    /** Resolves with why files are missing that the cache would take. */
    const take = async (paths: readonly string[], isOfFill: boolean) => {
      const { missedBytes } = walk.tally;
      const pages = this.#pagesOf(paths, isOfFill, isOfFill ? ofLoad : ofSelections, signal);
      const thrown = await walk.take(pages).catch(toRingloadError);
      signal.throwIfAborted();
      const bytes = walk.tally.missedBytes - missedBytes;
      const missed = `${formatSize(bytes)} were not copied: ${walk.failure?.message ?? 'evicted'}`;
      const failure = thrown?.message ?? (bytes > 0 ? missed : undefined);
      if (failure !== undefined) failures.push(failure);
      return failure;
    };
    try {
      for (const fill of [...this.#fills.values()].reverse()) {
        const before = { ...walk.tally };
        const failure = await take(fill.paths, true);
        endFill(fill, keptOutSince(before, walk), failure);
      }
      // These come first, so the next attempt does not wait for older selections.
      if ([...this.#fills.values()].some(({ result }) => result.state === 'copying')) return false;
      for (const path of this.#selectedPaths(state.current)) await take([path], false);
    } finally {
      walk.end();
    }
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

  /** @throws after the last page, if a listing has failed or a peer of the ring may know further files */
  async *#pagesOf(
    paths: readonly string[],
    isOfFill: boolean,
    selects: (record: FileRecord) => boolean,
    signal: StopSignal,
  ): AsyncGenerator<SelectedPage> {
    const { files, mounts, state, records, taken, onKept } = this.#options;
    let failure: RingloadError | undefined;
    const silent = new Set<string>();
    for (const root of paths.flatMap((path) => (path === '' ? mounts() : path))) {
      const earlier = isOfFill ? [] : taken.below(root);
      for (let after: string | undefined, isDone = false; !isDone;) {
        const { changeCount } = records;
        const request = { root, after, limit: PAGE_MAX_COUNT };
        const page = await (isOfFill ? files.listRecords(request) : files.list(request)).catch(
          (thrown: unknown): FilePage => {
            failure = toRingloadError(thrown);
            return { files: [] };
          },
        );
        for (const id of page.unanswered ?? []) {
          const member = state.current.members.get(id);
          if (member && isOnRing(member)) silent.add(member.address);
        }
        const { current, ofHomes } = await this.#atHomes(page.files);
        const listed = isOfFill ? current : current.filter((record) => !this.#isLoading(record));
        const selected = [...listed, ...unlistedAmong(earlier, after, page)].filter(selects);
        failure ??= refusalOf(selected, mounts());
        yield {
          records: selected.sort((a, b) => comparePaths(a.path, b.path)),
          onCompared: (compared) => {
            for (const record of compared) {
              if (!isOfFill && !signal.aborted) taken.add(record);
              if (ofHomes.has(record) && records.keep(record, changeCount)) onKept(record.path);
            }
          },
        };
        after = page.next;
        isDone = after === undefined;
      }
    }
    if (failure) throw failure;
    // A load has stood in for silent owners.
    if (silent.size > 0 && !isOfFill)
      throw new RingloadError('peer_unreachable', `no response from ${[...silent].join(', ')}`);
  }

  /** A listing may have the record of a former home, so that of the first home takes its place. */
  async #atHomes(listed: readonly FileRecord[]) {
    const plain = listed.filter(({ snapshot }) => snapshot === undefined);
    const found = await this.#options.ring.recordsOf(plain.map(({ path }) => path));
    const current = listed.map((record) => found.get(record.path) ?? record);
    return {
      current: current.filter((record) => !isCorrupt(record) && !record.isDoubted),
      ofHomes: new Set(found.values()),
    };
  }

  /** Its load may yet find it damaged. */
  #isLoading({ loadedBy, snapshot }: FileRecord): boolean {
    const job = loadedBy && !snapshot ? this.#options.state.current.jobs.get(loadedBy) : undefined;
    return job !== undefined && isActiveState(job.state);
  }
}

/** A peer serves no file outside its stores, and a guest lacks those in the members' configuration files. */
function refusalOf(
  records: readonly FileRecord[],
  mounts: readonly string[],
): RingloadError | undefined {
  const outside = records.find(({ path }) => !mounts.some((mount) => isAtOrBelow(mount, path)));
  if (!outside) return undefined;
  const message = `it cannot serve ${outside.path}, because it does not know that store: add the store with 'ringload mount add', or give the guest --mount`;
  return new RingloadError('path_not_mounted', message);
}

/** Those of the records that belong into the page, and are not in it. */
function unlistedAmong(
  records: readonly FileRecord[],
  after: string | undefined,
  { files, next }: FilePage,
): FileRecord[] {
  const listed = new Set(files.map(({ path }) => path));
  return records.filter(
    ({ path }) =>
      !listed.has(path) &&
      (after === undefined || comparePaths(path, after) > 0) &&
      (next === undefined || comparePaths(path, next) <= 0),
  );
}

/** Why the cache has not taken files, with their amounts. */
function keptOutSince(before: WalkTally, { tally, fault = '' }: SelectionWalk): string[] {
  const refusedBytes = tally.refusedBytes - before.refusedBytes;
  const leftOutBytes = tally.leftOutBytes - before.leftOutBytes;
  return [
    refusedBytes > 0 ? `it cannot store ${formatSize(refusedBytes)}: ${fault}` : [],
    leftOutBytes > 0 ? `it has no room for ${formatSize(leftOutBytes)}` : [],
  ].flat();
}

function endFill(fill: Fill, keptOut: readonly string[], failure: string | undefined): void {
  if (failure !== undefined && ++fill.attemptCount < FILL_ATTEMPT_COUNT) return;
  const reason = [keptOut, failure ?? []].flat().join(', and ');
  fill.result = reason === '' ? { state: 'complete' } : { state: 'incomplete', reason };
  fill.end();
}

/** It brings its records back. */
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
  const sets = before.snapshots === next.snapshots ? [] : [...before.snapshots.values()];
  const stepped = sets.filter(({ root, current }) => next.snapshots.get(root)?.current !== current);
  return [...ended.flatMap(({ spec }) => reachOf(spec)), ...stepped.map(({ root }) => root)];
}
