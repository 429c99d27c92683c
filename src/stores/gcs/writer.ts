/**
 * Writes into Google Cloud Storage. Whole objects, copies and deletes use the JSON API. Uploads in parts
 * use the XML API: it keeps their state in the bucket, so each part may pass another peer.
 */
import { randomUUID } from 'node:crypto';
import { RingloadError } from '../../base/errors.ts';
import { decodeXmlText } from '../../base/text/xml-text.ts';
import type {
  CompleteRequest,
  CopyRequest,
  PartPage,
  PartRequest,
} from '../../ufs/store-writer.ts';
import type { PutRequest, StoreWriter, UploadTarget } from '../../ufs/store-writer.ts';
import type { UploadWriter, WriteAnswer, WriteField } from '../../ufs/store-writer.ts';
import { badResponse } from '../kit/failures.ts';
import type { HttpStore, StoreDocument } from '../kit/http-store.ts';
import { queryOf, type Headers, type StoreRequest } from '../kit/protocol.ts';
import { checkJoinedSize, keepsAttributes, refusedWrite, writtenAs } from '../kit/writes.ts';
import { generationOf, headersOf, objectOf, resourceOf, versionOf } from './objects.ts';
import type { Resource } from './objects.ts';
import { namesOf, resourceAt, type GcsProtocol, type Query } from './protocol.ts';

interface Store extends HttpStore {
  readonly protocol: GcsProtocol;
  describe(path: string, signal: AbortSignal): Promise<Resource>;
}

