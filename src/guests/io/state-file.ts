/**
 * Reads and writes `guest-state.json` in the data directory. If the file is damaged, the guest starts like a
 * new one.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c } from '@node-rs/crc32';
import { errorFields } from '../../base/errors.ts';
import { replaceFile } from '../../base/io/replace-file.ts';
import type { Logger } from '../../base/logger.ts';
import { CLUSTER_FORMAT, PREVIOUS_RELEASE } from '../../cluster/state/cluster-format.ts';
import type { SavedState, StateFile } from '../saved-state.ts';

interface Stored {
  /** A release can use the file only if it knows this cluster format. */
  readonly format: number;
  readonly crc32c: number;
  readonly saved: SavedState;
}

export function openStateFile(dataDir: string, logger: Logger): StateFile {
  const file = join(dataDir, 'guest-state.json');
  return {
    read: async () => {
      try {
        const stored = JSON.parse(await readFile(file, 'utf8')) as Stored;
        if (stored.format > CLUSTER_FORMAT) throw new Error('a newer version has written it');
        if (stored.crc32c !== crc32c(JSON.stringify(stored.saved)))
          throw new Error('its checksum is wrong');
        return stored.saved;
      } catch (thrown) {
        if ((thrown as NodeJS.ErrnoException).code !== 'ENOENT')
          logger.warn('this guest cannot use its stored state', { file, ...errorFields(thrown) });
        return undefined;
      }
    },
    write: (saved) => {
      const text = JSON.stringify(saved);
      const state = JSON.parse(saved.state) as Pick<Stored, 'format'>;
      const format = Math.max(state.format, PREVIOUS_RELEASE.format);
      return replaceFile(
        file,
        `{"format":${String(format)},"crc32c":${String(crc32c(text))},"saved":${text}}`,
      );
    },
  };
}
