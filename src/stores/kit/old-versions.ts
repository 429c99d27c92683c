/** Says why a store does not give an old version. */
import { RingloadError } from '../../base/errors.ts';
import type { RangeRequest } from '../range-reads.ts';
import { lackingRightText } from '../store-versions.ts';

export const COPY_LIKENESS =
  'of the same size: a copy has another ETag if it was uploaded in other parts, with a KMS key or to another kind of store';

const DENIALS: readonly unknown[] = ['AccessDenied', 'Unknown'];

/**
 * @param refusal of the request that names the version's id
 * @param right that such a request needs
 */
export function oldVersionRefusal(
  { path, version, versionId }: RangeRequest,
  refusal: RingloadError,
  right: string | undefined,
): RingloadError {
  const { s3Code, remedy = right } = refusal.details;
  const isRefused = refusal.code === 'ufs_forbidden';
  const lacksRight =
    isRefused && right !== undefined && DENIALS.includes(s3Code) && String(remedy).includes(right);
  const storeReason = isRefused && !lacksRight && refusal.message.split(`${path}: `).at(-1);
  const message = `the store does not give the version ${version} of ${path}${storeReason ? `: ${storeReason}` : ''}`;
  const details = { ...(versionId && { versionId }), ...(storeReason && { storeReason }) };
  const error = new RingloadError('ufs_changed', message, { cause: refusal, details });
  return naming(error, lacksRight ? right : undefined);
}

/** The refusal of an old version, with the right that its reading has lacked. */
export function naming(refusal: RingloadError, lackingRight: string | undefined): RingloadError {
  if (lackingRight === undefined) return refusal;
  const { code, message, details } = refusal;
  const text = `${message}; ${lackingRightText(lackingRight)}, which old versions need`;
  return new RingloadError(code, text, { cause: refusal, details: { ...details, lackingRight } });
}
