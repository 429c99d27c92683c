import type { FileBytes } from '../sending/memory-file.ts';

/** What answers are written to: an answer of `node:http`, or one of our own. */
export interface ClientResponse {
  readonly headersSent: boolean;
  /** Whether `write` and `end` take {@link FileBytes}. */
  readonly takesFiles?: boolean;
  /** Time without progress after which the client is cut off; 0: it may take all the time. */
  readonly socket: { setTimeout(ms: number): unknown } | null;
  /** @param headers names and values in turn */
  writeHead(status: number, headers: string[]): unknown;
  /** `done` is called when the system has taken them; or never, or with an error. */
  write(bytes: Uint8Array | FileBytes, done: (error?: Error | null) => void): unknown;
  /** The last bytes, if any. */
  end(bytes?: Uint8Array | FileBytes, done?: () => void): unknown;
  /** The next bytes follow on `room` in memory: the head may be put at its end. */
  useRoom?(room: Buffer): void;
  writeContinue(): void;
  destroy(): unknown;
  /** The answer was sent, or the client is gone. */
  once(event: 'close', listener: () => void): unknown;
  on(event: 'error', listener: () => void): unknown;
}
