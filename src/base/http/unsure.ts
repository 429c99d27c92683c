/**
 * How a response says that it has the store's state of a file, while members that may have another loaded
 * version do not respond: the decision `unsure` of `versions/decide.ts`.
 */
import { RingloadError } from '../errors.ts';

export const UNSURE_FIELD = ['x-ringload-unsure', 'true'] as const;

/** For a file that the store lacks. */
export function asUnsure({ code, message, details }: RingloadError): RingloadError {
  const text = `${message}; members that may have a loaded version do not respond`;
  return new RingloadError(code, text, { details: { ...details, isUnsure: true } });
}

export function isUnsureError(thrown: unknown): boolean {
  return thrown instanceof RingloadError && thrown.details['isUnsure'] === true;
}
