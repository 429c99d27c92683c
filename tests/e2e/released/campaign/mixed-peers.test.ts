/** Special cases of a cluster with peers of the previous release and of this build. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { runInside } from '../../../unit/cli/support/run-inside.ts';
import { ONE_VOTER, PATIENT } from '../../fault/members.ts';
import { Stage } from '../../fault/stage.ts';
import { DEFAULT_PROGRAM } from '../../../support/cluster.ts';
import type { Peer } from '../../../support/peer-process.ts';
import { requires } from '../../../support/requires.ts';
import { missingFor, PREVIOUS, releasedProgram, RELEASES } from '../releases.ts';
import { cacheEverywhere, replace } from '../upgrade-steps.ts';
import { sizeAt, writableMounts, WRITABLE, write } from '../writes.ts';

const test = requires(missingFor(PREVIOUS));

test('mixed peers: a free ends the versions that `immutable` keeps, also while their peer has gone back', async (t) => {
  const released = releasedProgram(PREVIOUS);
  await using stage = await Stage.open({
    program: released,
    env: { ...PATIENT, RINGLOAD_UFS_METADATA_MAX_AGE_MS: 0 },
    mountsAt: (endpoint) =>
      writableMounts(endpoint).map((mount) => mount.replace('writes=live', 'freshness=immutable')),
  });
  const [old, , upgraded] = stage.cluster.peers as [Peer, Peer, Peer];
  const names = Array.from({ length: 24 }, (_, at) => String(at));
  const sizesAt = async (peer: Peer): Promise<number[]> => {
    const stat = (name: string) =>
      peer.api.json<{ sizeBytes: number }>('GET', `/v1/files?path=s3://origin/${WRITABLE}/${name}`);
    return [...new Set((await Promise.all(names.map(stat))).map((file) => file.sizeBytes))];
  };
  for (const name of names) stage.origin.objects.put(`${WRITABLE}/${name}`, 1);
  await replace(t, upgraded, DEFAULT_PROGRAM);
  const untilKept = () =>
    stage.cluster.waitFor(async () => {
      const headCount = stage.origin.countOf('head');
      await sizesAt(upgraded);
      return stage.origin.countOf('head') - headCount < names.length;
    }, 'versions that are kept');
  for (const name of names) t.is(await sizeAt(upgraded, name), 1);
  await untilKept();
  await replace(t, upgraded, released);
  await stage.restore();
  for (const name of names) stage.origin.objects.put(`${WRITABLE}/${name}`, 2);
  const env = { RINGLOAD_PEER: new URL(old.restUrl).host };
  t.like(await runInside(['cache', 'free', `s3://origin/${WRITABLE}`], { env }), { exitCode: 0 });
  for (const peer of stage.cluster.peers) t.deepEqual(await sizesAt(peer), [2]);
  await replace(t, upgraded, DEFAULT_PROGRAM);
  await untilKept();
  for (const peer of stage.cluster.peers) t.deepEqual(await sizesAt(peer), [2]);
});

test('mixed peers: without a quorum, peers of both versions write, and read what the other has written', async (t) => {
  await using stage = await Stage.open({
    program: releasedProgram(PREVIOUS),
    env: { ...PATIENT, ...ONE_VOTER },
    mountsAt: writableMounts,
  });
  const [voter, released, upgraded] = stage.cluster.peers as [Peer, Peer, Peer];
  await replace(t, upgraded, DEFAULT_PROGRAM);
  await stage.restore();
  const writes = [
    ['by-released', released, upgraded],
    ['by-upgraded', upgraded, released],
  ] as const;
  await cacheEverywhere(stage, ['by-released', 'by-upgraded']);
  await voter.kill();
  for (const [name, writer, other] of writes) {
    await write(stage, writer, name, 2);
    t.is(await sizeAt(other, name), 2);
  }
  await voter.start();
  await voter.waitReady();
  for (const [name] of writes) t.is(await sizeAt(voter, name), 2);
});

for (const leads of ['released', 'upgraded'] as const) {
  test(`mixed peers: only writes of the release lie on top of a snapshot, also from its journal (the ${leads} peer leads)`, async (t) => {
    await using stage = await Stage.open({
      peers: 2,
      program: releasedProgram(PREVIOUS),
      env: { ...PATIENT, ...ONE_VOTER },
    });
    const { cluster, origin } = stage;
    const [voter, learner] = cluster.peers as [Peer, Peer];
    const [released, upgraded] = leads === 'released' ? [voter, learner] : [learner, voter];
    const path = `s3://origin/${WRITABLE}`;
    const names = ['by-released', 'by-upgraded', 'journaled'];
    for (const name of names) origin.objects.put(`${WRITABLE}/${name}`, 1);
    const access = { endpoint: origin.endpoint, credentials: { kind: 'anonymous' } };
    await voter.api.json('POST', '/v1/mounts', { path, ...access, writes: 'live' });
    await cluster.waitForState(
      await cluster.submit({ path, snapshot: true, replicas: 2 }),
      'SUCCEEDED',
    );

    await voter.kill();
    await write(stage, learner, 'journaled', 2);
    await learner.kill();
    const journal = join(learner.dataDir, 'unordered-writes.jsonl');
    t.true(existsSync(journal));
    upgraded.program = DEFAULT_PROGRAM;
    await stage.restore();
    await cluster.waitFor(() => !existsSync(journal), 'the journal to enter the log');

    await write(stage, released, 'by-released', 2);
    await write(stage, upgraded, 'by-upgraded', 2);
    const expectSizes = async (sizes: readonly number[]): Promise<void> => {
      for (const peer of cluster.peers)
        t.deepEqual(await Promise.all(names.map((name) => sizeAt(peer, name))), sizes);
    };
    await expectSizes([2, 2, 2]);
    await upgraded.api.json('PATCH', '/v1/mounts?force=true', { path, writes: 'refused' });
    await expectSizes([2, 1, 2]);
  });
}

test('mixed peers: a guest that is upgraded before any member reads and writes', async (t) => {
  const program = releasedProgram(PREVIOUS);
  await using stage = await Stage.open({ peers: 1, program, mountsAt: writableMounts });
  const member = stage.cluster.peers[0]!;
  const guest = await stage.cluster.addGuest();
  await replace(t, guest, DEFAULT_PROGRAM);
  for (const [at, writer] of [member, guest, member].entries()) {
    await write(stage, writer, 'file', at + 1);
    for (const peer of [member, guest]) t.is(await sizeAt(peer, 'file'), at + 1);
  }
});

const BEFORE_PREVIOUS = RELEASES.at(-2)!;

requires(missingFor(BEFORE_PREVIOUS))(
  'mixed peers: writes of the previous release are ordered beside a dead member of the one before',
  async (t) => {
    await using stage = await Stage.open({
      program: releasedProgram(BEFORE_PREVIOUS),
      env: { ...PATIENT, ...ONE_VOTER },
    });
    const [leader, writer, dead] = stage.cluster.peers as [Peer, Peer, Peer];
    const access = { endpoint: stage.origin.endpoint, credentials: { kind: 'anonymous' } };
    const store = { path: `s3://origin/${WRITABLE}`, ...access, writes: 'live' };
    await leader.api.json('POST', '/v1/mounts', store);
    await cacheEverywhere(stage, ['file']);
    await replace(t, writer, releasedProgram(PREVIOUS));
    await dead.stop();
    await replace(t, leader, DEFAULT_PROGRAM);
    await writer.waitReady();
    await write(stage, writer, 'file', 2);
    t.is(await sizeAt(leader, 'file'), 2);
  },
);