export class GcsWriter implements StoreWriter, UploadWriter {
  readonly uploads: UploadWriter = this;
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  /** The body of the request has two parts: the attributes, and the bytes. */
  async put(request: PutRequest, signal: AbortSignal): Promise<WriteAnswer> {
    const { path, sizeBytes, body, fields } = request;
    const { bucket, key: name } = namesOf(path);
    const condition = conditionOf(path, fields);
    const boundary = randomUUID();
    const type = new Map(fields).get('content-type') ?? 'application/octet-stream';
    const begin = Buffer.from(
      `--${boundary}\r\nContent-Type: application/json; charset=UTF-8\r\n\r\n` +
        `${JSON.stringify({ name, ...resourceOf(fields) })}\r\n` +
        `--${boundary}\r\nContent-Type: ${type}\r\n\r\n`,
    );
    const end = Buffer.from(`\r\n--${boundary}--`);
    async function* parts(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      yield begin;
      yield* pieces;
      yield end;
    }
    const query = { uploadType: 'multipart', ...condition };
    const upload = {
      ...this.#store.protocol.json(`/b/${bucket}/o`, query, '/upload'),
      method: 'POST',
      headers: {
        'content-type': `multipart/related; boundary=${boundary}`,
        'content-length': String(begin.length + sizeBytes + end.length),
      },
      body: body instanceof Uint8Array ? Buffer.concat([begin, body, end]) : parts(body),
      isRepeatable: Object.keys(condition).length === 0,
    };
    return this.#store.upload(`write ${path}`, upload, signal, ({ text }) =>
      writtenAs(objectOf(path, JSON.parse(text) as Resource)),
    );
  }

  /** A large copy between locations or storage classes takes several requests. */
  async copy({ path, source, fields }: CopyRequest, signal: AbortSignal): Promise<WriteAnswer> {
    const store = this.#store;
    const kept = keepsAttributes(fields) ? await store.describe(source.path, signal) : {};
    const ifSourceGenerationMatch = generationOf(source.version);
    if (ifSourceGenerationMatch === undefined) throw unmet(source.path);
    const query = { ifSourceGenerationMatch, ...conditionOf(path, fields) };
    const body = Buffer.from(JSON.stringify(resourceOf(fields, kept)));
    const address = `${resourceAt(source.path)}/rewriteTo${resourceAt(path)}`;
    const action = `copy ${source.path} to ${path}`;
    for (let rewriteToken: string | undefined; ;) {
      const headers = { 'content-type': 'application/json' };
      const request = store.protocol.json(address, { ...query, rewriteToken });
      const step = await store.upload(
        action,
        { ...request, method: 'POST', headers, body },
        signal,
        ({ text }) => JSON.parse(text) as { resource?: Resource; rewriteToken?: string },
      );
      if (step.resource) return writtenAs(objectOf(path, step.resource));
      rewriteToken = step.rewriteToken;
      if (!rewriteToken) throw badResponse(action, 'the response has no result');
    }
  }

  async delete(path: string, signal: AbortSignal): Promise<WriteAnswer> {
    const request = { ...this.#store.protocol.json(resourceAt(path), {}), method: 'DELETE' };
    try {
      await this.#store.document(`delete ${path}`, request, signal, () => undefined);
    } catch (thrown) {
      const isMissing = thrown instanceof RingloadError && thrown.code === 'ufs_not_found';
      if (!isMissing || thrown.details['bucket'] === true) throw thrown;
    }
    return { fields: [] };
  }

  async create(path: string, fields: readonly WriteField[], signal: AbortSignal): Promise<string> {
    const action = `begin an upload of ${path}`;
    const headers = { ...headersOf(fields), 'content-length': '0' };
    const request = { ...this.#store.protocol.xml(path, '?uploads', headers), method: 'POST' };
    return this.#store.document(action, request, signal, ({ text }) => {
      const uploadId = textIn(text, 'UploadId');
      if (uploadId === '') throw badResponse(action, 'the response has no upload id');
      return uploadId;
    });
  }

  async putPart(part: PartRequest, signal: AbortSignal): Promise<WriteAnswer> {
    const { path, partNumber, sizeBytes, body, fields } = part;
    const headers = { ...headersOf(fields), 'content-length': String(sizeBytes) };
    const request = { ...this.#at(part, 'PUT', { partNumber }, headers), body, isRepeatable: true };
    return this.#store.upload(`write part ${partNumber} of ${path}`, request, signal, (answer) => ({
      fields: [['etag', answer.headers['etag'] ?? '']],
    }));
  }

  async complete(upload: CompleteRequest, signal: AbortSignal): Promise<WriteAnswer> {
    const { path, parts, fields } = upload;
    const action = `complete the upload of ${path}`;
    if (Object.keys(conditionOf(path, fields)).length > 0) {
      const message = `cannot ${action}: Google Cloud Storage has no conditions for uploads in parts`;
      throw refusedWrite('NotImplemented', message, 501);
    }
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
    const listed = parts.map(
      ({ partNumber, etag }) =>
        `<Part><PartNumber>${partNumber}</PartNumber><ETag>${etag.replace(/[<>&]/g, '')}</ETag></Part>`,
    );
    const request = {
      ...this.#at(upload, 'POST', {}, { 'content-type': 'application/xml' }),
      body: Buffer.from(`<CompleteMultipartUpload>${listed.join('')}</CompleteMultipartUpload>`),
    };
    const generation = await this.#store.upload(action, request, signal, ({ text, headers }) => {
      if (textIn(text, 'ETag') === '') throw badResponse(action, 'the response has no result');
      return headers['x-goog-generation'];
    });
    return writtenAs(
      generation ? { version: versionOf(generation) } : await this.#store.stat(path, signal),
    );
  }

  async abort(upload: UploadTarget, signal: AbortSignal): Promise<void> {
    const action = `abort the upload of ${upload.path}`;
    await this.#store.document(action, this.#at(upload, 'DELETE'), signal, () => undefined);
  }

  async parts(
    upload: UploadTarget & { readonly after: number; readonly limit: number },
    signal: AbortSignal,
  ): Promise<PartPage> {
    const query = { 'part-number-marker': upload.after || undefined, 'max-parts': upload.limit };
    const request = this.#at(upload, 'GET', query);
    return this.#store.document(`list parts of ${upload.path}`, request, signal, partsIn);
  }

  #at(upload: UploadTarget, method: string, query: Query = {}, headers?: Headers): StoreRequest {
    const { path, uploadId } = upload;
    return { ...this.#store.protocol.xml(path, queryOf({ ...query, uploadId }), headers), method };
  }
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

function partsIn({ text }: StoreDocument): PartPage {
  const parts = (text.match(/<Part>.*?<\/Part>/gs) ?? []).map((part) => ({
    partNumber: Number(textIn(part, 'PartNumber')),
    etag: textIn(part, 'ETag'),
    sizeBytes: Number(textIn(part, 'Size')),
    mtimeMs: Date.parse(textIn(part, 'LastModified')) || 0,
  }));
  const next = textIn(text, 'IsTruncated') === 'true' ? parts.at(-1)?.partNumber : undefined;
  return { parts, ...(next !== undefined && { next }) };
}

/** Of the first element with this name. Empty if there is none. */
function textIn(xml: string, name: string): string {
  return decodeXmlText(new RegExp(`<${name}>([^<]*)</`).exec(xml)?.[1] ?? '') ?? '';
}
