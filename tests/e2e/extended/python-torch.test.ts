/**
 * Data sets of the Python package in PyTorch's own loaders, and the examples of
 * docs/train.md.
 * `install-torch.sh` installs the package and PyTorch, and so does `install-newest-python.sh`.
 */
import { existsSync, readdirSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { Cluster } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { seaweedFsMissing, startSeaweedFs } from '../../support/seaweedfs.ts';
import { TcpProxy } from '../../support/tcp-proxy.ts';
import { testFolder } from '../../support/temp-folder.ts';
import { writeCheckpoints } from './support/checkpoints.ts';
import {
  NEWEST_HOME,
  NO_NEWEST,
  openPythonStage,
  PACKAGE_HOME,
  runPythonTests,
} from './support/python-tests.ts';

const libraries = join(PACKAGE_HOME, 'lib');
const hasTorch =
  existsSync(libraries) &&
  readdirSync(libraries).some((version) =>
    existsSync(join(libraries, version, 'site-packages/torch')),
  );

const missing = hasTorch ? undefined : 'torch: run tests/e2e/extended/install-torch.sh';
const readersMissing = existsSync(join(PACKAGE_HOME, 'readers'))
  ? undefined
  : 's3fs: run tests/e2e/extended/install-python-readers.sh';

requires(missing)(
  'python package: loaders of PyTorch with several workers and ranks',
  async (t) => {
    t.timeout(540_000);
    await using stage = await openPythonStage();
    await runPythonTests(t, stage.env, ['torch_loaders.py']);
  },
);

requires(NO_NEWEST)(
  'python package: all its tests, with PyTorch, on the newest Python',
  async (t) => {
    t.timeout(540_000);
    await using stage = await openPythonStage();
    const names = readdirSync('python/tests').filter((name) => name.endsWith('.py'));
    await runPythonTests(t, { ...stage.env, TEST_MORE_BUCKETS: '' }, names, NEWEST_HOME);
  },
);

requires(missing ?? readersMissing ?? seaweedFsMissing())(
  'checkpoints: PyTorch saves and resumes on s3:// and file://, and an outage never takes it back',
  async (t) => {
    t.timeout(540_000);
    const folder = await testFolder(t, 'torch-checkpoints');
    const files = join(folder.path, 'files');
    await mkdir(files);
    const store = await startSeaweedFs();
    t.teardown(() => store.stop());
    const off = join(folder.path, 'off');
    const { hostname: host, port } = new URL(store.endpoint);
    await using proxy = await TcpProxy.start({
      target: { host, port: Number(port) },
      faultsOf: () => (existsSync(off) ? { limitBytes: 0 } : {}),
    });
    await using cluster = await Cluster.start({
      mounts: [
        `file://${files},writes=live`,
        `s3://${store.bucket},endpoint=http://127.0.0.1:${proxy.port},credentials=env:STORE_ID:STORE_SECRET,writes=live`,
      ],
      env: {
        STORE_ID: store.accessKeyId,
        STORE_SECRET: store.secretAccessKey,
        RINGLOAD_UFS_RETRY_DELAY_MAX_MS: 200,
        RINGLOAD_UFS_RETRY_DELAY_MS: 20,
      },
    });
    for (const bucket of ['files', store.bucket])
      t.is(await writeCheckpoints(cluster, bucket), 'right');
    const page = resolve('docs/train.md');
    t.is(await writeCheckpoints(cluster, 'files', page), 'right');
    t.is(await writeCheckpoints(cluster, store.bucket, page, off), 'right');
  },
);
