/** The open files of one thread, as descriptors. */
import { close, constants, open } from 'node:fs';
import { watchStaleFiles } from '../../../base/io/stale-files.ts';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { retryForDescriptor } from '../../../base/limits/descriptors.ts';
import { FilePool, type PooledFile } from '../../../base/limits/file-pool.ts';

export type OpenFile = PooledFile<number>;

export class OpenFiles extends FilePool<number> {
  readonly #forgetStale = watchStaleFiles(() => this.forget());
  #last: { readonly path: string; readonly flags: number; readonly key: string } | undefined;

  constructor(maxCount: number) {
    super(maxCount, openKey, promisify(close));
  }

  /** The file stays open until it is released. @param flags as the system's `open` takes them */
  use(path: string, flags: number): OpenFile {
    this.#forgetStale();
    // A text that is known has its hash already. Most uses are reads, or writes to the same file.
    if (flags === constants.O_RDONLY) return this.take(path);
    if (this.#last?.path !== path || this.#last.flags !== flags)
      this.#last = { path, flags, key: `${path}\0${flags}` };
    return this.take(this.#last.key);
  }
}

function openKey(key: string): Promise<number> {
  const [path = '', flags = constants.O_RDONLY] = key.split('\0');
  return retryForDescriptor(() => promisify(open)(path, Number(flags)), pause);
}
