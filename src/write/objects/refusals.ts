/** The writes that are refused before the store has them. The reason lets a protocol choose its own code. */
import { RingloadError, toRingloadError } from '../../base/errors.ts';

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
  /** Its client has closed the connection. */
  | 'abandoned'
  | 'unsupported';

/** Stores pass this error on when a body throws it, and do not count it as a failure of their own. */
export function refusal(reason: RefusalReason, message: string): RingloadError {
  return new RingloadError('invalid_argument', message, { details: { refusal: reason } });
}

export function reasonOf({ details }: RingloadError): RefusalReason | undefined {
  return details['refusal'] as RefusalReason | undefined;
}

export function isAfterPause(thrown: unknown): boolean {
  return toRingloadError(thrown).code === 'peer_paused';
}
