/** Reads a file in the main thread, with the attempts that a serving thread makes. */
import { toRingloadError } from '../../src/base/errors.ts';
import {
  ATTEMPT_MAX_COUNT,
  rangeOf,
  takesOtherVersion,
  type FileSource,
  type OpenRange,
  type WantedPart,
} from '../../src/read/engine/door.ts';

export async function readRange(
  files: Pick<FileSource, 'find' | 'open'>,
  path: string,
  part?: WantedPart,
): Promise<OpenRange> {
  for (let attempt = 1; ; attempt++) {
    const found = await files.find(path);
    const range = rangeOf(found, part);
    try {
      return await files.open(found, { ...range, isBareRange: part !== undefined });
    } catch (thrown) {
      const isChanged = takesOtherVersion(toRingloadError(thrown));
      if (!isChanged || attempt === ATTEMPT_MAX_COUNT) throw thrown;
    }
  }
}
