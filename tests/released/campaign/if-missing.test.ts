/** Starts of jobs and of pods while a cluster is upgraded. */
import { RingloadClient } from '../../../src/client/client.ts';
import { Loads } from '../../../src/csi/loads.ts';
import { Stage } from '../../fault/stage.ts';
import { run } from '../../fuse/folder.ts';
import { DEFAULT_PROGRAM } from '../../support/cluster.ts';
import type { Peer } from '../../support/peer-process.ts';
import { requires } from '../../support/requires.ts';
import { missingFor, PREVIOUS, releasedProgram } from '../releases.ts';
import { replace } from '../upgrade-steps.ts';

const test = requires(missingFor(PREVIOUS));
const HOSTS = ['--hosts', 'a,b', '--job', 'j', '--host', 'a'];

test('if missing: beside a peer of the previous release, jobs and volumes start at either peer', async (t) => {
  t.timeout(600_000);
  await using stage = await Stage.open({ peers: 2, program: releasedProgram(PREVIOUS) });
  const { cluster } = stage;
  const add = (): string => stage.addFiles({ count: 1, sizeBytes: 1000 }).path;
  const old = await cluster.waitForLeader();
  const upgraded = cluster.peers.find((peer) => peer !== old)!;
  await replace(t, upgraded, DEFAULT_PROGRAM);
  await stage.restore();
  const job = (peer: Peer, load: string, ...flags: string[]) =>
    run(
      [
        ...[process.execPath, DEFAULT_PROGRAM, 'run', '--cluster', '--peer', peer.restUrl],
        ...['--load', load, ...flags, '--', 'printenv', 'RINGLOAD_SNAPSHOT'],
      ],
      { deadlineS: 300 },
    );

  for (const peer of [old, upgraded]) {
    await using client = new RingloadClient({ peers: [peer.restUrl], timeoutMs: 60_000 });
    const [path, plain] = [add(), add()];
    const alone = await job(peer, path);
    const [made] = (await client.snapshots.list(path)).snapshots;
    const started = { code: 0, stdout: `${made?.id}\n` };
    t.like(alone, started);
    t.like(made, { replicaCount: 2, holders: [] });
    const refused = await job(peer, path, ...HOSTS);
    t.not(refused.code, 0);
    const [, named = ''] = /give each host --load (\S+)/.exec(refused.stderr) ?? [];
    t.like(await job(peer, named, ...HOSTS), started, refused.stderr);

    for (const each of [plain, plain, path, `${path}/none`]) {
      const call = { target: 't', load: { path: each }, client, report: () => undefined };
      await new Loads().wait({ ...call, ifMissing: true, untilMs: performance.now() + 120_000 });
    }
    for (const each of [plain, path]) t.is((await old.api.jobsOf(each)).length, 1);

    await client.snapshots.remove({ path, all: true });
    t.like(await job(peer, path), { code: 0, stdout: '\n' });
  }

  await replace(t, old, DEFAULT_PROGRAM);
  await stage.restore();
  t.regex((await job(old, add(), ...HOSTS)).stdout, /^\d+-\w+\n$/);
});
