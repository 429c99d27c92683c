/**
 * A reader of the requests that clients send most: GET and HEAD in HTTP/1.1, without a body, in the
 * plainest form of RFC 9112. It refuses nothing. Any other request, legal or not, is `other`, and
 * `node:http` reads it from its first byte. So two parsers never share a request. Pure.
 *
 * It shares the syntax of fields with the parser of responses, and not the loop over them. That one skips
 * lines that it has seen before, and the time of such a comparison would tell a client of the token in the
 * request before. And a signature needs the fields of a request as they were sent.
 */
import { asksToClose, FIELD_NAME } from '../../../../../base/net/http-head.ts';

/** A longer head is `other`, too. */
export const PLAIN_HEAD_MAX_BYTES = 16 * 1024;

export interface PlainRequest {
  readonly method: 'GET' | 'HEAD';
  readonly target: string;
  /** Names and values in turn, as received. */
  readonly headers: readonly string[];
  /** Of the head, with its empty line. */
  readonly lengthBytes: number;
  /** Set if the client wants the connection closed after the response. */
  readonly isLast?: true;
}

const REQUEST_LINE = /^(GET|HEAD) (\/[!"$-~]*) HTTP\/1\.1\r\n/;
/** Of one line: a token, a colon, and text without control characters. */
const FIELD = new RegExp(String.raw`(${FIELD_NAME}):([\t -~]*)\r\n`, 'y');
/** Fields that change where a request ends, or what becomes of its connection. */
const TELLING = new Set([
  'connection',
  'content-length',
  'expect',
  'http2-settings',
  'keep-alive',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
]);

/**
 * `more`: its head is not whole yet, and what is there may yet become a plain one.
 * @param isOnlyParser `other` is refused at this port. So a request may also lack its host, declare an
 *   empty body, or end its connection.
 */
export function readPlainRequest(
  bytes: Buffer,
  isOnlyParser = false,
): PlainRequest | 'more' | 'other' {
  const text = bytes.toString('latin1', 0, PLAIN_HEAD_MAX_BYTES);
  const end = text.indexOf('\r\n\r\n');
  if (end < 0) return mayBecomePlain(text) ? 'more' : 'other';
  const start = REQUEST_LINE.exec(text);
  if (!start) return 'other';
  const headers: string[] = [];
  let hostCount = 0;
  let isLast = false;
  for (FIELD.lastIndex = start[0].length; FIELD.lastIndex < end;) {
    const field = FIELD.exec(text);
    if (!field) return 'other';
    const name = field[1] ?? '';
    const value = (field[2] ?? '').trim();
    const known = name.toLowerCase();
    if (known === 'host') hostCount++;
    else if (TELLING.has(known) && !isKeptAlive(known, value)) {
      const isHarmless = known === 'connection' || (known === 'content-length' && value === '0');
      if (!isOnlyParser || !isHarmless) return 'other';
      isLast ||= asksToClose(value);
    }
    headers.push(name, value);
  }
  if (hostCount !== 1 && !isOnlyParser) return 'other';
  return {
    method: start[1] === 'GET' ? 'GET' : 'HEAD',
    target: start[2] ?? '',
    headers,
    lengthBytes: end + 4,
    ...(isLast && { isLast }),
  };
}

function isKeptAlive(name: string, value: string): boolean {
  return name === 'connection' && value.toLowerCase() === 'keep-alive';
}

/** Decides early, because a client of another protocol may never send the end of a head. */
function mayBecomePlain(text: string): boolean {
  if (text.length >= PLAIN_HEAD_MAX_BYTES) return false;
  const isBegun = [/^GET /, /^HEAD /].some((start) => start.test(text));
  if (!isBegun && !'GET '.startsWith(text) && !'HEAD '.startsWith(text)) return false;
  return !/[^\r]\n/.test(text);
}
