/**
 * Reads ranges of S3 objects through the data plane: prepares the signed HTTP request, and judges the
 * answer. The data plane sends the request and receives the bytes.
 *
 * Endpoint, region, credentials and clock offset come from the SDK client. Answers and errors are judged
 * by the same code as for reads through the SDK. Unusual cases are read through the SDK: buckets with
 * another kind of signature, and checksums that the lanes do not compute.
 */
import type { StopSignal } from '../../base/stop-signal.ts';
import type { GetObjectCommandOutput, S3Client } from '@aws-sdk/client-s3';
import { RingloadError } from '../../base/errors.ts';
import { attributesIn } from '../../base/object-attributes.ts';
import type { ResponseHead } from '../../wire/http-head.ts';
import { parsePath } from '../../ufs/path.ts';
import type {
  DirectEndpoint,
  DirectReads,
  MoveOutcome,
  ObjectFacts,
  RangeMover,
  RangeRequest,
} from '../../ufs/under-store.ts';
import {
  checkSum,
  LaneWays,
  linesOf,
  moveInAttempts,
  responseIn,
  type LaneResponse,
} from '../kit/lanes.ts';
import { encodeKey } from '../kit/protocol.ts';
import { attributesOfBody, objectChecksumOf } from './checksum.ts';
import { conditionHeader, isTimeVersion } from '../kit/etags.ts';
import { checkHead } from './version.ts';
import { BucketEndpoints, Sigv4Signer } from './sigv4.ts';
import { REQUEST_PAYER } from './client.ts';
import type { S3Parts } from './current-client.ts';
import { isUnpacked, storedEncodingHeaders } from './middleware.ts';

/**
 * Stores refuse a signature whose time is more than 15 minutes wrong. The clock offset is corrected
 * well before that.
 */
const CLOCK_TOLERANCE_MS = 5 * 60_000;

const SUM_HEADERS = {
  'x-amz-checksum-crc32c': 'crc32c',
  'x-amz-checksum-crc32': 'crc32',
  'x-amz-checksum-crc64nvme': 'crc64nvme',
} as const;

/** The header lines that say who asks, for the path of a request. */
type Identity = (path: string) => string;

/** What requests to one bucket at one moment have in common. */
interface Route {
  readonly endpoint: DirectEndpoint;
  /** `s3://bucket/`. */
  readonly root: string;
  /** Before the path in the request line: only a proxy needs it. */
  readonly origin: string;
  readonly prefix: string;
  /** Header lines that are not signed. */
  readonly lines: string;
  readonly identityWith: (amzHeaders: Readonly<Record<string, string>>) => Identity;
  identity?: Identity;
  /** For requests that ask for the object's checksum. */
  checkedIdentity?: Identity;
}

interface Attempt {
  readonly outcome: LaneResponse;
  readonly request: RangeRequest;
  /** Bytes of the range that earlier attempts have received. */
  readonly start: number;
  /** Of the whole range, if it has arrived. */
  readonly crc32c: number;
}

export class S3Direct {
  readonly #parts: S3Parts;
  readonly #signer = new Sigv4Signer();
  readonly #ways: LaneWays;
  readonly #endpoints = new BucketEndpoints();
  /** The Date header by which the clock offset of a client was checked last. */
  #checked: { readonly client: S3Client; readonly date: string } | undefined;

