/**
 * Signs GET requests without a body with AWS Signature Version 4, in the header form
 * (https://docs.aws.amazon.com/AmazonS3/latest/API/sig-v4-header-based-auth.html).
 *
 * Only `host` and the `x-amz-` headers are signed. The signing key is derived once a day.
 */
import { hash } from 'node:crypto';
import {
  basicTime,
  signatureOf,
  signingKey,
  stringToSign,
  uriEncode,
} from '../../../base/http/sigv4.ts';

export interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}

export interface GetRequests {
  readonly host: string;
  readonly region: string;
  readonly atMs: number;
  /** More `x-amz-` headers to sign, with lower-case names. */
  readonly amzHeaders?: Readonly<Record<string, string>>;
}

const EMPTY_SHA256 = hash('sha256', '');

export class Sigv4Signer {
  #key: { readonly of: string; readonly bytes: Buffer } | undefined;

  /**
   * Prepares what the signatures of requests at one moment share.
   * @returns the lines of all signed headers and of `authorization` for a path, which is
   *   percent-encoded as in the request line
   */
  linesFor(request: GetRequests, credentials: Credentials): (path: string) => string {
    const { host, region, atMs } = request;
    const time = basicTime(new Date(atMs));
    const headers = Object.entries({
      host,
      'x-amz-content-sha256': EMPTY_SHA256,
      'x-amz-date': time,
      ...request.amzHeaders,
      ...(credentials.sessionToken !== undefined && {
        'x-amz-security-token': credentials.sessionToken,
      }),
    }).sort(([left], [right]) => (left < right ? -1 : 1));
    const canonical = headers.map(([name, value]) => `${name}:${value}\n`).join('');
    const lines = headers.map(([name, value]) => `${name}: ${value}\r\n`).join('');
    const signed = headers.map(([name]) => name).join(';');
    const scope = `${time.slice(0, 8)}/${region}/s3/aws4_request`;
    const signing = { key: this.#signingKey(credentials.secretAccessKey, scope), time, scope };
    const authorization = `AWS4-HMAC-SHA256 Credential=${credentials.accessKeyId}/${scope},SignedHeaders=${signed}`;
    return (path) => {
      const canonicalRequest = `GET\n${path}\n\n${canonical}\n${signed}\n${EMPTY_SHA256}`;
      const signature = signatureOf(signing, stringToSign(signing, canonicalRequest));
      return `${lines}authorization: ${authorization},Signature=${signature}\r\n`;
    };
  }

  #signingKey(secret: string, scope: string): Buffer {
    const of = `${scope} ${secret}`;
    if (this.#key?.of !== of) {
      this.#key = { of, bytes: signingKey(secret, scope) };
    }
    return this.#key.bytes;
  }
}

/** Percent-encodes a key as S3 signatures require it. Slashes stay. */
export function encodeKey(key: string): string {
  if (/^[\w./~-]*$/.test(key)) return key;
  return uriEncode(Buffer.from(key)).replaceAll('%2F', '/');
}
