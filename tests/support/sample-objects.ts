/** More objects for the sample store, and what tests expect of their bytes. */
import { createHash } from 'node:crypto';
import { compareUtf8 } from '../../src/base/text/utf8-order.ts';
import {
  EPOCH_MS,
  type ObjectSource,
  type VirtualObject,
} from '../../src/cli/sample/object-set.ts';
import { virtualBytes } from '../../src/cli/sample/virtual-bytes.ts';

/** `count` objects of one size: `<prefix>0000000000`, `<prefix>0000000001`, … They need no memory. */
export class NumberedObjects implements ObjectSource {
  static readonly DIGITS = 10;
  readonly #prefix: string;
  readonly #count: number;
  readonly #sizeBytes: number;

  constructor(options: { prefix: string; count: number; sizeBytes: number }) {
    this.#prefix = options.prefix;
    this.#count = options.count;
    this.#sizeBytes = options.sizeBytes;
  }

  find(key: string): VirtualObject | undefined {
    const digits = key.slice(this.#prefix.length);
    const isNumber = digits.length === NumberedObjects.DIGITS && /^\d+$/.test(digits);
    const number = key.startsWith(this.#prefix) && isNumber ? Number(digits) : Number.NaN;
    return number < this.#count ? this.#object(number) : undefined;
  }

  *following(after: string): Generator<VirtualObject> {
    let low = 0;
    let high = this.#count;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (compareUtf8(this.#key(middle), after) <= 0) low = middle + 1;
      else high = middle;
    }
    for (; low < this.#count; low++) yield this.#object(low);
  }

  #key(number: number): string {
    return this.#prefix + String(number).padStart(NumberedObjects.DIGITS, '0');
  }

  #object(number: number): VirtualObject {
    return { key: this.#key(number), sizeBytes: this.#sizeBytes, version: 1, mtimeMs: EPOCH_MS };
  }
}

/** The bytes `[offset, offset + length)` of an object as one buffer. */
export function bytesOf(object: VirtualObject, offset = 0, length = object.sizeBytes): Buffer {
  return Buffer.concat([...virtualBytes(object.key, object.version, offset, length)]);
}

/** SHA-256 of the whole object in hex. Needs little memory, whatever the size of the object. */
export function sha256Of(object: VirtualObject): string {
  const hash = createHash('sha256');
  for (const piece of virtualBytes(object.key, object.version, 0, object.sizeBytes)) {
    hash.update(piece);
  }
  return hash.digest('hex');
}
