/** What the errors of S3 mean, by the error code in the XML body or by the status. */
import type { Failure } from '../../ufs/retry.ts';
import {
  classifyFailure,
  CREDENTIALS,
  FORBIDDEN,
  NOT_FOUND,
  type ServiceError,
  type StoreDialect,
  THROTTLED,
  UNAVAILABLE,
  type Verdict,
} from '../kit/failures.ts';

const WRONG_REGION: Verdict = {
  code: 'config_invalid',
  again: 'never',
  hint: 'the bucket is in another region: set the region of the mount',
};

const BY_S3_CODE: Readonly<Record<string, Verdict>> = {
  NoSuchKey: NOT_FOUND,
  NoSuchBucket: { ...NOT_FOUND, hint: 'the bucket does not exist', isBucketGone: true },
  NoSuchVersion: NOT_FOUND,
  PreconditionFailed: { code: 'ufs_changed', again: 'never' },
  InvalidRange: { code: 'ufs_changed', again: 'never', hint: 'the object is shorter now' },
  AccessDenied: FORBIDDEN,
  AllAccessDisabled: FORBIDDEN,
  InvalidObjectState: { ...FORBIDDEN, hint: 'the object is archived and must be restored first' },
  InvalidAccessKeyId: CREDENTIALS,
  SignatureDoesNotMatch: CREDENTIALS,
  ExpiredToken: CREDENTIALS,
  ExpiredTokenException: CREDENTIALS,
  InvalidToken: CREDENTIALS,
  TokenRefreshRequired: CREDENTIALS,
  InvalidSecurity: CREDENTIALS,
  NotSignedUp: CREDENTIALS,
  // The SDK has corrected its clock offset from this answer, so the next signature is valid.
  RequestTimeTooSkewed: { ...CREDENTIALS, again: 'corrected', hint: 'the clocks differ' },
  RequestExpired: { ...CREDENTIALS, again: 'corrected', hint: 'the clocks differ' },
  AuthorizationHeaderMalformed: WRONG_REGION,
  PermanentRedirect: WRONG_REGION,
  // From regions that an account has to opt in to.
  IllegalLocationConstraintException: WRONG_REGION,
  SlowDown: THROTTLED,
  ServiceUnavailable: THROTTLED,
  Throttling: THROTTLED,
  ThrottlingException: THROTTLED,
  TooManyRequests: THROTTLED,
  TooManyRequestsException: THROTTLED,
  RequestLimitExceeded: THROTTLED,
  BandwidthLimitExceeded: THROTTLED,
  InternalError: UNAVAILABLE,
  RequestTimeout: UNAVAILABLE,
  OperationAborted: UNAVAILABLE,
  // SeaweedFS sends these with the status 409, which otherwise asks for a retry.
  ExistingObjectIsDirectory: { code: 'invalid_argument', again: 'never' },
  ExistingObjectIsFile: { code: 'invalid_argument', again: 'never' },
  KeyTooLongError: { code: 'invalid_argument', again: 'never' },
};

/** One label of a host name, because the region becomes part of the endpoint's name. */
const REGION = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/;

const S3: StoreDialect = {
  byCode: BY_S3_CODE,
  // Answers to HEAD have no body, so their status decides.
  byStatus: { 301: WRONG_REGION },
};

/**
 * Classifies an error that an SDK call or the stream of a body threw.
 * @param action names the call in the message, for example `read s3://bucket/key`.
 */
export function classifyS3Failure(thrown: unknown, action: string): Failure {
  return classifyFailure(thrown, action, S3);
}

/** An error of the SDK. `isOfHead`: it explains why a HEAD was refused. */
type Refusal = ServiceError & { readonly Region?: unknown; readonly isOfHead?: true };

/**
 * Whether a wrong region may be the cause of an error. The status 400 alone has many causes: it counts
 * for HEAD, whose response has no error code, and where the response names a region.
 */
export function mayBeWrongRegion(thrown: unknown, { error }: Failure): boolean {
  const { status } = error.details;
  if (typeof status !== 'number') return false;
  if (error.code === 'config_invalid' || [301, 302, 307].includes(status)) return true;
  return status === 400 && ((thrown as Refusal).isOfHead ?? regionIn(thrown) !== undefined);
}

/** The region that the store names for the bucket, in a header or in the error document. */
export function regionIn(thrown: unknown): string | undefined {
  const { $response, Region } = thrown as Refusal;
  const region = $response?.headers?.['x-amz-bucket-region'] ?? Region;
  return typeof region === 'string' && REGION.test(region) ? region : undefined;
}

/** The HTTP status of an error of the SDK. Undefined if there was no response. */
export function statusOf(thrown: unknown): number | undefined {
  return (thrown as { $metadata?: { httpStatusCode?: number } }).$metadata?.httpStatusCode;
}
