/** The side of a write in keeping its bytes for the caches: see `src/load/fill/kept-writes.ts`. */
import { KEEP_HEADER } from '../../../base/http/keep-header.ts';
import { MIB } from '../../../base/units.ts';
import type { Content, StoredWrite } from '../../../load/fill/kept-writes.ts';
import type { PutRequest, WriteResponse } from '../../../stores/store-writer.ts';
import { S3Error } from '../s3-error.ts';
import { etagOf, type Subject, type WriteKeeper } from './write-steps.ts';

/** Each body under way has two segments in memory. */
const SEGMENT_MAX_BYTES = 64 * MIB;

type Body = Pick<PutRequest, 'body' | 'sizeBytes'>;

/** One write. If its client does not want it kept, this does nothing. */
export class Keeping {
  readonly #keeper: WriteKeeper | undefined;
  readonly #target: Pick<StoredWrite, 'path' | 'part'>;

  /** @throws S3Error if the header has another value than true or false */
  constructor({ options: { keeper }, call, path }: Subject, part?: StoredWrite['part']) {
    const wish = call.headers.find(KEEP_HEADER) ?? 'false';
    if (wish !== 'true' && wish !== 'false') {
      const message = `${KEEP_HEADER} must be true or false, not ${wish.slice(0, 80)}`;
      throw new S3Error('InvalidArgument', message);
    }
    const isKept = wish === 'true' && keeper && keeper.segmentSizeBytes <= SEGMENT_MAX_BYTES;
    this.#keeper = isKept ? keeper : undefined;
    this.#target = { path, part };
  }

  /** Runs a write that has a body. */
  async withBody(
    { body, sizeBytes }: Body,
    write: (body: Body['body']) => Promise<WriteResponse>,
  ): Promise<WriteResponse> {
    if (!this.#keeper) return write(body);
    const segments = new BodySegments(this.#keeper, sizeBytes);
    if (body instanceof Uint8Array) await segments.add(body);
    const response = await write(body instanceof Uint8Array ? body : segments.passing(body));
    const ids = await Promise.all(segments.ids);
    const isWhole = ids.length === Math.ceil(sizeBytes / this.#keeper.segmentSizeBytes);
    return isWhole ? this.of({ kind: 'body', ids, sizeBytes }, response) : response;
  }

  /** Resolves as the write does, when the peers know what its bytes are. */
  async of(
    content: Content,
    writing: WriteResponse | Promise<WriteResponse>,
  ): Promise<WriteResponse> {
    const response = await writing;
    await this.#keeper?.stored({ ...this.#target, etag: etagOf(response), content });
    return response;
  }
}

/** Cuts a body into segments. One is filled while the one before it goes into the cache. */
class BodySegments {
  readonly ids: Promise<string | null>[] = [];
  readonly #keeper: WriteKeeper;
  #leftBytes: number;
  #segment: Uint8Array | undefined;
  #usedBytes = 0;

  constructor(keeper: WriteKeeper, sizeBytes: number) {
    this.#keeper = keeper;
    this.#leftBytes = sizeBytes;
  }

  async *passing(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const piece of body) {
      await this.add(piece);
      yield piece;
    }
  }

  async add(piece: Uint8Array): Promise<void> {
    for (let at = 0; at < piece.length && this.#leftBytes > 0;) {
      const length = Math.min(this.#keeper.segmentSizeBytes, this.#leftBytes);
      const segment = (this.#segment ??= Buffer.allocUnsafeSlow(length));
      const taken = piece.subarray(at, at + length - this.#usedBytes);
      segment.set(taken, this.#usedBytes);
      at += taken.length;
      this.#usedBytes += taken.length;
      if (this.#usedBytes < length) return;
      this.#segment = undefined;
      this.#usedBytes = 0;
      this.#leftBytes -= length;
      // A cache that has refused one segment would hold up the write with each further one.
      const isRefused = (await this.ids.at(-1)) === null;
      this.ids.push(isRefused ? Promise.resolve(null) : this.#keeper.hold(segment));
    }
  }
}
