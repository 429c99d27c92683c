/** Snapshots of tables that their libraries keep appending to. `install-table-libraries.sh` installs these. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import { startProxy } from '../fuse/proxies.ts';
import { cleanEnvironment } from '../../support/child.ts';
import { Cluster } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { testFolder } from '../../support/temp-folder.ts';
import { minioMissing, startMinio } from './support/minio.ts';
import { Uploader } from './support/real-store.ts';

const PYTHON = resolve('.cache/table-libraries/bin/python');
const SCRIPT = resolve('tests/e2e/extended/support/growing_tables.py');
const test = requires(
  minioMissing() ??
    (existsSync(PYTHON) ? undefined : 'run tests/e2e/extended/install-table-libraries.sh'),
);

/** So many files are listed between the data and the commits that these are on different pages. */
const BETWEEN_COUNT = 1050;
const PAGE_MS = 300;

interface Result {
  readonly before: number;
  readonly after: number;
  readonly seen: readonly number[];
}

for (const [name, between] of Object.entries({ delta: 'Other', iceberg: 'extra', lance: 'a' })) {
  test(`growing tables: each snapshot of ${name} is whole`, async (t) => {
    t.timeout(540_000);
    await using minio = await startMinio();
    const folder = await testFolder(t, 'tables');
    using uploader = new Uploader(minio, 'demo');
    await uploader.createBucket();
    for (let at = 0; at < BETWEEN_COUNT; at++)
      await uploader.put(`${name}/${between}/${at}`, Buffer.alloc(0));
    const proxy = await startProxy(minio.endpoint, async ({ url = '' }) => {
      if (url.includes('list-type')) await sleep(PAGE_MS);
      return undefined;
    });
    t.teardown(() => proxy.close().closeAllConnections());
    const keys = {
      AWS_ACCESS_KEY_ID: minio.accessKeyId,
      AWS_SECRET_ACCESS_KEY: minio.secretAccessKey,
      AWS_REGION: 'us-east-1',
      AWS_EC2_METADATA_DISABLED: 'true',
    };
    const mounts = [`s3://demo,endpoint=http://127.0.0.1:${(proxy.address() as AddressInfo).port}`];
    await using cluster = await Cluster.start({ peers: 1, mounts, env: keys });
    const { s3Url: port, restUrl: rest } = cluster.peers[0]!;
    const PLACES = JSON.stringify({ direct: minio.endpoint, port, rest });
    const env = cleanEnvironment({ ...keys, PLACES, HOME: folder.path });
    const { stdout } = await promisify(execFile)(PYTHON, [SCRIPT, name], { cwd: folder.path, env });
    const results = stdout.match(/(?<=^result ).*/gm)!.map((it) => JSON.parse(it) as Result);
    t.is(results.length, 3);
    for (const { before, seen } of results) {
      t.deepEqual(seen, [...seen.keys()]);
      t.true(seen.length >= before, 'it has what was committed before its load');
    }
    t.true(
      results.some(({ after, seen }) => seen.length < after),
      'the writer has gone on',
    );
  });
}
