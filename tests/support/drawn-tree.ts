/** Directories with files, directories, odd names and links, drawn from a seed. Paths are latin1 strings. */
import { lstat, mkdir, realpath, symlink, writeFile } from 'node:fs/promises';
import { randomInt, type Random } from '../../src/base/random.ts';
import { keyOfName, textOf } from '../../src/stores/file/names.ts';

const NAMES = [
  'a',
  'b',
  'a-',
  'a.',
  '\xe9',
  '\xff',
  '\xc3\xa9',
  '\xe2\x80\x9bE9',
  '\xe2\x80\x9b\xe9',
];

/** Fills a directory with files, directories and links of all kinds. */
export async function growTree(
  random: Random,
  directory: string,
  all: string[],
  depth: number,
): Promise<void> {
  for (const name of NAMES) {
    const path = `${directory}/${name}`;
    const dice = randomInt(random, 10);
    if (dice < 3) await writeFile(bytes(path), path);
    else if (dice < 5 && depth > 0) {
      await mkdir(bytes(path));
      await growTree(random, path, all, depth - 1);
    } else if (dice < 7) {
      const target = all[randomInt(random, all.length)] ?? '/';
      await symlink(bytes(target), bytes(path));
    } else continue;
    all.push(path);
  }
}

export const bytes = (path: string): Buffer => Buffer.from(path, 'latin1');

/**
 * The files that the rules promise, found without the code under test: key and location.
 * @param outside gets the keys of the links that lead outside the mount
 */
export async function filesOf(mount: string, outside: string[] = []): Promise<Map<string, string>> {
  const files = new Map<string, string>();
  const visit = async (path: string, way: readonly string[]): Promise<void> => {
    const real = await realpath(bytes(path), 'latin1').catch(() => undefined);
    if (real === undefined) return;
    const key = textOf(keyOfName(path.slice(mount.length + 1)));
    if (!`${real}/`.startsWith(`${mount}/`)) return void outside.push(key);
    const stats = await lstat(bytes(real));
    if (stats.isFile()) files.set(key, real);
    const isLink = (await lstat(bytes(path))).isSymbolicLink();
    if (!stats.isDirectory() || (isLink && way.includes(real))) return;
    for (const name of NAMES) await visit(`${path}/${name}`, [...way, real]);
  };
  await visit(mount, []);
  return files;
}
