/**
 * Decodes bodies in the form `aws-chunked`. Each chunk begins with its size. Either all chunks are
 * signed or none. Trailing fields may follow the last chunk, usually a checksum.
 *
 * Bytes are passed on as they arrive, before the signature of their chunk is verified. So the consumer
 * must not treat the body as complete before the generator has ended without an error. Only one line
 * is kept in memory.
 */
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import type { Field } from '../../../base/http/header-map.ts';
import { S3Error } from '../s3-error.ts';
import type { ChunkSigning } from '../sigv4.ts';

export interface ChunkedForm {
  /** `unverified`: the chunks are signed, and nothing is known to compare the signatures with. */
  readonly signatures: ChunkSignatures | 'unverified' | 'none';
  /** Lower-case names of the trailing fields that may follow the last chunk. */
  readonly trailerNames: readonly string[];
  readonly onTrailer: (field: Field) => void;
}

/** `10000;chunk-signature=` and 64 digits. */
const CHUNK_HEAD_MAX_BYTES = 128;
const TRAILER_LINE_MAX_BYTES = 1024;
const TRAILER_MAX_COUNT = 16;
const CHUNK_HEAD = /^([0-9A-Fa-f]{1,13})(?:;chunk-signature=([0-9a-f]{64}))?$/;
const TRAILER_SIGNATURE = 'x-amz-trailer-signature';

/** @throws S3Error, and the errors of the body */
export async function* decodeChunks(
  body: AsyncIterable<Uint8Array>,
  form: ChunkedForm,
): AsyncGenerator<Uint8Array> {
  const input = new ChunkInput(body);
  const verifier = typeof form.signatures === 'string' ? undefined : form.signatures;
  try {
    for (;;) {
      const [, size = '', signature] =
        CHUNK_HEAD.exec(await input.line(CHUNK_HEAD_MAX_BYTES)) ?? [];
      if (size === '') throw malformed('a chunk does not begin with a valid size');
      if ((signature === undefined) !== (form.signatures === 'none')) {
        throw malformed('the request says whether chunks are signed, but a chunk differs');
      }
      const sizeBytes = Number.parseInt(size, 16);
      const hash = verifier && createHash('sha256');
      for await (const piece of input.take(sizeBytes)) {
        hash?.update(piece);
        yield piece;
      }
      if (hash && !verifier.acceptsChunk(hash.digest('hex'), signature ?? '')) {
        throw new S3Error('SignatureDoesNotMatch', 'The signature of a chunk does not match.');
      }
      if (sizeBytes === 0) break;
      if ((await input.line(0)) !== '') throw malformed('a chunk is longer than its size');
    }
    await readTrailer(input, form);
    if (!(await input.isAtEnd())) throw malformed('there is data after the last chunk');
  } finally {
    await input.close();
  }
}

async function readTrailer(input: ChunkInput, form: ChunkedForm): Promise<void> {
  let signed = '';
  let signature: string | undefined;
  for (let count = 0; count <= TRAILER_MAX_COUNT; count++) {
    const line = await input.line(TRAILER_LINE_MAX_BYTES, true);
    if (line === '') {
      checkTrailerSignature(form, signed, signature);
      return;
    }
    const colon = line.indexOf(':');
    const name = line.slice(0, colon).trim().toLowerCase();
    const value = line.slice(colon + 1).trim();
    if (name === TRAILER_SIGNATURE) {
      signature = value;
      continue;
    }
    if (colon <= 0 || !form.trailerNames.includes(name)) {
      throw malformed('x-amz-trailer does not name a field that follows the last chunk');
    }
    signed += `${name}:${value}\n`;
    form.onTrailer([name, value]);
  }
  throw malformed('too many fields follow the last chunk');
}

