/** Why a job has failed, what helps, and what it warns of, for the reports of the command line. */
import type { ErrorCode } from '../../base/errors.ts';
import type { JobStatus } from '../../load/job/report/job-status.ts';
import { markerWarning } from '../../load/job/report/warnings.ts';
import { formatCount, plural } from './format.ts';

export interface JobFailure {
  /** Of the cause, if the failed files that the status names have only one. */
  readonly code: ErrorCode;
  /** How many files have failed. Absent: the job has failed as a whole. */
  readonly extent?: string;
  /** Without the remedy. */
  readonly reason: string;
  readonly remedy?: string | undefined;
}

export function failureOf(status: JobStatus): JobFailure | undefined {
  const { failure, failedFiles, counters } = status;
  if (!failure) return undefined;
  const [first] = failure.code === 'partially_failed' ? failedFiles : [];
  const { code, message } = first ?? failure;
  const reason = withoutRemedy(message, status);
  const remedy = status.remedy ?? (STORE_FAULTS.includes(code) ? STORE_REMEDY : undefined);
  if (!first) return { code, reason, remedy };
  return {
    code: failedFiles.every((file) => file.code === code) ? code : failure.code,
    extent: `${formatCount(counters.failedFiles)} of ${plural(counters.listedFiles, 'file')} failed`,
    reason: reason.includes(first.path) ? reason : `${first.path}: ${reason}`,
    remedy,
  };
}

const STORE_FAULTS: readonly ErrorCode[] = ['ufs_unavailable', 'ufs_credentials', 'ufs_forbidden'];
const STORE_REMEDY = "check the store with 'ringload doctor', and load again when it works";

/** The message of a failure or of a failed file, without the remedy that the peer has appended. */
export function withoutRemedy(message: string, { remedy }: Pick<JobStatus, 'remedy'>): string {
  return remedy === undefined ? message : message.replace(`; ${remedy}`, '');
}

/** Without the wait for a marker, which is what the user has asked for, and shows with the state. */
export function warningsOf({ warning, spec, awaitedMarker }: JobStatus): string[] {
  const wait = awaitedMarker === undefined ? '' : markerWarning(spec.path, awaitedMarker);
  return warning?.split('; ').filter((part) => part !== wait) ?? [];
}
