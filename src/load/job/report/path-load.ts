/** What clients see of the record of a loaded path. */
import type { JobId } from '../../../base/ids.ts';
import { copiesOf, type Copies } from '../../../base/model/copies.ts';
import { takesAllFiles, type PathRecord } from '../../../cluster/state/records/loaded-paths.ts';
import type { JobState } from './job-status.ts';

export interface PathLoad extends Copies {
  readonly jobId: JobId;
  readonly state: JobState;
  readonly paths: readonly string[];
  readonly fileCount: number;
  readonly bytes: number;
  /** The load has cached the bytes of all files at its paths, and no free has touched them since. */
  readonly isWhole: boolean;
}

export function pathLoadOf(record: PathRecord): PathLoad {
  const { jobId, state, paths, fileCount, bytes, proof, metadataOnly } = record;
  const isWhole = proof?.lastFree === 0 && takesAllFiles(record) && !metadataOnly;
  return { jobId, state, paths, fileCount, bytes, ...copiesOf(record), isWhole };
}
