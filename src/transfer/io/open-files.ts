/** The open files of one thread, as descriptors with the queue of their disk. */
import { close, constants, open, read } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { retryForDescriptor } from '../../base/limits/descriptors.ts';
import { FilePool, type PooledFile } from '../../base/limits/file-pool.ts';
import { diskQueueOf } from '../../base/io/disk-queues.ts';
import type { IoQueue } from '../../base/io/io-queue.ts';
import { watchStaleFiles } from '../../base/io/stale-files.ts';

export interface Descriptor {
  readonly number: number;
  readonly queue: IoQueue;
}

export type OpenFile = PooledFile<Descriptor>;

const [openFile, closeFile, readFile] = [promisify(open), promisify(close), promisify(read)];

export class OpenFiles extends FilePool<Descriptor> {
  readonly #forgetStale = watchStaleFiles(() => this.forget());
  #last: { readonly path: string; readonly flags: number; readonly key: string } | undefined;

  constructor(maxCount: number) {
    super(maxCount, openKey, ({ number, queue }) => queue.run('close', () => closeFile(number)));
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

/** One read in the thread pool. @returns the number of bytes */
export async function readSome(
  { number, queue }: Descriptor,
  target: Buffer,
  position: number,
): Promise<number> {
  const work = () => readFile(number, target, 0, target.length, position);
  return (await queue.run('read', work, { buffers: [target] })).bytesRead;
}

async function openKey(key: string): Promise<Descriptor> {
  const [path = '', flags = constants.O_RDONLY] = key.split('\0');
  const queue = diskQueueOf(path);
  // An update of the access time would make a read from the page cache wait for the disk's journal. Only
  // the file's owner may switch it off.
  const work = (): Promise<number> =>
    openFile(path, Number(flags) | constants.O_NOATIME).catch(() => openFile(path, Number(flags)));
  const number = await retryForDescriptor(
    () => queue.run('read', work, { discard: closeFile }),
    pause,
  );
  return { number, queue };
}
