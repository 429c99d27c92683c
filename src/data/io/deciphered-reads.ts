/**
 * Reads from a TLS socket into buffers that the reader names, as `onread` does for a plain socket.
 *
 * `onread` cannot be used: TLS deciphers whole records, also after a pause, and these would overwrite
 * what the reader has not used yet. So the bytes are copied, and the rest waits here.
 */
import type { Readable } from 'node:stream';

export interface DecipheredReader {
  /** The buffer for the next bytes. */
  readonly target: () => Buffer;
  /** Takes the filled part of that buffer. False: pause. */
  readonly read: (bytes: Buffer) => boolean;
  /**
   * Whether the records of one turn of the event loop are read together. A record has 16 KiB at most:
   * a reader that sends each one on by itself needs 1.6 times the processor time.
   */
  readonly gathers: () => boolean;
}

/** So many bytes are read at once, without a wait for the end of the turn. */
const GATHERED_MAX_BYTES = 256 * 1024;

export class DecipheredReads {
  readonly #socket: Readable;
  readonly #reader: DecipheredReader;
  readonly #records: Buffer[] = [];
  #waitingBytes = 0;
  #later: NodeJS.Immediate | undefined;
  #isReading = false;
  #isWanted = true;

  constructor(socket: Readable, reader: DecipheredReader) {
    this.#socket = socket;
    this.#reader = reader;
    socket.on('data', (record: Buffer) => {
      this.#records.push(record);
      this.#waitingBytes += record.length;
      if (this.#waitingBytes >= GATHERED_MAX_BYTES || !reader.gathers()) this.#read();
      else this.#later ??= setImmediate(this.#read);
    });
    socket.once('end', this.#read);
  }

  /** Ends a pause. What was deciphered before it is read first. */
  resume(): void {
    this.#isWanted = true;
    if (!this.#isReading) this.#read();
  }

  readonly #read = (): void => {
    clearImmediate(this.#later);
    this.#later = undefined;
    this.#isReading = true;
    while (this.#isWanted && this.#waitingBytes > 0 && !this.#socket.destroyed) {
      // The reader may call `resume` while it takes the bytes.
      this.#isWanted = false;
      if (this.#reader.read(this.#fill(this.#reader.target()))) this.#isWanted = true;
    }
    this.#isReading = false;
    if (this.#isWanted) this.#socket.resume();
    else this.#socket.pause();
  };

  #fill(target: Buffer): Buffer {
    let filledBytes = 0;
    while (filledBytes < target.length) {
      const record = this.#records.shift();
      if (!record) break;
      const byteCount = record.copy(target, filledBytes);
      if (byteCount < record.length) this.#records.unshift(record.subarray(byteCount));
      filledBytes += byteCount;
    }
    this.#waitingBytes -= filledBytes;
    return target.subarray(0, filledBytes);
  }
}
