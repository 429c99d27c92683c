/** Orders in which readers ask for segments. */
import { randomInt, SeededRandom } from '../../../src/base/random.ts';
import { CAPACITY, type Hits } from './caches.ts';

export interface Trace {
  readonly reads: readonly number[];
  /** Reads before this one warm the cache up. */
  readonly countsFrom: number;
}

/** In percent. */
export function hitRate(hits: Hits, { countsFrom }: Trace): number {
  return (100 * hits.slice(countsFrom).filter(Boolean).length) / (hits.length - countsFrom);
}

export function tracesOf(seed: number) {
  const random = new SeededRandom(seed);
  const pass = (count: number, first = 0): number[] =>
    Array.from({ length: count }, (_, at) => first + at);
  const shuffled = (keys: number[]): number[] =>
    keys
      .map((key) => [key, randomInt(random, 2 ** 30)] as const)
      .sort((a, b) => a[1] - b[1])
      .map(([key]) => key);
  const epochs = (size: number, count: number, order = shuffled, first = 0): number[] =>
    pass(count).flatMap(() => order(pass(size * CAPACITY, first)));
  const later = (size: number, order = shuffled): Trace => ({
    reads: epochs(size, 5, order),
    countsFrom: size * CAPACITY,
  });
  /** Of 10 times the cache; the k-th key has a chance in proportion to 1 / k^skew. */
  const zipf = (skew: number, count: number, first = 0): number[] => {
    const top = (10 * CAPACITY + 1) ** (1 - skew) - 1;
    const draw = (): number =>
      (1 + (top * randomInt(random, 2 ** 30)) / 2 ** 30) ** (1 / (1 - skew));
    return pass(count * CAPACITY).map(() => first + Math.floor(draw()));
  };
  const after = (warm: number[], counted: number[]): Trace => ({
    reads: [...warm, ...counted],
    countsFrom: warm.length,
  });
  const OTHER = 1_000_000;
  const withScan = (keys: number[], first: number): number[] =>
    keys.flatMap((key, at) => [key, first + at]);
  return {
    'epochs, 1.5 x, shuffled': () => later(1.5),
    'epochs, 1.5 x, same order': () => later(1.5, (keys) => keys),
    'epochs, 3 x, shuffled': () => later(3),
    'epochs, 3 x, same order': () => later(3, (keys) => keys),
    'another set of 3 x, from its third epoch': () =>
      after([...epochs(3, 2), ...epochs(3, 2, shuffled, OTHER)], epochs(3, 2, shuffled, OTHER)),
    'another set of 0.75 x, from its third epoch': () =>
      after(
        [...epochs(3, 2), ...epochs(0.75, 2, shuffled, OTHER)],
        epochs(0.75, 2, shuffled, OTHER),
      ),
    'a set of 0.5 x beside a scan, from its fourth epoch': () =>
      after(
        [...epochs(2, 1, shuffled, OTHER), ...withScan(epochs(0.5, 3), 2 * OTHER)],
        withScan(epochs(0.5, 4), 3 * OTHER),
      ),
    'Zipf 0.7': () => after(zipf(0.7, 5), zipf(0.7, 15)),
    'Zipf 0.99': () => after(zipf(0.99, 5), zipf(0.99, 15)),
    'Zipf 0.99 whose keys change': () =>
      after(zipf(0.99, 5), [...zipf(0.99, 10, OTHER), ...zipf(0.99, 10, 2 * OTHER)]),
  };
}
