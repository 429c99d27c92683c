/**
 * The requests for objects of S3, and what its responses mean.
 *
 * A request has the bucket as its origin, `s3://bucket`. Its signer puts the endpoint in that place,
 * because the endpoint depends on the region, which the store may correct at any time.
 */
import { RingloadError } from '../../base/errors.ts';
import { attributesIn, fitInRecord } from '../../base/model/object-attributes.ts';
import type { Failure } from '../retry.ts';
import { storeVersionOf } from '../../base/model/timed-version.ts';
import { hasTimeOf, type RangeRequest } from '../range-reads.ts';
import type { ResponseHead } from '../../base/net/http-head.ts';
import { bareEtag, conditionHeader, isTimeVersion, versionFrom } from '../kit/etags.ts';
import { badResponse } from '../kit/failures.ts';
import type { StoreDocument } from '../kit/http-store.ts';
import { namesOf } from '../kit/key-store.ts';
import {
  checkExtent,
  encodeKey,
  isWhole,
  mtimeMsIn,
  queryOf,
  rangeHeader,
} from '../kit/protocol.ts';
import type { Headers, RangeFacts, Refusal, RefusedRequest } from '../kit/protocol.ts';
import type { CredentialSource, Signer, StoreProtocol, StoreRequest } from '../kit/protocol.ts';
import { sumHeadersOf, sumIn } from './checksum.ts';
import { ChecksumMode } from './checksum-mode.ts';
import type { CurrentClient } from './current-client.ts';
import { remedyIn, S3_DIALECT } from './errors.ts';
import type { S3Mount } from './kind.ts';
import { PackedObjects } from './packed-objects.ts';
import { WriteSums } from './write-sums.ts';

/** @throws invalid_argument for a bucket */
export function requestFor(path: string, headers: Headers, query = ''): StoreRequest {
  const { bucket, key } = namesOf(path);
  return { origin: `s3://${bucket}`, target: `/${encodeKey(key)}${query}`, headers };
}

export interface ObjectQuestion {
  readonly headers?: Headers;
  readonly query?: string | undefined;
  /** True: the store is to send the checksum that it has for the whole object. */
  readonly wantsChecksum?: boolean;
}

export class S3Protocol implements StoreProtocol {
  readonly dialect = S3_DIALECT;
  readonly origins: readonly [string];
  readonly refusesRedirects = true;
  readonly hasLateErrors = true;
  readonly sumHeaders: NonNullable<StoreProtocol['sumHeaders']>;
  readonly credentialSource: CredentialSource;
  readonly current: CurrentClient;
  readonly writeSums = new WriteSums();
  readonly #checksums: S3Mount['responseChecksums'];
  readonly #checksumMode = new ChecksumMode();
  readonly #packed = new PackedObjects();
  /** The ranges whose last request has accepted gzip. */
  readonly #acceptingGzip = new WeakSet<RangeRequest>();

