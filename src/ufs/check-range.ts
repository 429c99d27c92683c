/** Checks the range that a caller passes to `readRange`. */
import { invariant } from '../base/invariant.ts';
import type { RangeRequest } from './under-store.ts';

/** @throws InvariantError for a range that is empty or not inside the object: a bug of the caller. */
export function checkRange({ path, sizeBytes, offset, length }: RangeRequest): void {
  const isInside = offset >= 0 && length >= 1 && offset + length <= sizeBytes;
  if (isInside && Number.isSafeInteger(offset) && Number.isSafeInteger(length)) return;
  invariant(false, `range ${offset}+${length} lies inside the ${sizeBytes} bytes of ${path}`);
}
