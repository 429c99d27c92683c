/** A mount of the last peer of its cluster. */
import { SnapshotStage } from '../../fault/snapshot-stage.ts';
import { requires } from '../../../support/requires.ts';
import { DEFAULT_PATIENCE } from '../../../support/timers.ts';
import { Folder, load, NO_FUSE, ringload, SHORT_TIMEOUT } from '../folder.ts';

requires(NO_FUSE)(
  'a mount says that its peer is cut off, and refuses as its peer does',
  async (t) => {
    t.timeout(300_000);
    await using world = await SnapshotStage.open({ env: DEFAULT_PATIENCE });
    const { cluster } = world.stage;
    const [peer, second, third] = world.peers;
    await world.put(['data/a'], 'one');
    await load(cluster, world.pathOf('data'), 3);
    await world.put(['model/a'], 'one');
    const publish = ['load', world.pathOf('model'), '--snapshot', '--replicas', '3'];
    t.is((await ringload([...publish, '--peer', peer.restUrl])).code, 0);
    const listing = ['snapshot', 'list', world.pathOf('model'), '--json', '--peer', peer.restUrl];
    const { snapshots } = JSON.parse((await ringload(listing)).stdout) as {
      snapshots: [{ id: string }];
    };
    const flags = ['--timeout', SHORT_TIMEOUT];
    await using folder = await Folder.mount(peer.restUrl, world.pathOf('data'), flags);
    const untilStatus = (test: string) => folder.until(`${test} "$M/~ringload-status"`);
    await Promise.all([second.kill(), third.kill()]);
    await untilStatus('grep isCutOff');
    t.is(await folder.sh('cat "$M/a"'), 'one');
    const { code, stdout } = await ringload(['fuse', 'status', folder.path]);
    t.is(code, 0);
    t.regex(stdout, /is cut off: files may be out of date/);
    // Only a leader could tell which one is current.
    await using held = await Folder.mount(peer.restUrl, world.pathOf('model'), [
      '--snapshot',
      snapshots[0].id,
    ]);
    t.is(await held.sh('cat "$M/a"'), 'one');

    Object.assign(peer.settings, { RINGLOAD_PEER_WHEN_CUT_OFF: 'refuse' });
    await peer.restart();
    await cluster.waitFor(async () => (await world.read(peer, 'data/a')) === 503, 'a refusal');
    t.is((await fetch(`${peer.restUrl}/readyz?check=reads`)).status, 503);
    await folder.until('! cat "$M/a"');
    await second.start();
    await untilStatus('grep -v isCutOff');
    await folder.until('grep one "$M/a"');
  },
);

requires(NO_FUSE)('a mount leaves its cut-off peer once another one responds', async (t) => {
  t.timeout(300_000);
  const secret = (text: string) => ({ RINGLOAD_CLUSTER_SECRET: `${text}-secret-of-the-cluster` });
  await using world = await SnapshotStage.open({ env: { ...DEFAULT_PATIENCE, ...secret('the') } });
  const [first, second, stray] = world.peers;
  const path = world.pathOf('model');
  for (const version of ['good', 'bad']) {
    await world.put(['model/a'], version);
    await world.publish(path, { replicas: 3 });
  }
  await world.stage.cluster.waitFor(
    async () => (await world.read(stray, 'model/a')) === 'bad',
    'the switch',
  );
  await stray.stop();
  t.is((await world.run(['snapshot', 'rollback', path], first)).exitCode, 0);
  await Promise.all([first.kill(), second.kill()]);
  Object.assign(stray.settings, secret('another'));
  await stray.start();
  await world.stage.cluster.waitFor(
    async () => (await world.read(stray, 'model/a').catch(() => '')) === 'bad',
    'the stray peer',
  );
  await using folder = await Folder.mount(`${stray.restUrl},${first.restUrl}`, path);
  t.is(await folder.sh('cat "$M/a"'), 'bad');
  await Promise.all([first.start(), second.start()]);
  await folder.until('grep good "$M/a"');
  t.is(await world.read(stray, 'model/a'), 'bad');
});
