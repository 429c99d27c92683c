/** What the conformance suite does not know of Google Cloud Storage. */
import { randomBytes } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import type { ObjectAttributes } from '../../../../src/base/model/object-attributes.ts';
import { parseMount } from '../../../../src/admin/config/schema/list-items.ts';
import { withoutSecrets } from '../../../../src/admin/obs/redact.ts';
import { respelled } from '../../../../src/stores/table.ts';
import { LaneReader } from '../../../support/lane-reader.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { startGcs } from '../../../support/stores/gcs.ts';
import { never, openGcs } from './support.ts';

test('gcs: other spellings of a path', (t) => {
  for (const text of [
    'gcs://my.bucket/a b/c',
    'GS://my.bucket/a b/c',
    'https://storage.googleapis.com/my.bucket/a%20b/c?X-Goog-Signature=0',
    'https://my.bucket.storage.googleapis.com/a%20b/c',
    'https://storage.cloud.google.com/my.bucket/a%20b/c?authuser=1',
    'https://console.cloud.google.com/storage/browser/my.bucket/a%20b/c;tab=objects?project=p',
    'https://console.cloud.google.com/storage/browser/_details/my.bucket/a%20b/c',
  ]) {
    t.is(respelled(text), 'gs://my.bucket/a b/c', text);
  }
  t.is(respelled('gs://bucket/a%20b'), 'gs://bucket/a%20b');
  const endpoint = 'https://storage.googleapis.com';
  t.like(parseMount(`s3://bucket,endpoint=${endpoint}`), { path: 's3://bucket', endpoint });
  t.notRegex(respelled('https://storage.googleapis.com.example/bucket/a'), /^gs:/);
});

test('gcs: tokens, signatures and keys are removed from text', (t) => {
  const file = JSON.stringify({
    private_key: 'canary\ncanary',
    refresh_token: '1//canary',
    type: 'kept',
  });
  for (const text of [
    'token ya29.a0-canary_1 kept',
    'GET /a?X-Goog-Signature=canary&kept',
    'client_secret=canary&refresh_token=canary&kept',
    file,
    JSON.stringify(file),
  ]) {
    t.regex(withoutSecrets(text, []), /^(?!.*canary).*kept/s);
  }
});

test('gcs: objects with gzip come as they are stored, with the attributes of their stat', async (t) => {
  await using gcs = await startGcs();
  await using store = await openGcs(gcs.mount, gcs.env);
  await using lanes = await LaneReader.open();
  const bytes = gzipSync(randomBytes(5_000));
  for (const contentType of ['text/plain', 'application/gzip']) {
    const metadata = { Origin: 'Zürich' };
    await gcs.put('packed', bytes, { contentType, contentEncoding: 'gzip', metadata });
    const object = await store.stat(`${gcs.root}/packed`, never);
    t.deepEqual(object.attributes, [
      ['content-encoding', 'gzip'],
      ['content-type', contentType],
      ['x-amz-meta-origin', Buffer.from('Zürich').toString('latin1')],
    ]);
    for (const offset of [0, 100]) {
      let told: ObjectAttributes | undefined;
      const onAttributes = (attributes: ObjectAttributes) => void (told = attributes);
      const range = { ...object, offset, length: bytes.length - 2 * offset, onAttributes };
      t.deepEqual(
        await lanes.read(store, range, never),
        bytes.subarray(offset, offset + range.length),
      );
      // The fake ignores this range, so it is read from a spool, which has only the bytes.
      const isSpooled = offset > 0 && contentType === 'application/gzip';
      t.deepEqual(told, isSpooled ? undefined : object.attributes);
    }
  }
});

test('gcs: a listing asks for few fields, and for each page once', async (t) => {
  await using gcs = await startGcs();
  await using store = await openGcs(gcs.mount, gcs.env);
  for (const key of ['a', 'b', 'c', 'd/']) await gcs.put(key, Buffer.alloc(0));
  const { root } = gcs;
  await store.list({ root, after: `${root}/a`, limit: 1 }, never);
  const asked: string[] = [];
  gcs.onRequest = ({ url = '' }) => void asked.push(url);
  const { objects, done } = await store.list({ root, after: `${root}/b`, limit: 2 }, never);
  t.deepEqual([objects.map(({ path }) => path), done], [[`${root}/c`, `${root}/d/`], true]);
  t.is(asked.length, 1);
  t.regex(asked[0]!, /fields=/);
});

test('gcs: the checksum is that of the listed generation, unless checksums are ignored', async (t) => {
  await using gcs = await startGcs();
  await using store = await openGcs(gcs.mount, gcs.env);
  await using trusting = await openGcs(`${gcs.mount},responseChecksums=ignore`, gcs.env);
  await gcs.put('a', Buffer.from('123456789'));
  const [object] = (await store.list({ root: gcs.root, limit: 1 }, never)).objects;
  t.deepEqual(await store.checksum(object!, never), { algorithm: 'crc32c', value: 'e3069283' });
  t.is(await trusting.checksum(object!, never), undefined);
  await gcs.put('a', Buffer.from('123456789'));
  await t.throwsAsync(store.checksum(object!, never), { code: 'ufs_changed' });
});

