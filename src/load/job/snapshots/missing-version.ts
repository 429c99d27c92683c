/** Why an import fails a file. All files with one cause have the same words, and then their version in parentheses. */
import type { WireError } from '../../../base/errors.ts';
import { lackingRightText } from '../../../stores/store-versions.ts';
import type { UfsObject } from '../../../stores/under-store.ts';

/** @param refusal of the store, which does not give that version */
export function missingVersionError({ version }: UfsObject, refusal: WireError): WireError {
  const { code, details: { versionId, needsAdmin } = {} } = refusal;
  const id = typeof versionId === 'string' ? `, version id ${versionId}` : '';
  const message = `${causeOf(refusal)} (version ${version}${id})`;
  return { code: needsAdmin === true ? 'forbidden' : code, message };
}

export function otherBytesError({ version }: UfsObject): WireError {
  const message = `it has other bytes than at the export, although its size, time and inode are the same (version ${version})`;
  return { code: 'ufs_changed', message };
}

function causeOf({ code, details = {} }: WireError): string {
  const { lackingRight, needsAdmin, storeReason, likeness } = details;
  if (typeof storeReason === 'string') return `the store refuses its old version: ${storeReason}`;
  // The file may never have existed, so nothing is said of its past.
  const other = typeof likeness === 'string' ? ` (${likeness})` : '';
  const found = `the store has ${code === 'ufs_not_found' ? 'no such file' : 'another version'} at present${other}`;
  if (needsAdmin === true)
    return `${found}, and to search its old versions needs the role admin, or the store's setting oldVersions=load`;
  if (typeof lackingRight === 'string')
    return `${found}, and ${lackingRightText(lackingRight)}, with which a bucket with versioning gives old versions`;
  return `${found}, and does not have the exported version`;
}
