/**
 * Compares texts by their UTF-8 bytes, which is the order of S3 listings. JavaScript's own order
 * differs: it puts code points above U+FFFF (surrogate pairs) before U+E000 to U+FFFF.
 */
export function compareUtf8(left: string, right: string): number {
  if (left === right) return 0;
  if (!HIGH_UNIT.test(left)) return left < right ? -1 : 1;
  const length = Math.min(left.length, right.length);
  for (let position = 0; position < length; position++) {
    const a = left.charCodeAt(position);
    const b = right.charCodeAt(position);
    if (a !== b) return rank(a) - rank(b);
  }
  return left.length - right.length;
}

/** The orders agree unless both texts have one of these. */
const HIGH_UNIT = /[\ud800-\uffff]/;

/** Orders surrogates after all other code units. */
function rank(codeUnit: number): number {
  if (codeUnit < 0xd800) return codeUnit;
  return codeUnit < 0xe000 ? codeUnit + 0x2000 : codeUnit - 0x800;
}
