/** The writes that are refused before the store has them. The reason lets a protocol choose its own code. */
import { RingloadError, toRingloadError, type WireError } from '../../base/errors.ts';

export type RefusalReason =
  /** The body is shorter or longer than declared, or its framing is broken. */
  | 'length'
  | 'too-large'
  | 'checksum'
  | 'sha256'
  | 'signature'
  /** An upload has too few or too many parts. */
  | 'part-count'
  | 'part'
  /** The values are right one by one, but not together. */
  | 'inconsistent'
  /** Its client has left, so nobody gets this error. */
  | 'abandoned'
  /** It would destroy a version that readers do not get: see `hidden/rule.ts`. */
  | 'hidden'
  | 'unsupported';

/** Stores pass this error on when a body throws it, and do not count it as a failure of their own. */
export function refusal(reason: RefusalReason, message: string): RingloadError {
  // Clients see only flags.
  const details = { refusal: reason, ...(reason === 'hidden' && { isHidden: true }) };
  return new RingloadError('invalid_argument', message, { details });
}

export function reasonOf({ details }: RingloadError): RefusalReason | undefined {
  return details['refusal'] as RefusalReason | undefined;
}

/** The error of a change whose `Over` has not held. The same request may succeed. */
export function overtaken(path: string): RingloadError {
  const message = `${path} was written while this change was under way: try again`;
  return new RingloadError('overloaded', message, { details: { isOvertaken: true, status: 412 } });
}

/** @param error thrown, or as it is sent */
export function isOvertaken(error: unknown): boolean {
  return (error as WireError | undefined)?.details?.['isOvertaken'] === true;
}

export function isAfterPause(thrown: unknown): boolean {
  return toRingloadError(thrown).code === 'peer_paused';
}
