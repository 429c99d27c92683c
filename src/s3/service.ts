/**
 * The S3 endpoint as a function from a request to an answer. It authenticates the client first, then
 * answers the request. It has no sockets: a thread of `src/serve/io` receives requests and sends answers.
 *
 * Every error is an S3 XML document with a request id. Clients are never redirected, because common S3
 * clients follow redirects wrongly.
 */
import { linkResolver, LinkRights } from '../access/link-rights.ts';
import { ANYONE, mayUse, NOBODY, type Principal, textFor } from '../access/principal.ts';
import type { Clock, Timer } from '../base/clock.ts';
import { announcedWaitMs, toRingloadError } from '../base/errors.ts';
import { HeaderMap, type Field } from '../base/http/header-map.ts';
import { WorkLimit } from '../base/work-limit.ts';
import type { Logger } from '../base/logger.ts';
import { principalOf, type Authenticator, type Call } from './authenticator.ts';
import { browseMount, type NamesOfCaches } from '../ufs/browse.ts';
import type { UnderStores } from '../ufs/under-store.ts';
import { bucketFor, bucketsOf, pathOf, type Bucket } from './buckets.ts';
import {
  commonHeaders,
  type LongAnswer,
  type S3Answer,
  type S3Request,
  xmlAnswer,
} from './message.ts';
import { answerObject, type ObjectSource } from './objects.ts';
import { type Browse, listObjects } from './listing.ts';
import { bucketOfHost, parseTarget, queryValue } from './target.ts';
import { S3Error, toS3Error } from './s3-error.ts';
import type { Writes } from './writes/object-writes.ts';
import { bucketsXml, errorXml, locationXml, XML_HEAD } from './xml.ts';
import {
  refuseSubResources,
  versionIdOf,
  partNumberOf,
  bucketLimitOf,
  overridesOf,
} from './parameters.ts';

export interface S3ServiceOptions {
  readonly objects: ObjectSource;
  readonly stores: UnderStores;
  /** Default: listings fail while their store is away. */
  readonly names?: NamesOfCaches;
  readonly writes: Writes;
  readonly authenticator: Authenticator;
  /** The region that clients are told for every bucket. */
  readonly region: string;
  /** Host names below this one begin with the name of a bucket. Default: the path always has it. */
  readonly domain?: string;
  readonly newRequestId: () => string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Listings that are worked on at once; others wait. Each page costs about 1 MB of memory. */
const LISTING_MAX_COUNT = 16;
/** Of a listing that was made from the caches, because the store is away. */
const FROM_CACHE: Field = ['x-ringload-listing', 'cached'];
/** A long answer is begun after this time. Until then an error still gets its own status. */
const SILENCE_MAX_MS = 3_000;
const OWNER = { id: 'ringload', displayName: 'ringload' };

export class S3Service {
  readonly #options: S3ServiceOptions;
  readonly #listings: WorkLimit;

  constructor(options: S3ServiceOptions) {
    this.#options = options;
    this.#listings = new WorkLimit(options.clock, { runningMaxCount: LISTING_MAX_COUNT });
  }

  get #buckets(): ReadonlyMap<string, Bucket> {
    return bucketsOf(this.#options.stores);
  }

