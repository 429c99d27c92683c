/**
 * The mark that a pass leaves for the members which it has not reached. Those members may have records that
 * the pass has replaced or removed everywhere else. The mark outlives the job, and ends when each of them has
 * checked its records or has left.
 *
 * The mark names its members because it may be wider than the load, as for a long index file. At a member that has
 * taken part in the pass, it would put other files in doubt.
 */
import type { JobId, PeerId } from '../../../base/ids.ts';
import { RootSet } from '../root-set.ts';
import type { RecordedSpec } from './job-record.ts';
import type { LoadFilters } from '../../../base/model/load-filters.ts';

export interface LoadMark {
  /** Change number of the end of the pass. */
  readonly number: number;
  readonly job: JobId;
  /** Number of the pass. Its own records need no check. */
  readonly pass?: number;
  /** All files of the pass are at or below these. An empty text stands for all mounts. */
  readonly paths: readonly string[];
  readonly filters: LoadFilters;
  /** Which of the files that the store has deleted stay cached. */
  readonly keeps: 'all' | 'pinned' | 'none';
  /** The newest reload among the passes that the mark stands for. */
  readonly reload?: JobId;
  readonly waitsFor: readonly PeerId[];
}

/** The members that may still have bytes of the file which a reload has replaced. */
export function whoMissedReload(marks: readonly LoadMark[], path: string): PeerId[] {
  return marks.flatMap(({ reload, paths, waitsFor }) =>
    reload && (paths.includes('') || RootSet.of(paths).covers(path)) ? waitsFor : [],
  );
}

/** What a mark says of the load that has left it. */
export function rulesOfMark(spec: RecordedSpec): Pick<LoadMark, 'filters' | 'keeps'> {
  const { fileFilterRegex, include, exclude, minSizeBytes, maxSizeBytes } = spec;
  const { modifiedAfterMs, modifiedBeforeMs, keepDeleted, evenPinned } = spec;
  const named = { fileFilterRegex, include, exclude, minSizeBytes, maxSizeBytes };
  const text = JSON.stringify({ ...named, modifiedAfterMs, modifiedBeforeMs });
  const filters = JSON.parse(text) as LoadFilters;
  if (keepDeleted === true) return { filters, keeps: 'all' };
  return { filters, keeps: evenPinned === true ? 'none' : 'pinned' };
}
