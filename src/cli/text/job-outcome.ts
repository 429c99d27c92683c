/** Why a job has failed, what helps, and what it warns of, for the reports of the command line. */
import { shell } from '../../base/text/shell.ts';
import type { ErrorCode } from '../../base/errors.ts';
import type { JobStatus } from '../../load/job/report/job-status.ts';
import {
  markerWarning,
  OUTSIDE_LINK_REMEDY,
  REPUBLISH_REMEDY,
} from '../../load/job/report/warnings.ts';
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
  const end = code === 'files_rejected' ? message.indexOf(`; ${REPUBLISH_REMEDY}`) : -1;
  if (end >= 0) return { code, reason: message.slice(0, end), remedy: message.slice(end + 2) };
  const reason = withoutRemedy(message, status).replace(`: ${OUTSIDE_LINK_REMEDY}`, '');
  const ofCause = message.endsWith(OUTSIDE_LINK_REMEDY)
    ? `${OUTSIDE_LINK_REMEDY}, then load it again`
    : remedyOf(code, first && status.id);
  const remedy = status.remedy ?? ofCause;
  if (!first) return { code, reason, remedy };
  return {
    code: failedFiles.every((file) => file.code === code) ? code : failure.code,
    extent: `${formatCount(counters.failedFiles)} of ${plural(counters.listedFiles, 'file')} failed`,
    reason: reason.includes(first.path) ? reason : `${first.path}: ${reason}`,
    remedy,
  };
}

/** @param retriedId of a job of which only some files have failed */
function remedyOf(code: ErrorCode, retriedId: string | undefined): string | undefined {
  const first = STORE_REMEDIES[code];
  if (retriedId === undefined) return first && `${first}, then load it again`;
  return `${first ?? 'fix the cause'}, then run: ${shell`ringload job retry ${retriedId} --wait`}`;
}

const STORE_REMEDIES: Readonly<Partial<Record<ErrorCode, string>>> = {
  ufs_unavailable: "check the store with 'ringload doctor'",
  ufs_credentials: "check the peers' keys for the store with 'ringload doctor'",
  ufs_forbidden: "give the peers' keys access to these files in the store",
};

/**
 * Whether the load was too large to begin. Its one failed file only marks where that has shown, for programs that
 * look for the cause among the files.
 */
export function wasRefused({ failure, counters }: JobStatus): boolean {
  return failure?.code === 'cache_full' && counters.listedBytes === 0;
}

/** The message of a failure or of a failed file, without the remedy that the peer has appended. */
export function withoutRemedy(message: string, { remedy }: Pick<JobStatus, 'remedy'>): string {
  return remedy === undefined ? message : message.replace(`; ${remedy}`, '');
}

/** Without the wait for a marker, which is what the user has asked for, and shows with the state. */
export function warningsOf({ warning, spec, awaitedMarker }: JobStatus): string[] {
  const wait = awaitedMarker === undefined ? '' : markerWarning(spec.path, awaitedMarker);
  return warning?.split('; ').filter((part) => part !== wait) ?? [];
}
