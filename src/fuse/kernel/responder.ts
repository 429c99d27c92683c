/** Writes responses to the device, from any thread. One fails if its request was aborted or has had another. */
import { responseHead, OUT_HEAD_BYTES } from './protocol.ts';
import { system } from './system.ts';

/** A longer body is not copied behind the head. */
const JOINED_MAX_BYTES = 4096;

export class Responder {
  readonly #fd: number;
  readonly #calls = system();
  readonly #message = Buffer.allocUnsafeSlow(OUT_HEAD_BYTES + JOINED_MAX_BYTES);
  /** A `struct iovec` for the head, and one for the body. */
  readonly #vectors = BigUint64Array.of(
    this.#calls.address(this.#message),
    BigInt(OUT_HEAD_BYTES),
    0n,
    0n,
  );

  constructor(fd: number) {
    this.#fd = fd;
  }

  fail(unique: bigint, errno: number): void {
    this.#calls.write(this.#fd, this.#message, this.#writeHead(unique, errno, 0));
  }

  respond(unique: bigint, body: Uint8Array): void {
    const length = this.#writeHead(unique, 0, body.length);
    if (body.length <= JOINED_MAX_BYTES) {
      this.#message.set(body, OUT_HEAD_BYTES);
      this.#calls.write(this.#fd, this.#message, length);
      return;
    }
    this.#vectors[2] = this.#calls.address(body as Buffer);
    this.#vectors[3] = BigInt(body.length);
    this.#calls.writeParts(this.#fd, this.#vectors, 2);
  }

  /** @returns the length of the response */
  #writeHead(unique: bigint, errno: number, bodyBytes: number): number {
    responseHead(unique, errno, bodyBytes, this.#message);
    return OUT_HEAD_BYTES + bodyBytes;
  }
}
