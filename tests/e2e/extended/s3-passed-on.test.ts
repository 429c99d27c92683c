/** Checksums, accents and errors between S3 clients and real stores, through a cluster of three. */
import { hash, randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { S3 } from '@aws-sdk/client-s3';
import test from 'ava';
import { MIB } from '../../../src/base/units.ts';
import type { S3Mount } from '../../../src/stores/s3/kind.ts';
import { Cluster } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { startScriptedStore } from '../../support/scripted-store.ts';
import { seaweedFsMissing, startSeaweedFs } from '../../support/seaweedfs.ts';
import { minioMissing, startMinio } from './support/minio.ts';
import type { RealStore } from './support/real-store.ts';

function clientOf(
  endpoint: string,
  credentials: Pick<RealStore, 'accessKeyId' | 'secretAccessKey'>,
) {
  const { accessKeyId, secretAccessKey } = credentials;
  return new S3({
    ...{ endpoint, region: 'us-east-1', forcePathStyle: true, maxAttempts: 1 },
    credentials: { accessKeyId, secretAccessKey },
  });
}

for (const [name, missing, start] of [
  ['MinIO', minioMissing(), startMinio],
  ['SeaweedFS', seaweedFsMissing(), startSeaweedFs],
] as const) {
  requires(missing)(`passed on: ${name} keeps checksums and accents`, async (t) => {
    t.timeout(180_000);
    const store = await start();
    t.teardown(() => store.stop());
    const direct = clientOf(store.endpoint, store);
    t.teardown(() => direct.destroy());
    const buckets = ['one', 'two'];
    for (const Bucket of buckets) await direct.createBucket({ Bucket });
    await using cluster = await Cluster.start({
      peers: 3,
      mounts: buckets.map(
        (bucket) =>
          `s3://${bucket},endpoint=${store.endpoint},credentials=env:ID:SECRET,writes=live`,
      ),
      env: { ID: store.accessKeyId, SECRET: store.secretAccessKey },
    });
    const [first = '', second = ''] = cluster.peers.map(({ s3Url }) => s3Url);
    const s3 = clientOf(first, store);
    t.teardown(() => s3.destroy());

    // The SDK sends the checksum of a stream behind its bytes.
    const bytes = randomBytes(3 * MIB + 1);
    const body = { Body: Readable.from([bytes]), ContentLength: bytes.length };
    await s3.putObject({ Bucket: 'one', Key: 'weights', ...body, ChecksumAlgorithm: 'SHA256' });
    const copy = { Bucket: 'two', CopySource: 'one/weights' };
    await s3.copyObject({ ...copy, Key: 'weights' });
    await s3.copyObject({ ...copy, Key: 'other', ChecksumAlgorithm: 'SHA1' });
    for (const [Bucket, Key, kind] of [
      ['one', 'weights', 'SHA256'],
      ['two', 'weights', 'SHA256'],
      ['two', 'other', 'SHA1'],
    ] as const) {
      const stored = await direct.getObject({ Bucket, Key, ChecksumMode: 'ENABLED' });
      t.true(bytes.equals(await stored.Body!.transformToByteArray()));
      t.is(stored[`Checksum${kind}`], hash(kind, bytes, 'base64'), `${Bucket}/${Key}`);
      t.is(stored.ContentEncoding, undefined);
      t.is((await direct.listMultipartUploads({ Bucket })).Uploads, undefined);
    }

    const text = Buffer.from('résumé 数据 voilà').toString('latin1');
    const headers = {
      'content-disposition': `attachment; filename="${text}"`,
      'x-amz-meta-title': text,
    };
    for (const sizeBytes of [0, 10, 3 * MIB]) {
      const put = { method: 'PUT', headers, body: bytes.subarray(0, sizeBytes) };
      const response = await fetch(`${first}/one/report`, put);
      t.is(response.status, 200, await response.text());
      await s3.copyObject({ Bucket: 'two', Key: 'report', CopySource: 'one/report' });
      const stored = await direct.headObject({ Bucket: 'two', Key: 'report' });
      t.is(stored.ContentDisposition, headers['content-disposition']);
      const read = await fetch(`${second}/two/report`);
      t.is((await read.bytes()).length, sizeBytes);
      t.like(Object.fromEntries(read.headers), headers);
    }

    const target = { Bucket: 'one', Key: 'parts' };
    const { UploadId } = await s3.createMultipartUpload(target);
    const { ETag } = await s3.uploadPart({ ...target, UploadId, PartNumber: 1, Body: bytes });
    const MultipartUpload = { Parts: [{ ETag, PartNumber: 1 }] };
    await s3.completeMultipartUpload({ ...target, UploadId, MultipartUpload });
    await t.throwsAsync(s3.getObject({ ...target, PartNumber: 3 }), { name: 'InvalidPartNumber' });
    await t.throwsAsync(s3.putObject({ ...target, Key: 'missing', Body: 'a', IfMatch: ETag }), {
      name: 'NoSuchKey',
    });
  });
}

test('passed on: every peer says that an object is archived, whichever peer owns it', async (t) => {
  t.timeout(180_000);
  await using scripted = await startScriptedStore(({ method, url }, response) => {
    if (url.searchParams.has('list-type'))
      return response.end('<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>');
    const sizeBytes = url.pathname.endsWith('/large') ? 100 * MIB : 10;
    if (method === 'HEAD')
      return response.writeHead(200, { etag: '"a"', 'content-length': sizeBytes }).end();
    return response.writeHead(403).end('<Error><Code>InvalidObjectState</Code></Error>');
  });
  const { endpoint } = scripted.store.mount as S3Mount;
  const mounts = [`s3://b,endpoint=${endpoint},region=local,credentials=anonymous`];
  await using cluster = await Cluster.start({ peers: 3, mounts });
  for (const { s3Url } of cluster.peers) {
    for (const key of ['small', 'large']) {
      const response = await fetch(`${s3Url}/b/${key}`);
      t.is(response.status, 403);
      t.regex(await response.text(), /<Code>InvalidObjectState</);
    }
  }
});
