/**
 * Finds the segments of versions that have been replaced or deleted, and *retires* them. The
 * room of a retired segment counts as free, but open files can read the segment until that room is needed.
 *
 * `version-judge.ts` decides whether a version is dead. This file only chooses what to look at, and when.
 *
 * - A home that replaces or deletes a record reports that to all peers. They look the old segments up a
 *   second later, or before they evict anything.
 * - A file that was only read through has no record, and the segment index in memory has no paths. So after
 *   writes, the index logs on the disk are searched for the written paths.
 * - A version that was loaded only in part has no record either. So the logs are searched for reported paths
 *   too, and a home also reports when the load of another version begins.
 * - Reports are not stored. Instead a peer *sweeps*, which means that it checks all its segments. It does
 *   that when a start or a stop may have lost reports (`restarts.ts`), and when a home says that it could not
 *   reach this peer.
 *
 * Memory is bounded: if a queue is full, the peer sweeps.
 */
import { within, type Clock, type Timer } from '../../base/clock.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { errorFields } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { Call } from '../../base/calls/peer-call.ts';
import type { Owners } from '../../base/model/placement.ts';
import { livePathOf } from '../../base/model/snapshots/snapshot-path.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import { segmentKeyOf, segmentName, type SegmentCache } from '../../cache/segment-cache.ts';
import { pathsUpwards } from '../../cluster/state/rule-book.ts';
import type { CachedVersion, VersionJudge } from './version-judge.ts';

interface Replaced extends Pick<FileRecord, 'path' | 'version' | 'sizeBytes' | 'segmentSizeBytes'> {
  /**
   * Present if a load of this version has only begun. `version` is then still valid, and `sizeBytes` is 0 so
   * that none of its segments is looked up.
   */
  readonly loading?: string;
}

/** Null: the receiver has missed reports. */
export type ReplacedReport = readonly Replaced[] | null;

export interface DeadVersionsOptions {
  readonly calls: { readonly versionsReplaced: Call<ReplacedReport> };
  readonly judge: Pick<VersionJudge, 'verdictsOn'>;
  readonly cache: Pick<SegmentCache, 'lookup' | 'retire' | 'segments'>;
  readonly placement: () => Pick<Owners, 'members' | 'isReachable'>;
  readonly isPinned: (path: string) => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * The pause between two rounds. A request that has found a record just before it was replaced has this long
 * to begin its read.
 */
const ROUND_MS = 1000;
/** Versions with the verdict `later` are judged again at growing intervals, of up to this many rounds. */
const RETRY_MAX_ROUNDS = 16;
/** A search of the index logs is followed by a pause of so many times its duration. */
const SEARCH_PAUSE_FACTOR = 50;
/**
 * The longest time that an eviction waits for verdicts. If they take longer, no eviction waits again until
 * they have come.
 */
const EVICTION_WAIT_MS = 1000;
/**
 * An eviction has the `later` versions judged again only after this many times the duration of the last
 * attempt.
 */
const RETRY_PAUSE_FACTOR = 10;
const BATCH_MAX_COUNT = 256;
const WAITING_MAX_COUNT = 50_000;

export class DeadVersions {
  readonly #options: DeadVersionsOptions;
  readonly #unreported: Replaced[] = [];
  #reporting: Promise<void> = Promise.resolve();
  /** Members that have missed a report of this peer. */
  readonly #missed = new Set<PeerId>();
  /**
   * The versions that were reported since the last round, and those from before it, which the next round
   * judges.
   */
  #fresh: Replaced[] = [];
  #due: Replaced[] = [];
  /** Paths to search for, each with the versions that the search leaves alone. */
  #wanted = new Map<string, readonly string[]>();
  /** The written paths that wait for a round, and whose last write was a delete. */
  readonly #deleted = new BoundedMap<string, true>(WAITING_MAX_COUNT);
  /** Roots to sweep. Empty text: all segments. */
  #unswept = new Set<string>();
  /** Paths of which a version was retired. */
  readonly #retired = new Set<string>();
  #searchAtMs = 0;
  /** Versions whose verdict is open, or that a job leases. */
  #later = new Map<string, CachedVersion>();
  #retry = { pauseRounds: 1, leftRounds: 0 };
  /** The earliest time at which an eviction may have the versions in `#later` judged again. */
  #retryAtMs = 0;
  /**
   * Present while reported and `later` versions are being judged. That never waits for a search of the index
   * logs.
   */
  #judging: Promise<void> | undefined;
  #isJudgingSlow = false;
  #droppedCount = 0;
  #work: Promise<void> = Promise.resolve();
  #hurried: Promise<void> | undefined;
  #timer: Timer | undefined;
  #isClosed = false;
  /** The paths of each search and judgement that is under way. */
  readonly #underWay = new Set<readonly string[]>();
  #onLateWork: (() => void) | undefined;

