/** Reads by version id, at a server with the documented responses of S3 and Azure. Azurite keeps no versions. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import test from 'ava';
import { openUnderStore } from '../../../src/stores/kit/open-stores.ts';
import { ufsDependencies } from '../../support/ufs-dependencies.ts';

const ID = '2026-01-01T00:00:00.1+/Z';

const KINDS = [
  {
    mount: 's3://bucket',
    suffix: '',
    idName: 'versionId',
    markerName: 'version-id-marker',
    entry: (key: string, etag: string, id: string) =>
      `<Version><Key>${key}</Key><VersionId>${id}</VersionId><ETag>"${etag}"</ETag></Version>`,
    page: (entries: string, next: string) =>
      `<ListVersionsResult><IsTruncated>true</IsTruncated><NextVersionIdMarker>${next}</NextVersionIdMarker>${entries}</ListVersionsResult>`,
  },
  {
    mount: 'az://account/container',
    suffix: '-1',
    idName: 'versionid',
    markerName: 'marker',
    entry: (key: string, etag: string, id: string) =>
      `<Blob><Name>${key}</Name><VersionId>${id}</VersionId><Properties><Etag>${etag}</Etag></Properties></Blob>`,
    page: (entries: string, next: string) =>
      `<EnumerationResults><Blobs>${entries}</Blobs><NextMarker>${next}</NextMarker></EnumerationResults>`,
  },
];

for (const { mount, suffix, idName, markerName, entry, page } of KINDS) {
  test(`version ids: ${mount} is searched once, and only for what a snapshot has`, async (t) => {
    let [listCount, listStatus, isInSnapshot] = [0, 200, false];
    const server = createServer(({ url = '', method }, response) => {
      const query = new URL(url, 'http://store').searchParams;
      if (query.has('prefix')) {
        listCount++;
        const later = page(entry('f', 'old', ID) + entry('f2', 'foreign', ID), 'third');
        response
          .writeHead(listStatus)
          .end(
            query.get(markerName) === 'second'
              ? later
              : page(entry('f', 'new', 'newest'), 'second'),
          );
      } else if (method === 'HEAD')
        response.writeHead(200, { etag: '"new"', 'content-length': 3 }).end();
      else if (query.get(idName) === ID)
        response.writeHead(200, { etag: '"old"', 'content-length': 3 }).end('old');
      else response.writeHead(412).end();
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const loaded = { isInSnapshot: () => Promise.resolve(isInSnapshot), commitsOf: () => [] };
    const store = await openUnderStore(
      { path: mount, endpoint, credentials: { kind: 'anonymous' }, limits: { retryMaxCount: 0 } },
      { ...ufsDependencies(), loaded },
    );
    t.teardown(async () => {
      await store.close();
      server.close();
    });
    const range = { path: `${mount}/f`, sizeBytes: 3, offset: 0, length: 3 };
    const read = (etag: string) =>
      text(store.readRange({ ...range, version: etag + suffix }, new AbortController().signal));

    await t.throwsAsync(read('old'), { code: 'ufs_changed' });
    t.is(listCount, 0);
    isInSnapshot = true;
    t.deepEqual([await read('old'), await read('old'), listCount], ['old', 'old', 2]);
    await t.throwsAsync(read('foreign'), { code: 'ufs_changed' });
    t.is(listCount, 4, 'the search ends at the next key');
    for (listStatus of [403, 501])
      await t.throwsAsync(read(`v${listStatus}`), { code: 'ufs_changed' });
    listStatus = 500;
    await t.throwsAsync(read('other'), { code: 'ufs_unavailable' });
  });
}