  /** Never rejects: every error becomes an answer. */
  async answer(request: S3Request): Promise<S3Answer> {
    const requestId = this.#options.newRequestId();
    let principal = NOBODY;
    try {
      const headers = new HeaderMap(request.headers);
      const named = bucketOfHost(headers.get('host'), this.#options.domain ?? '');
      const target = parseTarget(request.target, named);
      const { method, body, via, resumed } = request;
      const caller = this.#options.authenticator.authenticate({ method, target, headers });
      principal = principalOf(caller);
      const routed = await this.#route({ method, target, headers, caller, body, via, resumed });
      const refuse = (thrown: unknown): S3Answer =>
        this.#refuse(thrown, request, requestId, principal);
      const answer = 'pending' in routed ? await this.#inTime(routed, refuse) : routed;
      return { ...answer, headers: [...commonHeaders(requestId), ...answer.headers] };
    } catch (thrown) {
      return this.#refuse(thrown, request, requestId, principal);
    }
  }

  /** The answer to send if the body of an answer fails before any byte was sent. */
  errorAnswer(thrown: unknown, request: Pick<S3Request, 'method' | 'target'>): S3Answer {
    // The caller is not known here. Only a full cache names paths besides that of the object.
    const principal = toRingloadError(thrown).code === 'cache_full' ? NOBODY : ANYONE;
    return this.#refuse(thrown, request, this.#options.newRequestId(), principal);
  }

  /**
   * The whole answer if it is ready soon. Otherwise, as in S3, the status 200 and the XML declaration;
   * the document follows, and it is an error document if the request fails.
   */
  async #inTime(long: LongAnswer, refuse: (thrown: unknown) => S3Answer): Promise<S3Answer> {
    let timer: Timer | undefined;
    const late = new Promise<undefined>((resolve) => {
      timer = this.#options.clock.setTimer(SILENCE_MAX_MS, () => {
        resolve(undefined);
      });
    });
    const whole = await Promise.race([long.pending, late]).finally(() => timer?.cancel());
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

