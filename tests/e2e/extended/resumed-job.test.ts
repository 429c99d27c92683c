/**
 * A job without a mount reads MinIO's files with boto3 and `FileDataset`, under their ordinary paths. It is killed and
 * resumed while its publisher goes on, and gets the same files throughout.
 */
import { existsSync, globSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { Cluster } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { runInside } from '../../unit/cli/support/run-inside.ts';
import { keyOf, principalOf } from '../fault/doors.ts';
import { openSite, RUN, said } from '../fuse/run-site.ts';
import { minioMissing, startMinio } from './support/minio.ts';
import { PACKAGE_HOME } from './support/python-tests.ts';
import { Uploader } from './support/real-store.ts';

const [BOTO3] = globSync(resolve('.cache/boto3/lib/*/site-packages'));
const NO_PYTHON =
  BOTO3 && existsSync(PACKAGE_HOME)
    ? undefined
    : 'run tests/e2e/extended/install-boto3.sh and install-python-package.sh';

const ROOT = 's3://data/train';
/** It reads all files by both ways in each epoch. The second begins when the file `go` is there. */
const TRAIN = `import os, sys, time
sys.modules["torch"] = None
import boto3
from ringload.torch import FileDataset

s3 = boto3.client("s3")
for epoch in (1, 2):
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket="data", Prefix="train/", MaxKeys=2)
    keys = [each["Key"] for page in pages for each in page["Contents"]]
    by_s3 = [f"s3://data/{key}={s3.get_object(Bucket='data', Key=key)['Body'].read().decode()}" for key in keys]
    by_set = FileDataset("${ROOT}", lambda path, data: f"{path}={data.decode()}")[:]
    print(f"epoch {epoch}: {' '.join(by_s3)}; {' '.join(by_set)}.", flush=True)
    while not os.path.exists("go"):
        time.sleep(0.1)
`;

const namesOf = (version: number): string[] => [
  'images/1',
  'images/2',
  `images/of-${version}`,
  'labels',
];
const filesOf = (version: number): string =>
  namesOf(version)
    .map((name) => `${ROOT}/${name}=${version}`)
    .join(' ');

requires(minioMissing() ?? NO_PYTHON)(
  "a resumed job keeps its files across a publication, a rollback and cron's next load",
  async (t) => {
    t.timeout(540_000);
    await using minio = await startMinio();
    await using site = await openSite();
    using bucket = new Uploader(minio, 'data');
    await bucket.createBucket();
    const principals = [principalOf('admin', 'admin'), principalOf('trainer', 'read', [ROOT])];
    await writeFile(site.at('access.yaml'), JSON.stringify(principals), { mode: 0o600 });
    await using cluster = await Cluster.start({
      peers: 3,
      token: 'admin',
      mounts: [`s3://data,endpoint=${minio.endpoint},credentials=env:ID:SECRET`],
      env: {
        ID: minio.accessKeyId,
        SECRET: minio.secretAccessKey,
        RINGLOAD_ACCESS_FILE: site.at('access.yaml'),
      },
    });
    const RINGLOAD_PEER = cluster.peers.map(({ restUrl }) => restUrl).join();
    const admin = (...words: string[]) =>
      runInside(words, { env: { RINGLOAD_PEER, RINGLOAD_TOKEN: 'admin' } });
    const cron = () => admin('load', ROOT, '--snapshot');
    const publish = async (version: number): Promise<void> => {
      await bucket.delete(`train/images/of-${version - 1}`);
      for (const name of namesOf(version))
        await bucket.put(`train/${name}`, Buffer.from(String(version)));
      t.like(await cron(), { exitCode: 0 });
    };

    // The key pair is in a profile, as `aws configure` leaves it.
    const { keyId, secret } = keyOf('trainer');
    await writeFile(
      site.at('credentials'),
      `[default]\naws_access_key_id=${keyId}\naws_secret_access_key=${secret}\n`,
    );
    let startCount = 0;
    /** Runs both epochs, with a step of the publisher between them. */
    const train = async (
      version: number,
      meanwhile: () => Promise<void>,
      { isKilled = true } = {},
    ) => {
      await rm(site.at('go'), { force: true });
      const program = [
        join(PACKAGE_HOME, 'bin/python'),
        '-c',
        isKilled ? `${TRAIN}time.sleep(600)` : TRAIN,
      ];
      const job = await site.launch(
        [...RUN, '--cluster', '--job', 'train-17', '--load', ROOT, '--', ...program],
        {
          RINGLOAD_PEER,
          RINGLOAD_TOKEN: 'trainer',
          AWS_ENDPOINT_URL: cluster.peers[startCount++ % cluster.peers.length]?.s3Url,
          AWS_SHARED_CREDENTIALS_FILE: site.at('credentials'),
          AWS_EC2_METADATA_DISABLED: 'true',
          PYTHONPATH: BOTO3,
        },
      );
      const epoch = async (number: number) =>
        (await said(job, new RegExp(`^epoch ${number}: (.*)\\.$`, 'm')))[1];
      const expected = `${filesOf(version)}; ${filesOf(version)}`;
      t.is(await epoch(1), expected);
      await meanwhile();
      await site.touch('go');
      t.is(await epoch(2), expected);
      if (isKilled) site.signal('SIGKILL');
      t.is((await job.exited).code === 0, !isKilled, job.logs());
    };

    await publish(1);
    await train(1, () => publish(2));
    await publish(3);
    await train(1, async () => {
      t.like(await admin('snapshot', 'rollback', ROOT), { exitCode: 0 });
    });
    await train(
      1,
      async () => {
        t.not((await cron()).exitCode, 0);
      },
      { isKilled: false },
    );
    // The name has ended with its success, and the rollback has stayed.
    await train(2, () => publish(4), { isKilled: false });
  },
);
