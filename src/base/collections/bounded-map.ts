/**
 * A Map that drops its oldest entries when it exceeds a limit. `set` and `use` make an entry the
 * newest; `get` changes nothing.
 */

export interface BoundedMapOptions<K, V> {
  /** What an entry counts toward the limit. It must not change while the entry is kept. Default: 1. */
  readonly weightOf?: (value: V) => number;
  /** Called for an entry that the limit has dropped. */
  readonly onDrop?: (key: K, value: V) => void;
}

/** An iterator that stands still keeps each table alive that the Map has replaced since. */
const CURSOR_IDLE_MAX_COUNT = 1024;

export class BoundedMap<K, V> extends Map<K, V> {
  readonly #limit: number;
  readonly #options: BoundedMapOptions<K, V>;
  #weight = 0;
  /** Stands before the oldest entry. A new iterator would step over all deleted entries again. */
  #cursor: Iterator<[K, V], undefined> | undefined;
  #setsSinceDrop = 0;

  constructor(limit: number, options: BoundedMapOptions<K, V> = {}) {
    super();
    this.#limit = limit;
    this.#options = options;
  }

  /** As `get`, and the entry becomes the newest. */
  use(key: K): V | undefined {
    const value = this.get(key);
    if (value !== undefined) this.set(key, value);
    return value;
  }

  override set(key: K, value: V): this {
    this.delete(key);
    super.set(key, value);
    const { weightOf, onDrop } = this.#options;
    if (weightOf) this.#weight += weightOf(value);
    if (++this.#setsSinceDrop > CURSOR_IDLE_MAX_COUNT) this.#cursor = undefined;
    while ((weightOf ? this.#weight : this.size) > this.#limit) {
      const oldest = (this.#cursor ??= this.entries()).next().value;
      if (!oldest) break;
      this.#setsSinceDrop = 0;
      this.delete(oldest[0]);
      onDrop?.(...oldest);
    }
    return this;
  }

  // Map's own two would insert past `set`, and so past the limit.
  override getOrInsertComputed(key: K, compute: (key: K) => V): V {
    if (this.has(key)) return this.get(key) as V;
    const value = compute(key);
    this.set(key, value);
    return value;
  }

  override getOrInsert(key: K, value: V): V {
    return this.getOrInsertComputed(key, () => value);
  }

  override delete(key: K): boolean {
    const { weightOf } = this.#options;
    if (weightOf && this.has(key)) this.#weight -= weightOf(this.get(key) as V);
    return super.delete(key);
  }

  override clear(): void {
    super.clear();
    this.#weight = 0;
    this.#cursor = undefined;
  }
}
