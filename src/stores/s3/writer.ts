/** Writes into S3: whole objects, copies and deletes. It passes on the fields of a write. */
import type {
  CompleteRequest,
  CopiedRange,
  CopyRequest,
  PartCopyRequest,
} from '../store-writer.ts';
import type { PutRequest, StoreWriter, WriteResponse, WriteField } from '../store-writer.ts';
import { conditionHeader } from '../kit/etags.ts';
import { badResponse, unlessMissing } from '../kit/failures.ts';
import type { HttpStore, Upload } from '../kit/http-store.ts';
import { namesOf } from '../kit/key-store.ts';
import { encodeKey, type StoreRequest } from '../kit/protocol.ts';
import type { WriteConditions } from '../kit/writing/conditions.ts';
import { contentOf, passedOn, withContent, writtenAs } from '../kit/writing/writes.ts';
import { SLOW, XmlUploads } from '../kit/writing/xml-uploads.ts';
import { textIn, xmlOf } from '../kit/xml.ts';
import { withEncryption } from './encryption.ts';
import { requestFor } from './protocol.ts';
import { TrailerTrials } from './trailer-trials.ts';
import type { Versioning } from './versioning.ts';
import { toRingloadError } from '../../base/errors.ts';
import { isUnable } from '../write-outcome.ts';

export class S3Writer extends XmlUploads<HttpStore> implements StoreWriter {
  readonly #conditions: WriteConditions;
  readonly #versioning: Versioning;
  readonly #trailers: TrailerTrials;

  constructor(
    store: HttpStore,
    conditions: WriteConditions,
    versioning: Versioning,
    isAws: () => Promise<boolean>,
  ) {
    super(store);
    this.#conditions = conditions;
    this.#versioning = versioning;
    const { clock, closing } = store;
    this.#trailers = new TrailerTrials({ uploads: this, isAws, clock, closing });
  }

  conditionDoubt(): Promise<string | undefined> {
    return this.#conditions.doubt();
  }

  inTurn<T>(path: string, work: () => Promise<T>): Promise<T> {
    return this.#conditions.inTurn(path, work);
  }

  async put(put: PutRequest, signal: AbortSignal): Promise<WriteResponse> {
    if (put.isExclusive === true)
      await this.#conditions.requireObeyed((name) => this.#probe(put, name, signal));
    const lateChecksum = await this.#trailers.takenOf(put);
    const response = await this.#put({ ...put, lateChecksum }, signal);
    return this.#versioning.withRealId(put.path, response);
  }

