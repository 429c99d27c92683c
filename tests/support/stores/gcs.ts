/**
 * A fake of Google Cloud Storage with one bucket, as its documentation describes it:
 * the JSON API for objects, and the XML API for downloads and uploads in parts. Keys are sorted once for
 * many listings and bytes are not copied, so that it can serve a benchmark.
 */
import { createHash, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import { crc32c } from '@node-rs/crc32';
import { comparePaths } from '../../../src/stores/path.ts';
import { freePort } from '../free-port.ts';
import type { StoreServer } from './store-server.ts';

export const GCS_TOKEN = 'ya29.token-of-the-fake';
const BUCKET = 'bucket';
const ROOT = 'some/root';
const PART_MIN_BYTES = 5 * 1024 * 1024;
/** Larger objects count as uploaded in parts, and have no MD5. */
const MD5_MAX_BYTES = 1024 * 1024;
const HEADERS = {
  cacheControl: 'cache-control',
  contentDisposition: 'content-disposition',
  contentEncoding: 'content-encoding',
  contentLanguage: 'content-language',
  contentType: 'content-type',
} as const;

type Editable = { [Name in keyof typeof HEADERS]?: string } & {
  metadata?: Record<string, string>;
  storageClass?: string;
  customTime?: string;
  kmsKeyName?: string;
  md5Hash?: string;
  crc32c?: string;
};
interface Stored {
  bytes: Buffer;
  readonly resource: Editable & { name: string; generation: string; timeCreated: string };
}
type Reply = readonly [status: number, headers: OutgoingHttpHeaders, body?: Buffer | string];

class Refusal extends Error {
  readonly status: number;
  readonly reason: string;
  readonly code: string;

  /** @param reason in the JSON API @param code in the XML API */
  constructor(status: number, reason: string, code: string, message = code) {
    super(message);
    this.status = status;
    this.reason = reason;
    this.code = code;
  }
}

/** A write names a key, and its object the version of that key. */
function keyIn(name: string | null): Editable {
  if (name?.includes('/cryptoKeyVersions/')) throw new Refusal(400, 'invalid', 'InvalidArgument');
  return name === null ? {} : { kmsKeyName: `${name}/cryptoKeyVersions/1` };
}

const md5Of = (bytes: Buffer): Buffer => createHash('md5').update(bytes).digest();
const etagOf = (bytes: Buffer): string => `"${md5Of(bytes).toString('hex')}"`;
const json = (value: unknown, status = 200): Reply => [
  status,
  { 'content-type': 'application/json; charset=UTF-8' },
  JSON.stringify(value),
];
const unmet = (): Refusal => new Refusal(412, 'conditionNotMet', 'PreconditionFailed');

export class FakeGcs implements StoreServer {
  readonly endpoint: string;
  readonly mount: string;
  readonly env = { GCS_TOKEN };
  readonly root = `gs://${BUCKET}/${ROOT}`;
  /** The access tokens that it accepts. */
  readonly tokens = new Set([GCS_TOKEN]);
  readonly objects = new Map<string, Stored>();
  readonly uploads = new Map<string, { key: string; own: Editable; parts: Map<number, Buffer> }>();
  isPublic = false;
  /** If set, the bucket has requester pays, and this is the only project. */
  payer: string | undefined;
  /** Called for each request. It may refuse it with a status. */
  onRequest: ((request: IncomingMessage) => number | undefined) | undefined;
  /** Called for each object that is stored, or deleted. */
  onChange: ((name: string, bytes: Buffer | undefined) => void) | undefined;
  /** If it is set, the bucket has versioning, and keeps each generation here. */
  generations: Map<string, Stored> | undefined;
  sentBytes = 0;
  throttledCount = 0;
  #throttledUntilMs = 0;
  #generation = 1_700_000_000_000_000;
  #sorted: string[] | undefined;
  readonly #port: number;
  readonly #server = createServer({ keepAliveTimeout: 60_000 }, (request, response) => {
    void this.#reply(request).then(([status, headers, body = '']) => {
      response.writeHead(status, { 'content-length': Buffer.byteLength(body), ...headers });
      response.end(body);
    });
  });

  constructor(port: number) {
    this.#port = port;
    this.endpoint = `http://127.0.0.1:${port}`;
    this.mount = `gs://${BUCKET},endpoint=${this.endpoint},credentials=env:GCS_TOKEN`;
  }

  async put(key: string, bytes: Uint8Array, own: Editable = {}): Promise<void> {
    this.#store(`${ROOT}/${key}`, Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), own);
  }

  async delete(key: string): Promise<void> {
    this.#remove(`${ROOT}/${key}`);
  }

  damage(key: string): void {
    const object = this.objects.get(`${ROOT}/${key}`)!;
    object.bytes = Buffer.from(object.bytes);
    object.bytes[object.bytes.length >> 1]! ^= 1;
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

  async #reply(request: IncomingMessage): Promise<Reply> {
    const [path = '', search] = (request.url ?? '').split('?');
    const query = new URLSearchParams(search);
    const isJson = /^(?:\/upload)?\/storage\/v1\//.test(path);
    const waitMs = this.#throttledUntilMs - performance.now();
    try {
      if (waitMs > 0) {
        this.throttledCount++;
        throw new Refusal(429, 'rateLimitExceeded', 'SlowDown');
      }
      const names = (isJson ? path.replace(/^.*?\/v1\/b/, '') : path).split('/');
      const [, bucket, ...rest] = names.map(decodeURIComponent);
      this.#admit(request, query, bucket, isJson);
      const body = request.method === 'GET' ? Buffer.alloc(0) : await buffer(request);
      if (isJson) return this.#json(request, rest, query, body);
      if (query.has('uploads') || query.has('uploadId')) {
        return this.#inParts(request, rest.join('/'), query, body);
      }
      return this.#download(request, rest.join('/'), query);
    } catch (thrown) {
      const refusal =
        thrown instanceof Refusal ? thrown : new Refusal(500, 'internalError', 'Error');
      const { status, reason, code, message } = refusal;
      const body = isJson
        ? JSON.stringify({ error: { code: status, message, errors: [{ reason }] } }, null, 2)
        : `<?xml version='1.0' encoding='UTF-8'?><Error><Code>${code}</Code><Message>${message}</Message></Error>`;
      return [status, waitMs > 0 ? { 'retry-after': String(Math.ceil(waitMs / 1000)) } : {}, body];
    }
  }

  #admit(request: IncomingMessage, query: URLSearchParams, bucket = '', isJson: boolean): void {
    const status = this.onRequest?.(request);
    if (status) throw new Refusal(status, 'refused', 'Refused');
    const token = request.headers.authorization?.replace('Bearer ', '');
    if (token !== undefined && !this.tokens.has(token)) {
      throw new Refusal(401, 'authError', 'AuthenticationRequired', 'Invalid Credentials');
    }
    if (bucket !== BUCKET) {
      throw new Refusal(404, 'notFound', 'NoSuchBucket', 'The specified bucket does not exist.');
    }
    if (token === undefined && !(this.isPublic && request.method === 'GET')) {
      const message = 'Anonymous caller does not have access.';
      throw new Refusal(isJson ? 401 : 403, 'required', 'AccessDenied', message);
    }
    const project = isJson ? query.get('userProject') : request.headers['x-goog-user-project'];
    if (this.payer === undefined || project === this.payer) return;
    const missing = 'Bucket is a requester pays bucket but no user project provided.';
    if (!project) throw new Refusal(400, 'required', 'UserProjectMissing', missing);
    const invalid = 'User project specified in the request is invalid.';
    throw new Refusal(400, 'invalid', 'UserProjectInvalid', invalid);
  }

  #json(request: IncomingMessage, names: string[], query: URLSearchParams, body: Buffer): Reply {
    const [, key, verb, , , , target = ''] = names;
    if (key === undefined && request.method === 'GET') return this.#list(query);
    if (key === undefined) {
      const boundary = `--${/boundary=(.*)/.exec(request.headers['content-type'] ?? '')?.[1]}`;
      const second = body.indexOf(`\r\n${boundary}\r\n`);
      const text = body.toString('utf8', body.indexOf('\r\n\r\n') + 4, second);
      const { name, ...own } = JSON.parse(text) as Editable & { name: string };
      const end = body.indexOf(`\r\n${boundary}--`);
      if (end < 0) throw new Refusal(400, 'invalid', '');
      this.#check(name, query);
      const bytes = body.subarray(body.indexOf('\r\n\r\n', second) + 4, end);
      return json(this.#store(name, bytes, { ...own, ...keyIn(query.get('kmsKeyName')) }).resource);
    }
    const asked = request.method === 'GET' ? query.get('generation') : null;
    const { bytes, resource } = this.#find(key, asked);
    if (request.method === 'GET') return json(resource);
    if (request.method === 'DELETE') {
      if ((query.get('ifGenerationMatch') ?? resource.generation) !== resource.generation)
        throw unmet();
      this.#remove(key);
      return [204, {}];
    }
    if (verb !== 'rewriteTo') throw new Refusal(400, 'invalid', '');
    const wanted = query.get('ifSourceGenerationMatch');
    if (wanted !== null && wanted !== resource.generation) throw unmet();
    this.#check(target, query);
    if (!query.has('rewriteToken')) return json({ done: false, rewriteToken: 'next' });
    const own = JSON.parse(body.toString()) as Editable;
    const { kmsKeyName: _, ...fields } = Object.keys(own).length > 0 ? own : resource;
    const copy = this.#store(target, bytes, {
      ...fields,
      ...keyIn(query.get('destinationKmsKeyName')),
    });
    return json({ done: true, resource: copy.resource });
  }

  #list(query: URLSearchParams): Reply {
    const keys = (this.#sorted ??= [...this.objects.keys()].sort(comparePaths));
    const prefix = query.get('prefix') ?? '';
    const delimiter = query.get('delimiter');
    const token = Buffer.from(query.get('pageToken') ?? '', 'base64').toString();
    const from = [prefix, token, query.get('startOffset') ?? ''].sort(comparePaths)[2]!;
    const limit = Math.min(1000, Number(query.get('maxResults') ?? 1000));
    const fields = query.get('fields');
    const wanted = /items\((.*)\)/.exec(fields ?? '')?.[1]?.split(',');
    let at = 0;
    for (let end = keys.length; at < end;) {
      const middle = (at + end) >> 1;
      if (comparePaths(keys[middle]!, from) < 0) at = middle + 1;
      else end = middle;
    }
    const items: object[] = [];
    const prefixes: string[] = [];
    let nextPageToken: string | undefined;
    for (let key = keys[at]; key?.startsWith(prefix); key = keys[++at]) {
      const cut = delimiter ? key.indexOf(delimiter, prefix.length) : -1;
      const group = cut < 0 ? undefined : key.slice(0, cut + delimiter!.length);
      if (group !== undefined && group === prefixes.at(-1)) continue;
      if (items.length + prefixes.length === limit) {
        nextPageToken = Buffer.from(key).toString('base64');
        break;
      }
      const all: Record<string, unknown> = this.objects.get(key)!.resource;
      if (group !== undefined) prefixes.push(group);
      else items.push(wanted ? Object.fromEntries(wanted.map((name) => [name, all[name]])) : all);
    }
    const page = Object.entries({ kind: 'storage#objects', nextPageToken, prefixes, items });
    const shown = page.filter(([name, value]) => value?.length && (fields?.includes(name) ?? true));
    return json(Object.fromEntries(shown));
  }

  #download({ headers: asked }: IncomingMessage, key: string, query: URLSearchParams): Reply {
    const { bytes, resource } = this.#find(key, query.get('generation'));
    const headers: OutgoingHttpHeaders = {
      'cache-control': 'private, max-age=0',
      expires: new Date().toUTCString(),
      'x-goog-generation': resource.generation,
      'x-goog-hash': [`crc32c=${resource.crc32c}`],
    };
    if (resource.md5Hash) (headers['x-goog-hash'] as string[]).push(`md5=${resource.md5Hash}`);
    for (const [own, name] of Object.entries(HEADERS)) {
      const value = resource[own as keyof typeof HEADERS];
      if (value) headers[name] = value;
    }
    for (const [name, value] of Object.entries(resource.metadata ?? {})) {
      headers[`x-goog-meta-${name}`] = Buffer.from(value).toString('latin1');
    }
    const isPacked = resource.contentEncoding === 'gzip';
    if (isPacked && !asked['accept-encoding']?.includes('gzip')) {
      delete headers['content-encoding'];
      return [200, headers, gunzipSync(bytes)];
    }
    const range = /^bytes=(\d+)-(\d+)$/.exec(asked.range ?? '');
    if (!range || (isPacked && resource.contentType === 'application/gzip')) {
      this.sentBytes += bytes.length;
      return [200, headers, bytes];
    }
    const first = Number(range[1]);
    const part = bytes.subarray(first, Number(range[2]) + 1);
    if (part.length === 0) throw new Refusal(416, '', 'InvalidRange');
    headers['content-range'] = `bytes ${first}-${first + part.length - 1}/${bytes.length}`;
    this.sentBytes += part.length;
    return [206, headers, part];
  }

  #inParts(request: IncomingMessage, key: string, query: URLSearchParams, body: Buffer): Reply {
    const { method, headers } = request;
    if (method !== 'GET' && method !== 'DELETE' && !headers['content-length']) {
      throw new Refusal(411, '', 'MissingContentLength');
    }
    const id = query.get('uploadId') ?? `${randomUUID()}+/=`;
    if (query.has('uploads') && method === 'GET') {
      const listed = [...this.uploads]
        .filter(([, upload]) => upload.key.startsWith(query.get('prefix') ?? ''))
        .map(
          ([each, upload]) =>
            `<Upload><Key>${upload.key}</Key><UploadId>${each}</UploadId></Upload>`,
        );
      return [
        200,
        {},
        `<ListMultipartUploadsResult>${listed.join('')}</ListMultipartUploadsResult>`,
      ];
    }
    if (query.has('uploads')) {
      const metadata = Object.entries(headers)
        .filter(([name]) => name.startsWith('x-goog-meta-'))
        .map(([name, value]) => [name.slice('x-goog-meta-'.length), value]);
      const plain = Object.entries(HEADERS).map(([own, name]) => [own, headers[name]]);
      const own = Object.fromEntries([...plain, ['metadata', Object.fromEntries(metadata)]]);
      this.uploads.set(id, { key, own: own as Editable, parts: new Map() });
      return [200, {}, `<Result><UploadId>${id}</UploadId></Result>`];
    }
    const upload = this.uploads.get(id);
    if (upload?.key !== key) throw new Refusal(404, '', 'NoSuchUpload');
    if (method === 'PUT') {
      const md5 = headers['content-md5'];
      if (md5 && md5 !== md5Of(body).toString('base64')) throw new Refusal(400, '', 'BadDigest');
      upload.parts.set(Number(query.get('partNumber')), body);
      return [200, { etag: etagOf(body) }];
    }
    if (method === 'GET') {
      const limit = Number(query.get('max-parts') ?? 1000);
      const parts = [...upload.parts]
        .filter(([number]) => number > Number(query.get('part-number-marker')))
        .sort(([a], [b]) => a - b)
        .map(
          ([number, bytes]) =>
            `<Part>\n<PartNumber>${number}</PartNumber><LastModified>${new Date().toISOString()}</LastModified><ETag>${etagOf(bytes)}</ETag><Size>${bytes.length}</Size></Part>`,
        );
      const page = `<IsTruncated>${parts.length > limit}</IsTruncated>${parts.slice(0, limit).join('')}`;
      return [200, {}, `<ListPartsResult>${page}</ListPartsResult>`];
    }
    if (method === 'DELETE') {
      this.uploads.delete(id);
      return [204, {}];
    }
    const listed = [...body.toString().matchAll(/<PartNumber>(\d+)<.*?<ETag>"?(\w*)/g)];
    const parts = listed.map(([, number, etag], index) => {
      const part = upload.parts.get(Number(number));
      if (!part || etagOf(part) !== `"${etag}"`) throw new Refusal(400, '', 'InvalidPart');
      if (part.length >= PART_MIN_BYTES || index === listed.length - 1) return part;
      throw new Refusal(400, '', 'EntityTooSmall');
    });
    this.uploads.delete(id);
    this.#store(key, Buffer.concat(parts), upload.own);
    // The documentation promises no generation in this response.
    return [200, {}, `<Result><ETag>"opaque-${parts.length}"</ETag></Result>`];
  }

  #find(key: string, generation: string | null = null): Stored {
    const object = this.generations?.get(`${key}#${generation}`) ?? this.objects.get(key);
    if (object && (generation === null || generation === object.resource.generation)) return object;
    throw new Refusal(404, 'notFound', 'NoSuchKey', `No such object: ${BUCKET}/${key}`);
  }

  #check(key: string, query: URLSearchParams): void {
    const generation = this.objects.get(key)?.resource.generation ?? '0';
    const isOther = (query.get('ifGenerationMatch') ?? generation) !== generation;
    if (isOther) throw unmet();
    if (query.get('ifGenerationNotMatch') === generation) throw new Refusal(304, 'notModified', '');
  }

  #remove(name: string): void {
    this.objects.delete(name);
    this.#sorted = undefined;
    this.onChange?.(name, undefined);
  }

  #store(name: string, bytes: Buffer, own: Editable): Stored {
    const sum = Buffer.alloc(4);
    sum.writeUInt32BE(crc32c(bytes));
    const hasMd5 = bytes.length <= MD5_MAX_BYTES || own.md5Hash !== undefined;
    const sums = {
      crc32c: sum.toString('base64'),
      ...(hasMd5 && { md5Hash: md5Of(bytes).toString('base64') }),
    };
    for (const kind of ['crc32c', 'md5Hash'] as const) {
      if ((own[kind] ?? sums[kind]) === sums[kind]) continue;
      const message = `Provided ${kind === 'crc32c' ? 'CRC32C' : 'MD5 hash'} does not match.`;
      throw new Refusal(400, 'invalid', 'BadDigest', message);
    }
    const resource = {
      contentType: 'application/octet-stream',
      ...own,
      ...sums,
      name,
      size: String(bytes.length),
      generation: String(++this.#generation),
      timeCreated: new Date().toISOString(),
      updated: new Date().toISOString(),
      mediaLink: `${this.endpoint}/${BUCKET}/${encodeURIComponent(name)}`,
    };
    if (!this.objects.has(name)) this.#sorted = undefined;
    this.objects.set(name, { bytes, resource });
    this.generations?.set(`${name}#${resource.generation}`, { bytes, resource });
    this.onChange?.(name, bytes);
    return { bytes, resource };
  }
}

export async function startGcs(): Promise<FakeGcs> {
  const fake = new FakeGcs(await freePort());
  await fake.start();
  return fake;
}
