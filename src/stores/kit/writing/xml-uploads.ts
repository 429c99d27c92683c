/**
 * Uploads in parts by the protocol of S3, which other stores speak too. The store keeps their state, so
 * each part may pass another peer.
 */
import { CHECKSUM_NAMES } from '../../../base/checksums/s3-checksums.ts';
import type { XmlElement } from '../../../base/text/xml-text.ts';
import type { CompleteRequest, PartPage, PartRequest } from '../../store-writer.ts';
import type { UploadTarget, UploadWriter, WriteResponse, WriteField } from '../../store-writer.ts';
import { badResponse } from '../failures.ts';
import type { HttpStore, Upload } from '../http-store.ts';
import { queryOf, type Headers, type Query, type StoreRequest } from '../protocol.ts';
import { contentOf, passedOn, withContent } from './writes.ts';
import { childrenOf, countIn, escapeXml, textIn, xmlOf } from '../xml.ts';

/** A store joins parts and makes copies before it responds. For a large object that takes minutes. */
export const SLOW = { isRepeatable: false, timeoutMs: 600_000 } as const;

export abstract class XmlUploads<Store extends HttpStore> implements UploadWriter {
  readonly uploads: UploadWriter = this;
  protected readonly store: Store;

  constructor(store: Store) {
    this.store = store;
  }

  /** The request for an object, with those fields of a write that the store supports. */
  protected abstract to(path: string, query: string, fields: readonly WriteField[]): StoreRequest;

  async create(path: string, fields: readonly WriteField[], signal: AbortSignal): Promise<string> {
    const action = `begin an upload of ${path}`;
    const request = withContent(
      { ...this.to(path, '?uploads', fields), method: 'POST' },
      contentOf(''),
    );
    const uploadId = textIn(await this.store.document(action, request, signal, xmlOf), 'UploadId');
    if (uploadId) return uploadId;
    throw badResponse(action, 'the response has no upload id');
  }

  async putPart(part: PartRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { path, partNumber, fields } = part;
    const request = withContent(this.at(part, 'PUT', { partNumber }, fields), part);
    return this.store.upload(`write part ${partNumber} of ${path}`, request, signal, passedOn);
  }

  /** @returns also the headers of the response */
  async complete(
    upload: CompleteRequest,
    signal: AbortSignal,
    beforeChange?: Upload['beforeChange'],
  ): Promise<WriteResponse & { readonly headers?: Headers }> {
    const action = `complete the upload of ${upload.path}`;
    const listed = upload.parts.map(
      ({ partNumber, etag }) =>
        `<Part><PartNumber>${partNumber}</PartNumber><ETag>${escapeXml(etag)}</ETag></Part>`,
    );
    const content = contentOf(
      `<CompleteMultipartUpload xmlns="http://s3.amazonaws.com/doc/2006-03-01/">${listed.join('')}</CompleteMultipartUpload>`,
    );
    const fields = [['content-type', 'application/xml'] as const, ...upload.fields];
    const onHead = (headers: Headers): void => upload.onHead?.(passedOn({ headers }));
    const request = {
      ...withContent(this.at(upload, 'POST', {}, fields), content),
      ...SLOW,
      onHead,
      beforeChange,
    };
    return this.store.upload(action, request, signal, (document) => {
      // The store sends its headers before the upload is complete, so only the body tells the result.
      const result = xmlOf(document);
      const etag = textIn(result, 'ETag');
      const headers = { ...document.headers, ...(etag && { etag }) };
      if ('etag' in headers || textIn(result, 'Key')) return { ...passedOn({ headers }), headers };
      throw badResponse(action, 'the response has no result');
    });
  }

  async abort(upload: UploadTarget, signal: AbortSignal): Promise<void> {
    await this.store.document(
      `abort the upload of ${upload.path}`,
      this.at(upload, 'DELETE'),
      signal,
    );
  }

  async parts(
    upload: UploadTarget & { readonly after: number; readonly limit: number },
    signal: AbortSignal,
  ): Promise<PartPage> {
    const query = { 'part-number-marker': upload.after || undefined, 'max-parts': upload.limit };
    const request = this.at(upload, 'GET', query);
    return this.store.document(`list parts of ${upload.path}`, request, signal, (document) => {
      const page = xmlOf(document);
      const parts = childrenOf(page, 'Part').map(partIn);
      const next = textIn(page, 'IsTruncated') === 'true' ? parts.at(-1)?.partNumber : undefined;
      return { parts, ...(next !== undefined && { next }) };
    });
  }

  protected at(
    { path, uploadId }: UploadTarget,
    method: string,
    query: Query = {},
    fields: readonly WriteField[] = [],
  ): StoreRequest {
    return { ...this.to(path, queryOf({ ...query, uploadId }), fields), method };
  }
}

function partIn(part: XmlElement): PartPage['parts'][number] {
  const sums = CHECKSUM_NAMES.map(
    (name) => [name, textIn(part, `Checksum${name.toUpperCase()}`)] as const,
  );
  return {
    partNumber: countIn(part, 'PartNumber'),
    etag: textIn(part, 'ETag') ?? '',
    sizeBytes: countIn(part, 'Size'),
    mtimeMs: Date.parse(textIn(part, 'LastModified') ?? '') || 0,
    checksums: Object.fromEntries(sums),
  };
}
