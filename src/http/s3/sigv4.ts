/**
 * Verifies AWS Signature Version 4, in the Authorization header and in presigned URLs.
 *
 * The canonical request is built from the raw target. Each segment of the path is decoded once and
 * encoded again; segments such as `..` and `//` stay. Query parameters are sorted in their encoded form.
 * It contains exactly the headers that SignedHeaders names, as received, so clients may sign any headers.
 */
import { timingSafeEqual } from 'node:crypto';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { Field, HeaderMap } from '../../base/http/header-map.ts';
import {
  basicTime,
  canonicalRequestFor,
  canonicalValue,
  signatureOf,
  signingKey,
  stringToSign,
  uriEncode,
  type Signing,
} from '../../base/http/sigv4.ts';
import { S3Error, type S3ErrorCode } from './s3-error.ts';
import { decodePercent, type Target } from './target.ts';

/** The signature of a request and its parameters. */
export interface SignedParts {
  readonly form: 'header' | 'query';
  readonly credential: string;
  readonly signedHeaders: string;
  readonly signature: string;
  readonly date: string | undefined;
  /** Lifetime of a presigned URL, in seconds. */
  readonly expires?: string;
}

/** A request with its parsed target and headers. */
export interface ParsedRequest {
  readonly method: string;
  readonly target: Target;
  readonly headers: HeaderMap;
}

export interface VerifierOptions {
  /** Secrets by access key id. */
  readonly accessKeys: Pick<ReadonlyMap<string, string>, 'get'>;
  readonly region?: string;
  readonly wallMs: () => number;
}

/** The access key that signed the request, and what is needed to verify signed chunks of its body. */
export interface Verified {
  readonly accessKeyId: string;
  readonly chunks: ChunkSigning;
}

/** What is needed to verify the signatures of the chunks of a body. */
export interface ChunkSigning extends Signing {
  /** The signature of the request, which the signature of the first chunk covers. */
  readonly seed: string;
}

interface Scope {
  readonly accessKeyId: string;
  readonly day: string;
  readonly region: string;
  /** The scope as in the string to sign. */
  readonly text: string;
}

const SKEW_MAX_MS = 15 * 60 * 1000;
const EXPIRES_MAX_S = 604_800;
/** Most signing keys in memory. Day and region come from the client, so their number needs a limit. */
const SIGNING_KEY_MAX_COUNT = 1_000;
const HEX_SHA256 = /^[0-9a-f]{64}$/;
const UNSIGNED_PAYLOAD = 'UNSIGNED-PAYLOAD';

const UNKNOWN_KEY =
  'The access key that you provided does not exist in our records. Sign with a key pair that this Ringload cluster has (s3.accessKeysFile, RINGLOAD_S3_ACCESS_KEYS).';

export class SignatureVerifier {
  readonly #options: VerifierOptions;
  /** By access key, day and region. A key is kept only after a valid signature. */
  readonly #signingKeys = new BoundedMap<string, Buffer>(SIGNING_KEY_MAX_COUNT);

  constructor(options: VerifierOptions) {
    this.#options = options;
  }

