/**
 * The directory into which `get -r` writes. No link below it is followed, so nothing outside it is
 * touched. A file gets its name only when all of it is on the disk.
 */
import { isUtf8 } from 'node:buffer';
import * as fs from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { dirname, relative, resolve, sep } from 'node:path';
import { promisify } from 'node:util';
import { RingloadError } from '../../base/errors.ts';
import { localError, temporaryName } from '../content.ts';

interface Stamp {
  readonly sizeBytes: number;
  /** 0: the store tells none. */
  readonly mtimeMs: number;
}

const fsync = promisify(fs.fsync);
const write = promisify(fs.write);

export class Target {
  readonly path: string;
  /** Directories that were seen not to be links. */
  readonly #folders = new Set<string>();

  constructor(directory: string) {
    this.path = resolve(directory);
  }

  /** @throws conflict if a link or a file is in the way */
  makeFolder(folder: string): void {
    if (this.#folders.has(folder)) return;
    const isBelow = folder !== this.path;
    if (isBelow) this.makeFolder(dirname(folder));
    try {
      if (isBelow && fs.lstatSync(folder, { throwIfNoEntry: false })?.isSymbolicLink() === true) {
        throw new RingloadError('conflict', `${folder} is a symbolic link, which is not followed`);
      }
      fs.mkdirSync(folder, { recursive: true });
    } catch (thrown) {
      throw localError(folder, thrown);
    }
    this.#folders.add(folder);
  }

  /** Whether the file is there with that size and time. */
  has(file: string, { sizeBytes, mtimeMs }: Stamp): boolean {
    const facts = fs.lstatSync(file, { throwIfNoEntry: false });
    if (facts?.isFile() !== true || mtimeMs <= 0) return false;
    return facts.size === sizeBytes && Math.abs(facts.mtimeMs - mtimeMs) < 1;
  }

  /**
   * Removes all but these files and folders, and the folders above them. Resolves with the count.
   * @param mayRemove is asked for each other file, by its key below the directory
   */
  async keepOnly(
    files: readonly string[],
    folders: readonly string[],
    mayRemove: (key: string) => Promise<boolean>,
  ): Promise<number> {
    const keptFiles = new Set(files);
    const keptFolders = new Set([this.path]);
    const keepFolder = (folder: string): void => {
      for (let each = folder; !keptFolders.has(each); each = dirname(each)) keptFolders.add(each);
    };
    for (const folder of [...folders, ...files.map((file) => dirname(file))]) keepFolder(folder);
    let count = 0;
    // A local name need not be text.
    const prune = async (folder: Buffer): Promise<void> => {
      for (const entry of await readdir(folder, { withFileTypes: true, encoding: 'buffer' })) {
        const path = Buffer.concat([folder, Buffer.from(sep), entry.name]);
        if (entry.isDirectory()) await prune(path);
        const kept = entry.isDirectory() ? keptFolders : keptFiles;
        const name = isUtf8(path) ? resolve(path.toString()) : undefined;
        if (name !== undefined && kept.has(name)) continue;
        if (
          name !== undefined &&
          !entry.isDirectory() &&
          !(await mayRemove(relative(this.path, name)))
        ) {
          keepFolder(dirname(name));
          continue;
        }
        await rm(path, { recursive: true, force: true });
        if (!entry.isDirectory()) count++;
      }
    };
    this.makeFolder(this.path);
    await prune(Buffer.from(this.path)).catch((thrown: unknown) => {
      throw localError(this.path, thrown);
    });
    return count;
  }
}

/** Writes a file under a temporary name, then syncs and renames it. After a failure nothing is left. */
export async function saveFile(
  file: string,
  { mtimeMs }: Stamp,
  content: Buffer | ((put: (bytes: Buffer, offset: number) => Promise<void>) => Promise<void>),
): Promise<void> {
  const temporary = temporaryName(file);
  try {
    const fd = fs.openSync(temporary, 'wx');
    try {
      // For a small file, the way to another thread costs more than the write.
      if (Buffer.isBuffer(content)) fs.writeFileSync(fd, content);
      else {
        await content(async (bytes, offset) => {
          for (let at = 0; at < bytes.length;) {
            at += (await write(fd, bytes, at, bytes.length - at, offset + at)).bytesWritten;
          }
        });
      }
      if (mtimeMs > 0) fs.futimesSync(fd, new Date(), mtimeMs / 1000);
      await fsync(fd);
    } finally {
      fs.closeSync(fd);
    }
    fs.renameSync(temporary, file);
  } catch (thrown) {
    await rm(temporary, { force: true }).catch(() => undefined);
    throw localError(file, thrown);
  }
}
