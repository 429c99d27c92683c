/**
 * Adds a checksum to the objects and parts that are written: their {@link LateChecksum}, or any one if the
 * bucket demands it, as a bucket with Object Lock does. Then a body in memory gets `Content-MD5`, and a stream a
 * CRC32. The checksum of a stream follows its bytes, as a trailer.
 *
 * Not every store knows such trailers, and one that does not may store the framing. So they are sent
 * only after the store has refused a write for the lack of a checksum, or has passed the trial of
 * `trailer-trials.ts`.
 */
import {
  checksumHeader,
  type ChecksumName,
  type LateChecksum,
} from '../../base/checksums/s3-checksums.ts';
import { ExtraSum } from '../../base/io/running-sum.ts';
import { MIB } from '../../base/units.ts';
import type { Upload } from '../kit/http-store.ts';
import type { RefusedRequest } from '../kit/protocol.ts';

const CHUNK_BYTES = MIB;
/** The headers that give a write a checksum, or make it a copy. */
const NEEDS_NONE =
  /^(?:content-md5|x-amz-checksum-(?:crc|sha|md5).*|x-amz-trailer|x-amz-copy-source)$/;
const DEMAND = /MissingContentMD5|<Message>(?=[^<]*(?:checksum|Content-MD5))[^<]*Object Lock/i;

export class WriteSums {
  #areDemanded = false;

  /** Sees each refusal of the store. @returns whether the next attempt has the checksum that it lacked */
  cures({ head, body, request }: RefusedRequest): boolean {
    if (head.status !== 400 || !DEMAND.test(body) || !lacksSum(request)) return false;
    return (this.#areDemanded = true);
  }

  shaped(upload: Upload): Upload {
    const { body, lateChecksum } = upload;
    if (!body) return upload;
    const isDemanded = this.#areDemanded && lacksSum(upload);
    if (!(body instanceof Uint8Array)) {
      if (!lateChecksum && !isDemanded) return upload;
      return withTrailer(upload, body, lateChecksum ?? { name: 'crc32', namesFraming: true });
    }
    const headers = { ...upload.headers };
    if (lateChecksum) {
      const { name, value } = lateChecksum;
      headers[checksumHeader(name)] = value?.() ?? checksumOf(name, body);
    } else if (isDemanded) headers['content-md5'] = checksumOf('md5', body);
    return { ...upload, headers };
  }
}

function lacksSum({ method, headers = {} }: Upload): boolean {
  return method === 'PUT' && !Object.keys(headers).some((name) => NEEDS_NONE.test(name));
}

/** In base64. */
export function checksumOf(name: ChecksumName, bytes: Uint8Array): string {
  const sum = new ExtraSum(name);
  sum.update(bytes);
  return base64Of(sum);
}

function base64Of(sum: ExtraSum): string {
  return Buffer.from(sum.result(), 'hex').toString('base64');
}

function withTrailer(
  upload: Upload,
  body: AsyncIterable<Uint8Array>,
  checksum: LateChecksum,
): Upload {
  const { headers = {} } = upload;
  const { name, namesFraming = false } = checksum;
  const encoding = ['aws-chunked', headers['content-encoding'] ?? []].flat().join(',');
  const sizeBytes = Number(headers['content-length']);
  let framedBytes = sizeBytes + trailerOf(name, checksumOf(name, new Uint8Array())).length;
  for (let at = 0; at < sizeBytes; at += CHUNK_BYTES)
    framedBytes += chunkHead(at, sizeBytes).length;
  return {
    ...upload,
    headers: {
      ...headers,
      ...(namesFraming && { 'content-encoding': encoding }),
      'content-length': String(framedBytes),
      'x-amz-content-sha256': 'STREAMING-UNSIGNED-PAYLOAD-TRAILER',
      'x-amz-decoded-content-length': String(sizeBytes),
      'x-amz-sdk-checksum-algorithm': name.toUpperCase(),
      'x-amz-trailer': checksumHeader(name),
    },
    body: framed(body, sizeBytes, checksum),
  };
}

/** The body in the encoding `aws-chunked`. */
async function* framed(
  body: AsyncIterable<Uint8Array>,
  sizeBytes: number,
  { name, value }: LateChecksum,
): AsyncGenerator<Uint8Array> {
  const sum = new ExtraSum(name);
  let at = 0;
  for await (const piece of body) {
    if (!value) sum.update(piece);
    for (let rest = piece; rest.length > 0;) {
      if (at % CHUNK_BYTES === 0) yield chunkHead(at, sizeBytes);
      const part = rest.subarray(0, CHUNK_BYTES - (at % CHUNK_BYTES));
      yield part;
      at += part.length;
      rest = rest.subarray(part.length);
    }
  }
  yield trailerOf(name, value?.() ?? base64Of(sum));
}

/** It ends the chunk before. */
function chunkHead(at: number, sizeBytes: number): Buffer {
  const length = Math.min(CHUNK_BYTES, sizeBytes - at).toString(16);
  return Buffer.from(`${at === 0 ? '' : '\r\n'}${length}\r\n`);
}

function trailerOf(name: ChecksumName, value: string): Buffer {
  return Buffer.from(`\r\n0\r\n${checksumHeader(name)}:${value}\r\n\r\n`);
}
