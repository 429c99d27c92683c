/**
 * Reads ranges of S3 objects through the data plane: prepares the signed HTTP request, and judges the
 * answer. The data plane sends the request and receives the bytes.
 *
 * Endpoint, region, credentials and clock offset come from the SDK client. Answers and errors are judged
 * by the same code as for reads through the SDK. Unusual cases are read through the SDK: buckets with
 * another kind of signature, and checksums that the lanes do not compute.
 */
import type { StopSignal } from '../../../base/stop-signal.ts';
import type { GetObjectCommandOutput, S3Client } from '@aws-sdk/client-s3';
import type { CombinableSum } from '../../../base/checksums/crc-combine.ts';
import { RingloadError } from '../../../base/errors.ts';
import { attributesIn } from '../../../base/object-attributes.ts';
import { type HttpProxy, proxyHeaders } from '../../../wire/endpoint.ts';
import type { ResponseHead } from '../../../wire/http-head.ts';
import { parsePath } from '../../path.ts';
import type { RetryLoop } from '../../retry.ts';
import type {
  AnswerWatch,
  DirectEndpoint,
  DirectRequest,
  MoveOutcome,
  ObjectChecksum,
  RangeMover,
  RangeRequest,
} from '../../under-store.ts';
import { PROXY_REFUSAL } from '../../../wire/io/tunnel.ts';
import { AddressBook } from '../network/address-book.ts';
import { attributesOfBody } from './attributes.ts';
import { checkHead } from './answer-head.ts';
import { BucketEndpoints } from './bucket-endpoints.ts';
import { REQUEST_PAYER } from './client.ts';
import { objectChecksumOf } from './checksum.ts';
import { conditionHeader, isTimeVersion } from './version.ts';
import { encodeKey, Sigv4Signer } from './sigv4.ts';
import type { S3Parts } from './s3-parts.ts';
import { isUnpacked, storedEncodingHeaders } from './stored-encoding.ts';

/**
 * Stores refuse a signature whose time is more than 15 minutes wrong. The clock offset is corrected
 * well before that.
 */
const CLOCK_TOLERANCE_MS = 5 * 60_000;

/** The data plane tells only the code of an error. For these, a request of the SDK tells more. */
const TOLD_BY_SDK = new Set([PROXY_REFUSAL, 'ERR_SSL_WRONG_VERSION_NUMBER']);

export class S3Direct {
  readonly #parts: S3Parts;
  readonly #signer = new Sigv4Signer();
  readonly #addresses: AddressBook;
  readonly #endpoints = new BucketEndpoints();
  readonly #watch: AnswerWatch;
  /** The same object for the same address: a message to a lane thread then has it once. */
  #route: { readonly url: URL; readonly endpoint: DirectEndpoint } | undefined;
  /** The Date header by which the clock offset of a client was checked last. */
  #checked: { readonly client: S3Client; readonly date: string } | undefined;

