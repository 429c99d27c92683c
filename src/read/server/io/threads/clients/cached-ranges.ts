/** Makes the body of `GET /v1/files/ranges`: the bytes of those short ranges that this cache has. */
import { SpareBuffers } from '../../../../../base/collections/spare-buffers.ts';
import type { WantedPlace } from '../../../../../base/net/places.ts';
import type { FoundPlace } from '../../../../read-plan.ts';
import { RangeSender } from '../sending/range-sender.ts';
import type { SenderParts } from '../sending/sender.ts';

/** While the requests of a thread hold so much, further ones get no range. */
const HELD_MAX_BYTES = 64 * 1024 * 1024;

export class CachedRanges {
  readonly #parts: SenderParts;
  readonly #buffers = new SpareBuffers();
  #heldBytes = 0;

  constructor(parts: SenderParts) {
    this.#parts = parts;
  }

  /**
   * Closes the places. A range that cannot be read is left out, and its own request finds the cause.
   * @returns for {@link giveBack}
   */
  async bodyOf(
    wanted: readonly WantedPlace[],
    found: readonly (readonly FoundPlace[] | undefined)[],
  ): Promise<Buffer> {
    const hasRoom = this.#heldBytes < HELD_MAX_BYTES;
    const lengths = wanted.map(([, , , length], index) => (hasRoom && found[index] ? length : 0));
    const body = this.#buffers.take(lengths.reduce((sum, length) => sum + length + 1, 0));
    const copies: Promise<void>[] = [];
    let at = wanted.length;
    found.forEach((places = [], index) => {
      body[index] = lengths[index] ? 1 : 0;
      for (const place of places) {
        if (hasRoom) copies.push(this.#copy(place, body, at, index));
        else place.close();
        at += place.range.length;
      }
    });
    this.#heldBytes += body.length;
    await Promise.all(copies);
    this.#heldBytes -= body.length;
    let end = (at = wanted.length);
    lengths.forEach((length, index) => {
      if (body[index] === 1 && end < at) body.copyWithin(end, at, at + length);
      if (body[index] === 1) end += length;
      at += length;
    });
    return body.subarray(0, end);
  }

  giveBack(body: Uint8Array): void {
    this.#buffers.giveBack(body);
  }

  #copy({ range, close }: FoundPlace, body: Buffer, from: number, index: number): Promise<void> {
    let at = from;
    const write = (bytes: Buffer, done: () => void): void => {
      at += bytes.copy(body, at);
      done();
    };
    return new Promise((resolve) => {
      new RangeSender({ write }, { range }, this.#parts, ({ kind }) => {
        close();
        if (kind !== 'sent') body[index] = 0;
        resolve();
      }).start();
    });
  }
}
