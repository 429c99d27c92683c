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

type Window = (sizeBytes: number) => ByteRange | undefined;

/** The bytes of the range that a file has. Default: the whole file, even if it is empty. */
export function windowOf(range?: RangeSpec): Window {
  return (sizeBytes) => {
    if (!range) return { offset: 0, length: sizeBytes };
    const resolved = resolveRange(range, sizeBytes);
    return resolved?.length === 0 ? undefined : resolved;
  };
}

/** The first or last bytes of a file. There may be none. @throws invalid_argument */
export function edgeOf(query: Query, edge: 'head' | 'tail'): Window {
  const maxBytes = countOf(query, 'numOfBytes') ?? 1024;
  return (sizeBytes) => {
    const length = Math.min(maxBytes, sizeBytes);
    return { offset: edge === 'head' ? 0 : sizeBytes - length, length };
  };
}

/** @throws invalid_argument */
export function rangeOf(query: Query): RangeSpec {
  const first = countOf(query, 'offset') ?? 0;
  const length = countOf(query, 'length');
  return { kind: 'from', first, ...(length !== undefined && { last: first + length - 1 }) };
}

/** Undefined: the range goes beyond the page. @throws invalid_argument; not_found if it is empty */
export function pageOf(query: Query, index: string, pageSizeBytes: number): RangeSpec | undefined {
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
