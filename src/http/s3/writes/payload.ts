/**
 * The body of a write request, checked against its declared length, form and checksums.
 *
 * Invariant: the last piece is passed on only after all checks have succeeded. The under store gets the
 * declared length first, so it cannot complete an object whose body is wrong.
 */
import { createHash, type Hash } from 'node:crypto';
import type { Field, HeaderMap } from '../../../base/http/header-map.ts';
import type { Caller } from '../authenticator.ts';
import { ChunkSignatures, decodeChunks } from './chunked-body.ts';
import { S3Error } from '../s3-error.ts';

export const CHECKSUM_NAMES = ['crc32', 'crc32c', 'crc64nvme', 'sha1', 'sha256'] as const;
export type ChecksumName = (typeof CHECKSUM_NAMES)[number];

/** A checksum that is computed while the bytes are passed on. */
export interface RunningSum {
  update(bytes: Uint8Array): void;
  /** The checksum in base64. Call it once, after the last byte. */
  result(): string;
}

export interface PayloadParts {
  readonly headers: HeaderMap;
  readonly caller: Caller;
  readonly body: AsyncIterable<Uint8Array> | undefined;
  /** In place of `body`. */
  readonly document?: Uint8Array | undefined;
  readonly newSum: (name: ChecksumName) => RunningSum;
  /** True if a checksum in the headers is that of an object, and not of this body. */
  readonly isCompletion?: boolean;
}

const HEX_SHA256 = /^[0-9a-f]{64}$/;
const PREFIX = 'x-amz-checksum-';
const SIGNED_FORMS = new Set([
  'STREAMING-AWS4-HMAC-SHA256-PAYLOAD',
  'STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER',
]);
const UNSIGNED_FORM = 'STREAMING-UNSIGNED-PAYLOAD-TRAILER';

export class Payload {
  readonly sizeBytes: number;
  readonly #source: AsyncIterable<Uint8Array>;
  readonly #sha256: { readonly hash: Hash; readonly expected: string } | undefined;
  /** The checksum that the client declared. A request may have only one. */
  readonly #sum: { readonly name: ChecksumName; readonly running: RunningSum } | undefined;
  #expected: string | undefined;
  #isComplete = false;

  /** @throws S3Error */
  constructor(parts: PayloadParts) {
    const { headers, newSum } = parts;
    const form = headers.find('x-amz-content-sha256') ?? 'UNSIGNED-PAYLOAD';
    const isChunked = form.startsWith('STREAMING-');
    this.sizeBytes = sizeOf(headers, isChunked);
    const trailerNames = trailerNamesOf(headers, form);
    const declared = checksumOf(parts.isCompletion === true ? undefined : headers, trailerNames);
    this.#sum = declared && { name: declared.name, running: newSum(declared.name) };
    this.#expected = declared?.expected;
    this.#sha256 = HEX_SHA256.test(form)
      ? { hash: createHash('sha256'), expected: form }
      : undefined;
    const body = parts.body ?? only(parts.document);
    this.#source = isChunked ? this.#decoded(body, form, trailerNames, parts.caller) : body;
  }

