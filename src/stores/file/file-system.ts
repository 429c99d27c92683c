/** The calls of one store to its file system. Each goes through the store's queue, and takes locations. */
import { constants, type BigIntStats, type Dir, type Dirent } from 'node:fs';
import * as fs from 'node:fs/promises';
import type { IoQueue } from '../../base/io/io-queue.ts';
import { QueuedFile } from '../../base/io/queued-file.ts';

const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK, O_WRONLY, O_CREAT, O_EXCL } = constants;

export type FileSystem = ReturnType<typeof fileSystemOver>;

export function fileSystemOver(queue: IoQueue) {
  const read = <T>(work: () => Promise<T>): Promise<T> => queue.run('read', work);
  const write = <T>(work: () => Promise<T>): Promise<T> => queue.run('write', work);
  const name = (work: () => Promise<void>): Promise<void> => queue.run('name', work);
  /** Waits for a step that cleans up, unless the store hangs. */
  const unlessHung = async (step: Promise<void>): Promise<void> => {
    if (queue.isHung) step.catch(() => undefined);
    else await step;
  };
  return {
    unlessHung,
    stat: (at: string): Promise<BigIntStats> => read(() => fs.stat(bytesOf(at), { bigint: true })),
    lstat: (at: string): Promise<BigIntStats> =>
      read(() => fs.lstat(bytesOf(at), { bigint: true })),
    statfs: (at: string) => read(() => fs.statfs(bytesOf(at))),
    readlink: (at: string) => read(() => fs.readlink(bytesOf(at), 'latin1')),
    realpath: (at: string) => read(() => fs.realpath(bytesOf(at), 'latin1')),
    readdir: (at: string) => read(() => fs.readdir(bytesOf(at), 'latin1')),
    readFile: (at: string) => read(() => fs.readFile(bytesOf(at), 'latin1')),
    /** Without NONBLOCK, opening a FIFO would wait for a writer. */
    open: (at: string) => QueuedFile.open(queue, bytesOf(at), O_RDONLY | O_NOFOLLOW | O_NONBLOCK),
    create: (at: string) => QueuedFile.open(queue, bytesOf(at), O_WRONLY | O_CREAT | O_EXCL),
    writeFile: (at: string, text: string) => write(() => fs.writeFile(bytesOf(at), text, 'latin1')),
    mkdir: (at: string) => write(() => fs.mkdir(bytesOf(at))),
    rmdir: (at: string) => name(() => fs.rmdir(bytesOf(at))),
    unlink: (at: string) => name(() => fs.unlink(bytesOf(at))),
    link: (from: string, to: string) => name(() => fs.link(bytesOf(from), bytesOf(to))),
    rename: (from: string, to: string) => name(() => fs.rename(bytesOf(from), bytesOf(to))),
    /** Removes an unfinished file, at the latest when the store answers again. Never rejects. */
    discard: (at: string) =>
      unlessHung(queue.run('close', () => fs.unlink(bytesOf(at))).catch(() => undefined)),

    /** Only after this are new and removed names in the directory durable. */
    async syncDirectory(at: string): Promise<void> {
      const directory = await QueuedFile.open(queue, bytesOf(at), O_RDONLY);
      await directory.sync().finally(() => unlessHung(directory.close()));
    },

    /** The entries of a directory, of which `bufferSize` are read at a time. */
    async *entries(at: string, bufferSize: number): AsyncGenerator<Dirent> {
      const open = (): Promise<Dir> => fs.opendir(bytesOf(at), { encoding: 'latin1', bufferSize });
      const directory = await queue.run('read', open, { discard: (late) => late.close() });
      try {
        for (let isOver = false; !isOver;) {
          const some = await read(() => nextEntries(directory, bufferSize));
          isOver = some.length < bufferSize;
          yield* some;
        }
      } finally {
        await unlessHung(queue.run('close', () => directory.close()));
      }
    },
  };
}

async function nextEntries(directory: Dir, maxCount: number): Promise<Dirent[]> {
  const entries: Dirent[] = [];
  while (entries.length < maxCount) {
    const entry = await directory.read();
    if (!entry) break;
    entries.push(entry);
  }
  return entries;
}

function bytesOf(location: string): Buffer {
  return Buffer.from(location === '' ? '/' : location, 'latin1');
}
