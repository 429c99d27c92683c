/**
 * The ranges of a file that the URLs of Alluxio's clients name.
 *
 * A client computes page, offset and length with its own page size. If that differs from the page size of
 * this port, the response would have other bytes of the file, or fewer. A range that goes beyond a page
 * proves a difference and is refused, as Alluxio's page store refuses it. A range that fits proves nothing.
 */
import { invalidArgument, RingloadError, toRingloadError } from '../../../base/errors.ts';
import { resolveRange, type ByteRange, type RangeSpec } from '../../../base/http/byte-range.ts';
import { quoted } from '../../../load/job/spec/canonical-path.ts';
import type { Query } from '../../rest/query.ts';

/** A range, the first or last bytes of a file, or else the whole file. Plain values. */
export interface Window {
  readonly range?: RangeSpec;
  readonly edge?: { readonly side: 'head' | 'tail'; readonly maxBytes: number };
}

/**
 * @param kind the word after `/v1/`
 * @param page its index, for the kind `file`
 * @returns undefined: the range goes beyond the page
 * @throws invalid_argument; not_found if a range of a page is empty
 */
export function windowOf(
  kind: string,
  query: Query,
  page: string | undefined,
  pageSizeBytes: number,
): Window | undefined {
  if (kind === 'chunk') return {};
  if (kind === 'head' || kind === 'tail') {
    return { edge: { side: kind, maxBytes: countOf(query, 'numOfBytes') ?? 1024 } };
  }
  const range = page === undefined ? rangeOf(query) : pageOf(query, page, pageSizeBytes);
  return range && { range };
}

/** Undefined: a file of that size has nothing of the range. An edge or a whole file may be empty. */
export function rangeIn({ range, edge }: Window, sizeBytes: number): ByteRange | undefined {
  if (range) {
    const resolved = resolveRange(range, sizeBytes);
    return resolved?.length === 0 ? undefined : resolved;
  }
  const length = Math.min(edge?.maxBytes ?? Infinity, sizeBytes);
  return { offset: edge?.side === 'tail' ? sizeBytes - length : 0, length };
}

/** @throws invalid_argument */
function rangeOf(query: Query): RangeSpec {
  const first = countOf(query, 'offset') ?? 0;
  const length = countOf(query, 'length');
  return { kind: 'from', first, ...(length !== undefined && { last: first + length - 1 }) };
}

/** Undefined: the range goes beyond the page. @throws invalid_argument; not_found if it is empty */
function pageOf(query: Query, index: string, pageSizeBytes: number): RangeSpec | undefined {
  if (!/^\d{1,9}$/.test(index)) {
    throw invalidArgument(`page ${quoted(index)} must be a whole number`);
  }
  const offset = countOf(query, 'offset') ?? 0;
  const length = countOf(query, 'length') ?? pageSizeBytes - offset;
  if (offset >= pageSizeBytes || offset + length > pageSizeBytes) return undefined;
  if (length === 0) throw new RingloadError('not_found', 'the range is empty');
  const first = Number(index) * pageSizeBytes + offset;
  return { kind: 'from', first, last: first + length - 1 };
}

/** Clients read pages until the response is 404, so a page after the end must be `not_found`. */
export function pageError(thrown: unknown, path: string, index: string): unknown {
  if (toRingloadError(thrown).code !== 'range_not_satisfiable') return thrown;
  return new RingloadError('not_found', `${path} has no page ${index}`);
}

/** A query parameter with a number of bytes. @throws invalid_argument */
export function countOf(query: Query, name: string): number | undefined {
  const text = query.get(name);
  if (text === undefined) return undefined;
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw invalidArgument(`${name} ${quoted(text)} must be a whole number`);
}
