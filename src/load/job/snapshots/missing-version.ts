/** Why an import fails a file. */
import type { WireError } from '../../../base/errors.ts';
import { lackingRightText } from '../../../stores/store-versions.ts';
import type { UfsObject } from '../../../stores/under-store.ts';

/** @param refusal of the store, which has another version of the file, or none */
export function missingVersionError({ version }: UfsObject, refusal: WireError): WireError {
  const { code, details: { lackingRight, needsAdmin } = {} } = refusal;
  // The file may never have existed, so nothing is said of its past.
  const found = `the store has ${code === 'ufs_not_found' ? 'no such file' : 'another version'} at present`;
  if (needsAdmin === true) {
    const message = `${found}, and to search its old versions for ${version} needs the role admin, or the store's setting oldVersions=load`;
    return { code: 'forbidden', message };
  }
  const message =
    typeof lackingRight === 'string'
      ? `${found}, and ${lackingRightText(lackingRight)}, with which a bucket with versioning is searched for ${version}`
      : `the store does not have version ${version}`;
  return { code, message };
}
