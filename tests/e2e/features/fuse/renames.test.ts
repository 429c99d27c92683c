/** Renames on a store that can only copy and delete. */
import { setTimeout as delay } from 'node:timers/promises';
import { Folder } from '../../fuse/folder.ts';
import { expectDirectoryRename, python } from '../../fuse/renames.ts';
import { directWeed } from '../../../support/direct-store.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { cluster, further, meddling, peer, requested, weed, withFuse } from './cluster.ts';

/** Longer than a peer holds a request, with room for a busy host. */
const TIMEOUT_MS = 7000;
const WRITER = ['--write', '--timeout', `${TIMEOUT_MS}ms`];

withFuse('S3: a directory is renamed with its open files, and removed', async (t) => {
  await expectDirectoryRename(t, () => Folder.mount(peer(), 's3://demo/renames', ['--write']));
});

further('S3: a small file that is saved by a rename costs at most eight requests', async (t) => {
  const key = 'chunks';
  await directWeed(weed).put(`${key}/beside`, 'x');
  await using folder = await Folder.mount(peer(), `s3://demo/${key}`, ['--write']);
  const save = (names: string) =>
    python(
      folder,
      `for name in ${names}:
    with open(f'c/{name}.tmp', 'w') as f: f.write(str(name))
    os.replace(f'c/{name}.tmp', f'c/{name}')`,
    );
  await folder.sh('mkdir "$M/c"');
  // The first ones show which form of a condition the store takes.
  await save('range(2)');
  const from = requested.length;
  await save('range(2, 14)');
  const own = requested.slice(from).filter((line) => line.includes(`${key}/c/`));
  t.true(own.length <= 8 * 12, own.join('\n'));
  t.is(await folder.sh('cat "$M/c/13"; ls "$M/c" | wc -l'), '1314\n');

  // The mount has stored another version than the one that moves.
  await folder.sh('printf own > "$M/c/mine"');
  await directWeed(weed).put(`${key}/c/mine`, 'replaced');
  await delay(1100);
  await python(folder, `os.rename('c/mine', 'c/moved'); same(read('c/moved'), b'replaced')`);
});

further(
  'S3: renames outlast the timeout and a late error, and other mounts and S3 clients wait for them',
  async (t) => {
    const store = directWeed(weed);
    for (const key of ['a/tmp/weights', 'b/model.tmp']) await store.put(`slow/${key}`, key);
    await using trainer = await Folder.mount(peer(), 's3://demo/slow/a', WRITER);
    await using other = await Folder.mount(cluster.peers[1]!.restUrl, 's3://demo/slow', WRITER);
    await using writer = await Folder.mount(peer(), 's3://demo/slow/a/tmp', WRITER);
    const { promise: released, resolve: release } = Promise.withResolvers<void>();
    const held = new Set<string>();
    meddling.intercept = async ({ url = '', headers }) => {
      if (!headers['x-amz-copy-source'] || held.has(url)) return undefined;
      held.add(url);
      await released;
      return url.includes('/model') ? 500 : undefined;
    };
    t.teardown(() => (meddling.intercept = undefined));
    await writer.sh('printf late > "$M/late"');
    const renames = [
      trainer.try('mv "$M/tmp" "$M/step"'),
      other.try('mv "$M/b/model.tmp" "$M/b/model"'),
    ];
    await waitFor(() => held.size === 3, { what: 'the copies' });
    const waiting = [other.try('ls "$M/a/step"'), writer.try('rm "$M/late"')];
    const atPort = async (target: string): Promise<string> => {
      const response = await fetch(`${cluster.peers[1]!.s3Url}/demo${target}`);
      return `${response.status} ${await response.text()}`;
    };
    const [read, keys] = [atPort('/slow/a/step/weights'), atPort('?prefix=slow/a/step/')];
    await delay(TIMEOUT_MS + 1000);
    release();
    t.is(await read, '200 a/tmp/weights');
    t.regex(await keys, /^200 .*step\/late<.*step\/weights</s);
    const [listed, ...ended] = await Promise.all([...waiting, ...renames]);
    t.like(listed, { code: 0, stdout: 'late\nweights\n' });
    t.deepEqual(
      ended.map(({ stderr }) => stderr),
      ['', '', ''],
    );
    t.is(await store.get('slow/b/model'), 'b/model.tmp');
  },
);

further('S3: other mounts do not wait for a rename whose store fails', async (t) => {
  await directWeed(weed).put('stalled/tmp/weights', 'x');
  await using trainer = await Folder.mount(peer(), 's3://demo/stalled', WRITER);
  await using other = await Folder.mount(peer(), 's3://demo/stalled', WRITER);
  let failedCount = 0;
  meddling.intercept = async ({ headers }) =>
    headers['x-amz-copy-source'] && ++failedCount ? 500 : undefined;
  const renamed = trainer.try('mv "$M/tmp" "$M/step"');
  await waitFor(() => failedCount > 0, { what: 'the copy' });
  const { stderr } = await other
    .try('ls "$M/step"')
    .finally(() => (meddling.intercept = undefined));
  t.regex(stderr, /Input\/output error/);
  t.like(await renamed, { code: 0 });
});
