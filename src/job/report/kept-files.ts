/** What a job or a plan says about deleted files that stay in the caches. */
import type { KeptFiles } from '../../cluster/job-record.ts';

export const FREE_ADVICE = "'ringload cache free PATH' removes what must not be served";

const WHY = {
  pinned:
    "under an admin's pin: an admin removes pinned files with 'ringload load --even-pinned' or 'ringload cache free --even-pinned'",
  filtered: `outside the filters of this load: ${FREE_ADVICE}`,
  unsure: `because an empty or unreadable directory, or a store that fails, proves no deletion: ${FREE_ADVICE}`,
} as const;

export function keptFileWarnings(kept: KeptFiles): string[] {
  return (['pinned', 'filtered', 'unsure'] as const).flatMap((reason) => {
    const count = kept[reason];
    if (count === 0) return [];
    const what = reason === 'unsure' ? 'possibly deleted' : 'deleted';
    const example = kept.examples[reason] ?? '';
    const files = count === 1 ? `file (${example}) stays` : `files (such as ${example}) stay`;
    return `${count} ${what} ${files} cached ${WHY[reason]}`;
  });
}