test('gcs: refusals name their cause and the setting, in both APIs', async (t) => {
  await using gcs = await startGcs();
  await using lanes = await LaneReader.open();
  await gcs.put('a', Buffer.from('x'));
  gcs.payer = 'my-project';
  await using paying = await openGcs(`${gcs.mount},billingProject=my-project`, gcs.env);
  const range = { ...(await paying.stat(`${gcs.root}/a`, never)), offset: 0, length: 1 };
  t.is(String(await lanes.read(paying, range, never)), 'x');
  t.is((await paying.list({ root: gcs.root, limit: 9 }, never)).objects.length, 1);

  const refuses = async (mount: string, code: string, message: RegExp, path = range.path) => {
    await using store = await openGcs(mount, gcs.env);
    await t.throwsAsync(lanes.read(store, { ...range, path }, never), { code, message });
    await t.throwsAsync(store.stat(path, never), { code, message });
    await t.throwsAsync(store.list({ root: path, limit: 1 }, never), { code, message });
  };
  await refuses(gcs.mount, 'ufs_forbidden', /requester pays: set billingProject=PROJECT/);
  await refuses(`${gcs.mount},billingProject=typo`, 'ufs_forbidden', /project in billingProject/);
  const gone = gcs.mount.replace('bucket', 'gone');
  await refuses(gone, 'ufs_not_found', /the bucket does not exist/, 'gs://gone/a');
  gcs.onRequest = () => 403;
  await refuses(gcs.mount, 'ufs_forbidden', /credentials= of the store lacks a role/);
  gcs.onRequest = () => 429;
  await refuses(gcs.mount, 'ufs_throttled', /limits requests; load.throttlePatienceMs/);
});

test('gcs: a failed write is sent again only if that is safe', async (t) => {
  await using gcs = await startGcs();
  await using store = await openGcs(`${gcs.mount},writes=live`, gcs.env);
  const request = { path: `${gcs.root}/a`, sizeBytes: 1, body: Buffer.from('x'), fields: [] };
  const failures = [500, undefined, 500, 500];
  gcs.onRequest = () => failures.shift();
  await store.writer!.put(request, never);
  async function* body(): AsyncGenerator<Uint8Array> {
    yield request.body;
  }
  for (const once of [{ fields: [['if-match', '*']] as const }, { body: body() }]) {
    await t.throwsAsync(store.writer!.put({ ...request, ...once }, never), {
      code: 'ufs_unavailable',
    });
  }
  t.deepEqual(failures, []);
});

test('gcs: a write that needs an object, and finds none, has not met its condition', async (t) => {
  await using gcs = await startGcs();
  await using store = await openGcs(`${gcs.mount},writes=live`, gcs.env);
  const fields = [['if-match', '*']] as const;
  const request = { path: `${gcs.root}/none`, sizeBytes: 1, body: Buffer.from('x'), fields };
  await t.throwsAsync(store.writer!.put(request, never), { code: 'ufs_changed' });
  t.is(gcs.objects.size, 0);
});

test('gcs: a write waits for a slow client, but not for a store that does not respond', async (t) => {
  const clock = new ManualClock();
  await using gcs = await startGcs();
  await using store = await openGcs(`${gcs.mount},writes=live`, gcs.env, clock);
  async function* slow(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('x');
    clock.advance(3_600_000);
    yield Buffer.from('y');
  }
  const request = { path: `${gcs.root}/a`, sizeBytes: 2, fields: [] };
  await store.writer!.put({ ...request, body: slow() }, never);
  gcs.onRequest = (incoming) =>
    void incoming.once('end', () => {
      clock.advance(3_600_000);
    });
  await t.throwsAsync(store.writer!.put({ ...request, body: slow() }, never), {
    code: 'ufs_unavailable',
    message: /no answer within 60000 ms/,
  });
});

test('gcs: a bucket with versioning tells the checksum of a replaced generation', async (t) => {
  await using gcs = await startGcs();
  await using store = await openGcs(gcs.mount, gcs.env);
  gcs.generations = new Map();
  await gcs.put('f', Buffer.from('old'));
  const old = await store.stat(`${gcs.root}/f`, never);
  const sum = await store.checksum(old, never);
  await gcs.put('f', Buffer.from('new'));
  t.deepEqual(await store.checksum(old, never), sum);
  gcs.generations = undefined;
  await t.throwsAsync(store.checksum(old, never), { code: 'ufs_changed' });
});

test('gcs: a write keeps the accents of content headers and metadata', async (t) => {
  await using gcs = await startGcs();
  await using store = await openGcs(`${gcs.mount},writes=live`, gcs.env);
  const text = Buffer.from('résumé 数据').toString('latin1');
  const fields = [
    ['content-disposition', `attachment; filename="${text}"`],
    ['content-type', 'text/csv'],
    ['x-amz-meta-title', text],
  ] as const;
  const path = `${gcs.root}/report`;
  await store.writer!.put({ path, sizeBytes: 1, body: Buffer.from('a'), fields }, never);
  t.deepEqual((await store.stat(path, never)).attributes, fields);
});
