/**
 * The catalogue of this peer under the order of changes. Every record passes here, whether a load,
 * repair or a verification stores it.
 *
 * Invariant: a stored record is flagged as doubted, or no change up to the number `swept` has overtaken
 * it. A record that comes late is flagged as it is stored, and `RecordSweep` sees to those that are
 * there. So the catalogue can vouch for a record under a mark of its directory: it hands the record out
 * with the number `swept`, and no peer doubts it. The same holds for the records of a witness that have `isSwept`.
 *
 * No sweep finds the symbolic links to a changed file. Their records are flagged as they are read.
 */
import type { JobId } from '../base/ids.ts';
import {
  isSweptWitness,
  type Confirmation,
  type FileCatalog,
  type FileRecord,
  type HeldRecord,
  type RecordInventory,
  type ScanRequest,
  type Unchanged,
  type WitnessedRecord,
} from '../cache/file-catalog.ts';
import type { ChangesInForce } from './changes-in-force.ts';

export class SweptCatalog implements FileCatalog {
  /** Called when a doubted record is stored or read, unless a free removes it anyway. */
  onDoubted: (path: string) => void = () => undefined;
  readonly #confirmListeners: ((unchanged: Unchanged, loadNumber: number) => void)[] = [];
  readonly #revisionListeners: ((records: readonly FileRecord[]) => void)[] = [];
  swept: number;
  readonly #inner: FileCatalog;
  readonly #changes: ChangesInForce;
  readonly #writing = new Set<Promise<unknown>>();
  /** Present while other writes have to wait. */
  #exclusive: Promise<unknown> | undefined;

  constructor(inner: FileCatalog, changes: ChangesInForce, swept: number) {
    this.#inner = inner;
    this.#changes = changes;
    this.swept = swept;
  }

  /** The listener is called when records have got the number of a pass without a write. */
  onConfirmed(listener: (unchanged: Unchanged, loadNumber: number) => void): void {
    this.#confirmListeners.push(listener);
  }

  /** The listener gets the records that {@link revise} has stored. */
  onRevised(listener: (records: readonly FileRecord[]) => void): void {
    this.#revisionListeners.push(listener);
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

  /** As if this peer had missed no load. */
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
   * A stored record as it is handed out: flagged if it is doubted, and otherwise with a number that no
   * change of its path exceeds.
   * @param swept as it was before the record was read
   */
  judged(record: FileRecord, swept = this.swept): FileRecord {
    const changes = this.#changes;
    if (isSweptWitness(record)) return this.#asWitnessed(record, swept);
    // The peer that asks may not have been told.
    if (
      record.space === undefined &&
      (changes.isUnordered(record.path) || changes.isBehind(record))
    )
      return { ...record, isDoubted: true };
    return this.#underChanges(record, swept);
  }

  /** A higher number would also say that its owner has missed no load. */
  #asWitnessed(record: WitnessedRecord, swept: number): FileRecord {
    const { space: _, heldAt, ...plain } = record;
    const changes = this.#changes;
    if (!changes.doubts(plain)) return record;
    const isSwept =
      !plain.isDoubted &&
      !changes.doubtsTarget(plain) &&
      changes.numberOf(plain.path) <= Math.min(swept, this.swept);
    if (!isSwept) return { ...record, isDoubted: true };
    const isBehind = changes.loadMarks.isBehind(heldAt, plain);
    return isBehind ? record : { ...record, afterChange: swept };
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
   * Replaces the doubted ones of these records, while nothing else is written.
   * @param decide gives the record to store; undefined: the record is deleted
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
      if (kept.length === 0) return;
      await this.#inner.putAll(kept);
      for (const listener of this.#revisionListeners) listener(kept);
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

  /** The record with the flag that its number calls for. The same object if it has that. */
  #admitted(record: FileRecord): FileRecord {
    if (record.space !== undefined && !isSweptWitness(record)) return record;
    const { path, afterChange = 0, linkTarget, isGuestCopy } = record;
    const isDoubted = this.#changes.doubts({ path, afterChange, linkTarget, isGuestCopy });
    if (isDoubted && record.space === undefined) this.#report(record);
    if (isDoubted === (record.isDoubted ?? false)) return record;
    const { isDoubted: _, ...plain } = record;
    return isDoubted ? { ...plain, isDoubted } : plain;
  }
}
