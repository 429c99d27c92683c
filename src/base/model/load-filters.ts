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
