/**
 * The principals in force. The access file is read again when it changes. A file that cannot be read or
 * understood is reported, and the principals of the last good one stay in force.
 */
import { stat } from 'node:fs/promises';
import type { AccessList } from '../access-list.ts';
import { type Clock, type Timer, repeat } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';

/** A change is in force after two checks: until then the file may still be written. */
const CHECK_INTERVAL_MS = 400;

export interface AccessWatchOptions {
  /** Path of the access file; empty if there is none. */
  readonly file: string;
  readonly read: (file: string) => Promise<AccessList | undefined>;
  /** What the file held at the start. Undefined if there is none: everybody may do everything. */
  readonly list: AccessList | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class AccessWatch {
  readonly #options: AccessWatchOptions;
  readonly #listeners: (() => void)[] = [];
  #list: AccessList | undefined;
  #trouble: string | undefined;
  /** The state of the file at the last check, and when it was read last. */
  #seen = '';
  #read: string | undefined;
  readonly #timer: Timer | undefined;

  constructor(options: AccessWatchOptions) {
    this.#options = options;
    this.#list = options.list;
    if (options.list) this.#timer = repeat(options.clock, CHECK_INTERVAL_MS, () => this.#poll());
  }

  get list(): AccessList | undefined {
    return this.#list;
  }

  /** Why the newest file is not in force. Undefined if it is. */
  get trouble(): string | undefined {
    return this.#trouble;
  }

  /** The same for all peers with the same principals, and tells nothing else about them. */
  get summary(): string {
    return this.#list ? `principals ${this.#list.digest.slice(0, 8)}` : 'none';
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /**
   * Puts the principals in force. A peer that was started without an access file does not get one: its
   * S3 port may be closed, or open to everybody.
   */
  take(list: AccessList | undefined): void {
    if (!this.#list || !list) return;
    const isNew = this.#trouble !== undefined || list.digest !== this.#list.digest;
    this.#trouble = undefined;
    if (!isNew) return;
    this.#list = list;
    const { file, logger } = this.#options;
    logger.info('the access file was read again', { file, principals: list.principals.length });
    for (const listener of this.#listeners) listener();
  }

  close(): void {
    this.#timer?.cancel();
  }

  async #poll(): Promise<void> {
    const state = await stateOf(this.#options.file);
    const isSettled = state === this.#seen;
    this.#seen = state;
    if (!isSettled || state === this.#read) return;
    this.#read = state;
    const { file, read, logger } = this.#options;
    try {
      this.take(await read(file));
    } catch (thrown) {
      const { message: reason, details } = toRingloadError(thrown);
      // The refusal of a line quotes it, and health checks show the trouble to everybody.
      const { line } = details;
      const shown = line === undefined ? reason : `line ${line} has an error, which the log names`;
      this.#trouble = `the access file is not in force, its last good version is: ${shown}`;
      logger.error('the access file is not in force, its last good version is', { reason });
    }
  }
}

/** Differs when the file was written, replaced, or given another mode. */
async function stateOf(path: string): Promise<string> {
  try {
    const { ino, size, mtimeMs, ctimeMs } = await stat(path);
    return [ino, size, mtimeMs, ctimeMs].join(' ');
  } catch (error) {
    return (error as Error).message;
  }
}
