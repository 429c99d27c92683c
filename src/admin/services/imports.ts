/** What a load from a lock file needs before its submit. `cluster/state/apply/apply-import.ts` has its rules. */
import { shellWord } from '../../base/text/shell-word.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { gapsOf, gapsOfSettings } from '../../cluster/state/load-fields.ts';
import { withCopies } from '../../cluster/state/records/job-record.ts';
import { importOf } from '../../cluster/state/records/snapshot-record.ts';
import type { Submitted } from '../../contract/values.ts';
import type { LockFiles } from '../../load/job/locks/lock-files.ts';
import { requireLockable } from '../../load/job/spec/lock-file.ts';
import { JOB_LIMITS, type JobSpec } from '../../load/job/spec/spec.ts';
import type { Risks } from '../../repair/snapshots/risks.ts';
import { catchUp, type CatchUpOptions } from './catch-up.ts';

export interface ImportsOptions extends CatchUpOptions {
  readonly state: () => ClusterState;
  readonly lockFiles: Pick<LockFiles, 'pin'>;
  readonly risks: Pick<Risks, 'count'>;
  readonly segmentMaxBytes: number;
  readonly defaultSegmentBytes: number;
}

/**
 * The spec with the version of its lock file. Files are cut as the header says unless the request chooses, because
 * only then the caches can have their segments.
 * @throws ufs_*, not_found, invalid_argument
 */
export async function withLockFile(options: ImportsOptions, spec: JobSpec): Promise<JobSpec> {
  if (!spec.from) return spec;
  requireLockable(spec.path);
  const { layout, ...pinned } = await options.lockFiles.pin(spec.from.file);
  const { defaultSegmentBytes, segmentMaxBytes } = options;
  const minBytes = Math.min(JOB_LIMITS.segmentSizeMinBytes, defaultSegmentBytes);
  const ofHeader = Math.max(layout?.segmentSizeBytes ?? defaultSegmentBytes, minBytes);
  return {
    ...spec,
    from: { ...spec.from, ...pinned },
    segmentSizeBytes: spec.segmentSizeBytes || Math.min(ofHeader, segmentMaxBytes),
    segmented: spec.segmented && layout?.segmented !== false,
  };
}

/** The answer to a request that repeats an import of its principal. Undefined if a job has something to do. */
export async function presentImport(
  options: ImportsOptions,
  asked: JobSpec,
): Promise<Submitted | undefined> {
  if (!asked.from || asked.verify || !(await catchUp(options))) return undefined;
  const root = asked.path;
  const imported = () => importOf(options.state().snapshots.get(root), asked);
  const snapshot = imported();
  if (!snapshot || snapshot.isSurplus) return undefined;
  const gaps = [
    ...gapsOf(withCopies(asked, snapshot), asked),
    ...gapsOfSettings(snapshot.settings ?? {}, asked),
  ];
  if (gaps.length > 0) return undefined;
  const { lostFiles } = await options.risks.count({ ...snapshot, root });
  if (lostFiles > 0 || imported()?.id !== snapshot.id) return undefined;
  const warnings = importWarnings(options.state(), asked, snapshot.id);
  const answer = { jobId: snapshot.jobId, outcome: 'present', snapshot: snapshot.id } as const;
  return { ...answer, ...(warnings.length > 0 && { warnings }) };
}

/** Tells a request with `snapshot` whether it publishes. @param id of its snapshot, if that is known */
export function importWarnings(state: ClusterState, { path, from }: JobSpec, id = 'ID'): string[] {
  const current = state.snapshots.get(path)?.current;
  if (!from?.mayPublish || current === id) return [];
  return [
    current === undefined
      ? `this load publishes the first snapshot of ${path}, so all its readers get the files of the lock file`
      : `an import publishes nothing where there is a snapshot, so readers stay on ${current}; to publish it, run: ringload snapshot rollback ${shellWord(path)} ${id}`,
  ];
}
