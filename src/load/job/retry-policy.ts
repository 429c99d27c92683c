/** Decides by the error code what follows a failed task. */
import { RingloadError, type WireError } from '../../base/errors.ts';

const RENEWAL_PATIENCE_MS = 60_000;

/**
 * How long a load waits for credentials that its under store accepts. A tool may renew expired ones at
 * any moment, and each attempt reads them again.
 */
export function renewalPatienceMs(limits: { readonly throttlePatienceMs: number }): number {
  return Math.min(RENEWAL_PATIENCE_MS, limits.throttlePatienceMs);
}

/**
 * The error with which a load gives up, if the store would have kept it waiting for longer than its
 * patience at the end of an announced wait.
 * @param totalMs from the first refusal to the end of that wait
 */
export function beyondPatience(
  { code, message, details }: WireError,
  totalMs: number,
  { throttlePatienceMs }: { readonly throttlePatienceMs: number },
): RingloadError | undefined {
  if (totalMs <= throttlePatienceMs) return undefined;
  const seconds = (ms: number): string => `${String(Math.ceil(ms / 1000))} s`;
  const why = `the load would wait for ${seconds(totalMs)}, and load.throttlePatienceMs allows ${seconds(throttlePatienceMs)}`;
  return new RingloadError(code, `${message}; ${why}`, { details: { ...details, final: true } });
}

/** Whether the store says that the credentials were valid once. Then new ones are on their way. */
export function haveExpired({ code, details }: WireError): boolean {
  const s3Code = details?.['s3Code'];
  return code === 'ufs_credentials' && typeof s3Code === 'string' && /Expired|Refresh/.test(s3Code);
}

/**
 * `retry`: the same work again, later. `elsewhere`: another owner shall fetch first. `wait`: the
 * under store is busy, or room will come. `renew`: wait for other credentials. `restat`: the object may have
 * a new version. `refetch`: fetch once more, but only once. `fail-file`, `fail-job`: a retry cannot help.
 */
export type FailureClass =
  | 'retry'
  | 'elsewhere'
  | 'wait'
  | 'renew'
  | 'restat'
  | 'refetch'
  | 'fail-file'
  | 'fail-job';

export function classify(error: WireError): FailureClass {
  if (error.details?.['final'] === true) return 'fail-file';
  if (error.details?.['roomWait'] !== undefined) return 'wait';
  switch (error.code) {
    case 'ufs_throttled':
      return 'wait';
    case 'ufs_changed':
      return 'restat';
    case 'ufs_not_found':
      return error.details?.['bucket'] === true ? 'fail-job' : 'restat';
    case 'ufs_corrupt':
      return 'refetch';
    case 'ufs_differs':
    case 'ufs_forbidden':
    case 'cache_full':
    case 'invalid_argument':
      return 'fail-file';
    case 'ufs_credentials':
      return 'renew';
    case 'config_invalid':
      return 'fail-job';
    // The cluster has the mount, and this owner does not have it yet, or not in its configuration.
    case 'path_not_mounted':
    case 'cache_io':
    case 'overloaded':
    case 'deadline_exceeded':
      return 'elsewhere';
    default:
      return 'retry';
  }
}

/** Alluxio's name for the reason of a failed task, for reports. */
export function reasonOf(error: WireError): string {
  switch (error.code) {
    case 'cancelled':
      return 'CANCELLED';
    case 'peer_unreachable':
      return 'WORKER_NOT_REACHABLE';
    case 'deadline_exceeded':
      return 'WORKER_RPC_FAILED';
    case 'stale_epoch':
      return 'MEMBERSHIP_CHANGED';
    default:
      return 'WORKER_FAILED';
  }
}
