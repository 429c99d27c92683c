/** The errors of the routes that write. Each has the code of the S3 port for the same fault in its details. */
import { type ErrorCode, RingloadError, toRingloadError } from '../../base/errors.ts';
import { isRenaming } from '../../base/http/renaming.ts';
import { toWriteError } from '../s3/s3-error.ts';
import { isAfterPause } from '../../write/objects/refusals.ts';

const CODE_OF_S3_CODE: Readonly<Record<string, ErrorCode>> = {
  SlowDown: 'ufs_throttled',
  ConditionalRequestConflict: 'ufs_changed',
};
const CODE_OF_STATUS: Readonly<Record<number, ErrorCode>> = {
  403: 'forbidden',
  404: 'ufs_not_found',
  405: 'method_not_allowed',
  412: 'ufs_changed',
  501: 'method_not_allowed',
  503: 'ufs_unavailable',
};

export function writeErrorOf(thrown: unknown): RingloadError {
  const cause = toWriteError(thrown);
  // S3 has no code for faults such as a lost snapshot.
  const own = cause.status === 500 ? toRingloadError(cause.cause).code : undefined;
  const code = isAfterPause(thrown)
    ? 'peer_paused'
    : (own ?? CODE_OF_S3_CODE[cause.code] ?? CODE_OF_STATUS[cause.status]);
  const details = {
    s3Code: cause.code,
    ...(isRenaming(thrown) && { isRenaming: true }),
  };
  return new RingloadError(code ?? 'invalid_argument', cause.message, { cause, details });
}
