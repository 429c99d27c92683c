/** The one comparison of releases. A peer that is too old is refused, and a client or a mount is warned. */
import { VERSION } from '../../base/version.ts';
import { PREVIOUS_RELEASE } from './cluster-format.ts';

export function isTooOld(version: string): boolean {
  return version.localeCompare(PREVIOUS_RELEASE.version, 'en', { numeric: true }) < 0;
}

/** Undefined: its release is supported. @param who such as `this client` */
export function ageWarning(who: string, version: string): string | undefined {
  if (!isTooOld(version)) return undefined;
  return `${who} runs Ringload ${version}, but ${VERSION} supports only ${PREVIOUS_RELEASE.version} and newer: upgrade it`;
}
