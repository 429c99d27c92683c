/**
 * Joins checksums: the CRC of two pieces in a row, from the CRCs of the pieces, without their bytes.
 * The first CRC is carried over the length of the second piece by a linear map over GF(2), as in
 * zlib's crc32_combine. There is one map for each bit of the length, so the cost hardly grows with it.
 *
 * Sums are cut into words of 32 bits: `combineCrc32c` runs for every 64 KiB that are stored, and
 * bigints would make it some fifty times slower.
 */

/** Checksums of whole objects that under stores keep and that can be combined. */
export const COMBINABLE_SUMS = ['crc32c', 'crc32', 'crc64nvme'] as const;
export type CombinableSum = (typeof COMBINABLE_SUMS)[number];
/** Hashes need all bytes in their order. `git-sha1` is the id of a git blob. */
export type HashAlgorithm = 'md5' | 'sha1' | 'sha256' | 'sha512' | 'git-sha1';
export type SumAlgorithm = CombinableSum | HashAlgorithm;

const SHAPES: Readonly<Record<CombinableSum, { bits: number; polynomial: bigint }>> = {
  crc32c: { bits: 32, polynomial: 0x82f6_3b78n },
  crc32: { bits: 32, polynomial: 0xedb8_8320n },
  crc64nvme: { bits: 64, polynomial: 0x9a6c_9329_ac4b_c9b5n },
};

const WORD_BITS = 32;

/** `map[to][from][bit]`: word `to` of what the map makes of that bit of word `from`. */
type LinearMap = readonly (readonly Uint32Array[])[];
/** The lowest word first. */
type Words = readonly number[];
const powers = new Map<CombinableSum, LinearMap[]>();

/** @param lengthBytes of the second piece, below 2^53. */
export function combineCrc32c(first: number, second: number, lengthBytes: number): number {
  let carried = first;
  for (let power = 0, rest = lengthBytes; rest > 0; power++, rest = Math.floor(rest / 2)) {
    const images = rest % 2 === 1 && powerOf('crc32c', power)[0]?.[0];
    if (images) carried = applyToWord(images, carried);
  }
  return (carried ^ second) >>> 0;
}

/** What `sum` becomes when `lengthBytes` bytes follow whose own sum is to be added by XOR. */
export function carrySum(algorithm: CombinableSum, sum: bigint, lengthBytes: number): bigint {
  let carried = toWords(sum, SHAPES[algorithm].bits);
  for (let power = 0, rest = lengthBytes; rest > 0; power++, rest = Math.floor(rest / 2)) {
    if (rest % 2 === 1) carried = apply(powerOf(algorithm, power), carried);
  }
  return carried.reduceRight((value, word) => (value << BigInt(WORD_BITS)) | BigInt(word), 0n);
}

export function formatSum(algorithm: CombinableSum, sum: bigint): string {
  return sum.toString(16).padStart(SHAPES[algorithm].bits / 4, '0');
}

/** What 2^power zero bytes do. Each map is made when it is first used. */
function powerOf(algorithm: CombinableSum, power: number): LinearMap {
  const made = powers.getOrInsertComputed(algorithm, () => []);
  const { bits, polynomial } = SHAPES[algorithm];
  return (made[power] ??=
    power === 0 ? zeroByteMap(bits, polynomial) : squared(powerOf(algorithm, power - 1), bits));
}

function zeroByteMap(bits: number, polynomial: bigint): LinearMap {
  // One zero bit shifts the sum by one place and adds the polynomial for the bit that falls out.
  let map = mapOf(bits, (bit) => toWords(bit === 0 ? polynomial : 1n << BigInt(bit - 1), bits));
  for (let doubling = 0; doubling < 3; doubling++) map = squared(map, bits);
  return map;
}

function squared(map: LinearMap, bits: number): LinearMap {
  return mapOf(bits, (bit) => apply(map, apply(map, toWords(1n << BigInt(bit), bits))));
}

/** @param imageOf what the map makes of a single bit. */
function mapOf(bits: number, imageOf: (bit: number) => Words): LinearMap {
  const images = Array.from({ length: bits }, (_unused, bit) => imageOf(bit));
  const words = Array.from({ length: bits / WORD_BITS }, (_unused, word) => word);
  return words.map((to) =>
    words.map((from) =>
      Uint32Array.from({ length: WORD_BITS }, (_unused, bit) => {
        return images[from * WORD_BITS + bit]?.[to] ?? 0;
      }),
    ),
  );
}

function apply(map: LinearMap, vector: Words): Words {
  return map.map((row) => {
    const sum = row.reduce((xor, images, from) => xor ^ applyToWord(images, vector[from] ?? 0), 0);
    return sum >>> 0;
  });
}

function applyToWord(images: Uint32Array, word: number): number {
  let sum = 0;
  for (let bit = 0, rest = word; rest !== 0; bit++, rest >>>= 1) {
    if (rest & 1) sum ^= images[bit] ?? 0;
  }
  return sum >>> 0;
}

function toWords(value: bigint, bits: number): Words {
  const low = Number(BigInt.asUintN(WORD_BITS, value));
  return bits === WORD_BITS ? [low] : [low, Number(value >> BigInt(WORD_BITS))];
}

/** As the requests of writes have it. */
export function crc32InBase64(crc: number): string {
  return Buffer.from(formatSum('crc32', BigInt(crc)), 'hex').toString('base64');
}