  constructor(mount: S3Mount, current: CurrentClient) {
    this.origins = [`s3://${current.bucket}`];
    this.current = current;
    this.credentialSource = current.source;
    this.#checksums = mount.responseChecksums;
    this.sumHeaders = sumHeadersOf(this.#checksums === 'thorough');
  }

  signer(): Signer | Promise<Signer> {
    return this.current.signer();
  }

  observe(head: ResponseHead): void {
    this.current.observe(head);
  }

  refusalOf(head: ResponseHead, body: string): Refusal {
    this.observe(head);
    const code = /<Code>([A-Za-z0-9.]{1,128})<\/Code>/.exec(body)?.[1];
    const requestId = head.headers['x-amz-request-id'];
    return {
      code: code ?? (head.status === 404 ? 'NotFound' : 'Unknown'),
      requestId,
      remedy: remedyIn(body),
    };
  }

  async reconsider(failure: Failure, refused: RefusedRequest | undefined): Promise<Failure> {
    if (failure.error.details['recoded'] === true) return { ...failure, again: 'moved' };
    if (refused && this.writeSums.cures(refused)) return { ...failure, again: 'moved' };
    // Another write of the key has come between. At the end of an upload in parts, that drops the parts.
    const isConflict = failure.error.details['s3Code'] === 'ConditionalRequestConflict';
    if (isConflict && refused?.request.method !== 'POST') return { ...failure, again: 'corrected' };
    const verdict = await this.current.reconsider(failure, refused);
    const isCured =
      refused && verdict.again === 'never' && this.#checksumMode.cures(refused, verdict);
    return isCured === true ? { ...failure, again: 'moved' } : verdict;
  }

  /** For the bytes of an object, or for their description. */
  toObject(path: string, { headers, query, wantsChecksum }: ObjectQuestion): StoreRequest {
    const checksum = wantsChecksum === true && this.#checksumMode.headersFor(path);
    const all = Object.assign({}, this.#packed.headersFor(path), headers, checksum);
    return requestFor(path, all, query);
  }

  /** Sees the response to a HEAD of {@link toObject}. @throws ufs_bad_response, which asks for another attempt */
  judgeDescription(path: string, { headers, request }: StoreDocument, asked: ObjectQuestion): void {
    const hasAcceptedGzip = request.headers?.['accept-encoding'] !== undefined;
    this.#packed.checkStored(headers, { path, hasAcceptedGzip });
    if (asked.wantsChecksum === true) this.#checksumMode.taken(path);
  }

  readonly latest = {
    request: (path: string): StoreRequest | undefined =>
      this.#packed.headersFor(path)
        ? undefined
        : this.toObject(path, { wantsChecksum: this.#checksums !== 'ignore' }),
    versionIn: (headers: Headers): string => versionFrom(headers['etag'], mtimeMsIn(headers)),
  };

  request(range: RangeRequest, from: number): StoreRequest {
    const request = this.toObject(range.path, {
      headers: Object.assign(conditionHeader(range.version), rangeHeader(range, from)),
      query: range.versionId && queryOf({ versionId: range.versionId }),
      wantsChecksum: isWhole(range, from) && this.#checksums !== 'ignore',
    });
    if (request.headers?.['accept-encoding'] === undefined) this.#acceptingGzip.delete(range);
    else this.#acceptingGzip.add(range);
    return request;
  }

  /** A range gives no checksums: some stores send that of the range in place of that of the object. */
  judge(head: ResponseHead, range: RangeRequest, from: number): RangeFacts {
    const { headers } = head;
    this.observe(head);
    const { path, version } = range;
    const hasAcceptedGzip = this.#acceptingGzip.has(range);
    this.#packed.checkStored(headers, { path, version, hasAcceptedGzip });
    checkVersion(headers, range);
    checkExtent(head, range, from);
    const all = attributesIn(headers);
    const isAll = isWhole(range, from);
    if (isAll) this.#checksumMode.taken(path);
    const attributes = isAll ? all : all.filter(([name]) => !name.startsWith('x-amz-checksum-'));
    return {
      sum: isAll ? sumIn(headers, this.#checksums === 'thorough') : undefined,
      attributes: fitInRecord(attributes) ? attributes : undefined,
    };
  }
}

/** @throws ufs_changed; ufs_bad_response without an ETag, or if a proxy has made it weak */
function checkVersion(headers: Headers, range: RangeRequest): void {
  const { path } = range;
  const version = storeVersionOf(range.version);
  const { etag, 'last-modified': time } = headers;
  const ofTime = (): string => (time ? versionFrom(undefined, mtimeMsIn(headers)) : '');
  const found = isTimeVersion(version) ? ofTime() : bareEtag(etag ?? '');
  if (found === version) {
    if (hasTimeOf(range, mtimeMsIn(headers))) return;
    throw new RingloadError('ufs_changed', `${path} was written again under the ETag ${etag}`);
  }
  if (found === '' || found === `W/"${version}"`) {
    throw badResponse(`use the answer for ${path}`, 'it has no strong ETag');
  }
  const message = `${path} has the ETag ${etag ?? 'none'} now, not that of version ${version}`;
  throw new RingloadError('ufs_changed', message);
}
