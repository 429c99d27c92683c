/**
 * Hands the records that a change has flagged as doubted to the checker, in the background. A record whose
 * version is confirmed becomes valid again. Any other record is deleted as soon as no running load counts on
 * it.
 */
import { sleep, type Clock } from '../../base/clock.ts';
import { nameOf } from '../../cache/file-catalog.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import type { SweptCatalog } from '../swept-catalog.ts';
import type { CheckedRecords, RecordChecker } from './record-checker.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import { isInUse } from '../record-sweep.ts';

/** If more paths than this wait, the others are found later by a walk through the catalogue. */
const WAITING_MAX_COUNT = 10_000;
const BATCH_MAX_COUNT = 256;
const PAUSE_MS = 20;
const RETRY_MS = 2000;

export interface FlaggedRecordsOptions {
  readonly catalog: SweptCatalog;
  readonly changes: ChangesInForce;
  readonly checker: RecordChecker;
  readonly state: ReplicatedState;
  readonly clock: Clock;
}

export class FlaggedRecords {
  readonly #options: FlaggedRecordsOptions;
  readonly #closed = new AbortController();
  readonly #waiting = new Set<string>();
  /** Paths whose records are outdated, and wait for the end of a load. */
  readonly #outdated = new Set<string>();
  #hasOverflowed = false;
  /** Where the walk through the catalogue goes on. */
  #walk: { readonly after?: string } | undefined;
  #isRunning = false;

  constructor(options: FlaggedRecordsOptions) {
    this.#options = options;
    options.catalog.onDoubted = (path) => {
      if (this.#outdated.has(path) || this.#waiting.has(path)) return;
      if (this.#waiting.size < WAITING_MAX_COUNT) this.#waiting.add(path);
      else this.#hasOverflowed = true;
      if (!this.#isRunning) void this.#run();
    };
  }

  close(): void {
    this.#closed.abort();
  }

  async #run(): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#closed;
    const hasWork = (): boolean => this.#waiting.size > 0 || this.#hasOverflowed || !!this.#walk;
    this.#isRunning = true;
    let isStuck = false;
    while (hasWork() || this.#outdated.size > 0) {
      const isResting = isStuck || !hasWork();
      await sleep(clock, isResting ? RETRY_MS : PAUSE_MS, signal).catch(() => undefined);
      if (signal.aborted) return;
      for (const path of isResting ? this.#outdated : []) {
        if (!isInUse(this.#options.state.current, path) && this.#outdated.delete(path))
          this.#waiting.add(path);
      }
      const step = this.#waiting.size > 0 ? this.#checkBatch() : this.#walkOn();
      isStuck = !(await step.catch(() => false));
    }
    this.#isRunning = false;
  }

  /**
   * Reads one more page of the catalogue. That is enough, because the catalogue calls `onDoubted` for each
   * flagged record that is read.
   */
  async #walkOn(): Promise<boolean> {
    if (!this.#walk && !this.#hasOverflowed) return true;
    if (!this.#walk) this.#hasOverflowed = false;
    const request = { root: '', limit: 4 * BATCH_MAX_COUNT, ...(this.#walk ??= {}) };
    const last = (await this.#options.catalog.scan(request))[request.limit - 1];
    this.#walk = last && { after: nameOf(last) };
    return true;
  }

  /** Checks some of the waiting records. Resolves with false if none of them could be decided. */
  async #checkBatch(): Promise<boolean> {
    const { catalog, changes, checker } = this.#options;
    const paths = [...this.#waiting].slice(0, BATCH_MAX_COUNT);
    // Take the number before asking anybody, as a load does, so that a later change doubts the record again.
    const afterChange = changes.log.last;
    await catalog.settled();
    const doubted = (await catalog.getAll(paths)).flatMap((each) =>
      each?.isDoubted && !changes.isFreed(each) ? each : [],
    );
    let hasSettled = doubted.length === 0;
    const settle = async ({ taken, staying, going }: CheckedRecords): Promise<void> => {
      const found = new Map(staying);
      for (const other of taken) found.set(other.path, other);
      for (const { path } of going) found.set(path, undefined);
      // Undecided paths move to the end of the queue. The others leave it, so that a new flag queues them
      // again.
      for (const path of paths) this.#waiting.delete(path);
      for (const { path } of doubted) if (!found.has(path)) this.#waiting.add(path);
      if (found.size === 0) return;
      await this.#revise(found, afterChange);
      hasSettled = true;
    };
    await checker
      .run({
        cause: 'change',
        roots: [''],
        pagesBelow: () => [doubted],
        marksOver: () => [],
        settle,
      })
      .catch(() => undefined);
    return hasSettled;
  }

  /** @param found the valid version of each file, by path */
  #revise(found: CheckedRecords['staying'], afterChange: number): Promise<void> {
    const { catalog } = this.#options;
    return catalog.revise([...found.keys()], (record) => {
      const { path, version } = record;
      const object = found.get(path);
      // The time stays, by which readers and loads notice a file that was written again.
      if (object?.version === version) return { ...record, afterChange };
      if (!isInUse(this.#options.state.current, path)) return undefined;
      this.#waiting.delete(path);
      this.#outdated.add(path);
      return record;
    });
  }
}
