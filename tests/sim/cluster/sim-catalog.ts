/** The file catalogue of a peer: what is written stays, from one life of the process to the next. */
import type { JobId } from '../../../src/base/ids.ts';
import type {
  Confirmation,
  FileRecord,
  HeldRecord,
  RecordInventory,
  StoredCatalog,
} from '../../../src/cache/file-catalog.ts';
import { nameOf, READ_THROUGH_SPACE } from '../../../src/cache/file-catalog.ts';
import { MemoryFileCatalog } from '../../support/memory/memory-file-catalog.ts';
import type { Chance } from '../raft/chance.ts';
import type { Life } from './life.ts';

const ALL = { root: '', limit: Infinity };

export class DurableCatalog extends MemoryFileCatalog {
  readonly repairs = {
    uncheckedCount: 0,
    onRepair: (): void => undefined,
    async noteChecked(): Promise<void> {
      this.uncheckedCount = 0;
    },
  };
  #older: Promise<readonly FileRecord[]> = Promise.resolve([]);

  /** What is written from here on lies in a newer table. */
  beginTable(): void {
    this.#older = this.scan(ALL);
  }

  /**
   * As LevelDB is opened without a damaged table. The newest one uncovers what it had replaced or deleted. A
   * compacted one had all entries of a range of names.
   */
  async loseTable(table: 'newest' | 'compacted', chance: Chance): Promise<void> {
    this.onReplaced(() => undefined);
    this.onStored(() => undefined);
    this.repairs.uncheckedCount++;
    await this.#uncover(table, chance);
    // As the real catalogue does after a repair.
    const read = (await this.scan(ALL)).filter(({ space }) => space === READ_THROUGH_SPACE);
    await this.deleteAll(read.map(nameOf));
  }

  async #uncover(table: 'newest' | 'compacted', chance: Chance): Promise<void> {
    const names = (await this.scan(ALL)).map(nameOf);
    const older = await this.#older;
    if (table === 'newest') return this.deleteAll(names).then(() => this.putAll(older));
    const lost = names.splice(chance.whole(0, names.length >> 1), 1 + (names.length >> 1));
    this.#older = Promise.resolve(older.filter((record) => !lost.includes(nameOf(record))));
    await this.deleteAll(lost);
  }
}

/** One life's way to it: a batch takes a while to become durable, and then is so as a whole. */
export class SimCatalog implements StoredCatalog {
  readonly #durable: DurableCatalog;
  readonly #life: Life;
  readonly #chance: Chance;
  #lastAtMs = 0;

  constructor(durable: DurableCatalog, life: Life, chance: Chance) {
    this.#durable = durable;
    durable.changeListeners.length = 0;
    this.#life = life;
    this.#chance = chance;
  }

  get repairs(): DurableCatalog['repairs'] {
    return this.#durable.repairs;
  }

  onReplaced(listener: (records: readonly FileRecord[]) => void): void {
    this.#durable.onReplaced(listener);
  }

  onStored(listener: (records: readonly FileRecord[]) => void): void {
    this.#durable.onStored(listener);
  }

  onChange(listener: (names?: readonly string[]) => void): void {
    this.#durable.onChange(listener);
  }

  confirm(confirmation: Confirmation): Promise<void> {
    return this.#write(() => this.#durable.confirm(confirmation));
  }

  getAll(paths: readonly string[]): Promise<readonly (FileRecord | undefined)[]> {
    return this.#durable.getAll(paths);
  }

  get(path: string): Promise<FileRecord | undefined> {
    return this.#durable.get(path);
  }

  putAll(records: readonly FileRecord[]): Promise<void> {
    return this.#write(() => this.#durable.putAll(records));
  }

  hold(held: readonly HeldRecord[]): Promise<void> {
    return this.#write(() => this.#durable.hold(held));
  }

  release(holder: JobId, paths: readonly string[]): Promise<void> {
    return this.#durable.release(holder, paths);
  }

  heldInventory(holder: JobId, root: string): Promise<RecordInventory> {
    return this.#durable.heldInventory(holder, root);
  }

  delete(path: string): Promise<void> {
    return this.deleteAll([path]);
  }

  deleteAll(paths: readonly string[]): Promise<void> {
    return this.#write(() => this.#durable.deleteAll(paths));
  }

  scan(request: { root: string; after?: string; limit: number }): Promise<readonly FileRecord[]> {
    return this.#durable.scan(request);
  }

  count(): Promise<number> {
    return this.#durable.count();
  }

  close(): Promise<void> {
    return Promise.resolve();
  }

  #write(action: () => Promise<void>): Promise<void> {
    return new Promise((resolve) => {
      if (!this.#life.begin()) return;
      const { clock } = this.#life;
      // Batches take effect in the order in which they were given.
      this.#lastAtMs = Math.max(this.#lastAtMs, clock.nowMs() + this.#chance.between(0.1, 2));
      clock.setTimer(this.#lastAtMs - clock.nowMs(), () => {
        void action();
        resolve();
      });
    });
  }
}
