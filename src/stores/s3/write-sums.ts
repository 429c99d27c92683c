/**
 * Adds a checksum to the objects and parts that are written to a bucket which demands one, as a bucket
 * with Object Lock does. A body in memory gets `Content-MD5`; a stream gets a CRC32 behind its bytes.
 *
 * Not every store knows such trailers, and one that does not may store the framing. So they are sent
 * only after the store has refused a write for the lack of a checksum. That write is sent again: until
 * the store has shown what it wants, the beginning of each stream is kept.
 */
import { hash } from 'node:crypto';
import { toRingloadError } from '../../base/errors.ts';
import { ExtraSum } from '../../base/io/running-sum.ts';
import { MIB } from '../../base/units.ts';
import type { Upload } from '../kit/http-store.ts';

/** Twice the usual size of a part. S3 refuses a larger body before it is sent. */
const KEPT_MAX_BYTES = 16 * MIB;
const CHUNK_BYTES = MIB;
const TRAILER = 'x-amz-checksum-crc32';
/** The headers that give a write a checksum, or make it a copy. */
const NEEDS_NONE = /^(?:content-md5|x-amz-checksum-(?:crc|sha).*|x-amz-copy-source)$/;
const DEMAND = /MissingContentMD5|<Message>(?=[^<]*(?:checksum|Content-MD5))[^<]*Object Lock/i;

export class WriteSums {
  #areDemanded: boolean | undefined;

  /** Sees each refusal of the store. */
  observe(status: number, body: string): void {
    if (status === 400 && DEMAND.test(body)) this.#areDemanded = true;
  }

  async send<T>(upload: Upload, send: (upload: Upload) => Promise<T>): Promise<T> {
    const { method, headers = {}, body } = upload;
    if (method !== 'PUT' || !body || Object.keys(headers).some((name) => NEEDS_NONE.test(name))) {
      return send(upload);
    }
    if (this.#isDemanding()) return send(withSum(upload, body));
    const keptMaxBytes = this.#areDemanded === undefined ? KEPT_MAX_BYTES : 0;
    const again = body instanceof Uint8Array ? body : new KeptStream(body, keptMaxBytes);
    try {
      const result = await send({ ...upload, body: again });
      this.#areDemanded ??= false;
      return result;
    } catch (thrown) {
      const isRefused = this.#isDemanding() && toRingloadError(thrown).details['status'] === 400;
      const whole = isRefused && (again instanceof KeptStream ? again.rewind() : again);
      if (!whole) throw thrown;
      return await send(withSum(upload, whole));
    } finally {
      if (again instanceof KeptStream) again.close();
    }
  }

  #isDemanding(): boolean {
    return this.#areDemanded === true;
  }
}

function withSum(upload: Upload, body: NonNullable<Upload['body']>): Upload {
  const { headers = {} } = upload;
  if (body instanceof Uint8Array) {
    return { ...upload, headers: { ...headers, 'content-md5': hash('md5', body, 'base64') } };
  }
  const sizeBytes = Number(headers['content-length']);
  let framedBytes = sizeBytes + trailerOf('00000000').length;
  for (let at = 0; at < sizeBytes; at += CHUNK_BYTES)
    framedBytes += chunkHead(at, sizeBytes).length;
  return {
    ...upload,
    headers: {
      ...headers,
      'content-encoding': ['aws-chunked', headers['content-encoding'] ?? []].flat().join(','),
      'content-length': String(framedBytes),
      'x-amz-content-sha256': 'STREAMING-UNSIGNED-PAYLOAD-TRAILER',
      'x-amz-decoded-content-length': String(sizeBytes),
      'x-amz-sdk-checksum-algorithm': 'CRC32',
      'x-amz-trailer': TRAILER,
    },
    body: framed(body, sizeBytes),
  };
}

/** The body in the encoding `aws-chunked`. */
async function* framed(
  body: AsyncIterable<Uint8Array>,
  sizeBytes: number,
): AsyncGenerator<Uint8Array> {
  const sum = new ExtraSum('crc32');
  let at = 0;
  for await (const piece of body) {
    sum.update(piece);
    for (let rest = piece; rest.length > 0;) {
      if (at % CHUNK_BYTES === 0) yield chunkHead(at, sizeBytes);
      const part = rest.subarray(0, CHUNK_BYTES - (at % CHUNK_BYTES));
      yield part;
      at += part.length;
      rest = rest.subarray(part.length);
    }
  }
  yield trailerOf(sum.result());
}

/** It ends the chunk before. */
function chunkHead(at: number, sizeBytes: number): Buffer {
  const length = Math.min(CHUNK_BYTES, sizeBytes - at).toString(16);
  return Buffer.from(`${at === 0 ? '' : '\r\n'}${length}\r\n`);
}

function trailerOf(hex: string): Buffer {
  return Buffer.from(`\r\n0\r\n${TRAILER}:${Buffer.from(hex, 'hex').toString('base64')}\r\n\r\n`);
}

/** A stream that can be read a second time, unless the first reader has taken more than is kept. */
class KeptStream implements AsyncIterable<Uint8Array> {
  readonly #source: AsyncIterator<Uint8Array>;
  /** The last one may be under way for the first reader when that has left. */
  #steps: Promise<IteratorResult<Uint8Array>>[] | undefined = [];
  #roomBytes: number;
  #isRewound = false;

  constructor(body: AsyncIterable<Uint8Array>, maxBytes: number) {
    this.#source = body[Symbol.asyncIterator]();
    this.#roomBytes = maxBytes;
  }

  /** Ends the first reader. Undefined if the beginning is lost. */
  rewind(): AsyncIterable<Uint8Array> | undefined {
    const steps = this.#steps;
    this.#isRewound = true;
    const next = (): Promise<IteratorResult<Uint8Array>> => steps?.shift() ?? this.#source.next();
    return steps && { [Symbol.asyncIterator]: () => ({ next }) };
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    while (!this.#isRewound) {
      const next = this.#source.next();
      if (this.#roomBytes < 0) this.#steps = undefined;
      this.#steps?.push(next);
      const step = await next;
      if (step.done === true) return;
      this.#roomBytes -= step.value.length;
      yield step.value;
    }
  }

  close(): void {
    this.#source.return?.().catch(() => undefined);
  }
}
