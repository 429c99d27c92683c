/** The file catalogue in memory, for simulations and tests. It behaves like the durable one. */
import type { JobId } from '../../../src/base/ids.ts';
import { addDigests, formatDigest, recordDigest } from '../../../src/cache/digest.ts';
import {
  catalogRange,
  isSameContent,
  nameOf,
  withHolder,
  withLoadNumber,
  type Confirmation,
  type FileRecord,
  type HeldRecord,
  type RecordInventory,
  type ScanRequest,
  type StoredCatalog,
} from '../../../src/cache/file-catalog.ts';
import { compareUtf8 } from '../../../src/base/text/utf8-order.ts';
import { isInSpan } from '../../../src/cache/sums/spans.ts';

export class MemoryFileCatalog implements StoredCatalog {
  readonly changeListeners: ((names?: readonly string[]) => void)[] = [];
  readonly #records = new Map<string, FileRecord>();
  /** The sorted paths. The first scan after a path was added or removed sorts them again. */
  #sortedPaths: string[] | undefined;
  readonly #holders = new Map<string, readonly JobId[]>();
  #onStored: (records: readonly FileRecord[]) => void = () => undefined;
  #onReplaced: (records: readonly FileRecord[]) => void = () => undefined;

  onReplaced(listener: (records: readonly FileRecord[]) => void): void {
    this.#onReplaced = listener;
  }

  onStored(listener: (records: readonly FileRecord[]) => void): void {
    this.#onStored = listener;
  }

  onChange(listener: (names?: readonly string[]) => void): void {
    this.changeListeners.push(listener);
  }

  async confirm({ holder, loadNumber, choose }: Confirmation): Promise<void> {
    const { spans, except } = choose();
    for (const [name, record] of this.#records) {
      if (!spans.some((span) => isInSpan(span, name)) || except.includes(name)) continue;
      this.#records.set(name, withLoadNumber(record, loadNumber));
      this.#holders.set(name, withHolder(this.#holders.get(name) ?? [], holder));
    }
  }

  async release(holder: JobId, paths: readonly string[]): Promise<void> {
    for (const path of paths)
      this.#holders.set(path, this.#holders.get(path)?.filter((each) => each !== holder) ?? []);
  }

  get(path: string): Promise<FileRecord | undefined> {
    return Promise.resolve(this.#records.get(path));
  }

  getAll(paths: readonly string[]): Promise<readonly (FileRecord | undefined)[]> {
    return Promise.resolve(paths.map((path) => this.#records.get(path)));
  }

  putAll(records: readonly FileRecord[]): Promise<void> {
    for (const listener of this.changeListeners) listener(records.map(nameOf));
    for (const record of records) {
      if (!this.#records.has(nameOf(record))) this.#sortedPaths = undefined;
      const before = this.#records.get(nameOf(record));
      this.#records.set(nameOf(record), { ...record });
      if (before && !isSameContent(before, record)) this.#onReplaced([before]);
    }
    if (records.length > 0) this.#onStored(records);
    return Promise.resolve();
  }

  async hold(held: readonly HeldRecord[]): Promise<void> {
    await this.putAll(
      held.flatMap(({ record, isNew }) =>
        isNew || !this.#records.has(nameOf(record)) ? [record] : [],
      ),
    );
    for (const { record, holder } of held) {
      const path = nameOf(record);
      this.#holders.set(path, withHolder(this.#holders.get(path) ?? [], holder));
    }
  }

  async heldInventory(holder: JobId, root: string): Promise<RecordInventory> {
    let recordCount = 0;
    let digest = 0n;
    for (const record of await this.#scan({ root, limit: Infinity })) {
      if (!this.#holders.get(nameOf(record))?.includes(holder)) continue;
      recordCount++;
      digest = addDigests(digest, recordDigest(record));
    }
    return { recordCount, digest: formatDigest(digest) };
  }

  delete(path: string): Promise<void> {
    return this.deleteAll([path]);
  }

  deleteAll(paths: readonly string[]): Promise<void> {
    for (const listener of this.changeListeners) listener(paths);
    for (const path of paths) {
      const before = this.#records.get(path);
      if (this.#records.delete(path)) this.#sortedPaths = undefined;
      if (before) this.#onReplaced([before]);
      this.#holders.delete(path);
    }
    return Promise.resolve();
  }

  scan(request: ScanRequest): Promise<readonly FileRecord[]> {
    return this.#scan(request);
  }

  #scan(request: ScanRequest): Promise<readonly FileRecord[]> {
    const { exact, prefix } = catalogRange(request.root);
    this.#sortedPaths ??= [...this.#records.keys()].sort(compareUtf8);
    const { after, before } = request;
    const first =
      after !== undefined && compareUtf8(after, request.root) > 0 ? after : request.root;
    const found: FileRecord[] = [];
    for (let at = lowerBound(this.#sortedPaths, first); found.length < request.limit; at++) {
      const path = this.#sortedPaths[at];
      if (path === undefined || (before !== undefined && compareUtf8(path, before) >= 0)) break;
      const record = this.#records.get(path);
      const isCovered = path === exact || path.startsWith(prefix);
      const holder = request.heldBy ?? request.notHeldBy;
      const isHeld = holder && this.#holders.get(path)?.includes(holder);
      if (record && isCovered && path !== after && !isHeld === !request.heldBy) found.push(record);
      // The first path outside the range is not the end: `root!` is sorted between `root` and the
      // paths below `root/`.
      if (!isCovered && compareUtf8(path, prefix) > 0) break;
    }
    return Promise.resolve(found);
  }

  count(): Promise<number> {
    return Promise.resolve(this.#records.size);
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

/** Position of the first path that is not less than `first`. */
function lowerBound(sorted: readonly string[], first: string): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (compareUtf8(sorted[middle] ?? '', first) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
