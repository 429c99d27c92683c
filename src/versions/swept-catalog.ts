/**
 * Wraps this peer's catalogue, so that each record is checked against the log of changes. Every record passes
 * here, whether a load, repair or a verification stores it.
 *
 * Invariant: if a change up to the number `swept` has outdated a stored record, the record is flagged as
 * doubted. A record that arrives after the change is flagged as it is stored, and `RecordSweep` deals with
 * those that were already there.
 *
 * An unflagged record is therefore valid up to `swept`, even if the log has only a mark of its directory
 * left. The catalogue returns it with `afterChange` set to `swept`, so no peer doubts it.
 *
 * The sweep cannot find the symbolic links to a changed file. Their records are flagged when they are read.
 */
import type { JobId } from '../base/ids.ts';
import {
  type Confirmation,
  type FileCatalog,
  type FileRecord,
  type HeldRecord,
  type RecordInventory,
  type ScanRequest,
  type Unchanged,
} from '../cache/file-catalog.ts';
import type { ChangesInForce } from './changes-in-force.ts';

export class SweptCatalog implements FileCatalog {
  /** Called when a doubted record is stored or read, unless a free removes it anyway. */
  onDoubted: (path: string) => void = () => undefined;
  readonly #confirmListeners: ((unchanged: Unchanged, loadNumber: number) => void)[] = [];
  swept: number;
  readonly #inner: FileCatalog;
  readonly #changes: ChangesInForce;
  readonly #writing = new Set<Promise<unknown>>();
  /** Present while {@link alone} makes other writes wait. */
  #exclusive: Promise<unknown> | undefined;

  constructor(inner: FileCatalog, changes: ChangesInForce, swept: number) {
    this.#inner = inner;
    this.#changes = changes;
    this.swept = swept;
  }

  /** The listener is called when a pass has stamped unchanged records with its number, without rewriting them. */
  onConfirmed(listener: (unchanged: Unchanged, loadNumber: number) => void): void {
    this.#confirmListeners.push(listener);
  }

  get damageCount(): number | undefined {
    return this.#inner.damageCount;
  }

  onReplaced(listener: (records: readonly FileRecord[]) => void): void {
    this.#inner.onReplaced(listener);
  }

  onChange(listener: (names?: readonly string[]) => void): void {
    this.#inner.onChange(listener);
  }

  async get(path: string): Promise<FileRecord | undefined> {
    const { swept } = this;
    const record = await this.#inner.get(path);
    return record && this.judged(record, swept);
  }

  async getAll(paths: readonly string[]): Promise<readonly (FileRecord | undefined)[]> {
    const { swept } = this;
    return (await this.#inner.getAll(paths)).map((record) => record && this.judged(record, swept));
  }

  async scan(request: ScanRequest): Promise<readonly FileRecord[]> {
    const { swept } = this;
    return (await this.#inner.scan(request)).map((record) => this.judged(record, swept));
  }

  /** Like {@link scan}, but ignores the loads that this peer has missed. */
  async scanUnmarked(request: ScanRequest): Promise<readonly FileRecord[]> {
    const { swept } = this;
    return (await this.#inner.scan(request)).map((record) => this.#underChanges(record, swept));
  }

  putAll(records: readonly FileRecord[]): Promise<void> {
    return this.#write(() => this.#inner.putAll(records.map((each) => this.#admitted(each))));
  }

  hold(held: readonly HeldRecord[]): Promise<void> {
    const admitted = (each: HeldRecord): HeldRecord => {
      const record = this.#admitted(each.record);
      return record === each.record ? each : { ...each, record };
    };
    return this.#write(() => this.#inner.hold(held.map(admitted)));
  }

  delete(path: string): Promise<void> {
    return this.#write(() => this.#inner.delete(path));
  }

  deleteAll(paths: readonly string[]): Promise<void> {
    return this.#write(() => this.#inner.deleteAll(paths));
  }

  confirm(confirmation: Confirmation): Promise<void> {
    return this.#write(async () => {
      let unchanged: Unchanged = { spans: [], except: [] };
      await this.#inner.confirm({
        ...confirmation,
        choose: () => (unchanged = confirmation.choose()),
      });
      for (const listener of this.#confirmListeners) listener(unchanged, confirmation.loadNumber);
    });
  }

