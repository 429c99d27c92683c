/** Why an import fails a file. */
import type { WireError } from '../../../base/errors.ts';
import { lackingRightText } from '../../../stores/store-versions.ts';
import type { UfsObject } from '../../../stores/under-store.ts';

/** @param refusal of the store, which has another version of the file, or none */
export function missingVersionError({ version }: UfsObject, refusal: WireError): WireError {
  const { code, details: { lackingRight, needsAdmin } = {} } = refusal;
  const change = `the store has ${code === 'ufs_not_found' ? 'deleted' : 'replaced'} version ${version}`;
  if (needsAdmin === true) {
    const message = `${change}, and to fetch an old version needs the role admin, or the store's setting oldVersions=load`;
    return { code: 'forbidden', message };
  }
  const message =
    typeof lackingRight === 'string'
      ? `${change}, and ${lackingRightText(lackingRight)}, with which a bucket with versioning gives it`
      : `the store does not have version ${version} any more`;
  return { code, message };
}
