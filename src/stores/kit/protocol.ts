/**
 * What a store over HTTP tells the kit: how to ask for a range, how to judge the response, and who asks.
 * `http-store.ts` does the rest.
 */
import type { SumAlgorithm } from '../../base/checksums/crc-combine.ts';
import type { ObjectAttributes } from '../../base/model/object-attributes.ts';
import type { Failure } from '../retry.ts';
import type { ObjectSum } from '../object-sums.ts';
import type { RangeRequest } from '../range-reads.ts';
import type { UfsObject } from '../under-store.ts';
import type { ResponseHead } from '../../base/net/http-head.ts';
import { badResponse, type StoreDialect } from './failures.ts';

export type Headers = Readonly<Record<string, string>>;

/** No URL, because a parser of URLs would remove `..` and `.` from a key. */
export interface StoreRequest {
  /** Default: GET. */
  readonly method?: string;
  /** As `URL.origin` writes it. */
  readonly origin: string;
  /** Path and query, percent-encoded. */
  readonly target: string;
  /** With names in lower case, and without credentials: they follow a redirect. */
  readonly headers?: Headers;
  /** A stream needs `content-length`. It is sent once: no retry, and no redirect. */
  readonly body?: Uint8Array | AsyncIterable<Uint8Array>;
}

/** Adds the credentials. It runs for each request, so it is to be cheap. */
export interface Signer {
  (request: StoreRequest): StoreRequest;
  /** Where it sends the requests, if the store's address is found together with its credentials. */
  readonly origin?: string;
}

/** A response that is no success. */
export interface RefusedRequest {
  readonly head: ResponseHead;
  /** Its first bytes. */
  readonly body: string;
  readonly request: StoreRequest;
  readonly sign: Signer;
}

/** What a response that is no success says. Texts are shown only if they are single words. */
export interface Refusal {
  /** A key of {@link StoreDialect.byCode}. */
  readonly code?: string | undefined;
  readonly requestId?: string | undefined;
  /** What the store's message says has to change, in Ringload's words. */
  readonly remedy?: string | undefined;
  /** The wait that the store announces. Default: that of `Retry-After`. */
  readonly waitMs?: number | undefined;
}

/** What the response for a range tells besides its bytes. */
export interface RangeFacts {
  /** Of the whole object. It is compared if the range is the whole object. */
  readonly sum?: ObjectSum | undefined;
  readonly attributes?: ObjectAttributes | undefined;
  /** The server has ignored the range, and sends the whole object: see `spools.ts`. */
  readonly isUnranged?: boolean;
}

/** A service or program that gives credentials, and may take its time. */
export interface CredentialSource {
  /** It follows the words "credentials from". */
  readonly name: string;
  /** What to do if it gives none. */
  readonly remedy: string;
}

export interface StoreProtocol {
  readonly dialect: StoreDialect;
  /** The only origins that get credentials. */
  readonly origins: readonly string[];
  /**
   * Whether a redirect or a link may lead to this other origin. Absent: none may. No redirect leads
   * from https to http, or to a link-local address.
   */
  mayFollow?(url: URL): boolean;
  /** True: a redirect is a refusal, wherever it leads. */
  readonly refusesRedirects?: boolean;
  /** True if a document with the status 200 may be the `<Error>` of a request that failed late. */
  readonly hasLateErrors?: boolean;
  /** Called for each attempt, and once for a batch of ranges. @throws ufs_credentials */
  signer(): Signer | Promise<Signer>;
  /** Absent if {@link signer} never waits. */
  readonly credentialSource?: CredentialSource;
  /**
   * Drops what may have caused the failure, such as a token or a signed address.
   * @param request the last one of the attempt, without credentials
   * @returns whether the next attempt is made with something new
   */
  renew?(failure: Failure, request: StoreRequest): boolean;
  /** In place of {@link renew}, where that takes requests, or follows other failures than refusals. */
  reconsider?(failure: Failure, refused: RefusedRequest | undefined): Promise<Failure>;
  /** Sees the head of each response that no lane has received. */
  observe?(head: ResponseHead): void;
  /** @param body its first bytes */
  refusalOf?(head: ResponseHead, body: string, request: StoreRequest): Refusal;
  /**
   * True if {@link request} has the version in its address, so that a replaced object is not found.
   * A `stat` then tells `ufs_changed` from `ufs_not_found`.
   */
  readonly readsByVersion?: boolean;
  /** True if a deleted object may fail the condition of {@link request} too. A `stat` then tells. */
  readonly isDeletedAsChanged?: boolean;

