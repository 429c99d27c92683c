/** The file that says how far this peer has swept the changes, across its restarts. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ClusterId } from '../../base/ids.ts';
import { replaceFile } from '../../base/io/replace-file.ts';

const SWEPT_FORMAT = 1;

export interface SweptFile {
  readonly stored: number;
  readonly save: (swept: number) => Promise<void>;
}

/** Without a number of this cluster it is 0, and all changes are swept again. */
export function openSweptFile(dataDir: string, clusterId: ClusterId): SweptFile {
  const file = join(dataDir, 'swept-changes.json');
  let stored = 0;
  try {
    const found = JSON.parse(readFileSync(file, 'utf8')) as Record<string, unknown>;
    const isOwn = found['format'] === SWEPT_FORMAT && found['clusterId'] === clusterId;
    if (isOwn && typeof found['swept'] === 'number') stored = found['swept'];
  } catch {
    // As if there were no file.
  }
  const save = (swept: number): Promise<void> =>
    replaceFile(file, JSON.stringify({ format: SWEPT_FORMAT, clusterId, swept }));
  return { stored, save };
}
