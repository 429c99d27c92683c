/**
 * GetObject, HeadObject and ListObjects as a door of the engine in a serving thread. Requests are
 * authenticated and responses are built by the same code as in `service.ts`, which gets all other requests.
 */
import { parseRange } from '../../base/http/byte-range.ts';
import { HeaderMap, type Field } from '../../base/http/header-map.ts';
import type { DescribedFile } from '../../cache/file-catalog.ts';
import type { FileRequest } from '../../read/engine/door.ts';
import type { ListingRequest } from '../../read/engine/permitted-files.ts';
import type { RequestHead } from '../../read/read-plan.ts';
import { principalOf, type Authenticator, type Caller } from './authenticator.ts';
import { bucketFor, pathOf, type Bucket } from '../contract/buckets.ts';
import { listObjects } from './listing.ts';
import { commonHeaders, newRequestId, refusalAnswer } from './message.ts';
import { headOfKnown, usualFieldsOf } from './objects.ts';
import { refuseSubResources, versionIdOf, partNumberOf, overridesOf } from './parameters.ts';
import { bucketOfHost, parseTarget, queryValue, type Target } from './target.ts';

export interface ObjectDoorOptions {
  /** The present ones. */
  readonly buckets: () => ReadonlyMap<string, Bucket>;
  readonly authenticator: Authenticator;
  /** Requests to host names below this one are the main thread's. Default: there are none. */
  readonly domain?: string | undefined;
}

export class ObjectDoor {
  readonly #options: ObjectDoorOptions;
  /** Readers of one large file get the same headers again and again. */
  #recent: { readonly record: DescribedFile; readonly fields: readonly Field[] } | undefined;

  constructor(options: ObjectDoorOptions) {
    this.#options = options;
  }

  /** Undefined: it is no plain read of an object, and no listing. @throws S3Error */
  match(head: RequestHead): FileRequest | ListingRequest | undefined {
    const { buckets, domain, authenticator } = this.#options;
    const { method } = head;
    const headers = HeaderMap.ofFlat(head.headers);
    if (domain && bucketOfHost(headers.get('host'), domain) !== undefined) return undefined;
    const target = parseTarget(head.target);
    const bucket = buckets().get(target.bucket);
    if (!bucket) return undefined;
    const caller = authenticator.authenticate({ method, target, headers });
    refuseSubResources(target);
    if (target.key === '') return listingOf(head, target, caller, bucket);
    if (partNumberOf(target) !== undefined || versionIdOf(target) !== undefined) return undefined;
    const path = pathOf(bucket, target.key);
    const overrides = overridesOf(target, caller);
    const isHead = method === 'HEAD';
    const call = { method: isHead ? 'HEAD' : 'GET', path, headers, overrides } as const;
    return {
      path,
      principal: principalOf(caller),
      range: parseRange(headers.get('range')),
      isHead,
      respond: (record) => {
        const own = headOfKnown(record, call, () => this.#usualFieldsOf(record));
        const { status, range } = own;
        return { status, headers: [...commonHeaders(newRequestId()), ...own.headers], range };
      },
    };
  }

  #usualFieldsOf(record: DescribedFile): readonly Field[] {
    if (this.#recent?.record !== record) this.#recent = { record, fields: usualFieldsOf(record) };
    return this.#recent.fields;
  }
}

function listingOf(
  head: RequestHead,
  target: Target,
  caller: Caller,
  bucket: Bucket,
): ListingRequest | undefined {
  const principal = principalOf(caller);
  const seen = bucketFor(principal, bucket);
  const isListing = head.method === 'GET' && queryValue(target, 'location') === undefined;
  if (!isListing || seen.mounts.length === 0) return undefined;
  return {
    principal,
    list: async (names, logger) => {
      const requestId = newRequestId();
      const { status, headers, body } = await listObjects(names, seen, target).then(
        (answer) => ({ ...answer, headers: [...commonHeaders(requestId), ...answer.headers] }),
        (thrown: unknown) => refusalAnswer(thrown, head, { requestId, principal, logger }),
      );
      return { status, headers, bytes: body };
    },
  };
}
