/**
 * The only error class of Ringload and the complete table of its error codes.
 *
 * Routes read `httpStatus`, the command line reads `exitCode`, and retry loops read `retryable`. No
 * code tests for error classes. An error of a library or of the system is translated once, where it
 * first appears, and is kept as `cause`.
 */
import { printable } from './text/printable.ts';

interface ErrorTraits {
  readonly httpStatus: number;
  readonly exitCode: number;
  readonly retryable: boolean;
  readonly meaning: string;
}

/** Every code with its HTTP status, CLI exit code, and whether the same call may succeed later. */
export const ERROR_TABLE = {
  invalid_argument: t(400, 2, false, 'the request can never succeed as written'),
  path_not_mounted: t(400, 2, false, 'the path is not in any store that was added'),
  unauthenticated: t(401, 5, false, 'credentials are missing or wrong'),
  forbidden: t(403, 5, false, 'the caller may not do this'),
  not_found: t(404, 3, false, 'nothing exists under that name'),
  method_not_allowed: t(405, 2, false, 'the resource does not support this method'),
  conflict: t(409, 1, false, 'the state of the resource does not allow this'),
  pending: t(
    409,
    75,
    false,
    'the path of a load with `ifMissing` is on its way: send a new request in a second',
  ),
  limit_exceeded: t(409, 1, false, 'the principal has reached one of its limits'),
  files_rejected: t(
    409,
    1,
    false,
    'a load or a promotion would publish exactly the files that a rollback has rejected',
  ),
  payload_too_large: t(413, 2, false, 'the body or a field is over its limit'),
  range_not_satisfiable: t(416, 2, false, 'the byte range lies outside the file'),
  other_cluster: t(421, 75, true, 'the peer belongs to another cluster than the request names'),
  key_reused: t(
    422,
    2,
    false,
    'an earlier request with this `Idempotency-Key` asked for something else',
  ),
  overloaded: t(429, 75, true, 'a queue is full'),
  partially_failed: t(500, 1, false, 'some files of a job could not be loaded or stored'),
  internal: t(500, 70, false, 'a bug in Ringload'),
  not_leader: t(503, 75, true, 'another member leads; the details name it when known'),
  no_leader: t(
    503,
    4,
    true,
    'the peer is still starting, no leader is elected at the moment, or the leader has no majority that stores its commands',
  ),
  peer_paused: t(503, 75, true, 'the peer has stood still while the change waited for it'),
  stale_term: t(409, 75, false, 'the command came from a leader that has been replaced'),
  stale_epoch: t(
    409,
    75,
    true,
    'the caller uses an outdated ring; peers of this version never answer with this code',
  ),
  peer_unreachable: t(502, 75, true, 'another peer does not answer'),
  peer_refused: t(
    502,
    78,
    false,
    'another peer refuses this one: cluster, secret or version differ',
  ),
  deadline_exceeded: t(504, 6, true, 'the request timed out'),
  cancelled: t(499, 130, false, 'the caller cancelled the request'),
  segment_corrupt: t(500, 1, true, 'a checksum failed; the copy is dropped'),
  snapshot_lost: t(
    502,
    1,
    false,
    'no peer has this part of a snapshot, and the store cannot give it',
  ),
  cache_full: t(507, 1, false, 'the cache is full, and nothing in it may be evicted for this data'),
  cache_io: t(500, 1, true, 'a cache directory failed'),
  ufs_not_found: t(404, 3, false, 'the object or bucket does not exist in the under store'),
  ufs_changed: t(409, 1, false, 'the object is no longer the version that was asked for'),
  ufs_differs: t(
    409,
    1,
    false,
    'two peers see different versions of one object, because they reach its store at different endpoints',
  ),
  ufs_forbidden: t(403, 5, false, 'the under store refuses access to this object'),
  ufs_credentials: t(502, 5, false, 'the under store does not accept our credentials'),
  ufs_throttled: t(503, 75, true, 'the under store asks us to slow down'),
  ufs_unavailable: t(502, 69, true, 'the under store is unreachable, or failed to answer'),
  ufs_bad_response: t(502, 69, true, 'the response of the under store does not match the request'),
  ufs_corrupt: t(
    502,
    69,
    true,
    'the bytes of an object do not match the checksum that its store has',
  ),
  config_invalid: t(500, 78, false, 'the configuration is wrong'),
  data_dir_locked: t(500, 78, false, 'another process uses the data directory'),
  data_dir_foreign: t(500, 78, false, 'the data directory belongs to another cluster or version'),
  data_dir_io: t(500, 74, false, 'the disk of the data directory failed or is full'),
  data_corrupt: t(500, 78, false, 'data that the peer has stored on disk is damaged'),
  address_in_use: t(500, 78, false, 'a port is taken by another process'),
} as const satisfies Record<string, ErrorTraits>;

