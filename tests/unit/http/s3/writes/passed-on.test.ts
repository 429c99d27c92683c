/** What an S3 store gets of a client's checksums and headers, and what the client gets of the store's errors. */
import { hash, randomBytes } from 'node:crypto';
import type { ServerResponse } from 'node:http';
import { Readable } from 'node:stream';
import { S3 } from '@aws-sdk/client-s3';
import test from 'ava';
import { MIB } from '../../../../../src/base/units.ts';
import { startScriptedStore, type StoreRequest } from '../../../../support/scripted-store.ts';
import { KEY_ID, LAST_MODIFIED, S3World, SECRET, signed } from '../support.ts';

const TRAILER = /\r\n0\r\n(x-amz-checksum-\w+):(.*)\r\n\r\n$/;
const SOURCE = Buffer.from('0123456789');
const errorOf = (code: string): string => `<Error><Code>${code}</Code></Error>`;
const trailerOf = ({ body }: StoreRequest) => TRAILER.exec(body.toString('latin1'))?.slice(1);

interface Habits {
  /** What the store does with a checksum behind the bytes. */
  readonly trailers?: 'reads' | 'reads named' | 'ignores' | 'refuses' | 'fails on';
  readonly copies?: boolean;
  /** Of the objects that it has, which are all but `missing`. */
  readonly attributes?: Readonly<Record<string, string>>;
}

function respond(habits: Habits, request: StoreRequest, response: ServerResponse): unknown {
  const { trailers = 'reads', copies = false, attributes } = habits;
  const { method, url, headers } = request;
  if (url.pathname.endsWith('/missing')) return response.writeHead(404).end(errorOf('NoSuchKey'));
  if (method === 'POST') return response.end('<Result><UploadId>trial</UploadId></Result>');
  if (method === 'DELETE') return response.writeHead(204).end();
  if (method !== 'PUT') {
    if (method === 'GET' && url.pathname.endsWith('/archived'))
      return response.writeHead(403).end(errorOf('InvalidObjectState'));
    const facts = {
      etag: '"old"',
      'last-modified': LAST_MODIFIED,
      'content-length': SOURCE.length,
    };
    return response.writeHead(200, { ...attributes, ...facts }).end(SOURCE);
  }
  if (headers['x-amz-copy-source'] !== undefined) {
    if (!copies) return response.writeHead(501).end(errorOf('NotImplemented'));
    return response.end('<CopyObjectResult><ETag>"new"</ETag></CopyObjectResult>');
  }
  const [name, value = ''] = trailerOf(request) ?? [];
  if (name && trailers === 'refuses')
    return response.writeHead(400).end(errorOf('InvalidArgument'));
  if (name && trailers === 'fails on') return response.writeHead(500).end(errorOf('InternalError'));
  const isNamed = headers['content-encoding'] === 'aws-chunked';
  if (name && (trailers === 'reads' || (trailers === 'reads named' && isNamed)))
    response.setHeader(name, value);
  return response.writeHead(200, { etag: '"new"' }).end();
}

async function open(habits: Habits = {}) {
  const scripted = await startScriptedStore((...both) => respond(habits, ...both));
  const mounts = ['s3://b'];
  const writtenStores = { mounts, storeOf: () => scripted.store };
  const world = await S3World.open({ mounts, writtenStores });
  const s3 = new S3({
    ...{ endpoint: world.endpoint, region: 'us-east-1', forcePathStyle: true, maxAttempts: 1 },
    credentials: { accessKeyId: KEY_ID, secretAccessKey: SECRET },
  });
  const { requests } = scripted;
  return {
    world,
    s3,
    requests,
    lastPut: () => requests.findLast(({ method }) => method === 'PUT')!,
    /** The SDK sends the checksum of a stream behind its bytes. */
    stream: (bytes: Buffer) => {
      const body = { Body: Readable.from([bytes]), ContentLength: bytes.length };
      return s3.putObject({ Bucket: 'b', Key: 'k', ...body, ChecksumAlgorithm: 'SHA256' });
    },
    put: (key: string, headers: (readonly [string, string])[], body: Buffer = SOURCE) => {
      const [target, { host }] = [`/b/${key}`, new URL(world.endpoint)];
      const fields = signed({ method: 'PUT', target, host, headers, payload: 'UNSIGNED-PAYLOAD' });
      return world.send('PUT', target, fields, body);
    },
    [Symbol.asyncDispose]: async () => {
      s3.destroy();
      await world[Symbol.asyncDispose]();
      await scripted[Symbol.asyncDispose]();
    },
  };
}

test('passed on: a checksum behind a large body reaches a store that reads trailers', async (t) => {
  await using site = await open();
  for (const bytes of [randomBytes(2 * MIB), randomBytes(MIB + 1)]) {
    await site.stream(bytes);
    t.deepEqual(trailerOf(site.lastPut()), [
      'x-amz-checksum-sha256',
      hash('sha256', bytes, 'base64'),
    ]);
  }
  t.deepEqual(
    site.requests.map(({ method, url }) => method + url.search),
    ['POST?uploads', 'PUT?partNumber=1&uploadId=trial', 'DELETE?uploadId=trial', 'PUT', 'PUT'],
  );
});

test('passed on: the framing is named only to a store that needs that', async (t) => {
  for (const [trailers, encoding] of [
    ['reads', undefined],
    ['reads named', 'aws-chunked'],
  ] as const) {
    await using site = await open({ trailers });
    await site.stream(randomBytes(MIB + 1));
    t.truthy(trailerOf(site.lastPut()));
    t.is(site.lastPut().headers['content-encoding'], encoding);
  }
});

