/**
 * Finds out what a write into a loaded path or a snapshot directory has done to the names there. The log carries
 * that, so that the path can be listed without its store (`versions/loads/later-names.ts`, `snapshot-writes.ts`).
 * Other writes cost nothing here.
 */
import type { Clock } from '../../base/clock.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { WriteResult } from '../../cluster/state/records/changes.ts';
import { isTouchedByLoad } from '../../cluster/state/records/loaded-paths.ts';
import { snapshotSetAt } from '../../cluster/state/snapshots/snapshot-record.ts';
import type { UfsObject } from '../../stores/under-store.ts';

/** What a writer knows of the file that the store has confirmed. Null: the store has deleted it. */
export type LeftFile = {
  readonly sizeBytes: number | undefined;
  readonly etag: string;
  readonly mtimeMs?: number | undefined;
} | null;

/** By path. What a write has left at any other of its paths is unknown. */
export type LeftFiles = ReadonlyMap<string, LeftFile>;

export interface WriteResultsOptions {
  readonly state: { readonly current: ClusterState };
  /** Those of the paths that have the record of a load. */
  readonly loadedAmong: (paths: readonly string[]) => Promise<readonly string[]>;
  /** Undefined: the file does not exist. @throws when the store does not respond */
  readonly objectAtStore: (path: string) => Promise<UfsObject | undefined>;
  readonly clock: Clock;
}

/**
 * Call it before the intent is ordered. No write waits for the metadata owners: without their answer, the
 * records of the load do not add up, and a listing needs the store.
 * @returns gives the results, by path. It never rejects
 */
export function watchResults(
  { state, loadedAmong, objectAtStore, clock }: WriteResultsOptions,
  all: readonly string[],
): (afterChange: number, left: LeftFiles | undefined) => Promise<Map<string, WriteResult>> {
  const isLoaded = (path: string): boolean => isTouchedByLoad(state.current, path);
  const paths = all.filter((path) => isLoaded(path) || snapshotSetAt(state.current, path));
  let loaded = new Set<string>();
  loadedAmong(paths.filter(isLoaded)).then(
    (found) => (loaded = new Set(found)),
    () => undefined,
  );
  const describe = async (
    path: string,
    left: LeftFile | undefined,
  ): Promise<WriteResult['file']> => {
    if (!left) return left;
    const { sizeBytes, etag, mtimeMs = clock.wallMs() } = left;
    if (sizeBytes !== undefined) return { sizeBytes, version: versionIn(etag), mtimeMs };
    const object = await objectAtStore(path).catch(() => undefined);
    return (
      object && { sizeBytes: object.sizeBytes, version: object.version, mtimeMs: object.mtimeMs }
    );
  };
  return async (afterChange, left) => {
    const results = new Map<string, WriteResult>();
    for (const path of paths) {
      const file = await describe(path, left?.get(path));
      if (file === undefined && !loaded.has(path)) continue;
      results.set(path, {
        afterChange,
        ...(file !== undefined && { file }),
        ...(loaded.has(path) && { wasLoaded: true }),
      });
    }
    return results;
  };
}

export function versionIn(etag: string): string {
  return etag.replace(/^"(.*)"$/, '$1');
}
