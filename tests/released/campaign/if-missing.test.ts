/** Starts of jobs and of pods while a cluster is upgraded. */
import { RingloadClient } from '../../../src/client/client.ts';
import { Loads } from '../../../src/csi/loads.ts';
import { Stage } from '../../fault/stage.ts';
import { DEFAULT_PROGRAM } from '../../support/cluster.ts';
import type { Peer } from '../../support/peer-process.ts';
import { requires } from '../../support/requires.ts';
import { missingFor, PREVIOUS, releasedProgram } from '../releases.ts';
import { replace } from '../upgrade-steps.ts';

const test = requires(missingFor(PREVIOUS));

test('if missing: under a leader of the previous release no request loses the flag, and every volume starts', async (t) => {
  t.timeout(600_000);
  await using stage = await Stage.open({ program: releasedProgram(PREVIOUS) });
  const { cluster } = stage;
  const published = stage.addFiles({ count: 1, sizeBytes: 1000 });
  await (await stage.load(published, { snapshot: true })).succeeds();
  const old = await cluster.waitForLeader();
  const upgraded = cluster.peers.find((peer) => peer !== old)!;
  await replace(t, upgraded, DEFAULT_PROGRAM);
  const clientOf = ({ restUrl }: Peer) =>
    new RingloadClient({ peers: [restUrl], timeoutMs: 60_000 });

  for (const [peer, code] of [
    [old, 'invalid_argument'],
    [upgraded, 'conflict'],
  ] as const) {
    await using client = clientOf(peer);
    const { path } = stage.addFiles({ count: 1, sizeBytes: 1000 });
    await t.throwsAsync(client.submit({ path, snapshot: true, ifMissing: true }), { code });
    t.is((await old.api.jobsOf(path)).length, 0);
    for (const each of [path, path, published.path, `${published.path}/none`]) {
      const call = { target: 't', load: { path: each }, client, report: () => undefined };
      await new Loads().wait({ ...call, ifMissing: true, untilMs: performance.now() + 120_000 });
    }
    for (const each of [path, published.path]) t.is((await old.api.jobsOf(each)).length, 1);
  }
  await using client = clientOf(upgraded);
  const [{ id } = { id: '' }] = (await client.snapshots.list(published.path)).snapshots;
  t.like(await client.submit({ path: `${published.path}/dir`, snapshot: true, ifMissing: true }), {
    outcome: 'present',
    snapshot: id,
  });
});
