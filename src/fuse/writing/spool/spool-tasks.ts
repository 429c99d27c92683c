/** What the request thread and the spool threads agree on. */
import { RingloadError, type WireError } from '../../../base/errors.ts';
import type { PeerRequest } from '../../../client/exchange.ts';
import type { PayloadSource } from '../../kernel/payloads.ts';
import type { WrittenFile } from '../../kernel/processes.ts';

/** Raise it with each change of this file: an upgrade may replace the program of a running daemon. */
export const TASKS_FORMAT = 3;

/** A file is uploaded in pieces of this size. */
export const PART_BYTES = 16 * 1024 * 1024;

export interface SpoolThreadData {
  readonly format: number;
  readonly ca: string | undefined;
}

/** The bytes of `head`, and then a range of a file of the spool. */
export interface SpooledBytes {
  readonly head?: Uint8Array | undefined;
  readonly fd: number;
  readonly offset: number;
  readonly length: number;
}

export interface Receiver {
  readonly origin: string;
  /** The peer is on this host. */
  readonly isLocal: boolean;
}

/** Asks whether the file is the standard output or the standard error of that thread. */
export interface OutputQuestion extends WrittenFile {
  readonly threadId: number;
}

export interface SpoolTasks {
  /** @returns the CRC32C of the bytes up to the end of their first part, and that of the rest */
  write(
    fd: number,
    source: PayloadSource,
    offset: number,
    length: number,
    question: OutputQuestion | undefined,
  ): [firstCrc: number, restCrc: number, isOutput: boolean];
  /** @returns the CRC32C */
  sum(bytes: SpooledBytes): number;
  /** @param end a change of this shared word ends the request @returns the JSON of the response */
  send(
    to: Receiver,
    request: PeerRequest,
    bytes: SpooledBytes,
    waitMs: number,
    end: Int32Array<SharedArrayBuffer>,
  ): Promise<unknown>;
}

export type TaskOrder = readonly [id: number, name: keyof SpoolTasks, ...given: unknown[]];
/** The id 0 says that the thread has loaded its code. */
export type TaskEnd = readonly [id: number, result?: unknown, error?: WireError];

/** For the error of a call to a file of the spool. */
export function spoolError(cause: unknown): RingloadError {
  const { code, message } = cause as NodeJS.ErrnoException;
  const isFull = code === 'ENOSPC' || code === 'EDQUOT';
  const text = `the spool in --spool-dir: ${message}`;
  return new RingloadError(isFull ? 'cache_full' : 'data_dir_io', text, { cause });
}
