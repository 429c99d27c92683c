/**
 * Random and exhaustive tests take a part of their cases: a quarter in `npm cit` and `.ci/run`,
 * all in the campaign (`TEST_DEPTH=all`).
 */
const DEPTHS = {
  quarter: { divisor: 4, stride: 7 },
  all: { divisor: 1, stride: 1 },
} as const;

const name = process.env['TEST_DEPTH'] ?? 'quarter';
const { divisor, stride } = DEPTHS[name as keyof typeof DEPTHS];

/** Whether the further cases of a kind run, too. */
export const IS_CAMPAIGN = name === 'all';

/** How many of `count` rounds, seeds or runs to take. */
export function sampleOf(count: number): number {
  return Math.ceil(count / divisor);
}

/** The distance between the cases of an exhaustive test that are taken: a multiple of `step`. */
export function sampleStep(step: number): number {
  return stride * step;
}

/** One case of each kind, and in the campaign the further ones. */
export function sampled<T>(cases: readonly T[], further: readonly T[]): readonly T[] {
  return IS_CAMPAIGN ? [...cases, ...further] : cases;
}
