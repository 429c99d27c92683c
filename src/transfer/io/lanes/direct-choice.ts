/**
 * Chooses for each cache directory between direct I/O and the page cache, by measuring when the
 * peer starts. No system call tells how fast direct I/O is on a disk, a network file system or a
 * layer between them.
 *
 * A probe overwrites 1 MiB five times each way and syncs every write. Direct I/O is the default,
 * because it takes the least processor time and never waits for memory. The page cache is chosen
 * where it is twice as fast, or where direct I/O is refused.
 */
import { constants } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import { LARGE_BUFFER_BYTES, PageBuffers } from './page-buffers.ts';
import { diskQueueOf } from '../../../base/io/disk-queues.ts';
import { QueuedFile } from '../../../base/io/queued-file.ts';

/** Duration of one write: the fastest of the probe's rounds, milliseconds. */
export interface ProbeResult {
  /** Infinity: direct I/O was refused. */
  readonly directMs: number;
  readonly cachedMs: number;
}

const PROBE_NAME = '.direct-io-probe';
const ROUND_COUNT = 5;
/** A smaller difference is chance. */
const CLEARLY_FASTER = 2;
/**
 * Three probes in a row have to agree before direct I/O is given up. While the disk still works on
 * writes of others, a single probe is unreliable: one probe by medians chose the page cache in
 * about one start of eight beside other writers, which halves the rate of all loads until the next
 * start.
 */
const PROBE_COUNT = 3;

export class DirectChoice {
  /** Directories for which the page cache was chosen. */
  readonly #cached = new Set<string>();
  readonly #probe: (directory: string) => Promise<ProbeResult>;
  readonly #logger: Logger;

  constructor(options: {
    readonly logger: Logger;
    readonly probe: (directory: string) => Promise<ProbeResult>;
  }) {
    this.#probe = options.probe;
    this.#logger = options.logger;
  }

  /** Measures the directories one after another. Until then direct I/O is used. */
  async measure(directories: readonly string[]): Promise<void> {
    for (const path of directories) {
      try {
        const { isCached, directMs, cachedMs } = await this.#judge(path);
        // Normalised by `join`, like the names of the files in the directory.
        if (isCached) this.#cached.add(dirname(join(path, PROBE_NAME)));
        this.#logger.debug('measured a cache directory', {
          path,
          chosen: isCached ? 'page cache' : 'direct I/O',
          directMs: Number.isFinite(directMs) ? directMs : 'refused',
          cachedMs,
        });
      } catch (error) {
        // The peer works without this measurement. A full or failing disk is reported by the writes
        // of fills.
        this.#logger.debug('could not measure a cache directory', { path, error: String(error) });
      }
    }
  }

  async #judge(path: string): Promise<ProbeResult & { readonly isCached: boolean }> {
    for (let count = 1; ; count++) {
      const result = await this.#probe(path);
      const isCached = result.cachedMs * CLEARLY_FASTER < result.directMs;
      const isSettled = !isCached || result.directMs === Infinity || count === PROBE_COUNT;
      if (isSettled) return { ...result, isCached };
    }
  }

  /** Whether direct I/O may write that file. */
  allows(filePath: string): boolean {
    return this.#cached.size === 0 || !this.#cached.has(dirname(filePath));
  }
}

/** Removes its file at the end. @throws Node's errors, but not when only direct I/O is refused */
export async function probeDirectory(directory: string, clock: Clock): Promise<ProbeResult> {
  const path = resolve(directory, PROBE_NAME);
  const queue = diskQueueOf(path);
  const bytes = new PageBuffers().take(LARGE_BUFFER_BYTES);
  try {
    const write = async (flags: number): Promise<number> => {
      const file = await QueuedFile.open(
        queue,
        path,
        constants.O_WRONLY | constants.O_CREAT | flags,
        0o600,
      );
      try {
        const startMs = clock.nowMs();
        await file.write(bytes, 0);
        await file.datasync();
        return clock.nowMs() - startMs;
      } finally {
        await file.close();
      }
    };
    // Not counted: the file system allocates the blocks during this write.
    await write(0);
    const directMs: number[] = [];
    const cachedMs: number[] = [];
    for (let round = 0; round < ROUND_COUNT; round++) {
      directMs.push(await write(constants.O_DIRECT).catch(() => Infinity));
      cachedMs.push(await write(0));
    }
    // The minimum, because other load on the disk can only make a write slower.
    return { directMs: Math.min(...directMs), cachedMs: Math.min(...cachedMs) };
  } finally {
    await queue.run('write', () => rm(path, { force: true }));
  }
}