  async #route(call: Call): Promise<S3Answer | LongAnswer> {
    const { method, target } = call;
    const isWrite = method === 'PUT' || method === 'POST' || method === 'DELETE';
    if (method !== 'GET' && method !== 'HEAD' && !isWrite) throw notAllowed();
    if (target.bucket === '') return this.#listBuckets(call);
    const bucket = this.#buckets.get(target.bucket);
    if (!bucket) {
      const fields: Field[] = [['BucketName', target.bucket]];
      throw new S3Error('NoSuchBucket', undefined, { fields });
    }
    if (isWrite) return this.#options.writes.answer(call, bucket);
    if (target.key !== '') return this.#object(call, bucket);
    const seen = bucketFor(principalOf(call.caller), bucket);
    if (seen.mounts.length === 0) throw new S3Error('AccessDenied');
    return this.#bucket(call, seen);
  }

  #listBuckets({ method, target, caller }: Call): S3Answer {
    if (method !== 'GET') throw notAllowed();
    refuseSubResources(target);
    const prefix = queryValue(target, 'prefix');
    const token = queryValue(target, 'continuation-token') ?? '';
    const maxCount = bucketLimitOf(target);
    const seen = [...this.#buckets.values()].filter(
      (bucket) => bucketFor(principalOf(caller), bucket).mounts.length > 0,
    );
    const names = seen
      .map(({ name }) => name)
      .filter((name) => name > token && name.startsWith(prefix ?? ''));
    const buckets = names.slice(0, maxCount).map((name) => ({ name, createdMs: 0 }));
    const next = names.length > buckets.length ? buckets.at(-1)?.name : undefined;
    return xmlAnswer(200, bucketsXml({ owner: OWNER, buckets, prefix, next }));
  }

  #linksOf({ caller }: Call): LinkRights {
    const { stores, clock } = this.#options;
    return new LinkRights(principalOf(caller), linkResolver(stores, clock));
  }

  async #bucket(call: Call, bucket: Bucket): Promise<S3Answer> {
    const { method, target } = call;
    const { region } = this.#options;
    if (method === 'HEAD') {
      await this.#requireBucket(call, bucket);
      return { status: 200, headers: [['x-amz-bucket-region', region]] };
    }
    if (queryValue(target, 'location') !== undefined) return xmlAnswer(200, locationXml(region));
    refuseSubResources(target);
    const { xml, isCached } = await this.#list(call, bucket);
    const answer = xmlAnswer(200, xml);
    return isCached ? { ...answer, headers: [...answer.headers, FROM_CACHE] } : answer;
  }

  async #list(
    call: Call,
    bucket: Bucket,
  ): Promise<{ readonly xml: string; readonly isCached: boolean }> {
    const { stores, names } = this.#options;
    const limit = await this.#linksOf(call).limit(bucket.mounts.map(({ path }) => path));
    let isCached = false;
    const browse: Browse = async ({ path: mount }, request) => {
      const page = await browseMount(
        { store: stores.storeOf(mount), mount, names },
        { ...request, ...limit },
      );
      isCached ||= page.isCached === true;
      return page;
    };
    const xml = await this.#listings.run(() => listObjects(browse, bucket, call.target));
    return { xml, isCached };
  }

  /**
   * Fails only if the under store says that the bucket does not exist. Other errors are ignored,
   * because cached objects can be read without the under store.
   */
  async #requireBucket(call: Call, bucket: Bucket): Promise<void> {
    const query: Field[] = [['max-keys', '1']];
    const target = { rawPath: '/', bucket: bucket.name, key: '', query };
    await this.#list({ ...call, target }, bucket).catch((thrown: unknown) => {
      if (toS3Error(thrown).code === 'NoSuchBucket') throw thrown;
    });
  }

  async #object(call: Call, bucket: Bucket): Promise<S3Answer | LongAnswer> {
    const { method, target, headers, caller, via, resumed } = call;
    const isUpload = method === 'GET' && queryValue(target, 'uploadId') !== undefined;
    if (isUpload) return this.#options.writes.answer(call, bucket);
    refuseSubResources(target);
    const path = pathOf(bucket, target.key);
    if (!mayUse(principalOf(caller), path)) throw new S3Error('AccessDenied');
    const { objects } = this.#options;
    const links = this.#linksOf(call);
    const find: ObjectSource['find'] = () => links.found(path, () => objects.find(path));
    return answerObject(links.concern(path) ? { ...objects, find } : objects, {
      method: method === 'HEAD' ? 'HEAD' : 'GET',
      path,
      headers,
      overrides: overridesOf(target, caller),
      partNumber: partNumberOf(target),
      versionId: versionIdOf(target),
      via,
      resumed,
    });
  }

  #refuse(
    thrown: unknown,
    request: Pick<S3Request, 'method' | 'target'>,
    requestId: string,
    principal: Principal,
  ): S3Answer {
    const error = toS3Error(thrown);
    this.#log(error, thrown, requestId);
    error.message = textFor(principal, error.message);
    return errorAnswer(error, request, requestId);
  }

  #log(error: S3Error, thrown: unknown, requestId: string): void {
    const { logger } = this.#options;
    const { code, message, stack } = toRingloadError(thrown);
    // A crowd of refused clients would fill the log.
    if (code === 'overloaded') return;
    // S3 has no code for some faults of a store, such as a damaged file.
    if (error.code === 'InternalError' && !code.startsWith('ufs_')) {
      logger.error('request failed: internal error', { requestId, error: message, stack });
    } else if (error.status >= 500) {
      logger.warn('request failed', { requestId, code: error.code, error: error.message });
    }
  }
}

function notAllowed(): S3Error {
  return new S3Error('MethodNotAllowed', undefined, { headers: [['allow', 'GET, HEAD']] });
}

/** The error as an XML document with details of the cause. HEAD gets only the headers. */
export function errorAnswer(
  error: S3Error,
  request: Pick<S3Request, 'method' | 'target'>,
  requestId: string,
): S3Answer {
  const resource = request.target.split('?', 1)[0] ?? '/';
  const fields: Field[] = [...error.fields, ['Resource', resource], ['RequestId', requestId]];
  const answer = xmlAnswer(error.status, errorXml(error.code, error.message, fields));
  const headers = [...commonHeaders(requestId), ...error.headers, ...answer.headers];
  if (error.status === 503) {
    const waitMs = announcedWaitMs(toRingloadError(error.cause)) ?? 1000;
    headers.push(['retry-after', String(Math.ceil(waitMs / 1000))]);
  }
  return request.method === 'HEAD' ? { status: error.status, headers } : { ...answer, headers };
}
