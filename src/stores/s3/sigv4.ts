/**
 * Signs requests with AWS Signature Version 4, in the header form
 * (https://docs.aws.amazon.com/AmazonS3/latest/API/sig-v4-header-based-auth.html).
 */
import { hash } from 'node:crypto';
import { basicTime, canonicalRequestFor, signatureOf } from '../../base/http/sigv4.ts';
import { canonicalValue, signingKey, stringToSign, uriEncode } from '../../base/http/sigv4.ts';
import type { Headers, StoreRequest } from '../kit/protocol.ts';

export interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}

/** What the signatures of one moment share. */
export interface SigningPlace {
  readonly host: string;
  readonly region: string;
  readonly service: string;
  readonly atMs: number;
}

type Field = readonly [name: string, value: string];

const PAYLOAD = 'x-amz-content-sha256';
const EMPTY_SHA256 = hash('sha256', '');
/**
 * Reads sign only what they have to, so that all objects share most of the work. `Accept-Encoding` is
 * never signed: Google's servers change it before they check the signature.
 */
const SIGNED_IN_READS = /^x-amz-/;
const SIGNED_IN_WRITES = /^(?:x-amz|content|if)-/;

/** @returns the headers that a request needs besides its own */
export function signatures(
  { host, region, service, atMs }: SigningPlace,
  { accessKeyId, secretAccessKey, sessionToken }: Credentials,
): (request: Omit<StoreRequest, 'origin'>) => Headers {
  const time = basicTime(new Date(atMs));
  const scope = `${time.slice(0, 8)}/${region}/${service}/aws4_request`;
  const signing = { key: signingKey(secretAccessKey, scope), time, scope };

  /** For all requests that differ only in their path. */
  function prepare(method: string, query: string, own: readonly Field[], payload: string) {
    const added = {
      host,
      [PAYLOAD]: payload,
      'x-amz-date': time,
      ...(sessionToken !== undefined && { 'x-amz-security-token': sessionToken }),
    };
    const fields = [...Object.entries(added), ...own].sort(byName);
    const canonical = canonicalRequestFor({
      method,
      query: canonicalQuery(query),
      fields,
      payload,
    });
    const names = fields.map(([name]) => name).join(';');
    const start = `AWS4-HMAC-SHA256 Credential=${accessKeyId}/${scope},SignedHeaders=${names},Signature=`;
    const blank = { authorization: '', ...added };
    return (path: string): Headers => {
      const headers = { ...blank };
      headers.authorization = start + signatureOf(signing, stringToSign(signing, canonical(path)));
      return headers;
    };
  }

  let last: { readonly shape: string[]; readonly sign: (path: string) => Headers } | undefined;
  return ({ method = 'GET', target, headers = {}, body }) => {
    const mark = target.indexOf('?');
    const query = mark < 0 ? '' : target.slice(mark + 1);
    const signed = body ? SIGNED_IN_WRITES : SIGNED_IN_READS;
    const payload = payloadOf(body, headers);
    const shape = [method, query, payload];
    for (const name in headers) if (signed.test(name)) shape.push(name, headers[name] ?? '');
    if (last?.shape.length !== shape.length || last.shape.some((part, at) => part !== shape[at])) {
      const own = Object.entries(headers)
        .filter(([name]) => signed.test(name) && name !== PAYLOAD)
        .filter(([name, value]) => !isLeftUnsigned(name, value))
        .map(([name, value]): Field => [name, canonicalValue(value)]);
      last = { shape, sign: prepare(method, query, own, payload) };
    }
    return last.sign(mark < 0 ? target : target.slice(0, mark));
  };
}

/** Stores differ in how they sign bytes beyond ASCII, and only `x-amz-` headers have to be signed. */
function isLeftUnsigned(name: string, value: string): boolean {
  return name.startsWith('content-') && /[\x80-\xff]/.test(value);
}

/** A stream may name its form itself. */
function payloadOf(body: StoreRequest['body'], headers: Headers): string {
  if (body === undefined) return EMPTY_SHA256;
  return body instanceof Uint8Array
    ? hash('sha256', body)
    : (headers[PAYLOAD] ?? 'UNSIGNED-PAYLOAD');
}

function canonicalQuery(query: string): string {
  return [...new URLSearchParams(query)]
    .sort(byName)
    .map(([name, value]) => `${name}=${uriEncode(Buffer.from(value))}`)
    .join('&');
}

function byName([left]: Field, [right]: Field): number {
  return left < right ? -1 : 1;
}
