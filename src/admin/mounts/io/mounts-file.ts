/** The file of the data directory that has the mounts of the cluster. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { toRingloadError } from '../../../base/errors.ts';
import { replaceFile } from '../../../base/io/replace-file.ts';
import type { Logger } from '../../../base/logger.ts';
import type { MountRecord } from '../../../cluster/state/records/mount-record.ts';
import type { MountsFile } from '../cluster-mounts.ts';

export function mountsFileIn(dataDir: string, logger: Logger): MountsFile {
  const path = join(dataDir, 'mounts.json');
  return {
    read: async () => {
      try {
        const { mounts } = JSON.parse(await readFile(path, 'utf8')) as { mounts: MountRecord[] };
        return mounts.filter((mount) => typeof mount.path === 'string');
      } catch (thrown) {
        if ((thrown as NodeJS.ErrnoException).code !== 'ENOENT') {
          logger.warn('file ignored', { path, reason: toRingloadError(thrown).message });
        }
        return [];
      }
    },
    write: (mounts) => replaceFile(path, `${JSON.stringify({ mounts }, undefined, 2)}\n`),
  };
}