  constructor(options: DeadVersionsOptions) {
    this.#options = options;
    options.calls.versionsReplaced.handle((report) => {
      if (report && this.#fresh.length < WAITING_MAX_COUNT) this.#fresh.push(...report);
      else this.#unswept.add('');
      for (const { path, version, loading = version } of report ?? [])
        this.#want(path, [version, loading]);
      this.#onLateWork?.();
      this.#wake();
    });
  }

  /** Reports to all peers that this peer's catalogue no longer has these records. */
  replaced(records: readonly FileRecord[]): void {
    for (const { path, version, sizeBytes, segmentSizeBytes } of records)
      this.#notify({ path, version, sizeBytes, segmentSizeBytes });
  }

  /**
   * Reports that a load has begun to store a file. `old` is the record that this home has of it, if any.
   * Resolves when all reachable peers know it. The first load of a file that is not pinned is not reported,
   * because it is not worth a search.
   */
  async loading({ path, version, segmentSizeBytes }: FileRecord, old?: FileRecord): Promise<void> {
    if (!old && !this.#options.isPinned(path)) return;
    const inForce = old?.version ?? version;
    this.#notify({ path, version: inForce, sizeBytes: 0, segmentSizeBytes, loading: version });
    await this.#reporting;
  }

  /** Resolves when all reachable peers know what has been replaced here so far. */
  reported(): Promise<void> {
    return this.#reporting;
  }

  written(path: string, isDeleted = false): void {
    if (isDeleted) this.#deleted.set(path, true);
    else this.#deleted.delete(path);
    this.#want(path, []);
    this.#wake();
  }

  sweep(root = ''): void {
    this.#unswept.add(this.#unswept.size < WAITING_MAX_COUNT && !root.endsWith('/') ? root : '');
    this.#wake();
  }

  /**
   * Judges the reported and `later` versions at once, so that dead ones make room before anything is evicted.
   * Undefined: the eviction need not wait.
   */
  beforeEviction(): Promise<void> | undefined {
    if (this.#isJudgingSlow) return undefined;
    const { clock } = this.#options;
    const reported = this.#due.splice(0).concat(this.#fresh.splice(0));
    const retries = this.#later.size > 0 && !this.#judging && clock.nowMs() >= this.#retryAtMs;
    const judging =
      retries || reported.length > 0 ? this.#judgeKnown(reported, retries) : this.#judging;
    if (!judging) return undefined;
    return within(
      clock,
      EVICTION_WAIT_MS,
      judging.then(() => true),
    ).then((isDone) => {
      if (!isDone && this.#judging) this.#isJudgingSlow = true;
    });
  }

  /** Runs a round at once, for a cache that is full. Resolves with true if that has retired a segment. */
  async makeRoom(): Promise<boolean> {
    const before = this.#droppedCount;
    await (this.#hurried ??= this.#inTurn(() => {
      this.#hurried = undefined;
      return this.#round(true);
    }));
    return this.#droppedCount > before;
  }

  /**
   * Stops judging. This peer's own reports are still sent afterwards.
   * @param onLateWork called for each report that arrives too late to be in the result
   * @returns the paths that the next start has to sweep. An empty text stands for all paths.
   */
  close(onLateWork?: () => void): string[] {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#onLateWork = onLateWork;
    const versions = [...this.#fresh, ...this.#due, ...this.#later.values()];
    const open = [...this.#wanted.keys(), ...this.#unswept, ...[...this.#underWay].flat()];
    const paths = new Set([...this.#retired, ...open, ...pathsOf(versions)]);
    return paths.size < WAITING_MAX_COUNT ? [...paths] : [''];
  }

  /** The reachable members that have got all reports of this peer. */
  async informed(): Promise<PeerId[]> {
    await this.#reporting;
    const { members, isReachable } = this.#options.placement();
    return members.filter((peer) => isReachable(peer) && !this.#missed.has(peer));
  }

  #want(path: string, spared: readonly string[]): void {
    // An empty list comes from a write, after which all versions are checked. A later report must not narrow
    // that.
    if (this.#wanted.get(path)?.length === 0) return;
    if (this.#wanted.size < WAITING_MAX_COUNT) this.#wanted.set(path, spared);
    else this.#unswept.add('');
  }

  #notify(replaced: Replaced): void {
    if (this.#unreported.push(replaced) === 1)
      this.#reporting = this.#reporting.then(() => this.#report());
  }

  async #report(): Promise<void> {
    const { calls, placement } = this.#options;
    for (const all = this.#unreported.splice(0); all.length > 0;) {
      const { members, isReachable } = placement();
      const asked = members.filter(isReachable);
      const report = all.splice(0, BATCH_MAX_COUNT);
      const { responses } = await calls.versionsReplaced.askAll(asked, report);
      for (const peer of members) if (!responses.has(peer)) this.#missed.add(peer);
    }
    this.#wake();
  }

  async #tellMissed(): Promise<void> {
    const { members, isReachable } = this.#options.placement();
    for (const peer of this.#missed) if (!members.includes(peer)) this.#missed.delete(peer);
    const back = [...this.#missed].filter(isReachable);
    if (back.length === 0) return;
    for (const peer of back) this.#missed.delete(peer);
    const { failed } = await this.#options.calls.versionsReplaced.askAll(back, null);
    for (const peer of failed) this.#missed.add(peer);
  }

  /** No timer runs while nothing waits. */
  #wake(): void {
    const counts = [this.#fresh.length, this.#due.length, this.#wanted.size, this.#later.size];
    const isIdle = this.#unswept.size + this.#missed.size === 0 && counts.every((n) => n === 0);
    if (isIdle && !this.#timer) this.#deleted.clear();
    if (isIdle || this.#isClosed) return;
    this.#timer ??= this.#options.clock.setTimer(ROUND_MS, () => {
      void this.#inTurn(async () => {
        await this.#tellMissed();
        await this.#round(false);
      }).then(() => {
        this.#timer = undefined;
        this.#wake();
      });
    });
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    return (this.#work = this.#work.then(work).catch((thrown: unknown) => this.#failed(thrown)));
  }

  #failed(thrown: unknown): void {
    if (this.#isClosed) return;
    this.#options.logger.warn('replaced versions are not dropped yet', errorFields(thrown));
    this.#searchAtMs = this.#options.clock.nowMs() + RETRY_MAX_ROUNDS * ROUND_MS;
    this.sweep();
  }

  async #round(isHurried: boolean): Promise<void> {
    const reported = isHurried ? this.#due.concat(this.#fresh.splice(0)) : this.#due;
    this.#due = this.#fresh.splice(0);
    await this.#judgeKnown(reported, isHurried || --this.#retry.leftRounds <= 0);
    const { clock } = this.#options;
    const beganMs = clock.nowMs();
    if (this.#unswept.size + this.#wanted.size === 0) return;
    if (!isHurried && beganMs < this.#searchAtMs) return;
    const paths = [...this.#wanted.keys(), ...this.#unswept];
    const found = this.#search(this.#wanted, this.#unswept);
    this.#wanted = new Map();
    this.#unswept = new Set();
    this.#underWay.add(paths);
    const judgingMs = await this.#judgeAll(found).finally(() => this.#underWay.delete(paths));
    this.#searchAtMs = clock.nowMs() + SEARCH_PAUSE_FACTOR * (clock.nowMs() - beganMs - judgingMs);
  }

  /** Judges the reported versions. Never rejects. @param retries whether the versions in `#later` are judged too */
  #judgeKnown(reported: readonly Replaced[], retries: boolean): Promise<void> {
    const paths = pathsOf(reported);
    this.#underWay.add(paths);
    const judging: Promise<void> = Promise.resolve(this.#judging)
      .then(async () => {
        if (retries) await this.#judgeAgain();
        await this.#judgeAll(this.#residentAmong(reported));
      })
      .catch((thrown: unknown) => this.#failed(thrown))
      .finally(() => {
        this.#underWay.delete(paths);
        if (this.#judging !== judging) return;
        this.#judging = undefined;
        this.#isJudgingSlow = false;
        this.#wake();
      });
    return (this.#judging = judging);
  }

  async #judgeAgain(): Promise<void> {
    const open = this.#later;
    this.#later = new Map();
    const paths = pathsOf([...open.values()]);
    this.#underWay.add(paths);
    const spentMs = await this.#judgeAll(open.values()).finally(() => this.#underWay.delete(paths));
    this.#retryAtMs = this.#options.clock.nowMs() + RETRY_PAUSE_FACTOR * spentMs;
    const { pauseRounds: last } = this.#retry;
    const pauseRounds = this.#later.size > 0 ? Math.min(RETRY_MAX_ROUNDS, 2 * last) : 1;
    this.#retry = { pauseRounds, leftRounds: pauseRounds };
  }

  async *#residentAmong(reported: readonly Replaced[]): AsyncGenerator<CachedVersion> {
    for (const { sizeBytes, ...file } of reported) {
      const indexes: number[] = [];
      for (let index = 0; index * file.segmentSizeBytes < sizeBytes; index += 1)
        if (await this.#options.cache.lookup(segmentKeyOf(file, index))) indexes.push(index);
      if (indexes.length > 0) yield { ...file, indexes, cause: 'replaced' };
    }
  }

  /**
   * Searches the index logs. It yields each segment by itself, because those of one file do not follow each
   * other there.
   */
  async *#search(
    wanted: ReadonlyMap<string, readonly string[]>,
    unswept: ReadonlySet<string>,
  ): AsyncGenerator<CachedVersion> {
    const roots = unswept.has('') ? undefined : [...wanted.keys(), ...unswept];
    const isSwept = (path: string): boolean =>
      !roots || (unswept.size > 0 && pathsUpwards(path).some((above) => unswept.has(above)));
    for await (const { key, loadedBy, isRetired } of this.#options.cache.segments(roots)) {
      if (this.#isClosed) return;
      const cause = wanted.get(key.path)?.includes(key.version) === false ? 'changed' : 'sweep';
      if (isRetired || (cause === 'sweep' && !isSwept(key.path))) continue;
      const { index, ...file } = key;
      yield { ...file, indexes: [index], cause, loadedBy };
    }
  }

  /** @returns the milliseconds that went into verdicts and drops */
  async #judgeAll(all: Iterable<CachedVersion> | AsyncIterable<CachedVersion>): Promise<number> {
    const { clock } = this.#options;
    const batch = new Map<string, CachedVersion>();
    let spentMs = 0;
    const judge = async (): Promise<void> => {
      const beganMs = clock.nowMs();
      if (batch.size > 0 && !this.#isClosed) await this.#judge([...batch.values()]);
      batch.clear();
      spentMs += clock.nowMs() - beganMs;
    };
    for await (const version of all) {
      addTo(batch, version);
      if (batch.size === BATCH_MAX_COUNT) await judge();
    }
    await judge();
    return spentMs;
  }

  async #judge(versions: readonly CachedVersion[]): Promise<void> {
    const verdicts = await this.#options.judge.verdictsOn(
      versions.map((it) => ({ ...it, isDeleted: this.#deleted.has(it.path) })),
    );
    await Promise.all(
      [...verdicts].map(async ([version, verdict]) => {
        if (verdict === 'alive' || (verdict === 'dead' && (await this.#retire(version)))) return;
        if (this.#later.size < WAITING_MAX_COUNT) addTo(this.#later, version);
        else this.#unswept.add('');
      }),
    );
  }

  /**
   * Retires the segments of a version. Resolves with false if a job leases one of them, because the job's
   * inventory counts on it.
   */
  async #retire(version: CachedVersion): Promise<boolean> {
    const outcomes = await Promise.all(
      version.indexes.map((index) => this.#options.cache.retire(segmentKeyOf(version, index))),
    );
    if (this.#retired.size < WAITING_MAX_COUNT) this.#retired.add(livePathOf(version.path));
    this.#droppedCount += outcomes.filter((outcome) => outcome === 'freed').length;
    return !outcomes.includes('leased');
  }
}

/** Joins the segments of equal versions. */
function addTo(versions: Map<string, CachedVersion>, version: CachedVersion): void {
  const name = version.cause + segmentName(segmentKeyOf(version, 0));
  const known = versions.get(name);
  const indexes = known && [...new Set([...known.indexes, ...version.indexes])];
  versions.set(name, indexes ? { ...version, indexes } : version);
}

function pathsOf(versions: readonly { readonly path: string }[]): string[] {
  return versions.map(({ path }) => livePathOf(path));
}
