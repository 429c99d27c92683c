/**
 * The errors that S3 clients get: a table of S3's error codes, and the conversion of Ringload's errors
 * to these codes.
 */
import { toRingloadError, type ErrorCode } from '../../base/errors.ts';
import type { Field } from '../../base/http/header-map.ts';
import { reasonOf, type RefusalReason } from '../../write/objects/refusals.ts';

/** HTTP status and default message of each error code. */
export const S3_ERRORS = {
  AccessDenied: [403, 'Access Denied'],
  AuthorizationHeaderMalformed: [400, 'The authorization header is malformed'],
  AuthorizationQueryParametersError: [400, 'The query parameters for authorization are malformed'],
  BadDigest: [400, 'The checksum that you specified did not match what was received.'],
  BadRequest: [400, 'An error occurred when parsing the HTTP request.'],
  BucketAlreadyOwnedByYou: [409, 'The bucket that you tried to create exists, and you own it.'],
  ConditionalRequestConflict: [409, 'A conflicting operation occurred during this request.'],
  EntityTooLarge: [400, 'Your proposed upload exceeds the maximum allowed size'],
  EntityTooSmall: [400, 'Your proposed upload is smaller than the minimum allowed size'],
  IncompleteBody: [
    400,
    'You did not provide the number of bytes specified by the Content-Length HTTP header',
  ],
  InternalError: [500, 'We encountered an internal error. Please try again.'],
  InvalidAccessKeyId: [403, 'The access key that you provided does not exist in our records.'],
  InvalidArgument: [400, 'Invalid Argument'],
  InvalidDigest: [400, 'The Content-MD5 or checksum value that you specified is not valid.'],
  InvalidObjectState: [403, 'The object is archived and must be restored first.'],
  InvalidPart: [400, 'One or more of the specified parts could not be found.'],
  InvalidPartOrder: [400, 'The list of parts was not in ascending order.'],
  InvalidPartNumber: [416, 'The requested partnumber is not satisfiable'],
  InvalidRange: [416, 'The requested range is not satisfiable'],
  InvalidRequest: [400, 'Invalid Request'],
  InvalidStorageClass: [400, 'The storage class that you specified is not valid'],
  InvalidTag: [400, 'The tag that you provided is not valid'],
  InvalidToken: [400, 'The provided token is malformed or otherwise invalid.'],
  InvalidURI: [400, "Couldn't parse the specified URI."],
  KeyTooLongError: [400, 'Your key is too long'],
  MalformedXML: [400, 'The XML that you provided was not well-formed or is not what is asked for.'],
  MetadataTooLarge: [400, 'Your metadata headers exceed the maximum allowed metadata size.'],
  MethodNotAllowed: [405, 'The specified method is not allowed against this resource.'],
  MissingContentLength: [411, 'You must provide the Content-Length HTTP header.'],
  NoSuchBucket: [404, 'The specified bucket does not exist'],
  NoSuchKey: [404, 'The specified key does not exist.'],
  NoSuchUpload: [
    404,
    'The specified upload does not exist. It may have been aborted or completed.',
  ],
  NoSuchVersion: [404, 'The specified version does not exist.'],
  NotImplemented: [501, 'A header or a parameter implies functionality that is not implemented.'],
  PreconditionFailed: [412, 'At least one of the pre-conditions you specified did not hold'],
  QuotaExceeded: [403, 'The quota of the store is used up.'],
  RequestHeaderSectionTooLarge: [
    400,
    'Your request header section exceeds the maximum allowed size.',
  ],
  RequestTimeTooSkewed: [
    403,
    "The difference between the request time and the server's time is too large.",
  ],
  ServiceUnavailable: [503, 'Service is unable to handle request.'],
  SignatureDoesNotMatch: [
    403,
    'The request signature we calculated does not match the signature you provided. Check your key and signing method.',
  ],
  SlowDown: [503, 'Please reduce your request rate.'],
  XAmzContentSHA256Mismatch: [
    400,
    "The provided 'x-amz-content-sha256' header does not match what was computed.",
  ],
} as const satisfies Record<string, readonly [number, string]>;

export type S3ErrorCode = keyof typeof S3_ERRORS;

export interface S3ErrorParts {
  /** Replaces the status of the table. */
  readonly status?: number;
  /** More elements of the XML document, after code and message. */
  readonly fields?: readonly Field[];
  readonly headers?: readonly Field[];
  readonly cause?: unknown;
}

export class S3Error extends Error {
  readonly code: S3ErrorCode;
  readonly status: number;
  readonly fields: readonly Field[];
  readonly headers: readonly Field[];

  constructor(code: S3ErrorCode, message?: string, parts: S3ErrorParts = {}) {
    const [status, usual] = S3_ERRORS[code];
    super(message ?? usual, parts.cause === undefined ? {} : { cause: parts.cause });
    this.name = 'S3Error';
    this.code = code;
    this.status = parts.status ?? status;
    this.fields = parts.fields ?? [];
    this.headers = parts.headers ?? [];
  }
}

