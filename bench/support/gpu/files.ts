/** Sizes and comparisons of whole directories. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { runToEnd } from '../fuse/data-set.ts';

/** A file that vanishes meanwhile counts as empty. */
export async function bytesBelow(directory: string): Promise<number> {
  const names = await readdir(directory, { recursive: true });
  const all = await Promise.all(
    names.map((name) => stat(join(directory, name)).catch(() => undefined)),
  );
  return all.reduce((sum, stats) => sum + (stats?.isFile() ? stats.size : 0), 0);
}

/** Compares all subdirectories of the source at once. @throws if a name or a byte differs */
export async function expectSameFiles(source: string, copy: string): Promise<void> {
  const names = await readdir(source);
  await Promise.all(
    names.map((name) => runToEnd(['diff', '-rq', join(source, name), join(copy, name)])),
  );
}