  /** Whether the store takes the first exclusive write of a name beside that one, and refuses the second. */
  async #probe(like: PutRequest, name: string, signal: AbortSignal): Promise<boolean> {
    const path = like.path.slice(0, like.path.lastIndexOf('/') + 1) + name;
    const fields = [['if-none-match', '*'] as const];
    const put = { path, fields, sizeBytes: 0, body: new Uint8Array(), isExclusive: true };
    const isTaken = (): Promise<boolean> =>
      this.#put(put, signal).then(Boolean, (thrown: unknown) => {
        if (isUnable(thrown) || toRingloadError(thrown).code === 'ufs_changed') return false;
        throw thrown;
      });
    try {
      return (await isTaken()) && !(await isTaken());
    } finally {
      await this.delete(path, signal).catch(() => undefined);
    }
  }

  #put(put: PutRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { path, sizeBytes, lateChecksum } = put;
    return this.store.keptBodies.during(put.body, sizeBytes, (body) =>
      this.#conditions.send({ ...put, kind: 'writes', body }, signal, (given, beforeChange) => {
        const fields = [['content-type', 'application/octet-stream'] as const, ...given];
        const request = { ...this.#toNew(path, fields), method: 'PUT' };
        const upload = { ...withContent(request, { body, sizeBytes, lateChecksum }), beforeChange };
        const isRepeatable = upload.isRepeatable === true && !beforeChange;
        return this.store.upload(`write ${path}`, { ...upload, isRepeatable }, signal, passedOn);
      }),
    );
  }

  async copy(copy: CopyRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { path, source } = copy;
    const write = {
      ...copy,
      kind: 'copies',
      fields: [...copy.fields, ...fieldsFor(source)],
    } as const;
    return this.#conditions.send(write, signal, (fields, beforeChange) => {
      const request = { ...this.#toNew(path, fields), method: 'PUT', beforeChange };
      return this.#copy(`copy ${source.path} to ${path}`, request, signal);
    });
  }

  override create(
    path: string,
    fields: readonly WriteField[],
    signal: AbortSignal,
  ): Promise<string> {
    return super.create(path, withEncryption(this.store.mount, fields), signal);
  }

  async copyPart(part: PartCopyRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { path, partNumber, source } = part;
    const write = { path, source, kind: 'copies of parts', fields: fieldsFor(source) } as const;
    return this.#conditions.send(write, signal, (fields, beforeChange) => {
      const request = { ...this.at(part, 'PUT', { partNumber }, fields), beforeChange };
      return this.#copy(`copy ${source.path} to part ${partNumber} of ${path}`, request, signal);
    });
  }

  /** Google responds with 404 for a missing key. */
  async delete(path: string, signal: AbortSignal, version?: string): Promise<WriteResponse> {
    const condition = version === undefined ? [] : [['if-match', `"${version}"`] as const];
    const write = { path, kind: 'deletes', fields: condition } as const;
    const deleting = this.#conditions.send(write, signal, (fields, beforeChange) => {
      const request = { ...this.to(path, '', fields), method: 'DELETE', isRepeatable: true };
      return this.store.upload(`delete ${path}`, { ...request, beforeChange }, signal, passedOn);
    });
    return (await deleting.catch(unlessMissing)) ?? { fields: [] };
  }

  /** Some versions of Ceph name no ETag here. The object is written, also if it cannot be asked for one. */
  override async complete(upload: CompleteRequest, signal: AbortSignal): Promise<WriteResponse> {
    const write = { ...upload, kind: 'uploads in parts' } as const;
    const sent = await this.#conditions.send(write, signal, (fields, beforeChange) =>
      super.complete({ ...upload, fields }, signal, beforeChange),
    );
    const response = await this.#versioning.withRealId(upload.path, sent);
    if (response.fields.some(([name]) => name === 'etag')) return response;
    const object = await this.store.stat(upload.path, signal).catch(() => undefined);
    return object ? { fields: [...response.fields, ...writtenAs(object).fields] } : response;
  }

  protected to(path: string, query: string, fields: readonly WriteField[]): StoreRequest {
    return requestFor(path, Object.fromEntries(fields), query);
  }

  #toNew(path: string, fields: readonly WriteField[]): StoreRequest {
    return this.to(path, '', withEncryption(this.store.mount, fields));
  }

  #copy(action: string, request: Upload, signal: AbortSignal): Promise<WriteResponse> {
    const copy = { ...withContent(request, contentOf('')), ...SLOW };
    return this.store.upload(action, copy, signal, (document) => {
      const result = xmlOf(document);
      const given = textIn(result, 'ETag');
      if (given === undefined) throw badResponse(action, 'the response has no result');
      // SeaweedFS leaves out the quotes here.
      const etag = given.endsWith('"') ? given : `"${given}"`;
      const mtimeMs = Date.parse(textIn(result, 'LastModified') ?? '');
      return {
        ...passedOn({ headers: { ...document.headers, etag } }),
        ...(mtimeMs >= 0 && { mtimeMs }),
      };
    });
  }
}

/** They name the source of a copy, and pin its version. */
function fieldsFor({ path, version, range }: CopiedRange): WriteField[] {
  const { bucket, key } = namesOf(path);
  const conditions = {
    ...conditionHeader(version),
    ...(range && { range: `bytes=${range.offset}-${range.offset + range.length - 1}` }),
  };
  return [
    ['x-amz-copy-source', `${bucket}/${encodeKey(key)}`],
    ...Object.entries(conditions).map(([name, value]): WriteField => [
      `x-amz-copy-source-${name}`,
      value,
    ]),
  ];
}