for (const trailers of ['ignores', 'refuses', 'fails on'] as const) {
  test(`passed on: a store that ${trailers} trailers gets the bare bytes`, async (t) => {
    await using site = await open({ trailers });
    const bytes = randomBytes(MIB + 1);
    await site.stream(bytes);
    t.true(site.lastPut().body.equals(bytes));
    t.true(site.requests.some(({ method }) => method === 'DELETE'));
  });
}

test('passed on: a copy keeps the checksum of its source, or gets the kind that it asks for', async (t) => {
  const copy = { Bucket: 'b', Key: 'k', CopySource: 'b/source' };
  const sha1 = ['x-amz-checksum-sha1', hash('sha1', SOURCE, 'base64')] as const;
  await using site = await open({ attributes: Object.fromEntries([sha1]) });
  await site.s3.copyObject(copy);
  t.deepEqual(trailerOf(site.lastPut()), [...sha1]);
  await site.s3.copyObject({ ...copy, ChecksumAlgorithm: 'SHA256' });
  t.is(trailerOf(site.lastPut())?.[1], hash('sha256', SOURCE, 'base64'));

  await using ofParts = await open({ attributes: { [sha1[0]]: `${sha1[1]}-2` } });
  await ofParts.s3.copyObject(copy);
  t.deepEqual(ofParts.lastPut().body, SOURCE);

  await using inStore = await open({ copies: true });
  await inStore.s3.copyObject({ ...copy, ChecksumAlgorithm: 'SHA256' });
  t.is(inStore.lastPut().headers['x-amz-checksum-algorithm'], 'SHA256');
});

test('passed on: SHA-512 and MD5 are checked, and the refusal of xxHash names the others', async (t) => {
  await using site = await open();
  for (const name of ['sha512', 'md5']) {
    const field = [`x-amz-checksum-${name}`, hash(name, SOURCE, 'base64')] as const;
    t.is((await site.put('k', [field])).status, 200);
    t.is(site.lastPut().headers[field[0]], field[1]);
    t.is((await site.put('k', [field], Buffer.from('other'))).code, 'BadDigest');
  }
  const refused = await site.put('k', [['x-amz-checksum-xxhash3', 'AAAAAAAAAAA=']]);
  t.regex(refused.body.toString(), /xxhash3 is not supported: use one of crc32, .*sha512/);
});

test('passed on: the bytes of content headers and metadata reach the store unchanged', async (t) => {
  // The last byte of `à` is a no-break space in Latin-1.
  const text = Buffer.from('résumé 数据 voilà').toString('latin1');
  const attributes = {
    'content-disposition': `attachment; filename=${text}`,
    'content-encoding': 'deflate, gzip',
    'x-amz-meta-title': text,
  };
  await using site = await open({ attributes: { ...attributes, 'content-encoding': 'br' } });
  const { host } = new URL(site.world.endpoint);
  const asText = Object.entries(attributes).map(
    ([name, value]) => [name, Buffer.from(value, 'latin1').toString()] as const,
  );
  const request = { method: 'PUT', target: '/b/k', host, payload: 'UNSIGNED-PAYLOAD' };
  const headers = { ...signed({ ...request, headers: asText }), ...attributes };
  for (const sizeBytes of [0, 10, 2 * MIB]) {
    const body = Buffer.alloc(sizeBytes);
    // `node:http` would recode Content-Disposition.
    const response = await fetch(`${site.world.endpoint}/b/k`, { method: 'PUT', headers, body });
    t.is(response.status, 200, await response.text());
    t.like(site.lastPut().headers, attributes);
  }
  await site.s3.copyObject({ Bucket: 'b', Key: 'k', CopySource: 'b/source' });
  t.like(site.lastPut().headers, { ...attributes, 'content-encoding': 'br' });
});

test('passed on: the copy of an archived object fails with the code of the store', async (t) => {
  await using site = await open();
  await t.throwsAsync(site.s3.copyObject({ Bucket: 'b', Key: 'k', CopySource: 'b/archived' }), {
    name: 'InvalidObjectState',
  });
});

test('passed on: If-Match tells a missing object from another version', async (t) => {
  await using site = await open();
  t.is((await site.put('missing', [['if-match', '"a"']])).code, 'NoSuchKey');
  t.is((await site.put('k', [['if-match', '"a"']])).code, 'PreconditionFailed');
});

test("passed on: a browser's form and Signature Version 2 are refused with the way out", async (t) => {
  await using world = await S3World.open({ writable: true });
  const type = { 'content-type': 'multipart/form-data; boundary=a' };
  const form = await world.send('POST', '/b', type, '--a--');
  t.like(form, { status: 501, code: 'NotImplemented' });
  const old = await world.send('GET', `/b/k?AWSAccessKeyId=${KEY_ID}&Signature=a&Expires=1`, {});
  t.regex(old.body.toString(), /signature_version=.*s3v4/);
});

test('passed on: a part beyond the last is out of range, and no sign of a changed object', async (t) => {
  await using scripted = await startScriptedStore((_, response) => response.writeHead(416).end());
  const part = { path: 's3://b/k', version: 'a-2', partNumber: 3 };
  await t.throwsAsync(scripted.store.part(part, new AbortController().signal), {
    code: 'range_not_satisfiable',
  });
});
