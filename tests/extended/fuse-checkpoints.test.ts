/** PyTorch and Hugging Face write checkpoints into one mount, and resume through another one. */
import { spawnSync } from 'node:child_process';
import { join, resolve } from 'node:path';
import { Folder, NO_FUSE } from '../fuse/folder.ts';
import { Cluster, STEADY } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { startGcs } from '../support/stores/gcs.ts';
import { PACKAGE_HOME } from './support/python-tests.ts';

const PYTHON = process.env['TORCH_PYTHON'] ?? join(PACKAGE_HOME, 'bin/python');
const PROBE =
  "import importlib.util as u; assert all(map(u.find_spec, ['torch', 'transformers', 'accelerate']))";
const missing =
  spawnSync(PYTHON, ['-c', PROBE]).status === 0
    ? undefined
    : 'torch and transformers: run tests/extended/install-torch.sh';

requires(NO_FUSE ?? missing)('checkpoints are resumed through another mount', async (t) => {
  t.timeout(540_000);
  await using store = await startGcs();
  await using cluster = await Cluster.start({
    peers: 2,
    mounts: [`${store.mount},writes=through`],
    env: { ...STEADY, ...store.env },
  });
  const [first = '', second = ''] = cluster.peers.map(({ restUrl }) => restUrl);
  await using writer = await Folder.mount(first, store.root, ['--write', '--keep-written']);
  await using reader = await Folder.mount(second, store.root, ['--write']);
  const env = {
    PYTHON,
    SCRIPT: resolve('tests/extended/support/fuse_checkpoints.py'),
    OTHER: reader.path,
    PYTHONPATH: process.env['PYTHONPATH'] ?? '',
    HF_HUB_OFFLINE: '1',
    HF_HOME: writer.scratch,
    OMP_NUM_THREADS: '1',
  };
  const output = await writer.sh('cd "$T"; "$PYTHON" "$SCRIPT" "$M" "$OTHER"', {
    env,
    deadlineS: 500,
  });
  t.deepEqual(output.match(/^resumed .*/gm), [
    'resumed torch.save',
    'resumed torch.distributed.checkpoint',
    'resumed save_pretrained',
    'resumed Trainer',
  ]);
  for (const folder of [writer, reader]) t.is((await folder.status()).counters.failedRequests, 0);
});
