/**
 * The file of the table of nodes. It is in `--state-dir` until that disk refuses a write. Then the daemon
 * copies it into a spare file in memory, which the keeper also holds, and which later daemons get instead.
 */
import { fchmodSync, fstatSync, ftruncateSync, readSync, writeSync } from 'node:fs';
import { errorText, RingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';

/** The spare file gets this mode when the copy is complete. That takes no room on any disk. */
const COMPLETE_MODE = 0o700;
const COPY_BYTES = 1024 * 1024;

export interface SpareFile {
  readonly fd: number;
  readonly logger: Logger;
}

export function holdsTable(spareFd: number): boolean {
  return (fstatSync(spareFd).mode & 0o777) === COMPLETE_MODE;
}

export class TableFile {
  /** A write may change it. */
  fd: number;
  #spare: SpareFile | undefined;

  constructor(fd: number, spare?: SpareFile) {
    this.fd = fd;
    this.#spare = spare;
  }

  /** @throws data_dir_io */
  write(bytes: Buffer, position: number): void {
    try {
      writeAll(this.fd, bytes, position);
    } catch (thrown) {
      if (!this.#spare) throw thrown;
      this.#moveTo(this.#spare, errorText(thrown));
      writeAll(this.fd, bytes, position);
    }
  }

  #moveTo({ fd, logger }: SpareFile, reason: string): void {
    const onDisk = this.fd;
    const block = Buffer.allocUnsafeSlow(COPY_BYTES);
    ftruncateSync(fd);
    for (let at = 0, count; (count = readSync(onDisk, block, 0, COPY_BYTES, at)) > 0; at += count) {
      writeAll(fd, block.subarray(0, count), at);
    }
    fchmodSync(fd, COMPLETE_MODE);
    [this.fd, this.#spare] = [fd, undefined];
    logger.warn('--state-dir takes no more data: the table of nodes is kept in memory', { reason });
    try {
      ftruncateSync(onDisk);
    } catch {
      // The disk gets the room back at the unmount.
    }
  }
}

function writeAll(fd: number, bytes: Buffer, position: number): void {
  try {
    for (let at = 0; at < bytes.length;) {
      at += writeSync(fd, bytes, at, bytes.length - at, position + at);
    }
  } catch (cause) {
    const message = `write the table of nodes in --state-dir: ${(cause as Error).message}`;
    throw new RingloadError('data_dir_io', message, { cause });
  }
}
