/** What a job or a plan says about deleted files that stay in the caches. */
import type { PeerId } from '../../base/ids.ts';
import type { KeptFiles } from '../../cluster/job-record.ts';

export const FREE_ADVICE = "'ringload cache free PATH' removes what must not be served";

export function keptFileWarnings(
  { pinned, filtered, unsure, unreached }: KeptFiles,
  addressOf: (peer: PeerId) => string,
): string[] {
  const stay = (count: number, what: string): string =>
    count === 1 ? `1 ${what} file stays cached` : `${count} ${what} files stay cached`;
  return [
    pinned > 0 &&
      `${stay(pinned, 'deleted')} under an admin's pin: an admin removes pinned files with 'ringload load --even-pinned' or 'ringload cache free --even-pinned'`,
    filtered > 0 &&
      `${stay(filtered, 'deleted')}, left out by a filter of this load: ${FREE_ADVICE}`,
    unsure > 0 &&
      `${stay(unsure, 'possibly deleted')}, because an empty or unreadable directory, or a store that fails, proves no deletion: ${FREE_ADVICE}`,
    unreached.length > 0 &&
      `deleted files are removed on ${unreached.map(addressOf).sort().join(', ')} when ${unreached.length === 1 ? 'that peer is' : 'these peers are'} reachable again`,
  ].filter((warning) => warning !== false);
}
