/** The filters of a load in words. */
import type { LoadFilters } from '../../../base/model/load-filters.ts';
import { formatIsoTime } from '../../../base/text/iso-time.ts';
import { formatSize } from '../../../base/units.ts';

/** Empty if there is no filter. */
export function filtersText(spec: LoadFilters): string {
  const { include, exclude, fileFilterRegex, minSizeBytes, maxSizeBytes } = spec;
  const { modifiedAfterMs, modifiedBeforeMs } = spec;
  const times = Object.entries({ after: modifiedAfterMs, before: modifiedBeforeMs }).flatMap(
    ([word, ms]) => (ms === undefined ? [] : `${word} ${formatIsoTime(ms)}`),
  );
  const globs = (all: readonly string[]): string => all.map((glob) => `'${glob}'`).join(', ');
  return [
    include && `include ${globs(include)}`,
    exclude && `exclude ${globs(exclude)}`,
    fileFilterRegex !== undefined &&
      `the regex '${fileFilterRegex}' (it has to match a whole name)`,
    minSizeBytes !== undefined && `the minimum size of ${formatSize(minSizeBytes)}`,
    maxSizeBytes !== undefined && `the maximum size of ${formatSize(maxSizeBytes)}`,
    (modifiedAfterMs ?? modifiedBeforeMs) !== undefined &&
      `the limits for the time of modification (${times.join(', ')})`,
  ]
    .filter((condition) => typeof condition === 'string')
    .join(' and ');
}

/** Why a load has `filteredFiles`. Without a selection they can only be links. */
export function leftOutText(spec: LoadFilters & { readonly fit?: unknown }): string {
  const causes = [Boolean(spec.fit) && '--fit', filtersText(spec) !== '' && 'filters'].filter(
    Boolean,
  );
  return causes.length > 0 ? `by ${causes.join(' and ')}` : 'as links that are not followed';
}
