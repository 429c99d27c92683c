/** Named jobs during an upgrade: they keep the snapshot that they took at the previous release. */
import { runInside } from '../../../unit/cli/support/run-inside.ts';
import { NO_FUSE } from '../../fuse/folder.ts';
import { openSite, RUN } from '../../fuse/run-site.ts';
import { Cluster, DEFAULT_PROGRAM } from '../../../support/cluster.ts';
import type { Peer } from '../../../support/peer-process.ts';
import { requires } from '../../../support/requires.ts';
import { missingFor, PREVIOUS, releasedProgram } from '../releases.ts';
import { replace } from '../upgrade-steps.ts';

const test = requires(NO_FUSE ?? missingFor(PREVIOUS));

test('upgrade: a named job keeps its snapshot at old and new peers', async (t) => {
  t.timeout(600_000);
  await using site = await openSite();
  const { store } = site;
  const program = releasedProgram(PREVIOUS);
  await using cluster = await Cluster.start({ peers: 2, mounts: [store.mount], program });
  const [first, second] = cluster.peers as [Peer, Peer];
  const ringload = async (...words: string[]): Promise<void> =>
    void t.like(await runInside([...words, '--peer', second.restUrl]), { exitCode: 0 });
  const publish = async (version: string): Promise<void> => {
    await store.put('version', Buffer.from(`saw ${version}\n`));
    await ringload('load', store.root, '--snapshot', '--replicas', '2');
  };
  const failAt = async ({ restUrl }: Peer): Promise<string> => {
    const flags = ['--cluster', '--peer', restUrl, '--load', store.root, '--mount', 'mnt-a'];
    const words = [...RUN, ...flags, '--', 'sh', '-c', 'cat mnt-a/version; exit 3'];
    const job = await site.launch(words, { SLURM_JOB_ID: '7' });
    t.is((await job.exited).code, 3, job.logs());
    return job.logs();
  };
  await publish('one');
  t.regex(await failAt(first), /^saw one$/m);
  await publish('two');
  for (const upgraded of [first, second]) {
    await replace(t, upgraded, DEFAULT_PROGRAM);
    for (const peer of [first, second]) t.regex(await failAt(peer), /^saw one$/m);
  }
});
