/** The filters that choose the files of a load. */

/** The filters of a load that do not depend on the time. */
export interface LastingFilters {
  readonly fileFilterRegex?: string;
  readonly include?: readonly string[];
  readonly exclude?: readonly string[];
  readonly minSizeBytes?: number;
  readonly maxSizeBytes?: number;
}

export interface LoadFilters extends LastingFilters {
  readonly modifiedAfterMs?: number;
  readonly modifiedBeforeMs?: number;
  /** The limit was given as an age. A job and a snapshot also have the time that it has meant; a schedule has not. */
  readonly modifiedAfterAgeMs?: number;
  readonly modifiedBeforeAgeMs?: number;
}

/** The two limits for the time of a file. */
export const TIME_LIMITS = [
  { time: 'modifiedAfterMs', age: 'modifiedAfterAgeMs' },
  { time: 'modifiedBeforeMs', age: 'modifiedBeforeAgeMs' },
] as const;

export function hasAge(filters: LoadFilters): boolean {
  return TIME_LIMITS.some(({ age }) => filters[age] !== undefined);
}

/** Without the times that its ages have meant. */
export function withAgesOnly<Filters extends LoadFilters>(filters: Filters): Filters {
  const meant = TIME_LIMITS.filter(({ age }) => filters[age] !== undefined);
  return without(
    filters,
    meant.map(({ time }) => time),
  );
}

/** With the times of its ages as fixed dates. */
export function withDatesOnly<Filters extends LoadFilters>(filters: Filters): Filters {
  return without(
    filters,
    TIME_LIMITS.map(({ age }) => age),
  );
}

/** Without all its filters. */
export function unfiltered<Filters extends LoadFilters>(filters: Filters): Filters {
  const lasting = ['fileFilterRegex', 'include', 'exclude', 'minSizeBytes', 'maxSizeBytes'];
  return without(filters, [...lasting, ...TIME_LIMITS.flatMap(({ time, age }) => [time, age])]);
}

function without<Filters extends object>(filters: Filters, names: readonly string[]): Filters {
  const kept = Object.entries(filters).filter(([name]) => !names.includes(name));
  return Object.fromEntries(kept) as Filters;
}

/** False also where different patterns happen to mean the same. */
export function hasAllFiles(job: LoadFilters, asked: LoadFilters): boolean {
  return (
    (job.fileFilterRegex === undefined || job.fileFilterRegex === asked.fileFilterRegex) &&
    (job.include === undefined ||
      (asked.include !== undefined && isSubset(asked.include, job.include))) &&
    isSubset(job.exclude, asked.exclude) &&
    (job.minSizeBytes ?? 0) <= (asked.minSizeBytes ?? 0) &&
    (job.maxSizeBytes ?? Infinity) >= (asked.maxSizeBytes ?? Infinity) &&
    (job.modifiedAfterMs ?? -Infinity) <= (asked.modifiedAfterMs ?? -Infinity) &&
    (job.modifiedBeforeMs ?? Infinity) >= (asked.modifiedBeforeMs ?? Infinity)
  );
}

/** Those of the filters that look at nothing but the name. */
export function namesOf({ fileFilterRegex, include, exclude }: LoadFilters): LoadFilters {
  return {
    ...(fileFilterRegex !== undefined && { fileFilterRegex }),
    ...(include && { include }),
    ...(exclude && { exclude }),
  };
}

function isSubset(some: readonly string[] = [], all: readonly string[] = []): boolean {
  return some.every((each) => all.includes(each));
}