  constructor(parts: S3Parts) {
    this.#parts = parts;
    this.#ways = new LaneWays(
      parts.current.network,
      parts.limits,
      parts.dependencies.clock,
      SUM_HEADERS,
    );
  }

  /**
   * Returns false if this range has to be read through the SDK.
   * @param sent how the first request was made, if `mover` has its result already
   * @throws as `readRange` does
   */
  move(
    request: RangeRequest,
    mover: RangeMover,
    signal: StopSignal,
    sent?: { readonly client: S3Client; readonly route: Route },
  ): Promise<boolean> {
    return moveInAttempts(
      request,
      this.#parts.current,
      signal,
      async (client, progress) => {
        const { keptBytes: start, isFirst } = progress;
        const route =
          (isFirst ? sent?.route : undefined) ?? (await this.#routeOf(client, request.path));
        const head = route && this.#headOf(route, request, start);
        if (!route || head === undefined) return undefined;
        const moving = mover.move(
          { endpoint: route.endpoint, head },
          start,
          this.#ways.watch,
          signal,
        );
        const outcome = responseIn(await moving, progress);
        const crc32c = outcome?.kind === 'moved' ? mover.crc32c() : 0;
        return outcome && this.#judge(client, { outcome, request, start, crc32c });
      },
      sent?.client,
    );
  }

  /** @throws what the SDK throws when it finds no credentials or no address */
  async readsOf(path: string): Promise<DirectReads | undefined> {
    const { client } = this.#parts.current;
    const route = await this.#routeOf(client, path);
    if (!route) return undefined;
    return {
      endpoint: route.endpoint,
      watch: this.#ways.watch,
      headOf: (range) =>
        range.path.startsWith(route.root) ? this.#headOf(route, range, 0) : undefined,
      accept: (request, outcome, crc32c) => {
        if (outcome.kind !== 'moved') return undefined;
        try {
          return this.#judge(client, { outcome, request, start: 0, crc32c });
        } catch {
          // `move` meets the same error, and knows what follows from it.
          return undefined;
        }
      },
      resume: (range, mover, signal) => this.move(range, mover, signal, { client, route }),
    };
  }

  /**
   * Undefined if the body has a checksum that only a read through the SDK can compare, or the store
   * has unpacked it, or the SDK has to read the response or find the reason of a failure.
   * @throws the error that the response means
   */
  #judge(client: S3Client, { outcome, request, start, crc32c }: Attempt): ObjectFacts | undefined {
    const { head } = outcome;
    this.#correctClock(client, head);
    if (isUnpacked(head.headers)) return undefined;
    if (outcome.kind === 'answered' && head.status >= 300) throw serviceError(head, outcome.body);
    checkHead(asOutput(head, request.version), request, request.offset + start);
    if (outcome.kind === 'answered') {
      throw new RingloadError('ufs_bad_response', `the body of ${request.path} has a wrong length`);
    }
    const isWhole = start === 0 && request.length === request.sizeBytes;
    const isCompared = isWhole && this.#parts.mount.responseChecksums !== 'ignore';
    const isChecked = isCompared && checkBody(outcome, request.path, crc32c);
    if (isChecked === undefined) return undefined;
    this.#parts.current.succeeded();
    return { isChecked, attributes: attributesOfBody(attributesIn(head.headers), isWhole) };
  }

  /**
   * Corrects the clock offset of the SDK client from the Date header, as the SDK does after its own
   * answers. Both the SDK and this class sign with this offset.
   */
  #correctClock(client: S3Client, { headers }: ResponseHead): void {
    const { date = '' } = headers;
    if (this.#checked?.date === date && this.#checked.client === client) return;
    const storeMs = Date.parse(date);
    // An answer with an Age header comes from a cache, so its date is old.
    if (Number.isNaN(storeMs) || 'age' in headers) return;
    this.#checked = { client, date };
    const offsetMs = storeMs - this.#parts.dependencies.clock.wallMs();
    const changeMs = Math.abs(offsetMs - client.config.systemClockOffset);
    if (changeMs > CLOCK_TOLERANCE_MS) client.config.systemClockOffset = offsetMs;
  }

  /** Undefined if only the SDK can reach the bucket of that path. */
  async #routeOf(client: S3Client, path: string): Promise<Route | undefined> {
    const { authority: bucket } = parsePath(path);
    const place = await this.#endpoints.of(client, bucket);
    if (!place) return undefined;
    const { url, prefix, region } = place;
    const { mount, dependencies } = this.#parts;
    const isAnonymous = mount.credentials?.kind === 'anonymous';
    const credentials = isAnonymous ? undefined : await client.config.credentials();
    const way = await this.#ways.to(url);
    const atMs = dependencies.clock.wallMs() + client.config.systemClockOffset;
    const identityWith = (more: Readonly<Record<string, string>>): Identity => {
      const { requestPayer } = mount;
      const amzHeaders =
        requestPayer === undefined ? more : { ...more, [REQUEST_PAYER]: requestPayer };
      const { host } = url;
      if (credentials)
        return this.#signer.linesFor({ host, region, atMs, amzHeaders }, credentials);
      const lines = linesOf({ host, ...amzHeaders });
      return () => lines;
    };
    return {
      endpoint: way.endpoint,
      root: `s3://${bucket}/`,
      origin: way.origin,
      prefix,
      lines: linesOf(storedEncodingHeaders(client)) + way.lines,
      identityWith,
    };
  }

  /** Undefined if the range has to be read through the SDK. */
  #headOf(route: Route, request: RangeRequest, start: number): string | undefined {
    const path = `${route.prefix}/${encodeKey(request.path.slice(route.root.length))}`;
    const from = request.offset + start;
    const end = request.offset + request.length;
    const isWhole = from === 0 && end === request.sizeBytes;
    const { responseChecksums } = this.#parts.mount;
    if (isWhole && responseChecksums === 'thorough' && isMd5(request.version)) return undefined;
    const identity =
      isWhole && responseChecksums !== 'ignore'
        ? (route.checkedIdentity ??= route.identityWith({ 'x-amz-checksum-mode': 'ENABLED' }))
        : (route.identity ??= route.identityWith({}));
    const lines = identity(path) + linesOf(conditionHeader(request.version)) + route.lines;
    // No range for a whole object: stores send the object's checksum only without a range.
    const rangeLine = isWhole ? '' : `range: bytes=${from}-${end - 1}\r\n`;
    return `GET ${route.origin}${path} HTTP/1.1\r\n${lines}${rangeLine}\r\n`;
  }
}

