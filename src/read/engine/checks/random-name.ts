/** Draws a place among the loaded files of a path, without a walk through them. */
import { randomInt, type Random } from '../../../base/random.ts';
import { HIGHEST } from '../../../stores/browse.ts';
import { listWithoutSilent, type ListRecords } from '../listing/page-records.ts';

const SCAN_MAX_COUNT = 500;

/**
 * The beginning of some names below the root. It grows by one of the characters that follow it in any name.
 * @param partCount it ends when it is one of about so many
 */
export async function randomName(
  { list, random }: { readonly list: ListRecords; readonly random: Random },
  root: string,
  partCount: number,
): Promise<string> {
  let [prefix, choiceCount, scanCount] = [`${root}/`, 1, 0];
  while (choiceCount < partCount && scanCount < SCAN_MAX_COUNT) {
    const longer: string[] = [];
    for (let after = prefix; scanCount++ < SCAN_MAX_COUNT;) {
      const { files } = await listWithoutSilent(list, { root, after, limit: 1 }, new Set());
      const path = files[0]?.path ?? '';
      const [char] = path.startsWith(prefix) ? path.slice(prefix.length) : '';
      if (char === undefined) break;
      longer.push(prefix + char);
      after = prefix + char + HIGHEST;
    }
    if (longer.length === 0) break;
    prefix = longer[randomInt(random, longer.length)] ?? prefix;
    choiceCount *= longer.length;
  }
  return prefix;
}
