/**
 * GetObject and HeadObject as a door of the engine in a serving thread. Requests are authenticated and
 * headers are built by the same code as in `service.ts`, which gets all other requests.
 */
import { parseRange } from '../base/http/byte-range.ts';
import { HeaderMap, type Field } from '../base/http/header-map.ts';
import type { DescribedFile } from '../cache/file-catalog.ts';
import type { FileRequest } from '../files/door.ts';
import type { RequestHead } from '../serve/read-plan.ts';
import { principalOf, type Authenticator } from './authenticator.ts';
import { pathOf, type Bucket } from './buckets.ts';
import { commonHeaders, newRequestId } from './message.ts';
import { headOfKnown, usualFieldsOf } from './objects.ts';
import { bucketOfHost, parseTarget } from './target.ts';
import { refuseSubResources, versionIdOf, partNumberOf, overridesOf } from './parameters.ts';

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

  /** Undefined: it is no plain read of an object. @throws S3Error */
  match({ method, target: rawTarget, headers: rawHeaders }: RequestHead): FileRequest | undefined {
    const { buckets, domain, authenticator } = this.#options;
    const headers = HeaderMap.ofFlat(rawHeaders);
    if (domain && bucketOfHost(headers.get('host'), domain) !== undefined) return undefined;
    const target = parseTarget(rawTarget);
    const bucket = buckets().get(target.bucket);
    if (!bucket || target.key === '') return undefined;
    const caller = authenticator.authenticate({ method, target, headers });
    refuseSubResources(target);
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
        const {
          status,
          headers: own,
          range,
        } = headOfKnown(record, call, () => this.#usualFieldsOf(record));
        return { status, headers: [...commonHeaders(newRequestId()), ...own], range };
      },
    };
  }

  #usualFieldsOf(record: DescribedFile): readonly Field[] {
    if (this.#recent?.record !== record) this.#recent = { record, fields: usualFieldsOf(record) };
    return this.#recent.fields;
  }
}
