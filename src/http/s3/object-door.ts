/** GetObject, HeadObject and ListObjects, with their errors. `service.ts` gets all other requests. */
import { namesVersion, parseRange, type RangeSpec } from '../../base/http/byte-range.ts';
import { HeaderMap } from '../../base/http/header-map.ts';
import { afterRenames } from '../../base/http/renaming.ts';
import { chosenPath } from '../../base/model/snapshots/chosen-snapshots.ts';
import type { Logger } from '../../base/logger.ts';
import type { DescribedFile } from '../../cache/file-catalog.ts';
import type {
  FileRequest,
  FileResponse,
  FoundResponder,
  StoreFacts,
} from '../../read/engine/door.ts';
import type { MarkedFile } from '../../read/engine/records/store-lookups.ts';
import type { ListingRequest } from '../../read/engine/permitted-files.ts';
import type { RequestHead } from '../../read/read-plan.ts';
import { mayUse, NOBODY, type Principal } from '../../read/rights/principal.ts';
import { bucketFor, pathOf, type Bucket } from '../../contract/buckets.ts';
import type { Authenticator } from './authenticator.ts';
import { refuseUnknownConditions } from './conditions.ts';
import { listObjects } from './listing.ts';
import { commonHeaders, newRequestId, refusalResponse } from './message.ts';
import { headOfFound, headOfKnown, type ObjectCall } from './objects.ts';
import { refuseSubResources, versionIdOf, partNumberOf, overridesOf } from './parameters.ts';
import { noSuchBucket, S3Error } from './s3-error.ts';
import { bucketOfHost, parseTarget, queryValue, type Target } from './target.ts';
import type { WaitMeter } from '../../base/waits/wait-meter.ts';
import { RingloadError } from '../../base/errors.ts';

export interface ObjectDoorOptions {
  /** The present ones. */
  readonly buckets: () => ReadonlyMap<string, Bucket>;
  readonly authenticator: Authenticator;
  /** Host names below this one begin with the name of a bucket. Default: the path always has it. */
  readonly domain?: string | undefined;
  readonly logger: Logger;
  readonly waits?: WaitMeter;
}

/** Who has asked what, for an error response. */
interface Asker {
  readonly head: RequestHead;
  readonly principal: Principal;
  readonly logger: Logger;
}

export class ObjectDoor {
  readonly #options: ObjectDoorOptions;

  constructor(options: ObjectDoorOptions) {
    this.#options = options;
  }

  /** For GET and HEAD. A response is a refusal. Undefined: it asks for no object and no listing. */
  match(head: RequestHead): FileRequest | ListingRequest | FileResponse | undefined {
    const { buckets, domain = '', authenticator, logger } = this.#options;
    const { method } = head;
    let principal = NOBODY;
    try {
      const headers = HeaderMap.ofFlat(head.headers);
      const target = parseTarget(head.target, bucketOfHost(headers.get('host'), domain));
      if (!isRead(method, target)) return undefined;
      const caller = authenticator.authenticate({ method, target, headers }, head);
      principal = caller.principal;
      const bucket = buckets().get(target.bucket);
      if (!bucket) throw noSuchBucket(target.bucket);
      refuseUnknownConditions({ method, target, headers });
      const asker = { head, principal, logger };
      if (target.key === '') return listingOf(asker, target, bucket);
      refuseSubResources(target);
      const path = pathOf(bucket, target.key);
      if (!mayUse(principal, path)) throw new S3Error('AccessDenied');
      const overrides = overridesOf(target, caller);
      const partNumber = partNumberOf(target);
      if (partNumber !== undefined && headers.get('range') !== '') {
        throw new S3Error('InvalidRequest', 'Cannot specify both Range header and partNumber');
      }
      const versionId = versionIdOf(target);
      const isHead = method === 'HEAD';
      const range = parseRange(headers.get('range'));
      const call = { isHead, headers, range, overrides, partNumber, versionId };
      return new ObjectRequest(asker, path, call);
    } catch (thrown) {
      if (thrown instanceof S3Error && (thrown.status === 403 || thrown.code === 'NoSuchBucket')) {
        const message = `the S3 port refuses ${head.target.replace(/\?.*/, '')} with ${thrown.code}`;
        this.#options.waits?.fail('', new RingloadError('forbidden', message));
      }
      return refusalOf({ head, principal, logger }, thrown);
    }
  }
}

function isRead(method: string, target: Target): boolean {
  if (target.bucket === '') return false;
  if (target.key === '') return method === 'GET' && queryValue(target, 'location') === undefined;
  return (
    method !== 'GET' ||
    (queryValue(target, 'uploadId') ?? queryValue(target, 'tagging')) === undefined
  );
}

class ObjectRequest implements FileRequest, FoundResponder {
  readonly path: string;
  readonly principal: Principal;
  readonly range: RangeSpec | undefined;
  readonly isHead: boolean;
  readonly needsMainThread: boolean;
  readonly awaitsRenames = true;
  readonly found: FoundResponder = this;
  readonly #asker: Asker;
  readonly #call: ObjectCall;

  constructor(asker: Asker, path: string, call: ObjectCall) {
    this.path = chosenPath(asker.principal.snapshots, path);
    this.principal = asker.principal;
    this.range = call.range;
    this.isHead = call.isHead;
    this.needsMainThread = call.partNumber !== undefined || call.versionId !== undefined;
    this.#asker = asker;
    this.#call = call;
  }

  get isBareRange(): boolean {
    const { range, partNumber, headers } = this.#call;
    return (range ?? partNumber) !== undefined && !namesVersion(headers);
  }

  /** A condition may end the request before that. */
  get needsAttributes(): boolean {
    return !this.#call.headers.hasConditions;
  }

  respond(record: DescribedFile, lines: string): FileResponse {
    return withCommonHeaders(headOfKnown(record, this.#call, lines));
  }

  async respondFound(found: MarkedFile, store: StoreFacts): Promise<FileResponse> {
    return withCommonHeaders(await headOfFound(found, this.#call, store));
  }

  refuse(thrown: unknown): FileResponse {
    return refusalOf(this.#asker, thrown);
  }
}

/** @throws S3Error */
function listingOf(asker: Asker, target: Target, bucket: Bucket): ListingRequest {
  const { principal } = asker;
  const seen = bucketFor(principal, bucket);
  if (seen.mounts.length === 0) throw new S3Error('AccessDenied');
  refuseSubResources(target);
  return {
    principal,
    list: (names) =>
      afterRenames(() => listObjects(names, seen, target)).then(
        ({ status, headers, body }) => withCommonHeaders({ status, headers, bytes: body }),
        (thrown: unknown) => refusalOf(asker, thrown),
      ),
  };
}

function withCommonHeaders({ status, headers, fixed, range, bytes }: FileResponse): FileResponse {
  const all = commonHeaders(newRequestId());
  for (const field of headers) all.push(field);
  return { status, headers: all, fixed, range, bytes };
}

function refusalOf({ head, principal, logger }: Asker, thrown: unknown): FileResponse {
  const who = { requestId: newRequestId(), principal, logger };
  const { status, headers, body } = refusalResponse(thrown, head, who);
  return { status, headers, bytes: body };
}
