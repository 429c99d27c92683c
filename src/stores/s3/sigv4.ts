/**
 * Signs requests with AWS Signature Version 4, in the header form
 * (https://docs.aws.amazon.com/AmazonS3/latest/API/sig-v4-header-based-auth.html).
 */
import { hash } from 'node:crypto';
import { basicTime, canonicalRequestFor, signatureOf } from '../../base/http/sigv4.ts';
import { signingKey, stringToSign, uriEncode } from '../../base/http/sigv4.ts';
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
      'x-amz-content-sha256': payload,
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
    return (path: string): Headers => {
      const authorization = start + signatureOf(signing, stringToSign(signing, canonical(path)));
      return Object.assign({ authorization }, added);
    };
  }

  let last: { readonly shape: string; readonly sign: (path: string) => Headers } | undefined;
  return ({ method = 'GET', target, headers = {}, body }) => {
    const [path = '', query = ''] = target.split('?');
    const signed = body ? SIGNED_IN_WRITES : SIGNED_IN_READS;
    const names = Object.keys(headers).filter((name) => signed.test(name));
    const isStream = body !== undefined && !(body instanceof Uint8Array);
    const payload = isStream ? 'UNSIGNED-PAYLOAD' : body ? hash('sha256', body) : EMPTY_SHA256;
    let shape = `${method}\n${query}\n${payload}`;
    for (const name of names) shape += `\n${name}:${headers[name] ?? ''}`;
    if (last?.shape !== shape) {
      const own = names.map((name): Field => [name, canonicalValue(headers[name] ?? '')]);
      last = { shape, sign: prepare(method, query, own, payload) };
    }
    return last.sign(path);
  };
}

/** Only blanks and tabs are white space: a value has one character for each byte. */
function canonicalValue(value: string): string {
  return value.replace(/[ \t]+/g, ' ').replace(/^ | $/g, '');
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
