/**
 * Reads the body of a batch as it arrives, and copies each file into its memory: the frames of `FRAMES`,
 * inside the chunks of HTTP/1.1 if the body has no length. No I/O.
 */
import { copyInto } from '../base/collections/copy-into.ts';
import { invalidArgument } from '../base/errors.ts';
import { FRAME_LENGTHS_BYTES } from '../contract/batch-formats.ts';

/** A whole file, and the memory for it. */
export interface WantedFile {
  readonly node: { readonly version: string };
  readonly bytes: Buffer;
  /** Called once. False: the bytes are not there; a range request tells why. */
  readonly done: (isFilled: boolean) => void;
}

const HEAD_MAX_BYTES = 64 * 1024;
const LINE_MAX_BYTES = 1024;
const LINE_FEED = 10;

export class BatchBody {
  /** The last byte of the body has arrived. */
  isComplete = false;
  readonly #files: readonly WantedFile[];
  #doneCount = 0;
  readonly #isChunked: boolean;
  /** Left of the chunk, or of a body with a length. */
  #chunkBytes: number;
  #line = '';
  #hasLastChunk = false;
  readonly #lengths = Buffer.allocUnsafe(FRAME_LENGTHS_BYTES);
  /** The part of a frame that arrives next. Without a target its bytes are skipped. */
  #part: 'lengths' | 'head' | 'file' = 'lengths';
  #target: Buffer | undefined = this.#lengths;
  #partBytes = FRAME_LENGTHS_BYTES;
  #filledBytes = 0;

  /** @param bodyBytes Infinity: the body has chunks */
  constructor(files: readonly WantedFile[], bodyBytes: number) {
    this.#files = files;
    this.#isChunked = bodyBytes === Infinity;
    this.#chunkBytes = this.#isChunked ? 0 : bodyBytes;
    this.isComplete = bodyBytes === 0;
  }

  /** @throws invalid_argument if the bytes are no batch */
  take(bytes: Buffer): void {
    for (let at = 0, end; at < bytes.length; at = end) {
      if (this.isComplete) throw invalidArgument('bytes follow the end of the batch');
      if (this.#chunkBytes > 0) {
        end = Math.min(bytes.length, at + this.#chunkBytes);
        this.#chunkBytes -= end - at;
        this.#takeFrames(bytes, at, end);
        this.isComplete = !this.#isChunked && this.#chunkBytes === 0;
        continue;
      }
      const feed = bytes.indexOf(LINE_FEED, at);
      end = feed < 0 ? bytes.length : feed + 1;
      this.#line += bytes.toString('latin1', at, end);
      if (this.#line.length > LINE_MAX_BYTES) throw invalidArgument('a chunk has no size');
      if (feed >= 0) this.#takeLine();
    }
  }

  /** The size of a chunk, the empty line behind its bytes, or a trailer. */
  #takeLine(): void {
    const line = this.#line;
    this.#line = '';
    if (line === '\r\n') this.isComplete = this.#hasLastChunk;
    if (line === '\r\n' || this.#hasLastChunk) return;
    if (!/^[\da-f]{1,12}[;\r]/i.test(line)) throw invalidArgument('a chunk has no size');
    this.#chunkBytes = parseInt(line, 16);
    this.#hasLastChunk = this.#chunkBytes === 0;
  }

  #takeFrames(bytes: Buffer, from: number, end: number): void {
    for (let at = from, file; (file = this.#files[this.#doneCount]);) {
      const count = Math.min(end - at, this.#partBytes - this.#filledBytes);
      if (this.#target) copyInto(this.#target, this.#filledBytes, bytes.subarray(at, at + count));
      at += count;
      this.#filledBytes += count;
      if (this.#filledBytes < this.#partBytes) return;
      this.#endPart(file);
    }
  }

  #endPart({ node, bytes, done }: WantedFile): void {
    const lengths = this.#lengths;
    if (this.#part === 'lengths') {
      const headBytes = lengths.readUInt32BE(0);
      if (headBytes > HEAD_MAX_BYTES) throw invalidArgument('the head of a frame is too long');
      this.#expect('head', headBytes, Buffer.allocUnsafe(headBytes));
    } else if (this.#part === 'head') {
      const version = versionIn(String(this.#target));
      const length = lengths.readUInt32BE(4) * 2 ** 32 + lengths.readUInt32BE(8);
      const fits = version === node.version && length === bytes.length;
      this.#expect('file', length, fits ? bytes : undefined);
    } else {
      const isFilled = this.#target !== undefined;
      this.#doneCount++;
      this.#expect('lengths', lengths.length, lengths);
      done(isFilled);
    }
  }

  #expect(part: 'lengths' | 'head' | 'file', length: number, target: Buffer | undefined): void {
    this.#part = part;
    this.#partBytes = length;
    this.#target = target;
    this.#filledBytes = 0;
  }
}

function versionIn(head: string): unknown {
  try {
    return (JSON.parse(head) as { version?: unknown }).version;
  } catch (cause) {
    throw invalidArgument('the head of a frame is no JSON object', { cause });
  }
}
