/**
 * A fake of Azure Blob Storage with one container, after Azure's REST reference: opaque markers,
 * `startFrom`, encoded names, bare ETags in listings, Content-MD5, blocks, copies from URLs, shared keys,
 * SAS and tokens. Names are in the order of UTF-16. With a hierarchical namespace `/` sorts lowest, directories are entries, and a prefix
 * must not lead through a file. There a directory is deleted by its name without a slash, and renamed by
 * the Data Lake API, which the fake has at the same endpoint.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { freePort } from '../free-port.ts';
import { ACCOUNT, CONTAINER, KEY, MOUNT, sasSignature, signed } from './azure-account.ts';
import type { StoreServer } from './store-server.ts';

type Fields = Record<string, string>;

interface Blob {
  bytes: Buffer;
  readonly etag: string;
  readonly modified: string;
  /** As a GET sends them. */
  readonly headers: Fields;
  readonly isDirectory: boolean;
}

interface Reply {
  readonly status: number;
  readonly headers?: Fields;
  readonly body?: Buffer | string;
}

export interface AzureOptions {
  readonly isHierarchical?: boolean;
  /** In the listing of one directory of a hierarchical namespace, `a/` stands behind `a-b`. */
  readonly sortsLevelsByBytes?: boolean;
  /** False: as if all blobs were uploaded in blocks. */
  readonly hasMd5?: boolean;
  /** Of all keys: empty, or with a slash at its end. */
  readonly prefix?: string;
}

const BASE = `/${ACCOUNT}/${CONTAINER}`;
const SIGNED = ['content-encoding', 'content-language', 'content-length', 'content-md5'].concat(
  ['content-type', 'date', 'if-modified-since', 'if-match', 'if-none-match'],
  ['if-unmodified-since', 'range'],
);
const DIRECTORY = { 'x-ms-meta-hdi_isfolder': 'true' };
const NOT_IN_XML = /[\x00-\x08\x0b-\x1f\ufffe\uffff]/;
const refuse = (status: number, code: string, headers?: Fields): Reply => ({
  status,
  headers: { 'x-ms-error-code': code, ...headers },
  body: `<?xml version="1.0" encoding="utf-8"?><Error><Code>${code}</Code></Error>`,
});
const md5Of = (bytes: Uint8Array): string => createHash('md5').update(bytes).digest('base64');
const escaped = (text: string): string =>
  text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');

export async function startAzure(options: AzureOptions = {}): Promise<FakeAzure> {
  const fake = new FakeAzure(options, await freePort());
  await fake.start();
  return fake;
}

export class FakeAzure implements StoreServer {
  readonly env = { AZURE_STORAGE_KEY: KEY };
  readonly endpoint: string;
  readonly mount: string;
  readonly root: string;
  sentBytes = 0;
  throttledCount = 0;
  key = KEY;
  isPublic = false;
  /** False: as behind a firewall. */
  readsSources = true;
  /** The tokens that it knows, and whether each has a role. */
  readonly tokens = new Map<string, boolean>();
  /** The most entries in a page. */
  pageMaxCount = 5_000;
  /** Sees each request, and may respond in the fake's place. */
  intercept: ((request: IncomingMessage) => Reply | undefined) | undefined;
  readonly blobs = new Map<string, Blob>();
  /** The names of blobs that have snapshots. */
  readonly snapshotted = new Set<string>();
  /** The encryption scope of the uncommitted blocks of a name. */
  readonly #scopes = new Map<string, string | undefined>();
  readonly #blocks = new Map<string, Map<string, Buffer>>();
  readonly #options: AzureOptions;
  readonly #port: number;
  readonly #server = createServer((request, response) => void this.#serve(request, response));
  #sorted: string[] | undefined;
  #writeCount = 0;
  #throttledUntilMs = 0;

