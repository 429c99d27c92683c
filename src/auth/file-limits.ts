/** The limits in the access file, as `ringload access` writes them and as they are in force. */
import {
  finiteLimits,
  LIMIT_NAMES,
  type LimitName,
  type PrincipalLimits,
} from '../base/model/principal-limits.ts';
import { formatExactSize } from '../base/units.ts';
import type { Principal } from '../read/rights/principal.ts';

/** The fields of an entry of the access file. */
export function limitTexts(limits: PrincipalLimits): (readonly [LimitName, string])[] {
  return LIMIT_NAMES.flatMap((name) => {
    const value = limits[name];
    if (value === undefined) return [];
    if (value === Infinity) return [[name, 'none'] as const];
    return [[name, name === 'maxKept' ? formatExactSize(value) : String(value)] as const];
  });
}

/** The limits in force: its own, and the defaults for the others. */
export function withDefaults<T extends Principal>(entry: T, defaults: PrincipalLimits): T {
  const { limits: own, ...rest } = entry;
  const limits = finiteLimits({ ...defaults, ...own });
  return { ...rest, ...(limits && { limits }) } as T;
}
