/** The reader of a client socket. It names the buffers for the bytes, and says when it wants more. */
export interface SocketReader {
  /** The buffer for the next bytes. */
  readonly target: () => Buffer;
  /** Takes the filled part of that buffer. False: pause. */
  readonly read: (bytes: Buffer) => boolean;
  /**
   * Whether that buffer gathers the TLS records of one turn of the event loop, which are then read
   * together. Nothing else may write to it meanwhile. A record has 16 KiB at most: a reader that sends
   * each one on by itself needs 1.6 times the processor time.
   */
  readonly gathers: () => boolean;
  readonly connected: () => void;
  /** May be called more than once. */
  readonly closed: (reason: string, systemCode?: string) => void;
}

/** The reason for `closed` if nothing has failed. */
export const ENDED = 'the connection ended';
