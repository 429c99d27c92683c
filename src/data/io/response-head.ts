/**
 * A strict reader of HTTP/1.1 response heads (RFC 9112), for responses whose body has a length.
 *
 * It accepts what object stores and Ringload's data endpoints send, and refuses everything else:
 * the caller then uses a complete HTTP client. `Content-Encoding` changes nothing: in S3 it belongs to
 * the object, and the body is the object's bytes as they are stored. Pure: bytes in, values out.
 */
import type { AnswerHead } from '../../ufs/under-store.ts';
import { FieldLines } from './http-head.ts';

export const HEAD_MAX_BYTES = 16 * 1024;

export type ParsedHead =
  | {
      readonly kind: 'head';
      readonly head: AnswerHead;
      readonly bodyBytes: number;
      /** Whether the connection may take another request after the body. */
      readonly keepAlive: boolean;
    }
  /** Perhaps legal HTTP, but not supported here. */
  | { readonly kind: 'unfit'; readonly why: string };

const STATUS_LINE = /^HTTP\/1\.1 ([1-9]\d\d)(?: [\t -~\x80-\xff]*)?$/;
const LENGTH = /^\d{1,15}$/;
const fields = new FieldLines();

/** @param text the head without its empty line, one character per byte. */
export function parseHead(text: string): ParsedHead {
  const lines = text.split('\r\n');
  const status = Number(STATUS_LINE.exec(lines[0] ?? '')?.[1]);
  if (!(status >= 200)) return unfit('the status line is not HTTP/1.1');
  const headers: Record<string, string> = {};
  for (let at = 1; at < lines.length; at++) {
    const field = fields.parse(lines[at] ?? '', at - 1);
    if (!field) return unfit('a header line is malformed');
    const { name, value } = field;
    if (name === 'content-length' && (headers[name] ?? value) !== value) {
      return unfit('the answer has two lengths');
    }
    headers[name] = value;
  }
  return judge(status, headers);
}

function judge(status: number, headers: AnswerHead['headers']): ParsedHead {
  if ('transfer-encoding' in headers) return unfit('the body has a transfer encoding');
  const hasNoBody = status === 204 || status === 304;
  const length = hasNoBody ? '0' : headers['content-length'];
  if (length === undefined || !LENGTH.test(length)) return unfit('the body has no length');
  return {
    kind: 'head',
    head: { status, headers },
    bodyBytes: Number(length),
    keepAlive: !/(?:^|,)\s*close\s*(?:,|$)/i.test(headers['connection'] ?? ''),
  };
}

function unfit(why: string): ParsedHead {
  return { kind: 'unfit', why };
}
