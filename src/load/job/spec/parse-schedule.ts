/** Makes the settings of a schedule from the fields of a request: those of a load, and `every`. */
import { invalidArgument } from '../../../base/errors.ts';
import { RULE_TIME_MAX_MS } from '../../../base/model/path-rule.ts';
import { parseJobSpec, type SpecBounds } from './parse-spec.ts';
import { durationOf, refused } from './spec-fields.ts';
import type { JobSpec } from './spec.ts';

const EVERY_MIN_MS = 1000;

/** @throws invalid_argument */
export function parseSchedule(
  { every, ...load }: Readonly<Record<string, unknown>>,
  bounds: SpecBounds,
): { readonly spec: JobSpec; readonly everyMs: number } {
  const spec = parseJobSpec(load, bounds);
  if (spec.keepMs !== undefined) {
    throw invalidArgument('keep and every exclude each other: pin the path with a cache rule');
  }
  if (every === undefined || every === null) throw invalidArgument('every is missing');
  // A bare number would count as milliseconds, and people mean seconds or minutes.
  const hasUnit = typeof every === 'string' && /[a-z]$/.test(every);
  const everyMs = hasUnit ? Math.round(durationOf(every)) : Number.NaN;
  if (everyMs >= EVERY_MIN_MS && everyMs <= RULE_TIME_MAX_MS) return { spec, everyMs };
  const rule = 'must be a duration with its unit, from 1s to 366d, such as 10m';
  throw refused({ name: 'every', value: every }, rule);
}
