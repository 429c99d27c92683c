/**
 * Signs GET requests without a body with AWS Signature Version 4, in the header form
 * (https://docs.aws.amazon.com/AmazonS3/latest/API/sig-v4-header-based-auth.html).
 *
 * Only `host` and the `x-amz-` headers are signed. The signing key is derived once a day.
 */
import { createHmac, hash } from 'node:crypto';
import { signingKey, uriEncode } from '../../../base/http/sigv4.ts';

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
    const time = new Date(atMs).toISOString().replace(/[-:]|\.\d{3}/g, '');
    const day = time.slice(0, 8);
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
    const scope = `${day}/${region}/s3/aws4_request`;
    const key = this.#signingKey(credentials.secretAccessKey, day, region);
    const authorization = `AWS4-HMAC-SHA256 Credential=${credentials.accessKeyId}/${scope},SignedHeaders=${signed}`;
    return (path) => {
      const digest = hash('sha256', `GET\n${path}\n\n${canonical}\n${signed}\n${EMPTY_SHA256}`);
      const toSign = `AWS4-HMAC-SHA256\n${time}\n${scope}\n${digest}`;
      const signature = createHmac('sha256', key).update(toSign).digest('hex');
      return `${lines}authorization: ${authorization},Signature=${signature}\r\n`;
    };
  }

  #signingKey(secret: string, day: string, region: string): Buffer {
    const of = `${day} ${region} ${secret}`;
    if (this.#key?.of !== of) {
      this.#key = { of, bytes: signingKey(secret, `${day}/${region}/s3/aws4_request`) };
    }
    return this.#key.bytes;
  }
}

/** Percent-encodes a key as S3 signatures require it. Slashes stay. */
export function encodeKey(key: string): string {
  if (/^[\w./~-]*$/.test(key)) return key;
  return uriEncode(Buffer.from(key)).replaceAll('%2F', '/');
}