  constructor(parts: S3Parts) {
    this.#parts = parts;
    this.#addresses = new AddressBook(parts.dependencies.clock, parts.current.network.lookup);
    const { limits } = parts;
    this.#watch = {
      connectTimeoutMs: limits.connectTimeoutMs,
      headTimeoutMs: limits.requestTimeoutMs,
      windowMs: limits.throughputWindowMs,
      minBytesPerWindow: limits.throughputMinBytes,
      bodyTimeoutMs: limits.readTimeoutMs,
    };
  }

  /** Returns false if this range has to be read through the SDK. @throws as `readRange` does */
  async move(request: RangeRequest, mover: RangeMover, signal: StopSignal): Promise<boolean> {
    let retries: RetryLoop | undefined;
    let start = 0;
    for (;;) {
      const { client } = this.#parts.current;
      try {
        const prepared = await this.#prepare(client, request, start);
        if (!prepared) return false;
        const outcome = await mover.move(prepared, start, this.#watch, signal);
        if (outcome.kind === 'unfit') return false;
        if (outcome.kind === 'broken') start = outcome.keptBytes;
        else this.#correctClock(client, outcome.head);
        if (!this.#judge(outcome, request, start, mover)) return false;
        this.#parts.current.succeeded();
        return true;
      } catch (thrown) {
        if (signal.aborted || isOurs(thrown)) throw thrown;
        const failure = await this.#parts.current.failureOf(thrown, `read ${request.path}`, client);
        retries ??= this.#parts.current.retriesFor(request.length);
        await retries.waitOrThrow(failure, signal);
      }
    }
  }

  /**
   * Returns false if the body has a checksum that only a read through the SDK can compare, or the store
   * has unpacked it, or the SDK has to find the reason of a failure.
   * @throws the error that the answer means
   */
  #judge(
    outcome: Exclude<MoveOutcome, { kind: 'unfit' }>,
    request: RangeRequest,
    start: number,
    mover: RangeMover,
  ): boolean {
    if (outcome.kind === 'broken') {
      if (TOLD_BY_SDK.has(outcome.systemCode)) return false;
      throw Object.assign(new Error(outcome.systemCode), { code: outcome.systemCode });
    }
    const { head } = outcome;
    if (isUnpacked(head.headers)) return false;
    if (outcome.kind === 'answered' && head.status >= 300) throw serviceError(head, outcome.body);
    checkHead(asOutput(head, request.version), request, request.offset + start);
    if (outcome.kind === 'answered') {
      throw new RingloadError('ufs_bad_response', `the body of ${request.path} has a wrong length`);
    }
    if (!this.#checkBody(outcome, request, start, mover)) return false;
    const isWhole = start === 0 && request.length === request.sizeBytes;
    const attributes =
      request.onAttributes && attributesOfBody(attributesIn(head.headers), isWhole);
    if (attributes) request.onAttributes(attributes);
    return true;
  }

  #checkBody(
    { head, sum }: Extract<MoveOutcome, { kind: 'moved' }>,
    request: RangeRequest,
    start: number,
    mover: RangeMover,
  ): boolean {
    const isWhole = start === 0 && request.length === request.sizeBytes;
    const { headers } = head;
    if (!isWhole || this.#parts.mount.responseChecksums === 'ignore') return true;
    const given = objectChecksumOf({
      ChecksumCRC32C: headers['x-amz-checksum-crc32c'],
      ChecksumCRC32: headers['x-amz-checksum-crc32'],
      ChecksumCRC64NVME: headers['x-amz-checksum-crc64nvme'],
      ChecksumType: headers['x-amz-checksum-type'],
    });
    if (!given) {
      if (headers['x-amz-checksum-type'] === 'COMPOSITE') return true;
      return !('x-amz-checksum-sha256' in headers || 'x-amz-checksum-sha1' in headers);
    }
    const { algorithm, value } = given;
    const own = algorithm === 'crc32c' ? hexOf(mover.crc32c()) : sumOf(sum, algorithm);
    if (own === undefined) return true;
    if (own !== value) {
      throw new RingloadError('ufs_corrupt', `${request.path} does not match its ${algorithm}`);
    }
    request.onChecked?.();
    return true;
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

  async #prepare(
    client: S3Client,
    request: RangeRequest,
    start: number,
  ): Promise<DirectRequest | undefined> {
    const { authority: bucket, key } = parsePath(request.path);
    const place = await this.#endpoints.of(client, bucket);
    if (!place) return undefined;
    const { url, prefix, region } = place;
    const path = `${prefix}/${encodeKey(key)}`;
    const from = request.offset + start;
    const end = request.offset + request.length;
    const isWhole = from === 0 && end === request.sizeBytes;
    const { responseChecksums, requestPayer } = this.#parts.mount;
    if (isWhole && responseChecksums === 'thorough' && isMd5(request.version)) return undefined;
    const wantsChecksum = isWhole && responseChecksums !== 'ignore';
    const amzHeaders = {
      ...(wantsChecksum && { 'x-amz-checksum-mode': 'ENABLED' }),
      ...(requestPayer !== undefined && { [REQUEST_PAYER]: requestPayer }),
    };
    const identity =
      this.#parts.mount.credentials?.kind === 'anonymous'
        ? { host: url.host, ...amzHeaders }
        : await this.#sign(client, { host: url.host, path, region, amzHeaders });
    const lines =
      linesOf(identity) +
      linesOf(conditionHeader(request.version)) +
      linesOf(storedEncodingHeaders(client));
    // No range for a whole object: stores send the object's checksum only without a range.
    const rangeLine = isWhole ? '' : `range: bytes=${from}-${end - 1}\r\n`;
    const proxy = this.#parts.current.network.proxies.of(url);
    const isForwarded = proxy !== undefined && url.protocol === 'http:';
    const target = isForwarded ? `${url.origin}${path}` : path;
    const proxyLines = isForwarded ? linesOf(proxyHeaders(proxy)) : '';
    const address = await this.#addresses.lookup(proxy?.host ?? hostOf(url));
    if (this.#route?.url !== url || this.#route.endpoint.address !== address) {
      this.#route = { url, endpoint: this.#endpointOf(url, proxy, address) };
    }
    return {
      endpoint: this.#route.endpoint,
      head: `GET ${target} HTTP/1.1\r\n${lines}${proxyLines}${rangeLine}\r\n`,
    };
  }

  async #sign(
    client: S3Client,
    request: { host: string; path: string; region: string; amzHeaders: Record<string, string> },
  ): Promise<Record<string, string>> {
    const credentials = await client.config.credentials();
    const atMs = this.#parts.dependencies.clock.wallMs() + client.config.systemClockOffset;
    return this.#signer.sign({ atMs, ...request }, credentials);
  }

  #endpointOf(url: URL, proxy: HttpProxy | undefined, address: string): DirectEndpoint {
    const { authorityFiles } = this.#parts.current.network;
    const name = hostOf(url);
    const isTls = url.protocol === 'https:';
    const port = Number(url.port || (isTls ? 443 : 80));
    const server = proxy ?? { host: name, port, isTls };
    const endpoint = { address, port: server.port };
    if (!isTls && !server.isTls) return endpoint;
    const tls = { serverName: isTls ? name : server.host, authorityFiles };
    if (!proxy || !isTls) return { ...endpoint, tls };
    return { ...endpoint, tls, tunnel: { proxy, target: `${url.hostname}:${port}` } };
  }
}

/** Without the brackets of an IPv6 address. */
function hostOf({ hostname }: URL): string {
  return hostname.startsWith('[') ? hostname.slice(1, -1) : hostname;
}

function linesOf(fields: Readonly<Record<string, string>>): string {
  let lines = '';
  for (const name in fields) lines += `${name}: ${fields[name] ?? ''}\r\n`;
  return lines;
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

/** Whether the error has nothing to do with the store, so that another attempt would not help. */
function isOurs(thrown: unknown): boolean {
  return thrown instanceof RingloadError && !thrown.code.startsWith('ufs_');
}

function hexOf(crc: number): string {
  return crc.toString(16).padStart(8, '0');
}

function sumOf(sum: ObjectChecksum | undefined, algorithm: CombinableSum): string | undefined {
  return sum?.algorithm === algorithm ? sum.value : undefined;
}

/** Whether the ETag is the MD5 of the object. That is so if the object was written in one part. */
function isMd5(version: string): boolean {
  return /^[0-9a-f]{32}$/.test(version);
}