  /** @throws S3Error */
  verify(request: ParsedRequest, parts: SignedParts): Verified {
    const malformed = (message: string): S3Error => new S3Error(malformedCode(parts), message);
    const scope = this.#scopeOf(parts, malformed);
    const signedAtMs = timeOf(parts.date);
    if (signedAtMs === undefined) {
      throw parts.form === 'query'
        ? malformed("X-Amz-Date must be in the ISO8601 Long Format \"yyyyMMdd'T'HHmmss'Z'\"")
        : new S3Error(
            'AccessDenied',
            'AWS authentication requires a valid Date or x-amz-date header',
          );
    }
    const time = basicTime(new Date(signedAtMs));
    if (time.slice(0, 8) !== scope.day) {
      throw malformed(`Invalid credential date "${scope.day}": the request has another date.`);
    }
    const names = signedNames(request, parts, malformed);
    const payload = payloadOf(request, parts);
    const secret = this.#options.accessKeys.get(scope.accessKeyId);
    if (secret === undefined) throw new S3Error('InvalidAccessKeyId', UNKNOWN_KEY);
    const canonical = canonicalRequest(request, names, payload);
    const keyName = `${scope.accessKeyId}/${scope.text}`;
    const known = this.#signingKeys.get(keyName);
    const key = known ?? signingKey(secret, scope.text);
    const signing = { key, time, scope: scope.text };
    const toSign = stringToSign(signing, canonical);
    const expected = signatureOf(signing, toSign);
    if (!isSame(expected, parts.signature)) {
      const fields: Field[] = [
        ['AWSAccessKeyId', scope.accessKeyId],
        ['StringToSign', toSign],
        ['CanonicalRequest', Buffer.from(canonical, 'latin1').toString('utf8')],
      ];
      throw new S3Error('SignatureDoesNotMatch', undefined, { fields });
    }
    if (!known) this.#signingKeys.set(keyName, key);
    // Checked after the signature, because the error contains the server's time.
    this.#checkTime(parts, signedAtMs);
    const chunks = { ...signing, seed: expected };
    return { accessKeyId: scope.accessKeyId, chunks };
  }

  #scopeOf({ credential }: SignedParts, malformed: (message: string) => S3Error): Scope {
    const pieces = credential.split('/');
    const [day = '', region = '', service, end] = pieces.slice(-4);
    const accessKeyId = pieces.slice(0, -4).join('/');
    if (pieces.length < 5 || accessKeyId === '' || !/^\d{8}$/.test(day)) {
      throw malformed('The credential must be <access key>/<yyyyMMdd>/<region>/s3/aws4_request.');
    }
    if (service !== 's3') throw malformed(`Incorrect service "${service}": expected "s3".`);
    if (end !== 'aws4_request')
      throw malformed(`Incorrect terminal "${end}": expected "aws4_request".`);
    const expected = this.#options.region;
    if (!/^[A-Za-z0-9-]{1,64}$/.test(region) || (expected !== undefined && region !== expected)) {
      throw malformed(`The region "${region}" is wrong; expecting "${expected ?? 'us-east-1'}".`);
    }
    return { accessKeyId, day, region, text: `${day}/${region}/s3/aws4_request` };
  }

  #checkTime({ form, expires }: SignedParts, signedAtMs: number): void {
    const nowMs = this.#options.wallMs();
    const times: Field[] = [
      ['RequestTime', basicTime(new Date(signedAtMs))],
      ['ServerTime', new Date(nowMs).toISOString()],
    ];
    if (form === 'header') {
      if (Math.abs(nowMs - signedAtMs) <= SKEW_MAX_MS) return;
      const fields: Field[] = [...times, ['MaxAllowedSkewMilliseconds', String(SKEW_MAX_MS)]];
      throw new S3Error('RequestTimeTooSkewed', undefined, { fields });
    }
    const lifetimeS = /^\d{1,9}$/.test(expires ?? '') ? Number(expires) : 0;
    if (lifetimeS < 1 || lifetimeS > EXPIRES_MAX_S) {
      const message = `X-Amz-Expires must be a number of seconds from 1 to ${EXPIRES_MAX_S}`;
      throw new S3Error('AuthorizationQueryParametersError', message, { status: 403 });
    }
    if (signedAtMs - nowMs > SKEW_MAX_MS) {
      throw new S3Error('AccessDenied', 'Request is not yet valid', { fields: times });
    }
    if (nowMs >= signedAtMs + lifetimeS * 1000) {
      const fields: Field[] = [['X-Amz-Expires', String(lifetimeS)], ...times];
      throw new S3Error('AccessDenied', 'Request has expired', { fields });
    }
  }
}

