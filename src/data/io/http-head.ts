/**
 * What heads of HTTP/1.1 requests and responses have in common (RFC 9112): their end, and the form
 * of a field line. Strict: a caller gives unusual heads to a complete HTTP reader, or refuses them.
 */

/** A token, a colon, and text without control characters except tab. */
const FIELD = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+:[\t -~\x80-\xff]*$/;
const KEPT_LINE_COUNT = 32;

export interface HeadField {
  /** In lower case. */
  readonly name: string;
  readonly value: string;
}

/** Length of the head with its empty line, or -1 while the head is incomplete. */
export function headLength(bytes: Buffer, from: number): number {
  const end = bytes.indexOf('\r\n\r\n', Math.max(0, from - 3), 'latin1');
  return end < 0 ? -1 : end + 4;
}

/** Undefined for a malformed line. */
export function parseField(line: string): HeadField | undefined {
  if (!FIELD.test(line)) return undefined;
  const colon = line.indexOf(':');
  return { name: line.slice(0, colon).toLowerCase(), value: line.slice(colon + 1).trim() };
}

/**
 * Reads the field lines of heads that follow one another. Most lines are those of the head before,
 * in the same place, and are not parsed again. Not for requests: the time of a comparison would tell
 * of the token before.
 */
export class FieldLines {
  readonly #lines: string[] = [];
  readonly #fields: (HeadField | undefined)[] = [];

  /** As {@link parseField}. @param place number of the line in its head, from 0 */
  parse(line: string, place: number): HeadField | undefined {
    if (place >= KEPT_LINE_COUNT) return parseField(line);
    if (this.#lines[place] !== line) {
      this.#lines[place] = line;
      this.#fields[place] = parseField(line);
    }
    return this.#fields[place];
  }
}
