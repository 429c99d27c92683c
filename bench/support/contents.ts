/** The bytes of the stores' objects, and their checksum as S3 gives it. */
import { Crc64Nvme } from '../../src/base/checksums/io/crc64nvme.ts';
import { MIB } from '../../src/base/units.ts';
import type { VirtualObject } from '../../src/cli/sample/object-set.ts';
import type { ObjectChecksums } from '../../src/cli/sample/s3-response.ts';
import { virtualBytes } from '../../src/cli/sample/virtual-bytes.ts';

const PATTERN = Buffer.concat([...virtualBytes('pattern', 1, 0, MIB)]);

/** For stores whose objects are all equal: a range of them, as views of one buffer. */
export function* sameBytes(offset: number, length: number, maxBytes = MIB): Generator<Uint8Array> {
  for (let at = offset; at < offset + length;) {
    const begin = at % PATTERN.length;
    const piece = PATTERN.subarray(begin, begin + Math.min(maxBytes, offset + length - at));
    at += piece.length;
    yield piece;
  }
}

/** In base64. */
export function crc64Of(pieces: Iterable<Uint8Array>): string {
  const crc = new Crc64Nvme();
  for (const piece of pieces) crc.update(piece);
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(crc.value());
  return bytes.toString('base64');
}

/** @param valueOf is called only for a response that has the value. A listing names just the algorithm. */
export function s3Checksum(valueOf: () => string): ObjectChecksums {
  return {
    algorithm: 'crc64nvme',
    type: 'FULL_OBJECT',
    get value() {
      return valueOf();
    },
  };
}

/** For the objects of a sample store that has its default contents. */
export function sampleChecksum({ key, version, sizeBytes }: VirtualObject): ObjectChecksums {
  return s3Checksum(() => crc64Of(virtualBytes(key, version, 0, sizeBytes)));
}
