/** The filters of a load in words. */
import { TIME_LIMITS, type LoadFilters } from '../../../base/model/load-filters.ts';
import { formatIsoTime } from '../../../base/text/iso-time.ts';
import { formatExactDuration, formatSize } from '../../../base/units.ts';

/** Empty if there is no filter. */
export function filtersText(spec: LoadFilters): string {
  const { include, exclude, fileFilterRegex, minSizeBytes, maxSizeBytes } = spec;
  const times = TIME_LIMITS.flatMap(({ time, age }) => {
    const [word, atMs, ageMs] = [
      time === 'modifiedAfterMs' ? 'after' : 'before',
      spec[time],
      spec[age],
    ];
    if (ageMs !== undefined) return `${word} ${formatExactDuration(ageMs)} ago`;
    return atMs === undefined ? [] : `${word} ${formatIsoTime(atMs)}`;
  });
  const globs = (all: readonly string[]): string => all.map((glob) => `'${glob}'`).join(', ');
  return [
    include && `include ${globs(include)}`,
    exclude && `exclude ${globs(exclude)}`,
    fileFilterRegex !== undefined &&
      `the regex '${fileFilterRegex}' (it has to match a whole name)`,
    minSizeBytes !== undefined && `the minimum size of ${formatSize(minSizeBytes)}`,
    maxSizeBytes !== undefined && `the maximum size of ${formatSize(maxSizeBytes)}`,
    times.length > 0 && `the limits for the time of modification (${times.join(', ')})`,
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
