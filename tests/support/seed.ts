/**
 * The seed of all random tests. It is the same in each run of `npm cit` and `.ci/run`, so they
 * always try the same cases. The campaign tries others. `SEED=n` replays a failure.
 */
import type { ExecutionContext } from 'ava';

export const SEED = wholeNumber('SEED') ?? 1;

/** The seed, which is printed with the result of the test. */
export function seedOf(t: ExecutionContext): number {
  t.log(`SEED=${SEED}`);
  return SEED;
}

/** For a test of many runs: `count` seeds from `SEED` on. `SEED_COUNT=n` changes how many. */
export function seeds(count: number): number[] {
  return Array.from({ length: wholeNumber('SEED_COUNT') ?? count }, (_, run) => SEED + run);
}

function wholeNumber(name: string): number | undefined {
  const text = process.env[name];
  if (text === undefined) return undefined;
  if (!/^\d{1,15}$/.test(text)) throw new Error(`${name} must be a whole number, not "${text}"`);
  return Number(text);
}