  release(holder: JobId, paths: readonly string[]): Promise<void> {
    return this.#inner.release(holder, paths);
  }

  heldInventory(holder: JobId, root: string): Promise<RecordInventory> {
    return this.#inner.heldInventory(holder, root);
  }

  count(): Promise<number> {
    return this.#inner.count();
  }

  close(): Promise<void> {
    return this.#inner.close();
  }

  /**
   * A stored record as callers get it. It is flagged if it is in doubt. Otherwise its `afterChange` is at
   * least the number of the last change of its path.
   * @param swept the value of `swept` before the record was read
   */
  judged(record: FileRecord, swept = this.swept): FileRecord {
    // The peer that asks may not know of these doubts, so the record has to carry the flag.
    if (record.space === undefined && this.#changes.isBehind(record))
      return { ...record, isDoubted: true };
    return this.#underChanges(record, swept);
  }

  #underChanges(record: FileRecord, swept: number): FileRecord {
    const changes = this.#changes;
    if (!changes.doubts(record)) return record;
    if (record.isDoubted ?? changes.doubtsTarget(record)) this.#report(record);
    else if (changes.numberOf(record.path, record.isGuestCopy) <= Math.min(swept, this.swept))
      return { ...record, afterChange: swept };
    return { ...record, isDoubted: true };
  }

  /** Resolves when the writes have ended that are under way now. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#writing);
  }

  /**
   * Replaces those of these records that are doubted. Nothing else is written meanwhile.
   * @param decide returns the record to store, or undefined to delete it
   */
  revise(
    paths: readonly string[],
    decide: (record: FileRecord) => FileRecord | undefined,
  ): Promise<void> {
    return this.alone(async () => {
      const kept: FileRecord[] = [];
      const deleted: string[] = [];
      for (const stored of await this.#inner.getAll(paths)) {
        if (!stored || !this.judged(stored).isDoubted) continue;
        const decided = decide(stored);
        const record = decided && this.#admitted(decided);
        if (!record) deleted.push(stored.path);
        else if (record !== stored) kept.push(record);
      }
      if (deleted.length > 0) await this.#inner.deleteAll(deleted);
      if (kept.length > 0) await this.#inner.putAll(kept);
    });
  }

  /** Runs `work` after the writes that are under way, and before later ones. */
  alone<T>(work: () => Promise<T>): Promise<T> {
    const result = Promise.allSettled([this.#exclusive, this.settled()]).then(work);
    const ended = Promise.allSettled([result]).then(() => {
      if (this.#exclusive === ended) this.#exclusive = undefined;
    });
    this.#exclusive = ended;
    return result;
  }

  async #write(work: () => Promise<void>): Promise<void> {
    while (this.#exclusive) await this.#exclusive;
    const writing = work();
    this.#writing.add(writing);
    await writing.finally(() => this.#writing.delete(writing));
  }

  #report(record: FileRecord): void {
    if (!this.#changes.isFreed(record)) this.onDoubted(record.path);
  }

  /**
   * Sets or clears `isDoubted`, as the record's `afterChange` and the log require. Returns the same object if
   * nothing changes.
   */
  #admitted(record: FileRecord): FileRecord {
    if (record.space !== undefined) return record;
    const { path, afterChange = 0, linkTarget, isGuestCopy } = record;
    const isDoubted = this.#changes.doubts({ path, afterChange, linkTarget, isGuestCopy });
    if (isDoubted) this.#report(record);
    if (isDoubted === (record.isDoubted ?? false)) return record;
    const { isDoubted: _, ...plain } = record;
    return isDoubted ? { ...plain, isDoubted } : plain;
  }
}
