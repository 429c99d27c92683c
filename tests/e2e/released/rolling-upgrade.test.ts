/** Peers of the previous release and of this build form one cluster while one replaces the other. */
import { CLUSTER_FORMAT } from '../../../src/cluster/state/cluster-format.ts';
import { expectBytesFromCache, expectLoaded } from '../fault/expect.ts';
import { currentView, PATIENT, readSteadily } from '../fault/members.ts';
import { Stage } from '../fault/stage.ts';
import { DEFAULT_PROGRAM } from '../../support/cluster.ts';
import type { Peer } from '../../support/peer-process.ts';
import { requires } from '../../support/requires.ts';
import { missingFor, PREVIOUS, releasedProgram } from './releases.ts';
import { cacheEverywhere, reload, replace } from './upgrade-steps.ts';
import { GONE, sizeAt, writableMounts, write } from './writes.ts';

const test = requires(missingFor(PREVIOUS));

test('rolling upgrade: with a secret no read, reload or write fails, at members and at a guest, and both can go back until the cluster uses a newer format', async (t) => {
  t.timeout(900_000);
  const released = releasedProgram(PREVIOUS);
  const env = {
    ...PATIENT,
    RINGLOAD_RAFT_SNAPSHOT_EVERY_ENTRIES: 20,
    RINGLOAD_CLUSTER_SECRET: 'a-secret-of-the-cluster',
  };
  await using stage = await Stage.open({ program: released, env, mountsAt: writableMounts });
  const { peers } = stage.cluster;
  const cached = stage.addFiles({ count: 12 });
  await (await stage.load(cached, { replicas: 2 })).succeeds();
  await using reader = readSteadily(stage, cached);
  let reloadCount = 0;
  const beginReload = () => reload(t, stage, ++reloadCount);
  await beginReload().then((end) => end());
  const upgradeUnderLoad = async (peer: Peer, program: string): Promise<void> => {
    const letGo = stage.holdReadsAfter(16);
    const load = await stage.load(stage.addFiles({ count: 8 }), { replicas: 2 });
    await load.isUnderWay();
    const endReload = await beginReload();
    await replace(t, peer, program);
    letGo();
    await load.succeeds();
    await expectLoaded(t, load);
    await endReload();
  };
  let round = 0;
  const writeEverywhere = async (): Promise<void> => {
    const all = [...peers, ...stage.cluster.guests];
    const names = all.map((_, at) => `${String(round)}-${String(at)}`);
    await cacheEverywhere(stage, names);
    for (const [at, name] of names.entries()) {
      const size = at === round % all.length ? GONE : 2;
      await write(stage, all[at]!, name, size);
      for (const peer of all) t.is(await sizeAt(peer, name), size, `${name} at ${peer.s3Url}`);
    }
    round++;
  };
  const [first, second, third] = peers as [Peer, Peer, Peer];

  const published = stage.addFiles({ count: 1 });
  await (await stage.load(published, { snapshot: true })).succeeds();
  // A rollback works beside the release, and otherwise begins this version's format.
  const wantNewFormat = (): Promise<unknown> =>
    first.api.json('POST', '/v1/snapshots/rollback', { path: published.path, id: 'current' });

  await upgradeUnderLoad(first, DEFAULT_PROGRAM);
  await wantNewFormat();
  await writeEverywhere();

  const guest = await stage.cluster.addGuest('--label', 'pool=a');
  const model = stage.addFiles({ count: 3 });
  const id = await stage.cluster.submit({ path: model.path, on: 'pool=a' });
  await stage.cluster.waitForState(id, 'SUCCEEDED');
  for (const [peer, program] of [
    [second, DEFAULT_PROGRAM],
    [guest, DEFAULT_PROGRAM],
    [guest, released],
    [third, DEFAULT_PROGRAM],
    [second, released],
    [second, DEFAULT_PROGRAM],
    [guest, DEFAULT_PROGRAM],
  ] as const) {
    if (peer === guest) await replace(t, guest, program);
    else await upgradeUnderLoad(peer, program);
    // Only the guest still runs the release, and that has to keep the way back open too.
    if (peer === third) await wantNewFormat();
    await stage.cluster.waitFor(
      () => guest.api.json('GET', `/readyz?path=${model.path}`),
      'the files of the guest',
    );
    await expectBytesFromCache(t, stage, model.keys, [guest]);
    if (peer === guest)
      t.notRegex(
        await guest.api.metrics(),
        /^ringload_load_bytes_total\S* [1-9]/m,
        'it copies nothing',
      );
    await writeEverywhere();
  }
  await beginReload().then((end) => end());
  await expectBytesFromCache(t, stage, cached.keys, peers);
  await reader.expectUnhurt(t);
  t.is((await currentView(stage)).members.length, 3);
  t.notRegex(stage.cluster.logs(), /too old|protocol_version/);

  await wantNewFormat();
  await second.stop(60_000);
  second.program = released;
  await second.start();
  const { code } = await stage.cluster.waitFor(() => second.exit, 'the release to refuse the data');
  t.not(code, 0);
  await second.waitForLog(new RegExp(`the cluster uses format ${CLUSTER_FORMAT}|newer version`));
});
