/**
 * An immutable map in the order of its keys. Its entries lie in short *chunks*, and a change copies only one
 * of them and the list of chunks. So a change, and the difference between two versions of a map, cost about
 * the same with 10,000 entries as with 100.
 */

type Entry<K, V> = readonly [key: K, value: V];
/** Never empty. */
type Chunk<K, V> = readonly Entry<K, V>[];
type Compare<K> = (left: K, right: K) => number;

/** A value that is undefined is absent from that version. */
export type Difference<V> = readonly [before: V | undefined, after: V | undefined];

const CHUNK_MAX_COUNT = 128;

export class SortedMap<K, V> {
  readonly size: number;
  readonly #compare: Compare<K>;
  readonly #chunks: readonly Chunk<K, V>[];

  private constructor(compare: Compare<K>, chunks: readonly Chunk<K, V>[], size: number) {
    this.#compare = compare;
    this.#chunks = chunks;
    this.size = size;
  }

  /** @param entries in any order, each key once */
  static of<K, V>(compare: Compare<K>, entries: readonly Entry<K, V>[] = []): SortedMap<K, V> {
    const sorted = entries.toSorted(([a], [b]) => compare(a, b));
    const chunks: Chunk<K, V>[] = [];
    for (let at = 0; at < sorted.length; at += CHUNK_MAX_COUNT)
      chunks.push(sorted.slice(at, at + CHUNK_MAX_COUNT));
    return new SortedMap(compare, chunks, sorted.length);
  }

  get(key: K): V | undefined {
    const entry = this.floor(key);
    return entry?.[0] === key ? entry[1] : undefined;
  }

  /** The last entry whose key is not above this one. */
  floor(key: K): Entry<K, V> | undefined {
    const { chunk, count } = this.#placeOf(key);
    return chunk[count - 1];
  }

  /** The entries in order. @param first default: all */
  *from(first?: K): Generator<Entry<K, V>, undefined> {
    let [at, skipped] = [0, 0];
    if (first !== undefined) {
      const place = this.#placeOf(first);
      [at, skipped] = [place.at, place.count - Number(place.isFound)];
    }
    for (; at < this.#chunks.length; at++, skipped = 0)
      yield* (this.#chunks[at] as Chunk<K, V>).slice(skipped);
  }

  with(key: K, value: V): SortedMap<K, V> {
    const { at, chunk, count, isFound } = this.#placeOf(key);
    const next = chunk.toSpliced(count - Number(isFound), Number(isFound), [key, value]);
    const half = CHUNK_MAX_COUNT / 2;
    const parts = next.length > CHUNK_MAX_COUNT ? [next.slice(0, half), next.slice(half)] : [next];
    const size = this.size + Number(!isFound);
    return new SortedMap(this.#compare, this.#chunks.toSpliced(at, 1, ...parts), size);
  }

  without(key: K): SortedMap<K, V> {
    const { at, chunk, count, isFound } = this.#placeOf(key);
    if (!isFound) return this;
    const parts = chunk.length > 1 ? [chunk.toSpliced(count - 1, 1)] : [];
    return new SortedMap(this.#compare, this.#chunks.toSpliced(at, 1, ...parts), this.size - 1);
  }

  /** The keys whose values are not the very same in both versions. */
  differencesFrom(before: SortedMap<K, V>): Difference<V>[] {
    const [old, now] = [before.#chunks, this.#chunks];
    let [first, oldEnd, end] = [0, old.length, now.length];
    while (first < Math.min(oldEnd, end) && old[first] === now[first]) first++;
    while (first < Math.min(oldEnd, end) && old[oldEnd - 1] === now[end - 1])
      [oldEnd, end] = [oldEnd - 1, end - 1];
    const [left, right] = [old.slice(first, oldEnd), now.slice(first, end)];
    const rest = new Map(entriesOnlyIn(left, right));
    const found: Difference<V>[] = [];
    for (const [key, value] of entriesOnlyIn(right, left)) {
      if (rest.get(key) !== value) found.push([rest.get(key), value]);
      rest.delete(key);
    }
    for (const value of rest.values()) found.push([value, undefined]);
    return found;
  }

  /** A function that adds up a measure of all values of a map. It measures each chunk once. */
  static summing<V>(measure: (value: V) => number): <K>(map: SortedMap<K, V>) => number {
    const known = new WeakMap<object, number>();
    return (map) =>
      map.#chunks.reduce((total, chunk) => {
        const sum = known.getOrInsertComputed(chunk, () =>
          chunk.reduce((all, [, value]) => all + measure(value), 0),
        );
        return total + sum;
      }, 0);
  }

  /** The chunk to which the key belongs, and how many of its keys are not above it. */
  #placeOf(key: K): { at: number; chunk: Chunk<K, V>; count: number; isFound: boolean } {
    const isReached = (entry: Entry<K, V> | undefined): boolean =>
      this.#compare((entry as Entry<K, V>)[0], key) <= 0;
    const at = Math.max(0, countWhile(this.#chunks, (chunk) => isReached(chunk[0])) - 1);
    const chunk = this.#chunks[at] ?? [];
    const count = countWhile(chunk, isReached);
    return { at, chunk, count, isFound: chunk[count - 1]?.[0] === key };
  }
}

function entriesOnlyIn<K, V>(
  chunks: readonly Chunk<K, V>[],
  others: readonly Chunk<K, V>[],
): Entry<K, V>[] {
  const shared = new Set(others);
  return chunks.filter((chunk) => !shared.has(chunk)).flat();
}

/** @param holds is true for some first items, and false for all others */
export function countWhile<T>(items: readonly T[], holds: (item: T) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (holds(items[middle] as T)) low = middle + 1;
    else high = middle;
  }
  return low;
}