function malformedCode({ form }: SignedParts): S3ErrorCode {
  return form === 'header' ? 'AuthorizationHeaderMalformed' : 'AuthorizationQueryParametersError';
}

/** Checks that `host` and all `x-amz-` headers are signed. @throws S3Error */
function signedNames(
  { headers }: ParsedRequest,
  { signedHeaders }: SignedParts,
  malformed: (message: string) => S3Error,
): readonly string[] {
  const names = signedHeaders.split(';');
  const isOrdered = names.every((name, i) => i === 0 || (names[i - 1] ?? '') < name);
  if (!isOrdered || names.some((name) => name === '' || name !== name.toLowerCase())) {
    throw malformed('SignedHeaders must be lower-case names in order, separated by semicolons.');
  }
  const unsigned = ['host', ...[...headers.names()].filter((name) => name.startsWith('x-amz-'))];
  const missing = unsigned.filter((name) => !names.includes(name));
  if (missing.length > 0) {
    const fields: Field[] = [['HeadersNotSigned', missing.join(', ')]];
    const message = 'There were headers present in the request which were not signed';
    throw new S3Error('AccessDenied', message, { fields });
  }
  if (headers.find('x-amz-security-token') !== undefined) throw new S3Error('InvalidToken');
  return names;
}

/** The payload hash in the canonical request. @throws S3Error */
function payloadOf({ method, target, headers }: ParsedRequest, { form }: SignedParts): string {
  if (form === 'query') {
    if (target.query.some(([name]) => name === 'X-Amz-Security-Token')) {
      throw new S3Error('InvalidToken');
    }
    return UNSIGNED_PAYLOAD;
  }
  const given = headers.find('x-amz-content-sha256');
  if (given === undefined) {
    const message = 'Missing required header for this request: x-amz-content-sha256';
    throw new S3Error('InvalidRequest', message);
  }
  const isChunked = given.startsWith('STREAMING-');
  if (isChunked && (method === 'GET' || method === 'HEAD')) {
    throw new S3Error('InvalidRequest', 'A request without a body cannot have signed chunks.');
  }
  if (!isChunked && given !== UNSIGNED_PAYLOAD && !HEX_SHA256.test(given)) {
    const message = 'x-amz-content-sha256 must be UNSIGNED-PAYLOAD, or a valid sha256 value.';
    throw new S3Error('InvalidArgument', message);
  }
  return given;
}

/** The canonical request, one byte per character. */
function canonicalRequest(
  request: ParsedRequest,
  names: readonly string[],
  payload: string,
): string {
  const { method, target, headers } = request;
  const path = target.rawPath
    .split('/')
    .map((part) => uriEncode(decodePercent(part)))
    .join('/');
  const query = target.query
    .filter(([name]) => name !== 'X-Amz-Signature')
    .map(([name, value]) => [uriEncode(Buffer.from(name)), uriEncode(Buffer.from(value))] as const)
    .sort((a, b) => order(a[0], b[0]) || order(a[1], b[1]))
    .map((pair) => pair.join('='))
    .join('&');
  const fields = names.map(
    (name) => [name, headers.all(name).map(canonicalValue).join(',')] as const,
  );
  return canonicalRequestFor({ method, query, fields, payload })(path);
}

function order(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}

function isSame(expected: string, given: string): boolean {
  if (!HEX_SHA256.test(given)) return false;
  return timingSafeEqual(Buffer.from(expected, 'hex'), Buffer.from(given, 'hex'));
}

/** Parses `20260131T120000Z` or any HTTP date. */
function timeOf(date: string | undefined): number | undefined {
  if (date === undefined) return undefined;
  const basic = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/.exec(date);
  const iso = basic && `${basic.slice(1, 4).join('-')}T${basic.slice(4).join(':')}Z`;
  const ms = Date.parse(iso ?? date);
  return Number.isNaN(ms) ? undefined : ms;
}