export function noSuchBucket(name: string): S3Error {
  return new S3Error('NoSuchBucket', undefined, { fields: [['BucketName', name]] });
}

/** The S3 code for each error code of Ringload. Clients get InternalError for all others. */
const COUNTERPARTS: Partial<Record<ErrorCode, S3ErrorCode>> = {
  invalid_argument: 'NoSuchKey',
  path_not_mounted: 'AccessDenied',
  forbidden: 'AccessDenied',
  not_found: 'NoSuchKey',
  method_not_allowed: 'MethodNotAllowed',
  range_not_satisfiable: 'InvalidRange',
  overloaded: 'SlowDown',
  no_leader: 'ServiceUnavailable',
  not_leader: 'ServiceUnavailable',
  peer_paused: 'ServiceUnavailable',
  peer_unreachable: 'ServiceUnavailable',
  deadline_exceeded: 'ServiceUnavailable',
  segment_corrupt: 'ServiceUnavailable',
  cache_io: 'ServiceUnavailable',
  ufs_not_found: 'NoSuchKey',
  // The object was replaced again and again while it was opened. The client may try again.
  ufs_changed: 'ServiceUnavailable',
  ufs_forbidden: 'AccessDenied',
  ufs_throttled: 'SlowDown',
  ufs_unavailable: 'ServiceUnavailable',
  ufs_bad_response: 'ServiceUnavailable',
};

/** The codes of S3 and Azure for an archived object. Clients restore it after this error, and not after a denial. */
const ARCHIVED: readonly unknown[] = ['InvalidObjectState', 'BlobArchived', 'BlobBeingRehydrated'];

/** Converts any thrown value to the error that the client gets. */
export function toS3Error(thrown: unknown): S3Error {
  if (thrown instanceof S3Error) return thrown;
  const error = toRingloadError(thrown);
  if (error.code === 'ufs_forbidden' && ARCHIVED.includes(error.details['s3Code']))
    return new S3Error('InvalidObjectState', error.message, { cause: error });
  // SDKs repeat 500 and 503 unasked, and would get the range of another version. They report 412.
  const isGone = error.code === 'ufs_changed' && error.details['final'] === true;
  const code = isGone ? 'PreconditionFailed' : (COUNTERPARTS[error.code] ?? 'InternalError');
  const isOurs = error.code === 'internal';
  // The messages of internal errors go only to the log.
  return new S3Error(code, isOurs ? undefined : error.message, { cause: error });
}

/**
 * S3 codes of the under store that are passed on to the client, because they are about the client's
 * request. Others are about the mount, for example its credentials.
 */
const PASSED_ON = new Set<S3ErrorCode>([
  'BadDigest',
  'ConditionalRequestConflict',
  'EntityTooLarge',
  'EntityTooSmall',
  'InvalidArgument',
  'InvalidDigest',
  'InvalidPart',
  'InvalidPartOrder',
  'InvalidRequest',
  'InvalidStorageClass',
  'InvalidTag',
  'KeyTooLongError',
  'MetadataTooLarge',
  'NoSuchBucket',
  'NoSuchUpload',
  'NotImplemented',
  'PreconditionFailed',
  'QuotaExceeded',
]);

const CODE_OF_REFUSAL: Record<RefusalReason, S3ErrorCode> = {
  length: 'IncompleteBody',
  'too-large': 'EntityTooLarge',
  checksum: 'BadDigest',
  sha256: 'XAmzContentSHA256Mismatch',
  signature: 'SignatureDoesNotMatch',
  'part-count': 'MalformedXML',
  part: 'InvalidPart',
  inconsistent: 'InvalidRequest',
  abandoned: 'IncompleteBody',
  unsupported: 'NotImplemented',
};

/** Converts the error of a write to the error that the client gets. */
export function toWriteError(thrown: unknown): S3Error {
  if (thrown instanceof S3Error) return thrown;
  const error = toRingloadError(thrown);
  const reason = reasonOf(error);
  if (reason) return new S3Error(CODE_OF_REFUSAL[reason], error.message, { cause: error });
  const reported = error.details['s3Code'] as S3ErrorCode;
  if (PASSED_ON.has(reported)) return new S3Error(reported, error.message, { cause: error });
  if (error.code === 'invalid_argument') {
    return new S3Error('InvalidArgument', error.message, { cause: error });
  }
  if (error.code === 'ufs_changed') {
    return new S3Error('PreconditionFailed', error.message, { cause: error });
  }
  if (error.code === 'method_not_allowed') {
    const headers: Field[] = [['allow', 'GET, HEAD']];
    return new S3Error('MethodNotAllowed', error.message, { cause: error, headers });
  }
  return toS3Error(error);
}
