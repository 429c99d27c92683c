/** Writing through a folder into Ceph RGW, whose conditions and ETags differ from those of AWS. */
import { Folder, NO_FUSE } from '../fuse/folder.ts';
import { withoutOrder } from '../fuse/proxies.ts';
import { Cluster } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { cephRgwMissing, startCephRgw } from './support/ceph-rgw.ts';
import { Uploader } from './support/real-store.ts';

const test = requires(NO_FUSE ?? cephRgwMissing());

test('appends, and renames of equal files, of directories and without an order', async (t) => {
  const server = await startCephRgw();
  t.teardown(() => server.stop());
  using uploader = new Uploader(server, 'folder');
  await uploader.createBucket();
  await using cluster = await Cluster.start({
    peers: 1,
    mounts: [`s3://folder,endpoint=${server.endpoint},credentials=env:ID:SECRET,writes=through`],
    env: { ID: server.accessKeyId, SECRET: server.secretAccessKey },
  });
  const mount = () => Folder.mount(cluster.peers[0]!.restUrl, 's3://folder', ['--write']);
  await using folder = await mount();
  await folder.sh(`set -e; cd "$M"; mkdir d
    echo one > d/log; echo two >> d/log; echo three >> d/log
    head -c 20M /dev/zero > d/large; echo end >> d/large
    for round in 1 2 3; do echo equal > new; mv new d/latest; done
    mv d e`);
  await using other = await mount();
  const found = await other.sh(
    'cd "$M"; ls; cat e/log e/latest; tail -c 4 e/large; stat -c %s e/large',
  );
  t.is(found, `e\none\ntwo\nthree\nequal\nend\n${20 * 2 ** 20 + 4}\n`);

  let meddling = 'true';
  await using peer = await withoutOrder(cluster.peers[0]!, () => other.sh(`cd "$M"; ${meddling}`));
  await using apart = await Folder.mount(peer.restUrl, 's3://folder', ['--write']);
  await apart.sh('set -e; cd "$M"; echo same > w; mv w x; : > empty; mv empty z; mv e/large large');
  meddling = 'rm y; echo same > x';
  await apart.sh('cd "$M"; mv x y');
  await using last = await mount();
  t.is(await last.sh('cd "$M"; ls . e; cat x'), '.:\ne\nlarge\nx\nz\n\ne:\nlatest\nlog\nsame\n');
});
