/**
 * Applies the changes of the log to this peer's catalogue, which is called *sweeping*. Readers do not wait
 * for it, because they doubt an outdated record as soon as the peer knows of the change.
 *
 * The record of a changed file is normally deleted. In these cases it is only flagged as doubted:
 * - A running load counts on the record, and the change is not the removal of this version.
 * - The change is the removal of another version.
 * - The log has only a mark of the file's directory, so this file may be unchanged.
 *
 * `swept-changes.json` stores how far the sweep has come. So after a restart, the marks of old changes put
 * records in doubt only at a member that was down for a long time.
 */
import { sleep, type Clock } from '../base/clock.ts';
import { errorFields } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import { nameOf, type FileRecord } from '../cache/file-catalog.ts';
import type { ChangesInForce, LaterChanges } from './changes-in-force.ts';
import type { SweptCatalog } from './swept-catalog.ts';
import type { ReplicatedState } from '../cluster/membership/consensus/replicated-state.ts';
import { activeJobsIn } from '../cluster/state/records/job-record.ts';
import { RootSet } from '../cluster/state/root-set.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';

const PAGE_MAX_COUNT = 1000;
/** A restart sweeps up to this many changes again. They are few enough that the state still has their paths. */
const UNSAVED_MAX_COUNT = 1000;
const RETRY_MS = 5000;

export interface RecordSweepOptions {
  readonly catalog: SweptCatalog;
  readonly changes: ChangesInForce;
  /** Stores the number up to which all changes are swept. Resolves when it is durable. */
  readonly save: (swept: number) => Promise<void>;
  readonly state: ReplicatedState;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class RecordSweep {
  readonly #options: RecordSweepOptions;
  readonly #closed = new AbortController();
  /**
   * Changes are queued as they are applied, because the state may fold their paths away before a slow sweep
   * reaches them.
   */
  readonly #waiting: (LaterChanges & { readonly last: number })[] = [];
  #saved: number;
  #running: Promise<void> | undefined;

  constructor(options: RecordSweepOptions) {
    const { catalog, changes } = options;
    this.#options = options;
    const { last } = changes.log;
    // After a power cut, the log may be applied less far than it was swept. Old records could then be stored
    // unflagged.
    if (catalog.swept > last) this.#goBackTo(last);
    this.#saved = catalog.swept;
    this.#take(changes.since(catalog.swept));
    changes.onChange((news) => {
      this.#take(news);
    });
  }

  /** Sweeps all changes again. Call it if records that were swept may have come back. */
  restart(): void {
    this.#waiting.length = 0;
    this.#goBackTo(0);
    this.#take(this.#options.changes.since(0));
  }

  async close(): Promise<void> {
    this.#closed.abort();
    await this.#running;
  }

  #goBackTo(number: number): void {
    const { catalog, save, logger } = this.#options;
    this.#saved = catalog.swept = number;
    catalog
      .alone(() => save(number))
      .catch((thrown: unknown) => {
        logger.warn('the number of swept changes is not stored', errorFields(thrown));
      });
  }

  #take({ files, marks }: LaterChanges): void {
    if (files.length + marks.length === 0 || this.#closed.signal.aborted) return;
    this.#waiting.push({ files, marks, last: this.#options.changes.log.last });
    this.#running ??= this.#run();
  }

  async #run(): Promise<void> {
    const { catalog, save, clock, logger } = this.#options;
    const { signal } = this.#closed;
    do {
      const taken = [...this.#waiting];
      try {
        // Wait for the catalogue's open writes. Records that are stored later are checked against these
        // changes anyway.
        await catalog.settled();
        await this.#sweepFiles(taken.flatMap(({ files }) => files));
        await this.#sweepMarks(taken.flatMap(({ marks }) => marks));
        const isRestarted = this.#waiting[0] !== taken[0];
        if (isRestarted) continue;
        catalog.swept = taken.at(-1)?.last ?? catalog.swept;
        this.#waiting.splice(0, taken.length);
        if (catalog.swept - this.#saved < UNSAVED_MAX_COUNT) continue;
        await save(catalog.swept);
        this.#saved = catalog.swept;
      } catch (thrown) {
        if (!signal.aborted) logger.warn('changes are not swept yet', errorFields(thrown));
        await sleep(clock, RETRY_MS, signal).catch(() => undefined);
      }
    } while (this.#waiting.length > 0 && !signal.aborted);
    this.#running = undefined;
  }

  async #sweepFiles(files: LaterChanges['files']): Promise<void> {
    const { catalog, state } = this.#options;
    for (let at = 0; at < files.length; at += PAGE_MAX_COUNT) {
      const byPath = Map.groupBy(files.slice(at, at + PAGE_MAX_COUNT), ({ path }) => path);
      // After a start, changes are swept again, so some may be older than the record.
      const isKept = ({ path, version, afterChange = 0 }: FileRecord): boolean =>
        byPath
          .get(path)
          ?.filter(({ number }) => number > afterChange)
          .every((change) =>
            change.version === undefined
              ? isInUse(state.current, path)
              : change.version !== version,
          ) === true;
      const records = await catalog.getAll([...byPath.keys()]);
      await this.#revise(records, (it) => (isKept(it) ? it : undefined));
    }
  }

  async #sweepMarks(marks: LaterChanges['marks']): Promise<void> {
    const { catalog, changes } = this.#options;
    for (const path of new Set(marks.map((mark) => mark.path))) {
      // Let frees finish first, because the records that they delete need no flag.
      await changes.whenMayStore({ path }, this.#closed.signal);
      let page: readonly FileRecord[] = [];
      do {
        const [after] = page.slice(-1).map(nameOf);
        page = await catalog.scan({ root: path, after, limit: PAGE_MAX_COUNT });
        await this.#revise(page, (record) => record);
      } while (page.length === PAGE_MAX_COUNT);
    }
  }

  async #revise(
    records: readonly (FileRecord | undefined)[],
    decide: (record: FileRecord) => FileRecord | undefined,
  ): Promise<void> {
    this.#closed.signal.throwIfAborted();
    const paths = records.flatMap((record) => (record?.isDoubted ? nameOf(record) : []));
    if (paths.length > 0) await this.#options.catalog.revise(paths, decide);
  }
}

/**
 * Whether a running job may load the path. A job with an index file may load any path, because that file is
 * not read here.
 */
export function isInUse({ jobs }: ClusterState, path: string): boolean {
  return activeJobsIn(jobs).some(
    ({ spec }) => spec.index !== undefined || RootSet.of(spec.paths ?? [spec.path]).covers(path),
  );
}