  /** For the range from the object's byte `from` on. Undefined: {@link locate} makes it. */
  request(range: RangeRequest, from: number): StoreRequest | undefined;
  /** As {@link request}, where the store has to be asked first. */
  locate?(range: RangeRequest, from: number): Promise<StoreRequest>;
  /**
   * Checks that a response with status 200 or 206 has these bytes of this version.
   * @throws ufs_changed, ufs_bad_response
   */
  judge(head: ResponseHead, range: RangeRequest, from: number): RangeFacts;
  /** For a whole object in any version. Absent: the store takes no writes, or has no such request. */
  readonly latest?: {
    /** Undefined: not for this object. */
    request(path: string): StoreRequest | undefined;
    /** The version that the response has. */
    versionIn(headers: Headers, path: string): string;
  };
  /** What {@link judge} is going to name as `sum` of this whole object, if that is known beforehand. */
  sumFor?(range: RangeRequest): SumAlgorithm | undefined;
  /** Otherwise: the algorithm by the header that carries its value. CRC32C needs neither. */
  readonly sumHeaders?: Readonly<Record<string, SumAlgorithm>>;
}

export function isWhole({ offset, length, sizeBytes }: RangeRequest, from: number): boolean {
  return from === 0 && offset + length === sizeBytes;
}

/** None for a whole object: many stores send its checksum only then. */
export function rangeHeader(range: RangeRequest, from: number): Headers {
  return isWhole(range, from) ? {} : { range: `bytes=${from}-${range.offset + range.length - 1}` };
}

/** The part of `judge` for servers that know `Range`. @throws ufs_bad_response */
export function checkExtent(
  { status, headers }: ResponseHead,
  range: RangeRequest,
  from: number,
): void {
  const end = range.offset + range.length;
  const action = `use the answer for ${range.path}`;
  if (status === 206) {
    const expected = `bytes ${from}-${end - 1}/${range.sizeBytes}`;
    if (headers['content-range'] !== expected) {
      throw badResponse(action, `Content-Range is not ${expected}`);
    }
  } else if (status !== 200 || !isWhole(range, from)) {
    throw badResponse(action, `HTTP ${status} in place of a partial answer`);
  }
  const length = headers['content-length'];
  if (length !== undefined && Number(length) !== end - from) {
    throw badResponse(action, `Content-Length is ${Number(length)}, expected ${end - from}`);
  }
}

export function encodingIn(headers: Headers): string {
  return headers['content-encoding']?.toLowerCase() ?? 'identity';
}

/** Positions count in the encoded bytes. @throws ufs_bad_response unless the rest is encoded like the first */
export function checkEncoding(first: string, { headers }: ResponseHead, path: string): void {
  if (encodingIn(headers) === first) return;
  throw badResponse(`continue ${path}`, 'the rest has another Content-Encoding than the beginning');
}

const SUM_BYTES = { crc32c: 4, crc32: 4, crc64nvme: 8, md5: 16, sha1: 20, sha256: 32 } as const;

/** Undefined unless the text is such a sum. That of an object in parts (`…-3`) is none of its bytes. */
export function sumOf<Algorithm extends keyof typeof SUM_BYTES>(
  algorithm: Algorithm,
  base64: string | undefined,
): { readonly algorithm: Algorithm; readonly value: string } | undefined {
  if (base64 === undefined || !/^[A-Za-z0-9+/]+=*$/.test(base64)) return undefined;
  const value = Buffer.from(base64, 'base64').toString('hex');
  return value.length === 2 * SUM_BYTES[algorithm] ? { algorithm, value } : undefined;
}

/** 0 if the response does not tell it. */
export function mtimeMsIn(headers: Headers): number {
  return Date.parse(headers['last-modified'] ?? '') || 0;
}

/** Size and time in the response to HEAD. @throws ufs_bad_response */
export function factsIn(headers: Headers, path: string): Omit<UfsObject, 'version'> {
  const sizeBytes = Number(headers['content-length']);
  if (!Number.isSafeInteger(sizeBytes))
    throw badResponse(`stat ${path}`, 'no valid Content-Length');
  return { path, sizeBytes, mtimeMs: mtimeMsIn(headers) };
}

/** Percent-encodes all but the unreserved characters of RFC 3986, and the slashes. */
export function encodeKey(key: string): string {
  if (/^[\w.~/-]*$/.test(key)) return key;
  return encodeURIComponent(key)
    .replaceAll('%2F', '/')
    .replace(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`);
}

export type Query = Readonly<Record<string, string | number | undefined>>;

/** `?name=value&…` without the values that are undefined; empty if none is left. */
export function queryOf(values: Query): string {
  const pairs = Object.entries(values).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`],
  );
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`;
}

export const anonymous: Signer = (request) => request;

export function withHeaders(headers: Headers): Signer {
  // This runs for each small object, and costs less than spreading.
  return (request) =>
    Object.assign({}, request, { headers: Object.assign({}, request.headers, headers) });
}

/** Basic authentication. */
export function withPassword(user: string, password: string): Signer {
  const pair = Buffer.from(`${user}:${password}`).toString('base64');
  return withHeaders({ authorization: `Basic ${pair}` });
}
