/**
 * Walks that bring records into the memory of the serving threads. They take turns, a page at a time, and leave the
 * main thread a pause after each page.
 *
 * A page loses the records that are forgotten while it is read. A walk ends when the memory has been filled once
 * since it began, because further records would only push out its first ones.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import type { SharedRecords } from '../../../cache/index/shared-records.ts';

/**
 * Records as readers get them. The last page is the return value. A page must rest on nothing that was read before
 * the call of `next` that gives it.
 */
export type Pages = AsyncIterator<readonly FileRecord[], readonly FileRecord[]>;

/** Takes a few milliseconds of the main thread. */
export const PAGE_COUNT = 200;
const PAUSE_MS = 10;

export interface RecordWalksOptions {
  readonly shared: Pick<SharedRecords, 'putAll' | 'fillCount'>;
  readonly put: (record: FileRecord) => void;
  readonly onPage: (page: readonly FileRecord[]) => void;
  readonly clock: Clock;
}

interface Walk {
  readonly pages: Pages;
  /** Of the memory, at the first page. */
  fillCount?: number;
}

export class RecordWalks {
  readonly #options: RecordWalksOptions;
  /** By name, in the order of their turns. */
  readonly #walks = new Map<string, Walk>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: RecordWalksOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#walks.size;
  }

  /** Takes the place of a walk with the same name. */
  begin(name: string, pages: Pages): void {
    this.#walks.set(name, { pages });
    this.#goOn();
  }

  end(name: string): void {
    this.#walks.delete(name);
  }

  endAll(): void {
    this.#walks.clear();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #goOn(): void {
    if (this.#walks.size === 0 || this.#isClosed) return;
    this.#timer ??= this.#options.clock.setTimer(PAUSE_MS, () => {
      void this.#turn().finally(() => {
        this.#timer = undefined;
        this.#goOn();
      });
    });
  }

  async #turn(): Promise<void> {
    const { shared, put, onPage } = this.#options;
    const [next] = this.#walks;
    if (!next) return;
    const [name, walk] = next;
    walk.fillCount ??= shared.fillCount;
    // The main thread finds each record that a failed walk leaves out, at the first read of its file.
    const read = () => walk.pages.next().catch(() => ({ done: true, value: [] }));
    const page: { done: boolean; value: readonly FileRecord[] } = { done: true, value: [] };
    await shared.putAll(async () => Object.assign(page, await read()).value, put);
    if (this.#walks.get(name) !== walk || this.#isClosed) return;
    this.#walks.delete(name);
    onPage(page.value);
    if (!page.done && shared.fillCount - walk.fillCount < 1) this.#walks.set(name, walk);
  }
}
