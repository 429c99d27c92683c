/** Runs a property and prints its seed. */
import type { ExecutionContext } from 'ava';
import fc, { type IProperty } from 'fast-check';
import { sampleOf } from '../support/depth.ts';
import { seedOf } from '../support/seed.ts';

export function checkProperty<T>(
  t: ExecutionContext,
  property: IProperty<T>,
  numRuns = sampleOf(60),
): void {
  fc.assert(property, { seed: seedOf(t), numRuns });
}
