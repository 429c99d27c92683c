/**
 * The body of a write, checked against its declared length and checksums.
 *
 * Invariant: the last piece is passed on only after all checks have succeeded. The under store gets the
 * declared length first, so it cannot complete an object whose body is wrong.
 */
import { createHash } from 'node:crypto';
import type { ChecksumName, LateChecksum } from '../../base/checksums/s3-checksums.ts';
import { toRingloadError, type RingloadError } from '../../base/errors.ts';
import { reasonOf, refusal } from './refusals.ts';
import type { Body, Checksum } from './writes.ts';

/** A checksum that is computed while the bytes are passed on. */
export interface RunningSum {
  update(bytes: Uint8Array): void;
  /** The checksum in base64. Call it once, after the last byte. */
  result(): string;
}

/**
 * Takes the bytes out of the framing of a protocol.
 * @param onChecksum gets a checksum that follows the bytes
 * @throws a refusal, and the errors of the bytes
 */
export type Unframe = (
  bytes: AsyncIterable<Uint8Array>,
  framing: unknown,
  onChecksum: (value: string) => void,
) => AsyncIterable<Uint8Array>;

export interface PayloadTools {
  readonly newSum: (name: ChecksumName) => RunningSum;
  readonly unframe: Unframe;
}

export class Payload {
  readonly #body: Body;
  readonly #unframe: Unframe;
  readonly #sha256: ReturnType<typeof createHash> | undefined;
  readonly #sum: RunningSum | undefined;
  #expected: string | undefined;
  #receivedBytes = 0;
  #isComplete = false;

  /** @throws if the body is declared to be longer than `maxBytes` */
  constructor(body: Body, maxBytes: number, { newSum, unframe }: PayloadTools) {
    const { sizeBytes, checksum } = body;
    if (sizeBytes > maxBytes) {
      throw refusal('too-large', `The body has ${sizeBytes} bytes, and may have ${maxBytes}.`);
    }
    this.#body = body;
    this.#unframe = unframe;
    this.#sum = checksum && newSum(checksum.name);
    this.#expected = checksum?.value;
    this.#sha256 = body.sha256 === undefined ? undefined : createHash('sha256');
  }

  /** True if all bytes have arrived and all checks have succeeded. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** The checksum that the client declared. One that follows the bytes is undefined until they are read. */
  get checksum(): Checksum | undefined {
    const [{ checksum }, value] = [this.#body, this.#expected];
    return checksum && value !== undefined ? { name: checksum.name, value } : undefined;
  }

  /** The checksum that the client declared, as long as its value is still to come. */
  get lateChecksum(): LateChecksum | undefined {
    const name = this.#expected === undefined ? this.#body.checksum?.name : undefined;
    return name && { name, value: () => this.#expected ?? '' };
  }

  /** The bytes of the body. Can be read once. @throws a refusal */
  async *pieces(): AsyncGenerator<Uint8Array> {
    let held: Uint8Array | undefined;
    try {
      for await (const piece of this.#source()) {
        if (piece.length === 0) continue;
        this.#add(piece);
        if (held) yield held;
        held = piece;
      }
    } catch (thrown) {
      // A writer would take any other error for a failure of its store.
      const error = toRingloadError(thrown);
      throw reasonOf(error) ? error : refusal('length', `The body has ended: ${error.message}.`);
    }
    this.#verify();
    if (held) yield held;
  }

  /** Reads the whole body into memory. @throws a refusal */
  async collect(): Promise<Uint8Array> {
    const { bytes, framing } = this.#body;
    if (bytes instanceof Uint8Array && framing === undefined) {
      this.#add(bytes);
      this.#verify();
      return bytes;
    }
    const whole: Uint8Array[] = [];
    for await (const piece of this.pieces()) whole.push(piece);
    return Buffer.concat(whole);
  }

  #source(): AsyncIterable<Uint8Array> {
    const { bytes, framing } = this.#body;
    const stream = bytes instanceof Uint8Array ? only(bytes) : bytes;
    if (framing === undefined) return stream;
    return this.#unframe(stream, framing, (value) => (this.#expected = value));
  }

  #add(piece: Uint8Array): void {
    this.#receivedBytes += piece.length;
    if (this.#receivedBytes > this.#body.sizeBytes) throw this.#wrongLength();
    this.#sum?.update(piece);
    this.#sha256?.update(piece);
  }

  #verify(): void {
    const { sizeBytes, sha256, checksum } = this.#body;
    if (this.#receivedBytes !== sizeBytes) throw this.#wrongLength();
    if (this.#sha256?.digest('hex') !== sha256) {
      throw refusal('sha256', 'The SHA-256 that you specified did not match what was received.');
    }
    if (checksum && this.#expected === undefined) {
      throw refusal('inconsistent', `The ${checksum.name} that is to follow the body is missing.`);
    }
    if (checksum && this.#sum?.result() !== this.#expected) {
      const message = `The ${checksum.name} you specified did not match what was received.`;
      throw refusal('checksum', message);
    }
    this.#isComplete = true;
  }

  #wrongLength(): RingloadError {
    return refusal('length', `The body does not have the declared ${this.#body.sizeBytes} bytes.`);
  }
}

async function* only(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield await Promise.resolve(bytes);
}