  constructor(options: AzureOptions, port: number) {
    this.#options = options;
    this.#port = port;
    this.#server.keepAliveTimeout = 120_000;
    this.endpoint = `http://127.0.0.1:${port}/${ACCOUNT}`;
    this.mount = `${MOUNT},endpoint=${this.endpoint}`;
    this.root = `${MOUNT}/${options.prefix ?? ''}`.slice(0, -1);
  }

  /** @param headers as a GET is to send them */
  async put(key: string, bytes: Uint8Array, headers: Fields = {}): Promise<void> {
    const body = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    const md5 = this.#options.hasMd5 !== false && { 'content-md5': md5Of(body) };
    this.#store(this.#nameOf(key), body, { ...md5, ...headers });
  }

  async delete(key: string): Promise<void> {
    this.blobs.delete(this.#nameOf(key));
    this.#sorted = undefined;
  }

  damage(key: string): void {
    const blob = this.blobs.get(this.#nameOf(key))!;
    blob.bytes = Buffer.from(blob.bytes);
    blob.bytes[blob.bytes.length >> 1]! ^= 1;
  }

  throttle(seconds: number): void {
    this.#throttledUntilMs = performance.now() + seconds * 1000;
  }

  async start(): Promise<void> {
    await once(this.#server.listen(this.#port, '127.0.0.1'), 'listening');
  }

  async stop(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  #nameOf(key: string): string {
    return (this.#options.prefix ?? '') + key;
  }

  #store(name: string, bytes: Buffer, given: Fields, isDirectory = false): Blob {
    const parent = name.slice(0, Math.max(0, name.lastIndexOf('/')));
    if (this.#options.isHierarchical && parent !== '' && !this.blobs.has(parent)) {
      this.#store(parent, Buffer.alloc(0), DIRECTORY, true);
    }
    const etag = `0x8DC${(++this.#writeCount).toString(16).toUpperCase().padStart(12, '0')}`;
    const headers = { 'content-type': 'application/octet-stream', ...given };
    const blob = { bytes, etag, modified: new Date().toUTCString(), headers, isDirectory };
    if (!this.blobs.has(name)) this.#sorted = undefined;
    this.blobs.set(name, blob);
    this.#blocks.delete(name);
    return blob;
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const received = request.method === 'PUT' ? await buffer(request).catch(() => null) : undefined;
    if (received === null) return;
    const reply = this.intercept?.(request) ?? this.#reply(request, received);
    const { status, headers, body = '' } = reply;
    const length = String(Buffer.byteLength(body));
    response.writeHead(status, { 'content-length': length, 'x-ms-request-id': 'r-1', ...headers });
    response.end(body);
  }

  #reply({ method = '', url = '', headers }: IncomingMessage, body?: Buffer): Reply {
    const waitMs = this.#throttledUntilMs - performance.now();
    if (waitMs > 0) {
      this.throttledCount++;
      return refuse(503, 'ServerBusy', { 'retry-after': String(Math.ceil(waitMs / 1000)) });
    }
    const fields = headers as Fields;
    if (!fields['x-ms-version']) return refuse(400, 'MissingRequiredHeader');
    const { path, name, query } = parts(url);
    const refused = this.#refusal(method, url, fields);
    if (refused) return refused;
    if (path !== BASE && !path.startsWith(`${BASE}/`)) return refuse(404, 'ContainerNotFound');
    if (query.get('comp') === 'list') return this.#list(query);
    if (query.get('restype') === 'account') {
      const isEnabled = String(this.#options.isHierarchical === true);
      return { status: 200, headers: { 'x-ms-is-hns-enabled': isEnabled } };
    }
    if (fields['x-ms-rename-source']) return this.#rename(name, fields);
    if (this.#options.isHierarchical && name.endsWith('/')) {
      if (method === 'DELETE') return refuse(400, 'InvalidUri');
      if (body && fields['x-ms-meta-hdi_isfolder'] === 'true') {
        const { etag } = this.#store(name.slice(0, -1), body, DIRECTORY, true);
        return { status: 201, headers: { etag: `"${etag}"` } };
      }
    }
    if (body) return this.#write(name, query, fields, body);
    const blob = this.blobs.get(name);
    if (query.get('comp') === 'blocklist') {
      const blocks = [...(this.#blocks.get(name) ?? [])];
      if (!blob && blocks.length === 0) return refuse(404, 'BlobNotFound');
      const xml = blocks.map(
        ([id, { length }]) => `<Block><Name>${id}</Name><Size>${length}</Size></Block>`,
      );
      const listed = `<UncommittedBlocks>${xml.sort().join('')}</UncommittedBlocks>`;
      return { status: 200, body: `<BlockList>${listed}</BlockList>` };
    }
    if (!blob) return refuse(404, 'BlobNotFound');
    if (query.get('comp') === 'tags') {
      const tags = [...new URLSearchParams(blob.headers['x-ms-tags'])].map(
        ([key, value]) =>
          `<Tag><Key>${key}</Key><Value>${value.replaceAll('&', '&amp;')}</Value></Tag>`,
      );
      return { status: 200, body: `<Tags><TagSet>${tags.join('')}</TagSet></Tags>` };
    }
    if (method !== 'DELETE') return this.#read(blob, method, fields);
    if (blob.isDirectory && [...this.blobs.keys()].some((each) => each.startsWith(`${name}/`))) {
      return refuse(409, 'DirectoryIsNotEmpty');
    }
    if ((fields['if-match'] ?? `"${blob.etag}"`) !== `"${blob.etag}"`) {
      return refuse(412, 'ConditionNotMet');
    }
    if (this.snapshotted.has(name) && !fields['x-ms-delete-snapshots']) {
      return refuse(409, 'SnapshotsPresent');
    }
    this.blobs.delete(name);
    this.#sorted = undefined;
    return { status: 202 };
  }

  #rename(target: string, asked: Fields): Reply {
    if (!this.#options.isHierarchical) return refuse(400, 'MissingRequiredHeader');
    const url = `/${ACCOUNT}${asked['x-ms-rename-source']}`;
    const refused = asked['authorization'] ? undefined : this.#refusal('DELETE', url, {});
    if (refused) return refused;
    const source = parts(url).name;
    const parent = target.slice(0, Math.max(0, target.lastIndexOf('/')));
    if (!this.blobs.has(source)) return refuse(404, 'SourcePathNotFound');
    if (parent && !this.blobs.has(parent))
      return refuse(404, 'RenameDestinationParentPathNotFound');
    if (this.blobs.has(target)) return refuse(409, 'PathAlreadyExists');
    for (const [name, blob] of [...this.blobs]) {
      if (name !== source && !name.startsWith(`${source}/`)) continue;
      this.blobs.delete(name);
      this.blobs.set(target + name.slice(source.length), blob);
    }
    this.#sorted = undefined;
    return { status: 201 };
  }

  #refusal(method: string, url: string, headers: Fields): Reply | undefined {
    const { path, name, query } = parts(url);
    const { authorization = '' } = headers;
    if (authorization.startsWith('Bearer ')) {
      const hasRole = this.tokens.get(authorization.slice(7));
      if (hasRole === undefined) return refuse(401, 'InvalidAuthenticationInfo');
      return hasRole ? undefined : refuse(403, 'AuthorizationPermissionMismatch');
    }
    if (query.has('sig')) {
      const resource = query.get('sr') === 'b' ? `${CONTAINER}/${name}` : CONTAINER;
      const isValid = query.get('sig') === sasSignature(this.key, query, resource);
      if (!isValid || Date.parse(query.get('se') ?? '') < Date.now()) {
        return refuse(403, 'AuthenticationFailed');
      }
      const needed =
        query.get('comp') === 'list' ? 'l' : ({ PUT: 'w', DELETE: 'd' }[method] ?? 'r');
      const may = query.get('sp')?.includes(needed);
      return may ? undefined : refuse(403, 'AuthorizationPermissionMismatch');
    }
    if (authorization === '') {
      const may = this.isPublic && (method === 'GET' || method === 'HEAD');
      return may ? undefined : refuse(401, 'NoAuthenticationInformation');
    }
    const own = Object.keys(headers).filter((each) => each.startsWith('x-ms-'));
    const lines = [
      method,
      ...SIGNED.map((each) => (headers[each] === '0' ? '' : (headers[each] ?? ''))),
      ...own.sort(byWords).map((each) => `${each}:${headers[each]}`),
      `/${ACCOUNT}${path}`,
      ...[...query].map(([each, value]) => `${each.toLowerCase()}:${value}`).sort(),
    ];
    const isValid = authorization === `SharedKey ${ACCOUNT}:${signed(this.key, lines.join('\n'))}`;
    const isInTime = Math.abs(Date.parse(headers['x-ms-date'] ?? '') - Date.now()) < 15 * 60_000;
    return isValid && isInTime ? undefined : refuse(403, 'AuthenticationFailed');
  }

  #read(blob: Blob, method: string, asked: Fields): Reply {
    const { bytes } = blob;
    const etag = `"${blob.etag}"`;
    if ((asked['if-match'] ?? etag) !== etag) return refuse(412, 'ConditionNotMet');
    const { 'x-ms-tags': tags, ...own } = blob.headers;
    const headers: Fields = { etag, 'last-modified': blob.modified, ...own };
    if (tags) headers['x-ms-tag-count'] = String(tags.split('&').length);
    if (method === 'HEAD') {
      return { status: 200, headers: { 'content-length': String(bytes.length), ...headers } };
    }
    if (headers['x-ms-access-tier'] === 'Archive') return refuse(409, 'BlobArchived');
    const [, first, last] = /^bytes=(\d+)-(\d+)$/.exec(asked['range'] ?? '')?.map(Number) ?? [];
    const body = first === undefined ? bytes : bytes.subarray(first, last! + 1);
    this.sentBytes += body.length;
    if (first === undefined) return { status: 200, headers, body };
    if (body.length === 0) return refuse(416, 'InvalidRange');
    const { 'content-md5': md5, ...others } = headers;
    others['content-range'] = `bytes ${first}-${first + body.length - 1}/${bytes.length}`;
    if (md5) others['x-ms-blob-content-md5'] = md5;
    return { status: 206, headers: others, body };
  }

  #write(name: string, query: URLSearchParams, asked: Fields, received: Buffer): Reply {
    const old = this.blobs.get(name);
    if (old?.isDirectory || this.#isInFile(name)) return refuse(409, 'PathConflict');
    const body = asked['x-ms-copy-source'] ? this.#source(asked) : received;
    if (!Buffer.isBuffer(body)) return body;
    const md5 = md5Of(body);
    if ((asked['content-md5'] ?? md5) !== md5) return refuse(400, 'Md5Mismatch');
    const blocks = this.#blocks.get(name) ?? new Map<string, Buffer>();
    const scope = asked['x-ms-encryption-scope'];
    if (query.has('comp') && blocks.size > 0 && this.#scopes.get(name) !== scope) {
      return refuse(409, 'BlobUsesCustomerSpecifiedEncryption');
    }
    if (query.get('comp') === 'block') {
      this.#scopes.set(name, scope);
      const id = query.get('blockid') ?? '';
      const [other = id] = blocks.keys();
      if (body.length === 0) return refuse(400, 'InvalidHeaderValue');
      if (other.length !== id.length || id.length > 88) return refuse(400, 'InvalidBlobOrBlock');
      this.#blocks.set(name, blocks.set(id, body));
      return { status: 201 };
    }
    if (old && asked['if-none-match'] === '*') return refuse(409, 'BlobAlreadyExists');
    if ((asked['if-match'] ?? `"${old?.etag}"`) !== `"${old?.etag}"`) {
      return refuse(412, 'ConditionNotMet');
    }
    const headers: Fields = {};
    for (const [each, value] of Object.entries(asked)) {
      if (/^x-ms-blob-c/.test(each)) headers[each.slice('x-ms-blob-'.length)] = value;
      else if (/^x-ms-(?:meta-[a-z_]\w*|access-tier|encryption-scope|tags)$/.test(each))
        headers[each] = value;
      else if (each.startsWith('x-ms-meta-')) return refuse(400, 'InvalidMetadata');
    }
    let bytes = body;
    if (query.get('comp') === 'blocklist') {
      const ids = [...body.toString().matchAll(/<Latest>([^<]*)/g)].map(([, id]) => id!);
      if (!ids.every((id) => blocks.has(id))) return refuse(400, 'InvalidBlockList');
      bytes = Buffer.concat(ids.map((id) => blocks.get(id)!));
    } else if (asked['x-ms-blob-type'] === 'BlockBlob') headers['content-md5'] = md5;
    else return refuse(400, 'MissingRequiredHeader');
    const { etag, modified } = this.#store(name, bytes, headers);
    return { status: 201, headers: { etag: `"${etag}"`, 'last-modified': modified } };
  }

  /** The source of a copy needs credentials of its own. */
  #source(asked: Fields): Buffer | Reply {
    const url = asked['x-ms-copy-source']!.replace(/^http:\/\/[^/]+/, '');
    const authorization = asked['x-ms-copy-source-authorization'] ?? '';
    const blob = this.blobs.get(parts(url).name);
    if (!this.readsSources || !blob || this.#refusal('GET', url, { authorization })) {
      return refuse(403, 'CannotVerifyCopySource');
    }
    if (asked['x-ms-source-if-match'] !== `"${blob.etag}"`) {
      return refuse(412, 'SourceConditionNotMet');
    }
    const [, first = 0, last = Infinity] =
      /(\d+)-(\d+)/.exec(asked['x-ms-source-range'] ?? '')?.map(Number) ?? [];
    return blob.bytes.subarray(first, last + 1);
  }

  #isInFile(name: string): boolean {
    const parents = [...name.matchAll(/\//g)].map(({ index }) => name.slice(0, index));
    const isFile = (each: string): boolean => this.blobs.get(each)?.isDirectory === false;
    return this.#options.isHierarchical === true && parents.some(isFile);
  }

  #list(query: URLSearchParams): Reply {
    const { isHierarchical = false, sortsLevelsByBytes = false } = this.#options;
    const prefix = query.get('prefix') ?? '';
    const delimiter = query.get('delimiter') ?? '';
    if (this.#isInFile(prefix)) return refuse(409, 'PathConflict');
    if (isHierarchical && !['', '/'].includes(delimiter)) {
      return refuse(400, 'InvalidQueryParameterValue');
    }
    const isByBytes = sortsLevelsByBytes && delimiter !== '';
    const rank = (name: string): string =>
      isHierarchical && !isByBytes ? name.replaceAll('/', '\0') : name;
    const sorted = (all: string[]): string[] =>
      all.sort((a, b) => Number(rank(a) > rank(b)) - Number(rank(a) < rank(b)));
    const names = isByBytes
      ? sorted([...this.blobs].map(([name, { isDirectory }]) => (isDirectory ? `${name}/` : name)))
      : (this.#sorted ??= sorted([...this.blobs.keys()]));
    const marker = Buffer.from(query.get('marker')?.slice(2) ?? '', 'base64').toString();
    const starts = [prefix, marker, query.get('startFrom') ?? ''].map(rank);
    let at = firstAt(names, (name) => starts.every((start) => rank(name) >= start));
    let room = Math.min(this.pageMaxCount, Number(query.get('maxresults') ?? Infinity));
    let xml = '';
    for (; room > 0 && names[at]?.startsWith(prefix); room--) {
      const name = isByBytes ? names[at]!.replace(/\/$/, '') : names[at]!;
      const blob = this.blobs.get(name)!;
      const shown = blob.isDirectory && delimiter ? `${name}/` : name;
      const cut = delimiter ? shown.indexOf(delimiter, prefix.length) : -1;
      const group = shown.slice(0, cut + delimiter.length);
      const type =
        isHierarchical &&
        `<ResourceType>${cut < 0 && !blob.isDirectory ? 'file' : 'directory'}</ResourceType>`;
      if (cut < 0) xml += blobXml(name, blob, type || '', query.get('include') === 'metadata');
      else
        xml += `<BlobPrefix>${nameXml(group)}${type ? `<Properties>${type}</Properties>` : ''}</BlobPrefix>`;
      do at++;
      while (cut >= 0 && names[at]?.startsWith(group));
    }
    const next = names[at]?.startsWith(prefix)
      ? `<NextMarker>2!${Buffer.from(names[at]!).toString('base64')}</NextMarker>`
      : '<NextMarker />';
    const head = `\ufeff<?xml version="1.0" encoding="utf-8"?><EnumerationResults ContainerName="${CONTAINER}">`;
    return { status: 200, body: `${head}<Blobs>${xml}</Blobs>${next}</EnumerationResults>` };
  }
}

function parts(url: string): { path: string; name: string; query: URLSearchParams } {
  const [path = '', query] = url.split('?');
  const name = decodeURIComponent(path.slice(BASE.length + 1));
  return { path, name, query: new URLSearchParams(query) };
}

/** The order of .NET's culture `en-US`, for the characters in the names of headers. */
function byWords(left: string, right: string): number {
  const word = (name: string): string => name.replaceAll('-', '').replaceAll('_', ' ');
  return word(left) < word(right) ? -1 : 1;
}

function firstAt(names: readonly string[], holds: (name: string) => boolean): number {
  let low = 0;
  for (let high = names.length; low < high;) {
    const middle = (low + high) >> 1;
    if (holds(names[middle]!)) high = middle;
    else low = middle + 1;
  }
  return low;
}

function nameXml(name: string): string {
  return NOT_IN_XML.test(name)
    ? `<Name Encoded="true">${encodeURIComponent(name)}</Name>`
    : `<Name>${escaped(name)}</Name>`;
}

/** With all elements that Azure sends, so that a page costs a reader as much. */
function blobXml(name: string, blob: Blob, type: string, withMetadata: boolean): string {
  const { headers, modified } = blob;
  const metadata = Object.entries(withMetadata ? headers : {})
    .filter(([each]) => each.startsWith('x-ms-meta-'))
    .map(([each, value]) => `<${each.slice(10)}>${escaped(value)}</${each.slice(10)}>`);
  return (
    `<Blob>${nameXml(name)}<Properties><Creation-Time>${modified}</Creation-Time>` +
    `<Last-Modified>${modified}</Last-Modified><Etag>${blob.etag}</Etag>${type}` +
    `<Content-Length>${blob.bytes.length}</Content-Length>` +
    `<Content-Type>${escaped(headers['content-type'] ?? '')}</Content-Type><Content-Encoding />` +
    `<Content-Language /><Content-CRC64 /><Content-MD5>${headers['content-md5'] ?? ''}</Content-MD5>` +
    '<Cache-Control /><Content-Disposition /><BlobType>BlockBlob</BlobType>' +
    `<AccessTier>${headers['x-ms-access-tier'] ?? 'Hot'}</AccessTier>` +
    '<AccessTierInferred>true</AccessTierInferred><LeaseStatus>unlocked</LeaseStatus>' +
    '<LeaseState>available</LeaseState><ServerEncrypted>true</ServerEncrypted></Properties>' +
    `<Metadata>${metadata.join('')}</Metadata><OrMetadata /></Blob>`
  );
}
