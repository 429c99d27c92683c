/**
 * Where the files of a cache directory are. If others own the directory or may write there, the peer uses a
 * private directory in it, so their names and files never meet its own. It changes no mode.
 */
import { constants, type Stats } from 'node:fs';
import { access, lstat, mkdir, readdir, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';

const USER = process.geteuid?.() ?? 0;
const OWN_NAME = `ringload-${USER}`;
const [OTHERS_WRITE, OTHERS_USE] = [0o022, 0o077];

/** A cache that exists stays where it is. @throws Node's errors */
export async function ownDirectoryOf(path: string): Promise<string> {
  const own = join(path, OWN_NAME);
  const found = await stat(path).catch(unlessMissing);
  if (!found) return path;
  if (isPrivate(await lstat(own).catch(unlessMissing))) return own;
  if (await holdsCache(path, found.uid)) return path;
  const isShared =
    (found.mode & (found.uid === USER ? OTHERS_WRITE : OTHERS_USE)) !== 0 ||
    (await hasForeignNames(path, found.uid));
  return isShared ? own : path;
}

/** @param path a result of {@link ownDirectoryOf}. @throws Node's errors, and if the place is not the peer's */
export async function makeOwnDirectory(path: string): Promise<void> {
  await mkdir(path, { recursive: true, mode: 0o700 });
  if (basename(path) === OWN_NAME && !isPrivate(await lstat(path)))
    throw new Error(
      `${path} has to be a directory of the user ${USER}: remove it, or use another one`,
    );
  if (isPrivate(await lstat(join(path, OWN_NAME)).catch(unlessMissing)))
    throw new Error(
      `the cache in ${join(path, OWN_NAME)} was not there at the start: restart the peer`,
    );
}

function isPrivate(found: Stats | undefined): boolean {
  return found?.isDirectory() === true && found.uid === USER;
}

/** Whether a third user has a file there whose name a cache would take. */
async function hasForeignNames(path: string, owner: number): Promise<boolean> {
  const names = await readdir(path).catch((): string[] => []);
  for (const name of names.filter((each) => /^(lock$|region-\d)/.test(each))) {
    const found = await lstat(join(path, name)).catch(unlessMissing);
    if (found && ![USER, owner].includes(found.uid)) return true;
  }
  return false;
}

/** Some file systems show one owner for all their files, and root may continue the owner's cache. */
async function holdsCache(path: string, owner: number): Promise<boolean> {
  const names = await readdir(path).catch((): string[] => []);
  if (!names.includes('lock')) return false;
  for (const name of names.filter((each) => /^region-\d{5,}\.idx$/.test(each))) {
    const found = await lstat(join(path, name));
    if (!found.isFile() || ![USER, owner].includes(found.uid)) continue;
    return access(join(path, name), constants.W_OK).then(
      () => true,
      () => false,
    );
  }
  return false;
}

function unlessMissing(thrown: unknown): undefined {
  if ((thrown as NodeJS.ErrnoException).code !== 'ENOENT') throw thrown;
}