  /** True if all bytes have arrived and all checks have succeeded. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /**
   * The checksum that the client declared, as a header field. A checksum in the headers is known at
   * once; a checksum in the trailing fields is undefined until the whole body was read.
   */
  checksum(): Field | undefined {
    if (!this.#sum || this.#expected === undefined) return undefined;
    return [`${PREFIX}${this.#sum.name}`, this.#expected];
  }

  /** The bytes of the body. Can be read once. @throws S3Error, and the errors of the request's body */
  async *pieces(): AsyncGenerator<Uint8Array> {
    let receivedBytes = 0;
    let held: Uint8Array | undefined;
    for await (const piece of this.#source) {
      if (piece.length === 0) continue;
      receivedBytes += piece.length;
      if (receivedBytes > this.sizeBytes) throw wrongLength();
      this.#sum?.running.update(piece);
      this.#sha256?.hash.update(piece);
      if (held) yield held;
      held = piece;
    }
    if (receivedBytes !== this.sizeBytes) throw wrongLength();
    this.#verify();
    this.#isComplete = true;
    if (held) yield held;
  }

  /** Reads the whole body into memory. @throws as {@link pieces}; EntityTooLarge */
  async collect(maxBytes: number): Promise<Buffer> {
    if (this.sizeBytes > maxBytes) throw new S3Error('EntityTooLarge');
    const whole: Uint8Array[] = [];
    for await (const piece of this.pieces()) whole.push(piece);
    return Buffer.concat(whole);
  }

  #decoded(
    body: AsyncIterable<Uint8Array>,
    form: string,
    trailerNames: readonly string[],
    caller: Caller,
  ): AsyncIterable<Uint8Array> {
    const isSigned = SIGNED_FORMS.has(form);
    if (!isSigned && form !== UNSIGNED_FORM) {
      throw new S3Error('NotImplemented', `Bodies of the form ${form} are not implemented.`);
    }
    if (isSigned && caller.kind === 'anonymous') {
      throw new S3Error('InvalidRequest', 'Chunks can be signed only if the request is signed.');
    }
    return decodeChunks(body, {
      trailerNames,
      onTrailer: ([name, value]) => {
        if (name.startsWith(PREFIX)) this.#expected = value;
      },
      signatures: !isSigned
        ? 'none'
        : caller.kind === 'signed'
          ? new ChunkSignatures(caller.chunks)
          : 'unverified',
    });
  }

  #verify(): void {
    if (this.#sha256 && this.#sha256.hash.digest('hex') !== this.#sha256.expected) {
      throw new S3Error('XAmzContentSHA256Mismatch');
    }
    if (!this.#sum) return;
    if (this.#expected === undefined) {
      throw new S3Error('InvalidRequest', 'The checksum that x-amz-trailer names is missing.');
    }
    if (this.#sum.running.result() === this.#expected) return;
    const { name } = this.#sum;
    throw new S3Error('BadDigest', `The ${name} you specified did not match what was received.`);
  }
}

function sizeOf(headers: HeaderMap, isChunked: boolean): number {
  const name = isChunked ? 'x-amz-decoded-content-length' : 'content-length';
  const text = headers.find(name);
  if (text === undefined && !isChunked && headers.find('transfer-encoding') === undefined) return 0;
  if (text === undefined) throw new S3Error('MissingContentLength');
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new S3Error('InvalidArgument', `${name} is not a number of bytes`);
}

function trailerNamesOf(headers: HeaderMap, form: string): string[] {
  if (!form.endsWith('-TRAILER')) return [];
  const names = headers.get('x-amz-trailer').toLowerCase().split(',');
  return names.map((name) => name.trim()).filter((name) => name !== '');
}

/** @throws S3Error if there is more than one checksum, or its algorithm is unknown */
export function checksumOf(
  headers: HeaderMap | undefined,
  trailerNames: readonly string[],
): { readonly name: ChecksumName; readonly expected: string | undefined } | undefined {
  const isSum = (name: string): boolean =>
    name.startsWith(PREFIX) && !/-(?:algorithm|type|mode)$/.test(name);
  const inHeaders = [...(headers?.names() ?? [])].filter(isSum);
  const all = [...inHeaders, ...trailerNames.filter(isSum)];
  const [first] = all;
  if (first === undefined) return undefined;
  if (all.length > 1) {
    throw new S3Error('InvalidRequest', 'Expecting a single x-amz-checksum- header');
  }
  const name = CHECKSUM_NAMES.find((known) => first === `${PREFIX}${known}`);
  if (!name) throw new S3Error('NotImplemented', `Checksums of the kind ${first} are not known.`);
  const expected = inHeaders.length > 0 ? headers?.find(first) : undefined;
  return { name, expected };
}

function wrongLength(): S3Error {
  return new S3Error('IncompleteBody');
}

async function* only(bytes: Uint8Array | undefined): AsyncGenerator<Uint8Array> {
  if (bytes) yield await Promise.resolve(bytes);
}
