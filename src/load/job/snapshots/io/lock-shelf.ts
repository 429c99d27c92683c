/** The pieces of sent lock files, in `locks` of the data directory. */
import { readdirSync, statSync } from 'node:fs';
import { mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { invariant } from '../../../../base/invariant.ts';
import { replaceFile } from '../../../../base/io/replace-file.ts';
import type { LockShelf } from '../sent-locks.ts';

export function openLockShelf(dataDir: string): LockShelf {
  const folder = join(dataDir, 'locks');
  const pathOf = (name: string): string => {
    invariant(/^\w[\w.]*$/.test(name), 'the name of a piece is that of a file');
    return join(folder, name);
  };
  const found = new Map<string, number>();
  try {
    for (const name of readdirSync(folder)) found.set(name, statSync(pathOf(name)).size);
  } catch {
    // The folder comes with the first file, and other members have copies of what cannot be read.
  }
  return {
    found,
    read: (name) => readFile(pathOf(name)).catch(() => undefined),
    write: async (name, bytes) => {
      await mkdir(folder, { recursive: true, mode: 0o700 });
      await replaceFile(pathOf(name), bytes);
    },
    remove: (name) => rm(pathOf(name)).catch(() => undefined),
  };
}
