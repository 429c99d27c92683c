/**
 * Open files of one thread. A file stays open while it is used, and afterwards until too many files
 * are open: then the least recently used one is closed.
 */
import { close, constants, open } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { retryForDescriptor } from '../../base/descriptors.ts';

export interface OpenFile {
  /** Undefined while it is being opened. */
  fd: number | undefined;
  readonly opened: Promise<number>;
  /** Current users. The file is not closed while there are any. */
  userCount: number;
  /** Number of its last use among those of all files. */
  lastUse: number;
}

export class OpenFiles {
  readonly #maxCount: number;
  readonly #files = new Map<string, OpenFile>();
  #useCount = 0;

  constructor(maxCount: number) {
    this.#maxCount = maxCount;
  }

  /** The file stays open until it is released. @param flags as the system's `open` takes them */
  use(path: string, flags: number): OpenFile {
    // Most uses are reads, and a text that is known has its hash already.
    const key = flags === constants.O_RDONLY ? path : `${flags}\0${path}`;
    const file = this.#files.get(key) ?? this.#open(key, path, flags);
    file.lastUse = ++this.#useCount;
    file.userCount++;
    return file;
  }

  release(file: OpenFile): void {
    file.userCount--;
    while (this.#files.size > this.#maxCount) {
      const [key, oldest] = this.#leastRecent() ?? [];
      if (key === undefined || !oldest) return;
      this.#files.delete(key);
      oldest.opened.then(closeQuietly, () => undefined);
    }
  }

  /** Of the files without users. */
  #leastRecent(): readonly [string, OpenFile] | undefined {
    let found: readonly [string, OpenFile] | undefined;
    for (const entry of this.#files) {
      const [, file] = entry;
      if (file.userCount === 0 && file.lastUse < (found?.[1].lastUse ?? Infinity)) found = entry;
    }
    return found;
  }

  #open(key: string, path: string, flags: number): OpenFile {
    const opened = retryForDescriptor(() => openFile(path, flags), pause);
    const file: OpenFile = { fd: undefined, opened, userCount: 0, lastUse: 0 };
    this.#files.set(key, file);
    opened.then(
      (fd) => (file.fd = fd),
      // A file that could not be opened is tried again at its next use.
      () => this.#files.delete(key),
    );
    return file;
  }
}

function openFile(path: string, flags: number): Promise<number> {
  return new Promise((resolve, reject) => {
    open(path, flags, (error, fd) => {
      if (error) reject(error);
      else resolve(fd);
    });
  });
}

function closeQuietly(fd: number): void {
  close(fd, () => undefined);
}
