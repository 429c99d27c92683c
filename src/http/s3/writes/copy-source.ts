/**
 * The source of CopyObject and UploadPartCopy.
 *
 * The source is the object that the under store has now, not a cached version. Rights and conditions are
 * checked here, once, and the copy is then bound to the version that passed. Within one mount the store
 * copies if it can. Otherwise the bytes are read from one store and written to the other, past the caches.
 * For the own path of a snapshot, the engine stands in for the store: see `../io/thread-snapshots.ts`.
 */
import { linkResolver, LinkRights } from '../../../read/rights/link-rights.ts';
import { mayUse } from '../../../read/rights/principal.ts';
import type { Clock } from '../../../base/clock.ts';
import { toRingloadError } from '../../../base/errors.ts';
import type { ByteRange } from '../../../base/http/byte-range.ts';
import type { Field, HeaderMap } from '../../../base/http/header-map.ts';
import type { Content } from '../../../load/fill/kept-writes.ts';
import { AMBIGUOUS_KEY, unlessUnable } from '../../../stores/copy-object.ts';
import type {
  CopiedRange,
  PutRequest,
  StoreWriter,
  WriteResponse,
} from '../../../stores/store-writer.ts';
import type { UfsObject, UnderStore, UnderStores } from '../../../stores/under-store.ts';
import { principalOf, type Call } from '../authenticator.ts';
import { bucketsOf, pathOf } from '../../contract/buckets.ts';
import { checkVersionId, verdictOf } from '../objects.ts';
import { versionIdOf } from '../parameters.ts';
import { parseTarget, type Target } from '../target.ts';
import { S3Error, toS3Error } from '../s3-error.ts';
import { refuseUnsupported } from './write-fields.ts';

export const COPY_SOURCE = 'x-amz-copy-source';
/** The largest object or part that S3 accepts in one request. */
export const OBJECT_MAX_BYTES = 5 * 1024 ** 3;
/** If a client disconnects, its body fails; a request with a whole body is completed. */
export const NEVER_ABORTS = new AbortController().signal;

/** The two ways to write one copy. */
interface CopyWays {
  /** The writer of the target. */
  readonly writer: StoreWriter;
  /** Returns undefined if the store has no such operation. */
  inStore(source: CopiedRange): Promise<WriteResponse> | undefined;
  fromBody(body: Pick<PutRequest, 'body' | 'sizeBytes'>): Promise<WriteResponse>;
}

export class CopySource {
  readonly object: UfsObject;
  readonly #store: UnderStore;
  readonly #key: string;
  /** Undefined: the whole object. */
  readonly #range: ByteRange | undefined;

  private constructor(store: UnderStore, key: string, object: UfsObject, range?: ByteRange) {
    this.object = object;
    this.#store = store;
    this.#key = key;
    this.#range = range;
  }

  /** @throws S3Error unless the caller may read the source and it meets the conditions */
  static async find(
    { headers, caller, body }: Call,
    { stores, clock }: { readonly stores: UnderStores; readonly clock: Clock },
  ): Promise<CopySource> {
    refuseUnsupported(headers);
    if (body) throw new S3Error('InvalidRequest', 'A request to copy must not have a body.');
    const name = parseSource(headers.get(COPY_SOURCE));
    const bucket = bucketsOf(stores).get(name.bucket);
    if (!bucket)
      throw new S3Error('NoSuchBucket', undefined, { fields: [['BucketName', name.bucket]] });
    const path = pathOf(bucket, name.key);
    const principal = principalOf(caller);
    if (!mayUse(principal, path)) throw new S3Error('AccessDenied');
    const object = await new LinkRights(principal, linkResolver(stores, clock))
      .found(path, async () => stores.storeOf(path).stat(path, NEVER_ABORTS))
      .catch((thrown: unknown) => {
        throw toS3Error(thrown);
      });
    const versionId = versionIdOf(name);
    if (versionId !== undefined) checkVersionId(versionId, object.attributes);
    if (verdictOf(object, headers, `${COPY_SOURCE}-`) !== 'go-on')
      throw new S3Error('PreconditionFailed');
    const range = rangeOf(headers, object);
    if ((range?.length ?? object.sizeBytes) > OBJECT_MAX_BYTES) {
      throw new S3Error(
        'InvalidRequest',
        `One request copies at most ${OBJECT_MAX_BYTES} bytes: copy the object in parts.`,
      );
    }
    return new CopySource(stores.storeOf(path), name.key, object, range);
  }

