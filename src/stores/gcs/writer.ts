/**
 * Writes into Google Cloud Storage. Whole objects, copies and deletes use the JSON API. Uploads in parts
 * use the XML API.
 *
 * For UploadPartCopy, the peer downloads the bytes and uploads them again. At the completion of an upload,
 * it verifies the checksum of the whole object only if the client has sent the checksum of each part.
 */
import { randomUUID } from 'node:crypto';
import { RingloadError } from '../../base/errors.ts';
import type { CompleteRequest, CopyRequest, PutRequest } from '../store-writer.ts';
import type { StoreWriter, WriteResponse, WriteField } from '../store-writer.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import { inDoubt } from '../write-outcome.ts';
import { badResponse, unlessMissing } from '../kit/failures.ts';
import type { HttpStore, StoreDocument } from '../kit/http-store.ts';
import { isText, jsonOf, memberOf, membersOf } from '../kit/json.ts';
import { namesOf } from '../kit/key-store.ts';
import type { Query, StoreRequest } from '../kit/protocol.ts';
import { checkJoinedSize, keepsAttributes, writtenAs } from '../kit/writing/writes.ts';
import { WriteConditions } from '../kit/writing/conditions.ts';
import { XmlUploads } from '../kit/writing/xml-uploads.ts';
import { generationOf, headersOf, objectOf, resourceOf, versionOf } from './objects.ts';
import { KMS_KEY, listedResource, type Resource } from './objects.ts';
import { resourceAt, type GcsProtocol } from './protocol.ts';

interface Store extends HttpStore {
  readonly protocol: GcsProtocol;
  describe(path: string, signal: AbortSignal): Promise<Resource>;
}

export class GcsWriter extends XmlUploads<Store> implements StoreWriter {
  /** The XML API has conditions only for reads. */
  readonly #conditions: WriteConditions;

  constructor(store: Store, dependencies: UnderStoreDependencies) {
    super(store);
    this.#conditions = new WriteConditions(store, () => 'ignored', dependencies);
  }

  conditionDoubt(): Promise<string> {
    return Promise.resolve('the store has no conditions for uploads in parts');
  }

  /** The body of the request has two parts: the attributes, and the bytes. */
  async put(request: PutRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { path, sizeBytes, body, fields } = request;
    const { bucket, key: name } = namesOf(path);
    const condition = conditionOf(path, fields);
    const boundary = randomUUID();
    const type = new Map(fields).get('content-type') ?? 'application/octet-stream';
    const begin = Buffer.concat([
      Buffer.from(`--${boundary}\r\nContent-Type: application/json; charset=UTF-8\r\n\r\n`),
      Buffer.from(JSON.stringify({ name, ...resourceOf(fields) })),
      Buffer.from(`\r\n--${boundary}\r\nContent-Type: ${type}\r\n\r\n`, 'latin1'),
    ]);
    const end = Buffer.from(`\r\n--${boundary}--`);
    async function* parts(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      yield begin;
      yield* pieces;
      yield end;
    }
    const query = {
      uploadType: 'multipart',
      kmsKeyName: new Map(fields).get(KMS_KEY),
      ...condition,
    };
    const upload = {
      ...this.store.protocol.json(`/b/${bucket}/o`, query, '/upload'),
      method: 'POST',
      headers: {
        'content-type': `multipart/related; boundary=${boundary}`,
        'content-length': String(begin.length + sizeBytes + end.length),
      },
      body: body instanceof Uint8Array ? Buffer.concat([begin, body, end]) : parts(body),
      isRepeatable: Object.keys(condition).length === 0,
    };
    return this.store.upload(`write ${path}`, upload, signal, (document) =>
      writtenAs(objectOf(path, listedResource(jsonOf(document)))),
    );
  }

