/**
 * Parses the raw request target into path and query, and decodes each exactly once.
 *
 * `new URL()` is not used, because it would turn `/b/a/../c` into `/b/c`, which is another key.
 *
 * The meaning of `+` in a query depends on who wrote the query. Form encoders write `+` for a blank;
 * people who type `?path=s3://b/a+b` mean a plus. A form encoder always encodes `:` and `/`. So if the
 * parameter `path` contains an unencoded `://`, the query was typed and `+` is a plus. In all other
 * queries `+` is a blank. `%2B` is always a plus.
 */
import { invalidArgument } from '../../base/errors.ts';
import { quoted } from '../../load/job/spec/canonical-path.ts';
import { RefusedRequest } from './problem.ts';

export interface RequestTarget {
  /** Still percent-encoded. It can be decoded and contains no NUL. */
  readonly path: string;
  readonly query: Query;
}

/**
 * @param url the raw request target. Node accepts only printable ASCII in it.
 * @throws invalid_argument (400), payload_too_large (414)
 */
export function parseTarget(
  url: string,
  queryMaxBytes: number,
  { isLenient = false }: { readonly isLenient?: boolean } = {},
): RequestTarget {
  const local = url.replace(/^https?:\/\/[^/?]*/i, '');
  const mark = local.indexOf('?');
  const rawPath = mark === -1 ? local : local.slice(0, mark);
  const rawQuery = mark === -1 ? '' : local.slice(mark + 1);
  if (rawQuery.length > queryMaxBytes || rawPath.length > queryMaxBytes) {
    throw new RefusedRequest(
      414,
      'payload_too_large',
      `request target is over its limit of ${queryMaxBytes} bytes of query`,
    );
  }
  const path = rawPath === '' ? '/' : rawPath;
  decode(path, 'path of the URL');
  return { path, query: Query.parse(rawQuery, isLenient) };
}

/** The decoded parameters of a query. Names are case-sensitive. */
export class Query {
  static readonly EMPTY = new Query(new Map());
  readonly #values: ReadonlyMap<string, readonly string[]>;

  private constructor(values: ReadonlyMap<string, readonly string[]>) {
    this.#values = values;
  }

  /**
   * @param isLenient leaves text with invalid percent-encoding as it is.
   * @throws invalid_argument for invalid percent-encoding or NUL, also in unused parameters
   */
  static parse(rawQuery: string, isLenient = false): Query {
    const pairs = rawQuery
      .split('&')
      .filter((part) => part !== '')
      .map((part): readonly [string, string] => {
        const equals = part.indexOf('=');
        return equals === -1 ? [part, ''] : [part.slice(0, equals), part.slice(equals + 1)];
      });
    const typed = pairs.some(([name, value]) => name === 'path' && value.includes('://'));
    const values = new Map<string, string[]>();
    for (const [rawName, rawValue] of pairs) {
      const name = isLenient ? leniently(rawName, typed) : decodeParameter(rawName, typed);
      const value = isLenient ? leniently(rawValue, typed) : decodeParameter(rawValue, typed);
      const earlier = values.get(name);
      if (earlier) earlier.push(value);
      else values.set(name, [value]);
    }
    return new Query(values);
  }

  /** @throws invalid_argument if the parameter is given more than once */
  get(name: string): string | undefined {
    const values = this.#values.get(name);
    if (values !== undefined && values.length > 1) {
      throw invalidArgument(`parameter ${name} is given more than once`);
    }
    return values?.[0];
  }

  /** @throws invalid_argument if the parameter is missing, empty, or given more than once */
  require(name: string): string {
    const value = this.get(name);
    if (value === undefined || value === '') {
      throw invalidArgument(`parameter ${name} is missing`);
    }
    return value;
  }

  /** For Ringload's API, where a misspelt parameter is an error. @throws invalid_argument */
  allowOnly(...names: readonly string[]): this {
    for (const name of this.#values.keys()) {
      if (names.includes(name)) continue;
      const known = names.length === 0 ? 'this resource has none' : `use ${names.join(', ')}`;
      throw invalidArgument(`parameter ${quoted(name)} is unknown: ${known}`);
    }
    return this;
  }
}

function leniently(raw: string, typed: boolean): string {
  try {
    return decodeParameter(raw, typed);
  } catch {
    return raw;
  }
}

function decodeParameter(raw: string, typed: boolean): string {
  return decode(typed ? raw : raw.replaceAll('+', ' '), 'query');
}

function decode(encoded: string, place: string): string {
  let decoded: string;
  try {
    decoded = decodeURIComponent(encoded);
  } catch (cause) {
    throw invalidArgument(
      `${place} has bad percent-encoding near ${quoted(encoded.slice(0, 80))}`,
      { cause },
    );
  }
  if (decoded.includes('\0')) {
    throw invalidArgument(`${place} must not contain NUL`);
  }
  return decoded;
}
