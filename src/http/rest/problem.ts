/**
 * Converts errors to the documents that clients get (RFC 9457), with a stable `code`. Only this file
 * chooses the HTTP status of an error. Stack traces and the messages of unclassified errors go only to
 * the log.
 */
import { STATUS_CODES } from 'node:http';
import { errorFor, NOBODY, type Principal } from '../../read/rights/principal.ts';
import {
  announcedWaitMs,
  RingloadError,
  toRingloadError,
  type ErrorCode,
  type ErrorDetails,
} from '../../base/errors.ts';

export const PROBLEM_TYPE = 'application/problem+json';
/** Seconds that a client should wait after a 429 or 503 before it tries again. */
export const RETRY_AFTER_S = 1;

export interface Problem {
  readonly type: 'about:blank';
  readonly title: string;
  readonly status: number;
  readonly detail: string;
  readonly code: ErrorCode;
  readonly requestId: string;
  readonly details?: ErrorDetails;
}

/** An error with a more exact HTTP status than the usual status of its code. */
export class RefusedRequest extends RingloadError {
  readonly #httpStatus: number;

  constructor(httpStatus: number, code: ErrorCode, message: string) {
    super(code, message);
    this.#httpStatus = httpStatus;
  }

  override get httpStatus(): number {
    return this.#httpStatus;
  }
}

/** @param request `caller` gets no path of others; undefined: the request has no valid token */
export function problemOf(
  thrown: unknown,
  { requestId, caller }: { readonly requestId: string; readonly caller?: Principal | undefined },
): Problem {
  const error = toRingloadError(thrown);
  const status = error.httpStatus;
  return {
    type: 'about:blank',
    title: status === 499 ? 'Client Closed Request' : (STATUS_CODES[status] ?? 'Error'),
    status,
    detail:
      error === thrown
        ? errorFor(caller ?? NOBODY, error).message
        : `internal error: see the log entry of request ${requestId}`,
    code: error.code,
    requestId,
    ...(Object.keys(error.details).length === 0 ? {} : { details: error.details }),
  };
}

/** The value of `Retry-After`: what is left of a wait that the under store has announced, if any. */
export function retryAfterOf({ code, detail, details = {} }: Problem): string {
  const waitMs = announcedWaitMs({ code, message: detail, details }) ?? 0;
  return String(Math.max(RETRY_AFTER_S, Math.ceil(waitMs / 1000)));
}

/** Whether the client should send the same request again after {@link retryAfterOf}. */
export function isTemporary(status: number): boolean {
  return status === 429 || status === 503;
}
