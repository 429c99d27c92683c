/**
 * Keeps a bounded number of files open. A disk of ten terabytes has tens of thousands of regions, so a
 * file stays open while it is used, and afterwards until too many are open: then the least recently
 * used one is closed.
 *
 * Invariant: a file in use is not closed, and new users of a key share one file.
 */

export interface PooledFile<F> {
  /** Undefined while it is being opened. */
  fd: F | undefined;
  readonly opened: Promise<F>;
  userCount: number;
  /** Number of its last use among those of all files. */
  lastUse: number;
}

export class FilePool<F> {
  readonly #open: (key: string) => Promise<F>;
  readonly #close: (fd: F) => Promise<void>;
  readonly #files = new Map<string, PooledFile<F>>();
  readonly #closing = new Set<Promise<void>>();
  /** Files that are closed after their last use, and get no new users. */
  readonly #forgotten = new Set<PooledFile<F>>();
  #maxCount: number;
  #useCount = 0;

  constructor(
    maxCount: number,
    open: (key: string) => Promise<F>,
    close: (fd: F) => Promise<void>,
  ) {
    this.#maxCount = maxCount;
    this.#open = open;
    this.#close = close;
  }

  /** The file stays open until it is released. */
  take(key: string): PooledFile<F> {
    const file = this.#files.get(key) ?? this.#add(key);
    file.lastUse = ++this.#useCount;
    file.userCount++;
    return file;
  }

  release(file: PooledFile<F>): void {
    file.userCount--;
    if (file.userCount === 0 && this.#forgotten.delete(file)) this.#closeFile(file);
    this.#closeIdle();
  }

  /** Runs `work` with the file open. */
  async with<T>(key: string, work: (fd: F) => Promise<T>): Promise<T> {
    const file = this.take(key);
    try {
      return await work(await file.opened);
    } finally {
      this.release(file);
    }
  }

  /** Each file is opened anew at its next use. */
  forget(): void {
    for (const file of this.#files.values()) {
      if (file.userCount === 0) this.#closeFile(file);
      else this.#forgotten.add(file);
    }
    this.#files.clear();
  }

  /** Closes the idle files now and every other file when its last user has finished. */
  async close(): Promise<void> {
    this.#maxCount = 0;
    this.#closeIdle();
    await Promise.all(this.#closing);
  }

  #add(key: string): PooledFile<F> {
    const file: PooledFile<F> = {
      fd: undefined,
      opened: this.#open(key),
      userCount: 0,
      lastUse: 0,
    };
    this.#files.set(key, file);
    file.opened.then(
      (fd) => (file.fd = fd),
      // A file that could not be opened is tried again at its next use.
      () => this.#files.get(key) === file && this.#files.delete(key),
    );
    return file;
  }

  #closeIdle(): void {
    while (this.#files.size > this.#maxCount) {
      const [key, oldest] = this.#leastRecent() ?? [];
      if (key === undefined || !oldest) return;
      this.#files.delete(key);
      this.#closeFile(oldest);
    }
  }

  #closeFile(file: PooledFile<F>): void {
    // What matters is synced by other means, so a failed close of a cache file has no effect.
    const forget = (): void => void this.#closing.delete(closing);
    const closing: Promise<void> = file.opened.then(this.#close).then(forget, forget);
    this.#closing.add(closing);
  }

  /** Of the files without users. */
  #leastRecent(): readonly [string, PooledFile<F>] | undefined {
    let found: readonly [string, PooledFile<F>] | undefined;
    for (const entry of this.#files) {
      const [, file] = entry;
      if (file.userCount === 0 && file.lastUse < (found?.[1].lastUse ?? Infinity)) found = entry;
    }
    return found;
  }
}
