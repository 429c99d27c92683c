/**
 * Gets the stored bytes of objects with `Content-Encoding: gzip`, which some stores unpack unless the request
 * accepts gzip. Requests do not accept it from the start, because a store or its proxy may then pack other
 * objects, which lose their length and their ETag.
 *
 * - Google Cloud Storage says in a header that it has unpacked an object, and packs no others. From then on
 *   all requests accept gzip. Source: "Transcoding of gzip-compressed files" in its documentation.
 * - Cloudflare R2 does not say it, but the response has a weak ETag or no length. Only the requests for that
 *   object then accept gzip.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { RingloadError } from '../../base/errors.ts';
import { encodingIn, type Headers } from '../kit/protocol.ts';

const GZIP: Headers = { 'accept-encoding': 'gzip' };
const KNOWN_MAX_COUNT = 4096;

interface Asked {
  readonly path: string;
  readonly hasAcceptedGzip: boolean;
  /** Of a read. Absent: the request was a HEAD. */
  readonly version?: string;
}

export class PackedObjects {
  #isForAll = false;
  /** False: the store packs the object only on its way. */
  readonly #isPacked = new BoundedMap<string, boolean>(KNOWN_MAX_COUNT);

  /** Undefined if the request does not accept gzip. */
  headersFor(path: string): Headers | undefined {
    return this.#isForAll || this.#isPacked.get(path) === true ? GZIP : undefined;
  }

  /** @throws ufs_bad_response with the detail `recoded`, if the request has to be sent again in its new form */
  checkStored(headers: Headers, { path, hasAcceptedGzip, version }: Asked): void {
    const isSentPacked = encodingIn(headers) === 'gzip';
    if (headers['x-goog-stored-content-encoding'] === 'gzip') {
      if (isSentPacked) return;
      this.#isForAll = true;
      throw recoded(path, 'unpacked');
    }
    const isWeak = headers['etag']?.startsWith('W/') === true;
    const lacksLength = !('content-length' in headers);
    if (this.#isForAll || !(isWeak || lacksLength) || isSentPacked !== hasAcceptedGzip) return;
    if (hasAcceptedGzip) {
      this.#isPacked.set(path, false);
      throw recoded(path, 'packed');
    }
    const isUnusable = version === undefined ? lacksLength : headers['etag'] === `W/"${version}"`;
    const isDoubtful = 'cf-ray' in headers && this.#isPacked.get(path) !== false;
    if (!isUnusable && !isDoubtful) return;
    this.#isPacked.set(path, true);
    throw recoded(path, 'unpacked');
  }
}

function recoded(path: string, how: 'packed' | 'unpacked'): RingloadError {
  const message = `cannot use the answer for ${path}: the store or its proxy has sent it ${how}`;
  return new RingloadError('ufs_bad_response', message, { details: { recoded: true } });
}
