/**
 * The requests of the S3 endpoint that the main thread responds to: writes, and those about buckets. It
 * authenticates the client first. It has no sockets: a serving thread receives requests and sends
 * responses, and serves objects by itself (`object-door.ts`).
 *
 * Every error is an S3 XML document with a request id. Clients are never redirected, because common S3
 * clients follow redirects wrongly.
 */
import type { StopSignal } from '../../base/stop-signal.ts';
import { linkResolver } from '../../read/rights/link-rights.ts';
import { NOBODY } from '../../read/rights/principal.ts';
import { within, type Clock } from '../../base/clock.ts';
import { CLUSTER_HEADER } from '../../base/http/cluster-header.ts';
import { HeaderMap, type Field } from '../../base/http/header-map.ts';
import type { Logger } from '../../base/logger.ts';
import type { NameSource } from '../../read/engine/door.ts';
import { PermittedNames } from '../../read/engine/permitted-files.ts';
import type { UnderStores } from '../../stores/under-store.ts';
import type { Authenticator, Call } from './authenticator.ts';
import { bucketFor, bucketsOf, type Bucket } from '../../contract/buckets.ts';
import { refuseUnknownConditions } from './conditions.ts';
import { listObjects, OWNER } from './listing.ts';
import { commonHeaders, refusalResponse, xmlResponse } from './message.ts';
import type { LongResponse, S3Response, S3Request } from './message.ts';
import { refuseSubResources, bucketLimitOf } from './parameters.ts';
import { noSuchBucket, S3Error, toS3Error } from './s3-error.ts';
import { getTagging } from './tagging.ts';
import { bucketOfHost, parseTarget, queryValue, type Target } from './target.ts';
import { respondToWrite } from './writes/write-door.ts';
import type { Writes } from '../../write/objects/writes.ts';
import { bucketsXml, locationXml, XML_HEAD } from '../../contract/s3-xml.ts';
import { arrivedAt } from '../../write/objects/arrived-writes.ts';

export interface S3ServiceOptions {
  readonly files: NameSource;
  readonly stores: UnderStores;
  readonly writes: Writes;
  readonly authenticator: Authenticator;
  /** The region that clients are told for every bucket. */
  readonly region: string;
  /** Host names below this one begin with the name of a bucket. Default: the path always has it. */
  readonly domain?: string;
  readonly clusterId?: string | undefined;
  readonly newRequestId: () => string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A long response is begun after this time. Until then an error still gets its own status. */
const SILENCE_MAX_MS = 3_000;

export class S3Service {
  readonly #options: S3ServiceOptions;

  constructor(options: S3ServiceOptions) {
    this.#options = options;
  }

  get #buckets(): ReadonlyMap<string, Bucket> {
    return bucketsOf(this.#options.stores);
  }

  /** Never rejects: every error becomes a response. */
  async respond(request: S3Request): Promise<S3Response> {
    const response = await this.#respond(request);
    const { clusterId = '' } = this.#options;
    const isNamed =
      request.method === 'HEAD' &&
      new HeaderMap(request.headers).find(CLUSTER_HEADER) === clusterId;
    return isNamed
      ? { ...response, headers: [...response.headers, [CLUSTER_HEADER, clusterId]] }
      : response;
  }

