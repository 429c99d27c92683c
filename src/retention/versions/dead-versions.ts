/**
 * Finds the segments of versions that are no longer in force, and retires them, pinned or not: their room
 * is free, and open files can read them until it is used.
 * `version-judge.ts` decides; this file only chooses what to look at, and when.
 *
 * - A home that replaces or deletes a record reports it to all peers, which look its segments up.
 *   They do so a second later, or before they evict anything.
 * - A file that was only read through has no record, and the index has no names. So after writes the
 *   index logs are searched for the written paths.
 * - Nor has a version that was loaded only in part. So the logs are searched for reported paths too,
 *   and a home also reports that the load of another version has begun.
 * - Reports are not stored. Instead a peer *sweeps* all its segments when a start or a stop may have lost
 *   some (`restarts.ts`), and when a home says that it could not reach this peer.
 *
 * Memory is bounded: what does not fit leads to a sweep.
 */
import { within, type Clock, type Timer } from '../../base/clock.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { errorFields } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { Call } from '../../base/calls/peer-call.ts';
import type { Owners } from '../../base/model/placement.ts';
import { livePathOf } from '../../base/model/snapshot-path.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import { segmentKeyOf, segmentName, type SegmentCache } from '../../cache/segment-cache.ts';
import { pathsUpwards } from '../../cluster/state/rule-book.ts';
import type { CachedVersion, VersionJudge } from './version-judge.ts';

interface Replaced extends Pick<FileRecord, 'path' | 'version' | 'sizeBytes' | 'segmentSizeBytes'> {
  /** The version that a load has begun. Then the size is 0, because `version` is still in force. */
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

/** Between two rounds. A request that has found a record just before its replacement has so long to begin. */
const ROUND_MS = 1000;
/** Verdicts that stay open are asked for ever more rarely, up to so many rounds apart. */
const RETRY_MAX_ROUNDS = 16;
/** A search of the index logs is followed by a pause of so many times its duration. */
const SEARCH_PAUSE_FACTOR = 50;
/** An eviction waits so long for verdicts. After that none waits until these have come. */
const EVICTION_WAIT_MS = 1000;
/** Evictions ask again for open verdicts after so many times the duration of the last attempt. */
const RETRY_PAUSE_FACTOR = 10;
const BATCH_MAX_COUNT = 256;
const WAITING_MAX_COUNT = 50_000;

export class DeadVersions {
  readonly #options: DeadVersionsOptions;
  readonly #unreported: Replaced[] = [];
  #reporting: Promise<void> = Promise.resolve();
  /** Members that have missed a report of this peer. */
  readonly #missed = new Set<PeerId>();
  /** Reported since the last round, and before it. */
  #fresh: Replaced[] = [];
  #due: Replaced[] = [];
  /** Paths to search for, each with the versions that the search leaves alone. */
  #wanted = new Map<string, readonly string[]>();
  /** Of the writes that wait for a round, the paths that they have deleted. */
  readonly #deleted = new BoundedMap<string, true>(WAITING_MAX_COUNT);
  /** Roots to sweep. Empty text: all segments. */
  #unswept = new Set<string>();
  /** Paths of which a version was retired. */
  readonly #retired = new Set<string>();
  #searchAtMs = 0;
  /** Versions whose verdict is open, or that a job leases. */
  #later = new Map<string, CachedVersion>();
  #retry = { pauseRounds: 1, leftRounds: 0 };
  /** When an eviction may ask for them again. */
  #retryAtMs = 0;
  /** Present while verdicts on reported and open versions are under way. They wait for no search. */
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

  /** The catalogue of this peer no longer has these records. */
  replaced(records: readonly FileRecord[]): void {
    for (const { path, version, sizeBytes, segmentSizeBytes } of records)
      this.#notify({ path, version, sizeBytes, segmentSizeBytes });
  }

  /**
   * A load stores a file of which this home has the record `old`, or none. Resolves when all
   * reachable peers know it. A first load of a path that is not pinned is not worth a search.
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

  /** Retires at once what is reported, and what has stopped being needed. Undefined: nothing waits. */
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

  /** For a cache that is full: does at once what is waiting. True if that has retired a segment. */
  async makeRoom(): Promise<boolean> {
    const before = this.#droppedCount;
    await (this.#hurried ??= this.#inTurn(() => {
      this.#hurried = undefined;
      return this.#round(true);
    }));
    return this.#droppedCount > before;
  }

  /**
   * Reports still go out afterwards.
   * @param onLateWork called for each report that comes too late for the result
   * @returns the paths that a sweep would have to look at again. Empty text: any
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
    // After a write no version is spared.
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

  /** Never rejects. @param retries whether the open verdicts are asked for too */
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

  /** Each segment by itself: those of a file do not follow each other in the index logs. */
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

  /** False if a job leases a segment: its inventory counts on it. */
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
