/** Writes into S3: whole objects, copies and deletes. It passes on the fields of a write, `If-Match` in the form that the store takes. */
import type {
  CompleteRequest,
  CopiedRange,
  CopyRequest,
  PartCopyRequest,
} from '../store-writer.ts';
import type { PutRequest, StoreWriter, WriteResponse, WriteField } from '../store-writer.ts';
import { conditionHeader } from '../kit/etags.ts';
import { badResponse } from '../kit/failures.ts';
import type { HttpStore } from '../kit/http-store.ts';
import { namesOf } from '../kit/key-store.ts';
import { encodeKey, type StoreRequest } from '../kit/protocol.ts';
import { contentOf, passedOn, withContent, writtenAs } from '../kit/writing/writes.ts';
import { SLOW, XmlUploads } from '../kit/writing/xml-uploads.ts';
import { textIn, xmlOf } from '../kit/xml.ts';
import { requestFor } from './protocol.ts';
import { WriteConditions } from './write-conditions.ts';

export class S3Writer extends XmlUploads<HttpStore> implements StoreWriter {
  readonly #conditions = new WriteConditions(this.store);

  async put(put: PutRequest, signal: AbortSignal): Promise<WriteResponse> {
    return this.#conditions.send(put, signal, (given) => {
      const fields = [['content-type', 'application/octet-stream'] as const, ...given];
      const request = withContent({ ...this.to(put.path, '', fields), method: 'PUT' }, put);
      return this.store.upload(`write ${put.path}`, request, signal, passedOn);
    });
  }

  async copy(copy: CopyRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { path, source } = copy;
    return this.#conditions.send(copy, signal, (fields) => {
      const request = { ...this.to(path, '', [...fields, ...fieldsFor(source)]), method: 'PUT' };
      return this.#copy(`copy ${source.path} to ${path}`, request, signal);
    });
  }

  async copyPart(part: PartCopyRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { path, partNumber, source } = part;
    const request = this.at(part, 'PUT', { partNumber }, fieldsFor(source));
    return this.#copy(`copy ${source.path} to part ${partNumber} of ${path}`, request, signal);
  }

  async delete(path: string, signal: AbortSignal, version?: string): Promise<WriteResponse> {
    const condition = version === undefined ? [] : Object.entries(conditionHeader(version));
    const request = { ...this.to(path, '', condition), method: 'DELETE' };
    return this.store.document(`delete ${path}`, request, signal, passedOn);
  }

  /** Some versions of Ceph name no ETag here. The object is written, also if it cannot be asked for one. */
  override async complete(upload: CompleteRequest, signal: AbortSignal): Promise<WriteResponse> {
    const response = await this.#conditions.send(upload, signal, (fields) =>
      super.complete({ ...upload, fields }, signal),
    );
    if (response.fields.some(([name]) => name === 'etag')) return response;
    const object = await this.store.stat(upload.path, signal).catch(() => undefined);
    return object ? { fields: [...response.fields, ...writtenAs(object).fields] } : response;
  }

  protected to(path: string, query: string, fields: readonly WriteField[]): StoreRequest {
    return requestFor(path, Object.fromEntries(fields), query);
  }

  #copy(action: string, request: StoreRequest, signal: AbortSignal): Promise<WriteResponse> {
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
