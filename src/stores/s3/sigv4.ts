/** Signatures and endpoints for the requests that the SDK does not send. */
import { hash } from 'node:crypto';
import { GetObjectCommand, type S3Client } from '@aws-sdk/client-s3';
import {
  basicTime,
  canonicalRequestFor,
  signatureOf,
  signingKey,
  stringToSign,
} from '../../base/http/sigv4.ts';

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

/**
 * Signs GET requests without a body with AWS Signature Version 4, in the header form
 * (https://docs.aws.amazon.com/AmazonS3/latest/API/sig-v4-header-based-auth.html).
 *
 * Only `host` and the `x-amz-` headers are signed. The signing key is derived once a day.
 */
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
    const canonical = canonicalRequestFor({
      method: 'GET',
      query: '',
      fields: headers,
      payload: EMPTY_SHA256,
    });
    const lines = headers.map(([name, value]) => `${name}: ${value}\r\n`).join('');
    const signed = headers.map(([name]) => name).join(';');
    const scope = `${time.slice(0, 8)}/${region}/s3/aws4_request`;
    const signing = { key: this.#signingKey(credentials.secretAccessKey, scope), time, scope };
    const authorization = `AWS4-HMAC-SHA256 Credential=${credentials.accessKeyId}/${scope},SignedHeaders=${signed}`;
    return (path) => {
      const signature = signatureOf(signing, stringToSign(signing, canonical(path)));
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

export interface BucketEndpoint {
  readonly url: URL;
  /** The URL path before `/key`: `/bucket` in path style, else empty. */
  readonly prefix: string;
  /** The region to sign for. */
  readonly region: string;
}

/** What the SDK stores in the context of a command. */
interface ResolvedEndpoint {
  readonly url: URL;
  readonly properties?: {
    readonly authSchemes?: readonly { readonly name?: string; readonly signingRegion?: string }[];
  };
}

/**
 * Finds the URLs of buckets for requests that are not sent by the SDK.
 *
 * The SDK itself is asked, so that all requests for a bucket go to one endpoint with one signing region,
 * wherever the SDK takes them from: mount, environment, AWS configuration, or the rules of AWS. Each URL
 * is kept as long as its client, because every request needs it.
 */
export class BucketEndpoints {
  readonly #known = new WeakMap<S3Client, Map<string, Promise<BucketEndpoint | undefined>>>();

  /** Undefined if only the SDK can sign requests to the bucket, as for directory buckets. */
  of(client: S3Client, bucket: string): Promise<BucketEndpoint | undefined> {
    let ofClient = this.#known.get(client);
    if (!ofClient)
      this.#known.set(client, (ofClient = new Map<string, Promise<BucketEndpoint | undefined>>()));
    let endpoint = ofClient.get(bucket);
    if (!endpoint) {
      endpoint = endpointOf(client, bucket);
      ofClient.set(bucket, endpoint);
      // A failure is not kept, so the next request tries again.
      endpoint.catch(() => ofClient.delete(bucket));
    }
    return endpoint;
  }
}

async function endpointOf(client: S3Client, bucket: string): Promise<BucketEndpoint | undefined> {
  let resolved: ResolvedEndpoint | undefined;
  const command = new GetObjectCommand({ Bucket: bucket, Key: 'key' });
  // Ends the command after its endpoint was resolved: nothing is sent.
  command.middlewareStack.addRelativeTo(
    (_next: unknown, context: object) => () => {
      if ('endpointV2' in context) resolved = context.endpointV2 as ResolvedEndpoint;
      return Promise.resolve({ response: undefined, output: { $metadata: {} } });
    },
    { name: 'ringloadEndpoint', relation: 'after', toMiddleware: 'endpointV2Middleware' },
  );
  await client.send(command);
  const scheme = resolved?.properties?.authSchemes?.[0];
  if (!resolved || scheme?.name !== 'sigv4' || scheme.signingRegion === undefined) return undefined;
  const { url } = resolved;
  return { url, prefix: url.pathname.replace(/\/$/, ''), region: scheme.signingRegion };
}