  get content(): Content {
    const { path, version } = this.object;
    return { kind: 'copy', path, version, range: this.#range };
  }

  /** The headers of the response that describe the source. */
  get fields(): Field[] {
    const id = this.object.attributes?.find(([name]) => name === 'x-amz-version-id')?.[1];
    return id === undefined ? [] : [[`${COPY_SOURCE}-version-id`, id]];
  }

  /** @throws as the writer; ServiceUnavailable if the source was replaced, so that the client retries */
  async copy(ways: CopyWays): Promise<WriteResponse> {
    const { path, version } = this.object;
    try {
      return (await this.#inStore(ways)) ?? (await ways.fromBody(this.#body()));
    } catch (thrown) {
      if (toRingloadError(thrown).code !== 'ufs_changed') throw thrown;
      // The same error stands for a condition on the target.
      if ((await this.#store.stat(path, NEVER_ABORTS)).version === version) throw thrown;
      throw new S3Error('ServiceUnavailable', 'The source was replaced while it was copied.');
    }
  }

  /** Undefined if the store cannot make this copy. */
  async #inStore(ways: CopyWays): Promise<WriteResponse | undefined> {
    if (this.#store.writer !== ways.writer || AMBIGUOUS_KEY.test(this.#key)) return undefined;
    const { path, version } = this.object;
    return ways.inStore({ path, version, range: this.#range })?.catch(unlessUnable);
  }

  #body(): Pick<PutRequest, 'body' | 'sizeBytes'> {
    const { path, version, sizeBytes } = this.object;
    const { offset, length } = this.#range ?? { offset: 0, length: sizeBytes };
    if (length === 0) return { sizeBytes: 0, body: new Uint8Array() };
    const body = this.#store.readRange({ path, version, sizeBytes, offset, length }, NEVER_ABORTS);
    return { sizeBytes: length, body };
  }
}

/** The header is encoded like the target of a request, and its first slash is optional. @throws S3Error */
function parseSource(text: string): Target {
  const rule = `${COPY_SOURCE} must be bucket/key, percent-encoded, and may end in ?versionId=ID`;
  const invalid = new S3Error('InvalidArgument', rule, {
    fields: [
      ['ArgumentName', COPY_SOURCE],
      ['ArgumentValue', text],
    ],
  });
  try {
    const source = parseTarget(text.startsWith('/') ? text : `/${text}`);
    const isObject = source.bucket !== '' && source.key !== '';
    if (isObject && source.query.every(([name]) => name === 'versionId')) return source;
  } catch (thrown) {
    if (toS3Error(thrown).code !== 'InvalidURI') throw thrown;
  }
  throw invalid;
}

/** Unlike the range of a GET, it needs both ends, and both inside the object. @throws S3Error */
function rangeOf(headers: HeaderMap, { sizeBytes }: UfsObject): ByteRange | undefined {
  const text = headers.find(`${COPY_SOURCE}-range`);
  if (text === undefined) return undefined;
  const [, first = NaN, last = NaN] = /^bytes=(\d+)-(\d+)$/.exec(text)?.map(Number) ?? [];
  if (first <= last && last < sizeBytes) return { offset: first, length: last - first + 1 };
  throw new S3Error(
    'InvalidArgument',
    `${COPY_SOURCE}-range must be bytes=first-last within the ${sizeBytes} bytes of the source, not ${text.slice(0, 80)}`,
  );
}
