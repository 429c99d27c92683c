/**
 * Writes the objects of S3 clients as block blobs.
 *
 * Azure has no uploads: it keeps uncommitted blocks for the name of a blob, for a week or until the next
 * commit of that name. So an upload is a small blob in the mount, which holds the attributes until the
 * commit, and a part is a block. The id of a block has the upload, the part's number, its time and a
 * random number. The part's ETag is the end of that id. So any peer can list and commit the parts.
 *
 * An abort does not remove the blocks. If two uploads of one key run at once, the later completion gets
 * `InvalidPart`. After another program's unfinished upload, Azure can refuse the blocks of that name with
 * `InvalidBlobOrBlock`, until a blob of that name is written.
 */
import { createHash, randomBytes } from 'node:crypto';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { CompleteRequest, CopiedRange, CopyRequest } from '../store-writer.ts';
import type { PartCopyRequest, PartPage, PartRequest, PutRequest } from '../store-writer.ts';
import type { StoreWriter, UploadTarget, UploadWriter } from '../store-writer.ts';
import type { WriteResponse, WriteField } from '../store-writer.ts';
import { KeptProperties } from '../kept-properties.ts';
import { MalformedDocument } from '../kit/failures.ts';
import type { HttpStore, StoreDocument, Upload } from '../kit/http-store.ts';
import { isText, jsonOf, listOf, membersOf } from '../kit/json.ts';
import { mtimeMsIn, queryOf, type Headers } from '../kit/protocol.ts';
import {
  checkJoinedSize,
  contentOf,
  keepsAttributes,
  refusedWrite,
} from '../kit/writing/writes.ts';
import { withContent, writtenAs, type Content } from '../kit/writing/writes.ts';
import { childOf, childrenOf, countIn, textIn, xmlOf } from '../kit/xml.ts';
import { isDirectory, renameDirectory } from './directories.ts';
import { etagOf, metadataName, nameOf, STORAGE_CLASSES } from './protocol.ts';
import { SCOPE, TIER, UNFINISHED, versionOf, type BlobProtocol } from './protocol.ts';

const BLOCK_BLOB = { 'x-ms-blob-type': 'BlockBlob' };
const PROPERTY = /^(?:cache-control|content-(?:disposition|encoding|language|type))$/;
/** Azure refuses a block without bytes, so such a part is only this ETag. */
const EMPTY_PART = '"0-1"';

type Block = PartPage['parts'][number] & { readonly id: string };

/** Whether the account has a hierarchical namespace. */
type AsksKind = (signal: AbortSignal) => Promise<boolean>;

export class BlobWriter implements StoreWriter, UploadWriter {
  readonly uploads: UploadWriter = this;
  readonly #store: HttpStore;
  readonly #protocol: BlobProtocol;
  readonly #isHierarchical: AsksKind;
  #partMs = 0;

  constructor(store: HttpStore, protocol: BlobProtocol, isHierarchical: AsksKind) {
    this.#isHierarchical = isHierarchical;
    this.#store = store;
    this.#protocol = protocol;
  }