  async #respond(request: S3Request): Promise<S3Response> {
    const requestId = this.#options.newRequestId();
    let principal = NOBODY;
    const refuse = (thrown: unknown): S3Response =>
      refusalResponse(thrown, request, { requestId, principal, logger: this.#options.logger });
    try {
      const headers = new HeaderMap(request.headers);
      const named = bucketOfHost(headers.get('host'), this.#options.domain ?? '');
      const target = parseTarget(request.target, named);
      const { method, body } = request;
      refuseForm(method, target, headers);
      const caller = this.#options.authenticator.authenticate({ method, target, headers }, request);
      principal = caller.principal;
      const routed = await this.#route({ method, target, headers, caller, body }, request.gone);
      const response = 'pending' in routed ? await this.#inTime(routed, refuse) : routed;
      return { ...response, headers: [...commonHeaders(requestId), ...response.headers] };
    } catch (thrown) {
      return refuse(thrown);
    }
  }

  /**
   * The whole response if it is ready soon. Otherwise, as in S3, the status 200 and the XML declaration;
   * the document follows, and it is an error document if the request fails.
   */
  async #inTime(long: LongResponse, refuse: (thrown: unknown) => S3Response): Promise<S3Response> {
    const whole = await within(this.#options.clock, SILENCE_MAX_MS, long.pending);
    if (whole) return whole;
    return {
      status: 200,
      // Without the last field, nginx would hold the blanks back.
      headers: [
        ...long.earlyHeaders(),
        ['content-type', 'application/xml'],
        ['x-accel-buffering', 'no'],
      ],
      body: Buffer.from(XML_HEAD),
      rest: long.pending
        .catch(refuse)
        .then(({ body }) => (body as Uint8Array).subarray(XML_HEAD.length)),
    };
  }

  async #route(call: Call, gone: StopSignal): Promise<S3Response | LongResponse> {
    const { method, target } = call;
    const isWrite = method === 'PUT' || method === 'POST' || method === 'DELETE';
    if (method !== 'GET' && method !== 'HEAD' && !isWrite) throw notAllowed();
    refuseUnknownConditions(call);
    if (target.bucket === '') return this.#listBuckets(call);
    const bucket = this.#buckets.get(target.bucket);
    if (!bucket) throw noSuchBucket(target.bucket);
    if (method === 'GET' && target.key !== '' && queryValue(target, 'tagging') !== undefined)
      return getTagging(this.#options, call, bucket);
    // The other GET of a key that comes here is for the parts of an upload.
    if (isWrite || target.key !== '') {
      const { stores, writes, clock } = this.#options;
      return respondToWrite(
        { stores, writes: arrivedAt(writes, clock.nowMs(), gone) },
        call,
        bucket,
      );
    }
    const seen = bucketFor(call.caller.principal, bucket);
    if (seen.mounts.length === 0) throw new S3Error('AccessDenied');
    return this.#bucket(call, seen);
  }

  #listBuckets({ method, target, caller }: Call): S3Response {
    if (method !== 'GET') throw notAllowed();
    refuseSubResources(target);
    const prefix = queryValue(target, 'prefix');
    const token = queryValue(target, 'continuation-token') ?? '';
    const maxCount = bucketLimitOf(target);
    const seen = [...this.#buckets.values()].filter(
      (bucket) => bucketFor(caller.principal, bucket).mounts.length > 0,
    );
    const names = seen
      .map(({ name }) => name)
      .filter((name) => name > token && name.startsWith(prefix ?? ''));
    const buckets = names.slice(0, maxCount).map((name) => ({ name, createdMs: 0 }));
    const next = names.length > buckets.length ? buckets.at(-1)?.name : undefined;
    return xmlResponse(200, bucketsXml({ owner: OWNER, buckets, prefix, next }));
  }

  #namesFor({ caller }: Call): PermittedNames {
    const { files, stores, clock } = this.#options;
    return new PermittedNames(files, caller.principal, linkResolver(stores, clock));
  }

  async #bucket(call: Call, bucket: Bucket): Promise<S3Response> {
    const { method, target } = call;
    const { region } = this.#options;
    if (method === 'HEAD') {
      await this.#requireBucket(call, bucket);
      return { status: 200, headers: [['x-amz-bucket-region', region]] };
    }
    if (queryValue(target, 'location') !== undefined) return xmlResponse(200, locationXml(region));
    refuseSubResources(target);
    return listObjects(this.#namesFor(call), bucket, target);
  }

  /**
   * Fails only if the under store says that the bucket does not exist. Other errors are ignored,
   * because cached objects can be read without the under store.
   */
  async #requireBucket(call: Call, bucket: Bucket): Promise<void> {
    const query: Field[] = [['max-keys', '1']];
    const target = { rawPath: '/', bucket: bucket.name, key: '', query };
    await listObjects(this.#namesFor(call), bucket, target).catch((thrown: unknown) => {
      if (toS3Error(thrown).code === 'NoSuchBucket') throw thrown;
    });
  }
}

function notAllowed(): S3Error {
  return new S3Error('MethodNotAllowed', undefined, { headers: [['allow', 'GET, HEAD']] });
}

/** A form has its credentials in its body, so it would be denied as if they were wrong. @throws S3Error */
function refuseForm(method: string, { key }: Target, headers: HeaderMap): void {
  const isForm = /^multipart\/form-data\b/i.test(headers.get('content-type'));
  if (method !== 'POST' || key !== '' || !isForm) return;
  const message = "Uploads from a browser's form are not implemented: use a presigned PUT.";
  throw new S3Error('NotImplemented', message);
}
