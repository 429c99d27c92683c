/**
 * The Range header with one range of bytes (RFC 9110 §14.1.2). As RFC 9110 requires, malformed headers
 * are ignored. Requests for several ranges get the whole file, which is a valid response.
 */

export type RangeSpec =
  | { readonly kind: 'from'; readonly first: number; readonly last?: number }
  | { readonly kind: 'suffix'; readonly length: number };

export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/** Undefined: respond with the whole file. */
export function parseRange(header: string): RangeSpec | undefined {
  const match = /^bytes=[ \t]*(\d*)-(\d*)[ \t]*$/i.exec(header);
  const [, first = '', last = ''] = match ?? [];
  if (first !== '') {
    if (last === '') return { kind: 'from', first: position(first) };
    const range = { first: position(first), last: position(last) };
    return range.first <= range.last ? { kind: 'from', ...range } : undefined;
  }
  return last === '' ? undefined : { kind: 'suffix', length: position(last) };
}

/** Undefined if a file of `sizeBytes` has no byte of the range. */
export function resolveRange(range: RangeSpec, sizeBytes: number): ByteRange | undefined {
  if (range.kind === 'suffix') {
    const length = Math.min(range.length, sizeBytes);
    return length === 0 ? undefined : { offset: sizeBytes - length, length };
  }
  if (range.first >= sizeBytes) return undefined;
  const last = Math.min(range.last ?? sizeBytes - 1, sizeBytes - 1);
  return { offset: range.first, length: last - range.first + 1 };
}

/** Converts digits to a number. Larger numbers become the largest safe integer. */
function position(digits: string): number {
  return Math.min(Number(digits), Number.MAX_SAFE_INTEGER);
}

/** Whether a request has a condition that keeps its range on one version. */
export function namesVersion(headers: { get(name: string): string }): boolean {
  return !['', '*'].includes(headers.get('if-match')) || headers.get('if-range') !== '';
}
