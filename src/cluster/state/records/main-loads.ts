/** Chooses the loads that a list of all loaded paths shows. */
import { pathsUpwards } from '../rule-book.ts';
import { takesAllFiles, type PathRecord } from './loaded-paths.ts';

/**
 * Leaves out each load that a later full load covers, and each load of single files within another full load.
 * The order stays.
 */
export function mainLoadsAmong(loads: readonly PathRecord[]): PathRecord[] {
  const lastAt = new Map<string, number>();
  for (const [at, load] of loads.entries())
    if (isFull(load)) for (const path of load.paths) lastAt.set(path, at);
  return loads.filter(({ paths, fileCount }, at) => {
    const isCovered = (path: string): boolean =>
      pathsUpwards(path).some((above) => {
        const other = lastAt.get(above) ?? at;
        return other > at || (other < at && above !== path && fileCount <= paths.length);
      });
    return !paths.every(isCovered);
  });
}

function isFull(load: PathRecord): boolean {
  return load.proof !== undefined && takesAllFiles(load) && !load.metadataOnly;
}