function checkTrailerSignature(
  { signatures, trailerNames }: ChunkedForm,
  signed: string,
  signature: string | undefined,
): void {
  if (typeof signatures === 'string' || trailerNames.length === 0) return;
  const sha256 = createHash('sha256').update(signed).digest('hex');
  if (signature !== undefined && signatures.acceptsTrailer(sha256, signature)) return;
  throw new S3Error(
    'SignatureDoesNotMatch',
    'The signature of the trailing fields does not match.',
  );
}

/** Reads the body as lines and as blocks of known size. */
class ChunkInput {
  readonly #source: AsyncIterator<Uint8Array>;
  #rest: Buffer = Buffer.alloc(0);
  #isOver = false;

  constructor(body: AsyncIterable<Uint8Array>) {
    this.#source = body[Symbol.asyncIterator]();
  }

  /** The text before the next CRLF. @param endsAtEnd returns an empty line at the end of the body */
  async line(maxBytes: number, endsAtEnd = false): Promise<string> {
    for (;;) {
      const end = this.#rest.indexOf('\r\n');
      if (end >= 0 && end <= maxBytes) {
        const line = this.#rest.toString('latin1', 0, end);
        this.#rest = this.#rest.subarray(end + 2);
        return line;
      }
      if (end > maxBytes || this.#rest.length > maxBytes + 1) throw malformed('a line is too long');
      if (await this.#more()) continue;
      if (endsAtEnd && this.#rest.length === 0) return '';
      throw malformed('it ends inside a chunk');
    }
  }

  async *take(count: number): AsyncGenerator<Uint8Array> {
    for (let left = count; left > 0;) {
      if (this.#rest.length === 0 && !(await this.#more()))
        throw malformed('it ends inside a chunk');
      const piece = this.#rest.subarray(0, left);
      this.#rest = this.#rest.subarray(piece.length);
      left -= piece.length;
      if (piece.length > 0) yield piece;
    }
  }

  async isAtEnd(): Promise<boolean> {
    while (this.#rest.length === 0 && (await this.#more()));
    return this.#rest.length === 0;
  }

  async close(): Promise<void> {
    await this.#source.return?.();
  }

  async #more(): Promise<boolean> {
    if (this.#isOver) return false;
    const step = await this.#source.next();
    if (step.done === true) {
      this.#isOver = true;
      return false;
    }
    const { buffer, byteOffset, byteLength } = step.value;
    const bytes = Buffer.from(buffer, byteOffset, byteLength);
    this.#rest = this.#rest.length === 0 ? bytes : Buffer.concat([this.#rest, bytes]);
    return true;
  }
}

function malformed(finding: string): S3Error {
  return new S3Error('IncompleteBody', `The body is not valid aws-chunked: ${finding}.`);
}

const EMPTY_SHA256 = createHash('sha256').digest('hex');

/** Verifies the signatures of the chunks. Each signature covers the previous one. */
export class ChunkSignatures {
  readonly #signing: ChunkSigning;
  #previous: string;

  constructor(signing: ChunkSigning) {
    this.#signing = signing;
    this.#previous = signing.seed;
  }

  /** Whether `signature` is valid for the next chunk, whose bytes have this SHA-256. */
  acceptsChunk(sha256: string, signature: string): boolean {
    return this.#accepts('PAYLOAD', `${EMPTY_SHA256}\n${sha256}`, signature);
  }

  /** Whether `signature` is valid for the trailing fields, which have this SHA-256. */
  acceptsTrailer(sha256: string, signature: string): boolean {
    return this.#accepts('TRAILER', sha256, signature);
  }

  #accepts(kind: 'PAYLOAD' | 'TRAILER', hashes: string, signature: string): boolean {
    const { key, time, scope } = this.#signing;
    const toSign = `AWS4-HMAC-SHA256-${kind}\n${time}\n${scope}\n${this.#previous}\n${hashes}`;
    const expected = createHmac('sha256', key).update(toSign).digest();
    const given = Buffer.from(signature, 'hex');
    this.#previous = signature;
    return given.length === expected.length && timingSafeEqual(expected, given);
  }
}