/**
 * Whether a whole object was compared with a checksum. Undefined if only the SDK can compare it.
 * @throws ufs_corrupt
 */
function checkBody(
  { head: { headers }, sum }: Extract<MoveOutcome, { kind: 'moved' }>,
  path: string,
  crc32c: number,
): boolean | undefined {
  const given = objectChecksumOf({
    ChecksumCRC32C: headers['x-amz-checksum-crc32c'],
    ChecksumCRC32: headers['x-amz-checksum-crc32'],
    ChecksumCRC64NVME: headers['x-amz-checksum-crc64nvme'],
    ChecksumType: headers['x-amz-checksum-type'],
  });
  if (!given) {
    if (headers['x-amz-checksum-type'] === 'COMPOSITE') return false;
    return 'x-amz-checksum-sha256' in headers || 'x-amz-checksum-sha1' in headers
      ? undefined
      : false;
  }
  return checkSum(given, { sum, crc32c }, path);
}

/** Converts the headers to the SDK's output type, with the fields that {@link checkHead} needs. */
function asOutput({ status, headers }: ResponseHead, version: string): GetObjectCommandOutput {
  const modified = headers['last-modified'];
  return {
    $metadata: { httpStatusCode: status },
    ETag: headers['etag'],
    ContentRange: headers['content-range'],
    ContentLength: Number(headers['content-length']),
    LastModified: modified !== undefined && isTimeVersion(version) ? new Date(modified) : undefined,
  };
}

/** Creates the error that the SDK would have thrown for this answer. */
function serviceError({ status, headers }: ResponseHead, body: string): Error {
  const code = /<Code>([A-Za-z0-9.]{1,128})<\/Code>/.exec(body)?.[1];
  return Object.assign(new Error(`HTTP ${status}`), {
    name: code ?? 'Unknown',
    $fault: 'client',
    Region: /<Region>([a-z0-9-]{1,63})<\/Region>/.exec(body)?.[1],
    $response: { headers },
    $metadata: { httpStatusCode: status, requestId: headers['x-amz-request-id'] },
  });
}

/** Whether the ETag is the MD5 of the object. That is so if the object was written in one part. */
function isMd5(version: string): boolean {
  return /^[0-9a-f]{32}$/.test(version);
}