export type ErrorCode = keyof typeof ERROR_TABLE;

/** Values that a client can use to react to the error: few, flat, and never secret. */
export type ErrorDetails = Readonly<Record<string, string | number | boolean>>;

export class RingloadError extends Error {
  readonly code: ErrorCode;
  readonly details: ErrorDetails;

  /**
   * @param message a lower-case phrase for users that says what failed, with the values, or a list of lines.
   * Values come from clients and stores, so their control characters are spelled out.
   */
  constructor(
    code: ErrorCode,
    message: string | readonly string[],
    options: { details?: ErrorDetails; cause?: unknown } = {},
  ) {
    const text =
      typeof message === 'string' ? printable(message) : message.map(printable).join('\n');
    super(text, options.cause === undefined ? {} : { cause: options.cause });
    this.name = 'RingloadError';
    this.code = code;
    this.details = options.details ?? {};
  }

  get httpStatus(): number {
    return ERROR_TABLE[this.code].httpStatus;
  }
  get exitCode(): number {
    return ERROR_TABLE[this.code].exitCode;
  }
  /** False also if the details say `final`: the same call fails until a setting was changed. */
  get retryable(): boolean {
    return ERROR_TABLE[this.code].retryable && this.details['final'] !== true;
  }
}

/** The error of a request that can never succeed as written. */
export function invalidArgument(
  message: string | readonly string[],
  options?: { cause?: unknown },
): RingloadError {
  return new RingloadError('invalid_argument', message, options);
}

/** An error as it is sent in a frame or stored in a record. {@link fromWireError} turns it back. */
export interface WireError {
  readonly code: ErrorCode;
  readonly message: string;
  readonly details?: ErrorDetails;
}

/** How long the under store has asked to wait. Undefined for all other errors. */
export function announcedWaitMs({ code, details }: WireError): number | undefined {
  const waitMs = details?.['retryAfterMs'];
  return code === 'ufs_throttled' && typeof waitMs === 'number' ? waitMs : undefined;
}

export function isErrorCode(text: string): text is ErrorCode {
  return Object.hasOwn(ERROR_TABLE, text);
}

/** Any thrown value as a RingloadError. An unclassified error becomes `internal`. */
export function toRingloadError(thrown: unknown): RingloadError {
  if (thrown instanceof RingloadError) return thrown;
  const message = thrown instanceof Error ? thrown.message : String(thrown);
  return new RingloadError('internal', message, { cause: thrown });
}

/** For an error from another thread. Clients see the message of a RingloadError, and of no other error. */
export function withoutInternals(error: RingloadError): Error {
  return error.code === 'internal' ? new Error(error.message) : error;
}

/** The fields of a log line about an error. */
export function errorFields(thrown: unknown): { code: ErrorCode; reason: string } {
  const { code, message } = toRingloadError(thrown);
  return { code, reason: message };
}

/** An error as one text, for reports. */
export function errorText(thrown: unknown): string {
  const { code, message } = toRingloadError(thrown);
  return `${code}: ${message}`;
}

export function toWireError(thrown: unknown): WireError {
  const error = toRingloadError(thrown);
  return Object.keys(error.details).length === 0
    ? { code: error.code, message: error.message }
    : { code: error.code, message: error.message, details: error.details };
}

export function fromWireError(wire: WireError): RingloadError {
  const code = isErrorCode(wire.code) ? wire.code : 'internal';
  return new RingloadError(code, wire.message, wire.details ? { details: wire.details } : {});
}

function t(httpStatus: number, exitCode: number, retryable: boolean, meaning: string): ErrorTraits {
  return { httpStatus, exitCode, retryable, meaning };
}

/** In place of a system's error code: a disk or a `file://` store has not answered a call in time. */
export const HUNG = 'EHUNG';

/** The refusal of a command whose cluster format these peers do not read. */
export function tooOld(peers: string, format: number): RingloadError {
  const message = `this needs a newer version of Ringload on ${peers}`;
  return new RingloadError('conflict', message, { details: { format } });
}