  /** A large copy between locations or storage classes takes several requests. */
  async copy({ path, source, fields }: CopyRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { store } = this;
    const kept = keepsAttributes(fields) ? await store.describe(source.path, signal) : undefined;
    const ifSourceGenerationMatch = generationOf(source.version);
    if (ifSourceGenerationMatch === undefined) throw unmet(source.path);
    const destinationKmsKeyName = new Map(fields).get(KMS_KEY);
    const query = { ifSourceGenerationMatch, destinationKmsKeyName, ...conditionOf(path, fields) };
    const body = Buffer.from(JSON.stringify(resourceOf(fields, kept)));
    const address = `${resourceAt(source.path)}/rewriteTo${resourceAt(path)}`;
    const action = `copy ${source.path} to ${path}`;
    for (let rewriteToken: string | undefined; ;) {
      const headers = { 'content-type': 'application/json' };
      const request = store.protocol.json(address, { ...query, rewriteToken });
      const post = { ...request, method: 'POST', headers, body };
      const step = await store.upload(action, post, signal, rewriteIn);
      if (step.resource) return writtenAs(objectOf(path, step.resource));
      rewriteToken = step.rewriteToken;
      if (!rewriteToken) throw badResponse(action, 'the response has no result');
    }
  }

  async delete(path: string, signal: AbortSignal, version?: string): Promise<WriteResponse> {
    const condition = conditionOf(path, version === undefined ? [] : [['if-match', version]]);
    const request = { ...this.store.protocol.json(resourceAt(path), condition), method: 'DELETE' };
    await this.store
      .upload(`delete ${path}`, { ...request, isRepeatable: true }, signal)
      .catch(unlessMissing);
    return { fields: [] };
  }

  override async complete(upload: CompleteRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { path, uploadId, parts, fields } = upload;
    await checkJoinedSize(upload, async () => {
      const joined = new Set(parts.map(({ partNumber }) => partNumber));
      let sizeBytes = 0;
      for (let after: number | undefined = 0; after !== undefined;) {
        const page = await this.parts({ ...upload, after, limit: 1_000 }, signal);
        for (const part of page.parts) if (joined.has(part.partNumber)) sizeBytes += part.sizeBytes;
        after = page.next !== undefined && page.next > after ? page.next : undefined;
      }
      return sizeBytes;
    });
    const write = { path, fields, kind: 'uploads in parts' } as const;
    const { headers } = await this.#conditions.send(write, signal, (_fields, beforeChange) =>
      super.complete({ path, uploadId, parts, fields: [] }, signal, beforeChange),
    );
    const generation = headers?.['x-goog-generation'];
    if (generation) return writtenAs({ version: versionOf(generation) });
    return this.store.stat(path, signal).then(writtenAs, (thrown: unknown) => {
      throw inDoubt(thrown);
    });
  }

  protected to(path: string, query: string, fields: readonly WriteField[]): StoreRequest {
    return this.store.protocol.xml(path, query, headersOf(fields));
  }
}

/** One step of a copy: the copy itself, or the token for the next step. */
function rewriteIn(response: StoreDocument): {
  resource?: Resource;
  rewriteToken?: string | undefined;
} {
  const step = membersOf(jsonOf(response));
  if (step['resource']) return { resource: listedResource(step['resource']) };
  return { rewriteToken: memberOf(step, 'rewriteToken', isText) };
}

/** The generation 0 stands for a missing object. @throws ufs_changed for an ETag that no object has */
function conditionOf(path: string, fields: readonly WriteField[]): Query {
  const given = new Map(fields);
  const tag = given.get('if-match')?.replaceAll('"', '');
  const isForNew = given.has('if-none-match');
  if (tag === undefined) return isForNew ? { ifGenerationMatch: 0 } : {};
  const generation = generationOf(tag);
  if (isForNew || (tag !== '*' && generation === undefined)) throw unmet(path);
  return tag === '*' ? { ifGenerationNotMatch: 0 } : { ifGenerationMatch: generation };
}

function unmet(path: string): RingloadError {
  const details = { status: 412 };
  return new RingloadError('ufs_changed', `${path} does not meet the condition`, { details });
}