  async put(request: PutRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { path, fields } = request;
    const isMarker = path.endsWith('/') && request.sizeBytes === 0;
    // An identity may have the right to write, and not to list.
    const isEntry = isMarker && (await this.#isHierarchical(signal).catch(() => false));
    const kind = { ...BLOCK_BLOB, ...(isEntry && { 'x-ms-meta-hdi_isfolder': 'true' }) };
    const sent = this.#put(writable(path), { ...kind, ...headersOf(fields) }, request);
    return written(path, await this.#store.upload(`write ${path}`, sent, signal));
  }

  async copy({ path, source, fields }: CopyRequest, signal: AbortSignal): Promise<WriteResponse> {
    const isKept = keepsAttributes(fields);
    const kept = isKept ? (await this.#store.stat(source.path, signal)).attributes : undefined;
    const copy = async (tags: readonly WriteField[]): Promise<WriteResponse> => {
      const own = { ...BLOCK_BLOB, ...headersOf([...(kept ?? []), ...tags, ...fields]) };
      const headers = { 'x-ms-copy-source-blob-properties': 'false', ...own };
      return written(path, await this.#copy(source, writable(path), headers, '', signal));
    };
    // Azure copies no tags by itself.
    if (new Map(fields).get('x-amz-tagging-directive') !== 'COPY') return copy([]);
    return new KeptProperties(this.#store, source.path, signal, 'tags').forBytes(copy);
  }

  async delete(path: string, signal: AbortSignal, version?: string): Promise<WriteResponse> {
    try {
      await this.#delete(writable(path), signal, version && etagOf(version));
    } catch (thrown) {
      const { s3Code } = toRingloadError(thrown).details;
      if (s3Code !== 'InvalidUri' || !path.endsWith('/')) throw thrown;
      // A hierarchical namespace knows a directory by a name that a file could have too.
      const name = path.slice(0, -1);
      const head = this.#protocol.to(name, 'HEAD');
      const found = await this.#store.document(`stat ${name}`, head, signal).catch(unlessMissing);
      const { headers = {} } = found ?? {};
      if (isDirectory(headers)) await this.#delete(name, signal, headers['etag']);
    }
    return { fields: [] };
  }

  async renameDirectory(source: string, target: string, signal: AbortSignal): Promise<boolean> {
    if (!(await this.#isHierarchical(signal))) return false;
    // After an earlier attempt the source is gone, and the target has to stay even if it is empty.
    const head = this.#protocol.to(source, 'HEAD');
    await this.#store.document(`stat ${source}`, head, signal);
    await this.delete(`${target}/`, signal);
    return renameDirectory(this.#store, this.#protocol, [source, writable(target)], signal);
  }

  async create(path: string, fields: readonly WriteField[], signal: AbortSignal): Promise<string> {
    const uploadId = randomBytes(8).toString('hex');
    const content = contentOf(JSON.stringify({ path: writable(path), fields }));
    const note = this.#put(this.#noteOf({ path, uploadId }), BLOCK_BLOB, content);
    await this.#store.upload(`begin an upload of ${path}`, note, signal);
    return uploadId;
  }

  async putPart(request: PartRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { path, partNumber, sizeBytes, fields } = request;
    const { query, scope, response } = await this.#newBlock(request, signal);
    if (sizeBytes === 0) return { fields: [['etag', EMPTY_PART]] };
    const sent = this.#put(path, { ...scope, ...headersOf(fields) }, request, query);
    await this.#store.upload(`write part ${partNumber} of ${path}`, sent, signal);
    return response;
  }

  async copyPart(request: PartCopyRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { path, source } = request;
    const { query, scope, response } = await this.#newBlock(request, signal);
    const { offset = 0, length } = source.range ?? {};
    const range = length && { 'x-ms-source-range': `bytes=${offset}-${offset + length - 1}` };
    await this.#copy(source, path, { ...scope, ...range }, query, signal);
    return response;
  }

  async complete(request: CompleteRequest, signal: AbortSignal): Promise<WriteResponse> {
    const { path, uploadId, fields } = request;
    const attributes = await this.#attributesOf(request, signal);
    const blocks = await this.#blocks(request, signal);
    const sizes = new Map(blocks.map(({ id, sizeBytes }) => [id, sizeBytes]));
    let xml = '<?xml version="1.0" encoding="utf-8"?><BlockList>';
    let sizeBytes = 0;
    for (const { partNumber, etag } of request.parts) {
      const tag = etag.replaceAll('"', '');
      if (`"${tag}"` === EMPTY_PART) continue;
      const id = blockId(uploadId, partNumber, tag.replace(/-1$/, ''));
      if (!sizes.has(id)) {
        const cause = 'it has another ETag, or another write of the key has dropped it';
        throw refusedWrite('InvalidPart', `part ${partNumber} of ${path} is missing: ${cause}`);
      }
      xml += `<Latest>${id}</Latest>`;
      sizeBytes += sizes.get(id) ?? 0;
    }
    await checkJoinedSize(request, () => sizeBytes);
    const list = contentOf(`${xml}</BlockList>`);
    const commit = this.#put(path, headersOf([...attributes, ...fields]), list, '?comp=blocklist');
    const response = await this.#store.upload(`complete the upload of ${path}`, commit, signal);
    // The blob is written, whatever becomes of the note.
    await this.#delete(this.#noteOf(request), signal).catch(() => undefined);
    return written(path, response);
  }

  async abort(target: UploadTarget, signal: AbortSignal): Promise<void> {
    await this.#attributesOf(target, signal);
    await this.#delete(this.#noteOf(target), signal);
  }

  async parts(
    request: UploadTarget & { readonly after: number; readonly limit: number },
    signal: AbortSignal,
  ): Promise<PartPage> {
    await this.#attributesOf(request, signal);
    const blocks = await this.#blocks(request, signal);
    blocks.sort((a, b) => a.partNumber - b.partNumber || a.mtimeMs - b.mtimeMs);
    const rest = blocks.filter(
      ({ partNumber }, at) =>
        partNumber > request.after && partNumber !== blocks[at + 1]?.partNumber,
    );
    const parts = rest.slice(0, request.limit).map(({ id: _id, ...part }) => part);
    const next = parts.at(-1)?.partNumber;
    return { parts, ...(rest.length > parts.length && next !== undefined && { next }) };
  }

  #noteOf({ path, uploadId }: UploadTarget): string {
    const hash = createHash('sha256').update(`${uploadId}\0${path}`).digest('hex');
    return `${this.#store.mount.path}${UNFINISHED}upload-${hash}`;
  }

  /** @throws NoSuchUpload */
  async #attributesOf(target: UploadTarget, signal: AbortSignal): Promise<readonly WriteField[]> {
    const request = this.#protocol.to(this.#noteOf(target), 'GET');
    const action = `find the upload of ${target.path}`;
    const note = await this.#store.document(action, request, signal, fieldsIn).catch(unlessMissing);
    if (note) return note;
    throw refusedWrite('NoSuchUpload', `${target.path} has no such upload`);
  }

  async #newBlock(
    part: UploadTarget & { readonly partNumber: number },
    signal: AbortSignal,
  ): Promise<{
    readonly query: string;
    readonly scope: Headers;
    readonly response: WriteResponse;
  }> {
    // A block needs the encryption scope of its blob.
    const attributes = await this.#attributesOf(part, signal);
    const scope = headersOf(attributes.filter(([name]) => name === SCOPE));
    this.#partMs = Math.max(this.#partMs + 1, Math.floor(this.#store.clock.wallMs()));
    const tag = this.#partMs.toString(16).padStart(12, '0') + randomBytes(4).toString('hex');
    const query = queryOf({ comp: 'block', blockid: blockId(part.uploadId, part.partNumber, tag) });
    return { query, scope, response: { fields: [['etag', `"${tag}-1"`]] } };
  }

  /** The uncommitted blocks of the upload. */
  async #blocks({ path, uploadId }: UploadTarget, signal: AbortSignal): Promise<Block[]> {
    const request = this.#protocol.to(path, 'GET', {}, '?comp=blocklist&blocklisttype=uncommitted');
    const action = `list parts of ${path}`;
    const read = (list: StoreDocument): Block[] => blocksIn(list, uploadId);
    return (await this.#store.document(action, request, signal, read).catch(unlessMissing)) ?? [];
  }

  /** Where Azure cannot read the source, as behind a firewall, the status 501 makes the peer copy. */
  async #copy(
    { path, version }: CopiedRange,
    target: string,
    headers: Headers,
    query: string,
    signal: AbortSignal,
  ): Promise<StoreDocument> {
    const from = this.#protocol.to(path, 'GET');
    const source = await this.#protocol.identity.sourceHeaders(from, nameOf(path));
    const all = { 'x-ms-source-if-match': etagOf(version), ...source, ...headers };
    const request = { ...this.#put(target, all, contentOf(''), query), isRepeatable: false };
    try {
      return await this.#store.upload(`copy ${path}`, request, signal);
    } catch (thrown) {
      const { code, message, details } = thrown as RingloadError;
      // Azurite responds with 500 to a source that has an account SAS.
      if (details['s3Code'] !== 'CannotVerifyCopySource' && details['status'] !== 500) throw thrown;
      throw new RingloadError(code, message, { details: { status: 501 } });
    }
  }

  async #delete(path: string, signal: AbortSignal, etag?: string): Promise<void> {
    const request = this.#protocol.to(path, 'DELETE', etag ? { 'if-match': etag } : {});
    await this.#store
      .upload(`delete ${path}`, { ...request, isRepeatable: true }, signal)
      .catch(unlessMissing);
  }

  #put(path: string, headers: Headers, content: Content, query?: string): Upload {
    return withContent(this.#protocol.to(path, 'PUT', headers, query), content);
  }
}

/** Azure's headers for the fields that it supports. */
function headersOf(fields: readonly WriteField[]): Headers {
  const headers: Record<string, string> = {};
  for (const [name, value] of fields) {
    if (PROPERTY.test(name)) headers[`x-ms-blob-${name}`] = value;
    else if (['content-md5', 'if-none-match', SCOPE, TIER].includes(name)) headers[name] = value;
    else if (name === 'if-match') headers[name] = etagOf(value);
    else if (name === 'x-amz-tagging') headers['x-ms-tags'] = value;
    else if (name.startsWith('x-amz-meta-')) {
      headers[`x-ms-meta-${metadataName(name.slice('x-amz-meta-'.length))}`] = value;
    } else if (name === 'x-amz-storage-class') {
      const [tier] = [...STORAGE_CLASSES].find(([, known]) => known === value) ?? [];
      if (tier !== undefined) headers[TIER] = tier;
    }
  }
  return headers;
}

/** All ids have one length, as Azure demands of the blocks of a blob. */
function blockId(uploadId: string, partNumber: number, tag: string): string {
  const id = `${uploadId}.${String(partNumber).padStart(10, '0')}.${tag}`;
  return Buffer.from(id).toString('base64');
}

/** The blocks of this upload in a list. Other clients may have blocks of the same blob. */
function blocksIn(list: StoreDocument, uploadId: string): Block[] {
  return childrenOf(childOf(xmlOf(list), 'UncommittedBlocks'), 'Block').flatMap((block) => {
    const id = textIn(block, 'Name') ?? '';
    const name = Buffer.from(id, 'base64').toString();
    const [, upload, number, tag] = /^([^.]*)\.(\d{10})\.([0-9a-f]{20})$/.exec(name) ?? [];
    if (upload !== uploadId || tag === undefined) return [];
    const sizeBytes = countIn(block, 'Size');
    const mtimeMs = Number.parseInt(tag.slice(0, 12), 16);
    return { id, partNumber: Number(number), etag: `"${tag}-1"`, sizeBytes, mtimeMs };
  });
}

/** The attributes in the note of an upload. */
function fieldsIn(note: StoreDocument): readonly WriteField[] {
  const { fields } = membersOf(jsonOf(note));
  const isField = (field: unknown): field is WriteField =>
    listOf(isText)(field) && field.length === 2;
  if (listOf(isField)(fields)) return fields;
  throw new MalformedDocument('it has no list of fields');
}

function written(path: string, { headers }: StoreDocument): WriteResponse {
  return writtenAs({ version: versionOf(headers['etag'], path), mtimeMs: mtimeMsIn(headers) });
}

function writable(path: string): string {
  if (!path.includes(UNFINISHED)) return path;
  throw refusedWrite('InvalidArgument', `${path}: names like this one belong to uploads in parts`);
}

/** A directory that has files is no object either. */
function unlessMissing(thrown: unknown): undefined {
  const { s3Code } = thrown instanceof RingloadError ? thrown.details : {};
  if (s3Code === 'BlobNotFound' || s3Code === 'DirectoryIsNotEmpty') return undefined;
  throw thrown;
}
