/**
 * A queue that loads share. The items of one load keep their order. While several loads wait, each gets
 * bytes in proportion to its weight, and one that begins to wait goes first. So no load waits behind the
 * backlog of another one, and none stands still.
 *
 * This is start-time fair queueing: each item is tagged with the virtual time at which it is due.
 */

/** The weight of a load, by its priority. */
export const WEIGHTS = { high: 16, medium: 4, low: 1 } as const;

/** Whose item it is. */
export interface Share {
  readonly id: string;
  readonly weight: number;
}

/** Of all work that belongs to no load, such as repair. */
export const COMMON_SHARE: Share = { id: '', weight: WEIGHTS.medium };

/** A request costs as much as so many bytes, however short its body is. */
const COST_MIN_BYTES = 64 * 1024;

interface Tagged<T> {
  readonly item: T;
  readonly due: number;
}

export class FairQueue<T> {
  /** In the order in which they are due. */
  #items: Tagged<T>[] = [];
  /** By share: when its next item is due. */
  readonly #nextDue = new Map<string, number>();
  #now = 0;

  get length(): number {
    return this.#items.length;
  }

  push(item: T, bytes: number, { id, weight }: Share = COMMON_SHARE): void {
    if (this.#items.length === 0) this.#nextDue.clear();
    if (!this.#nextDue.has(id)) this.#forgetIdle();
    const due = Math.max(this.#now, this.#nextDue.get(id) ?? 0);
    this.#nextDue.set(id, due + Math.max(bytes, COST_MIN_BYTES) / weight);
    const before = this.#items.findLastIndex((other) => other.due <= due);
    this.#items.splice(before + 1, 0, { item, due });
  }

  /** For an item that has had its turn, and needs another one. */
  unshift(item: T): void {
    this.#items.unshift({ item, due: -Infinity });
  }

  peek(): T | undefined {
    return this.#items[0]?.item;
  }

  shift(): T | undefined {
    const first = this.#items.shift();
    if (first) this.#now = Math.max(this.#now, first.due);
    return first?.item;
  }

  /** Offers all items in their order, and removes those that `takes` has served. */
  serve(takes: (item: T) => boolean): void {
    this.#items = this.#items.filter(({ item, due }) => {
      if (!takes(item)) return true;
      this.#now = Math.max(this.#now, due);
      return false;
    });
  }

  /** Removes the first item that matches, which gives up its turn. */
  remove(matches: (item: T) => boolean): T | undefined {
    const at = this.#items.findIndex(({ item }) => matches(item));
    return at < 0 ? undefined : this.#items.splice(at, 1)[0]?.item;
  }

  some(matches: (item: T) => boolean): boolean {
    return this.#items.some(({ item }) => matches(item));
  }

  #forgetIdle(): void {
    for (const [id, due] of this.#nextDue) if (due <= this.#now) this.#nextDue.delete(id);
  }
}
