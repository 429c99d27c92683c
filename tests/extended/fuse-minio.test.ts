/** Directories in MinIO, which lists the prefixes of deleted keys in a bucket with versioning. */
import { PutBucketVersioningCommand } from '@aws-sdk/client-s3';
import { Folder, NO_FUSE } from '../fuse/folder.ts';
import { Cluster } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { minioMissing, startMinio } from './support/minio.ts';
import { Uploader } from './support/real-store.ts';

const test = requires(NO_FUSE ?? minioMissing());

test('minio: removed and renamed directories are gone for the next job, with and without versioning', async (t) => {
  await using minio = await startMinio();
  const buckets = ['plain', 'versioned'];
  const names = Array.from({ length: 40 }, (_, at) => `s${at + 10}${at % 3 ? '' : '-x'}`);
  const isKept = (_: string, at: number): boolean => at % 2 === 0;
  for (const Bucket of buckets) {
    using uploader = new Uploader(minio, Bucket);
    await uploader.createBucket();
    const versioning = { Bucket, VersioningConfiguration: { Status: 'Enabled' } } as const;
    if (Bucket === 'versioned')
      await uploader.client.send(new PutBucketVersioningCommand(versioning));
    for (const [at, name] of names.entries()) {
      await uploader.put(`many/${name}/deep/file`, Buffer.from('x'));
      if (!isKept(name, at)) await uploader.delete(`many/${name}/deep/file`);
    }
  }
  await using cluster = await Cluster.start({
    peers: 1,
    mounts: buckets.map(
      (name) => `s3://${name},endpoint=${minio.endpoint},credentials=env:ID:SECRET,writes=live`,
    ),
    env: { ID: minio.accessKeyId, SECRET: minio.secretAccessKey },
  });
  const { restUrl, s3Url } = cluster.peers[0]!;
  for (const bucket of buckets) {
    const mount = () => Folder.mount(restUrl, `s3://${bucket}`, ['--write']);
    await using first = await mount();
    await first.sh(`set -e; cd "$M"; mkdir run; cd run
      for step in 1 2 3; do mkdir -p step-$step/shards; echo weights > step-$step/shards/0; done
      rm -r step-2; mv step-3 best`);
    await using next = await mount();
    t.is(await next.sh('ls "$M/run"'), 'best\nstep-1\n', bucket);
    t.is(await next.sh('ls "$M/many"'), `${names.filter(isKept).join('\n')}\n`, bucket);
    await next.sh('set -e; cd "$M/run"; mkdir step-2; mv best step-3; ! rmdir step-1');
    await using last = await mount();
    t.is(await last.sh('cd "$M/run"; ls; cat step-3/*/0'), 'step-1\nstep-2\nstep-3\nweights\n');
    const page = await fetch(`${s3Url}/${bucket}?list-type=2&prefix=run/step-1/&max-keys=1`);
    t.regex(await page.text(), /<IsTruncated>true</, 'a listing goes on behind a marker');
  }
});
