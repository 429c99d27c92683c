/**
 * A folder on other kernels, under QEMU's emulation. The guest runs `support/guest-story.sh`; its peer and
 * the stores are on this host.
 */
import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { MIB } from '../../src/base/units.ts';
import { ObjectSet } from '../../src/cli/sample/object-set.ts';
import { startSampleStore } from '../../src/cli/sample/sample-store.ts';
import { lacks, load } from '../fuse/folder.ts';
import { Child } from '../support/child.ts';
import { Cluster } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { tempFolder } from '../support/temp-folder.ts';
import { waitFor } from '../support/wait-for.ts';

const MACHINES = {
  x64: { command: 'qemu-system-x86_64', board: 'q35', cpu: 'Westmere', terminal: 'ttyS0' },
  arm64: { command: 'qemu-system-aarch64', board: 'virt', cpu: 'cortex-a76', terminal: 'ttyAMA0' },
};
type Arch = keyof typeof MACHINES;

const GUEST_MAX_MS = 9 * 60_000;
/** The kernel unpacks one archive after the other. */
const PACK = `mkdir -p "$T/root/node_modules/@node-rs"
  cp -r build/program package.json "$T/root"; cp tests/extended/support/guest-story.sh "$T/root/init"
  cp -r node_modules/koffi "$T/root/node_modules"; cp -r node_modules/@node-rs/crc32 "$T/root/node_modules/@node-rs"
  cp "$GUEST/root.cpio" "$T/initrd"; cd "$T/root"
  find . ! -name '*.map' | cpio --quiet --create --format newc >>"$T/initrd"`;

const homeOf = (arch: Arch): string => join('.cache/kernels', arch);
const withGuest = (arch: Arch) =>
  requires(
    existsSync(join(homeOf(arch), '.version'))
      ? lacks(MACHINES[arch].command, 'cpio')
      : 'tests/extended/install-kernels.sh',
  );

/** @returns what the guest has seen, by the names of the steps, and the last lines of its console */
async function runGuest(arch: Arch, cluster: Cluster, store: string, story: string) {
  const { command, board, cpu, terminal } = MACHINES[arch];
  await using folder = await tempFolder('guest');
  const env = { PATH: process.env['PATH'], T: folder.path, GUEST: homeOf(arch) };
  await promisify(execFile)('sh', ['-ec', PACK], { env });
  const settings = `PORT=${cluster.peers[0]!.restPort} STORE=${store} STORY=${story}`;
  const seen: Record<string, string> = {};
  const guest = await Child.start({
    command,
    args: [
      ...['-machine', board, '-cpu', cpu, '-accel', 'tcg', '-smp', '1', '-m', '1G'],
      // The guest's clock counts instructions, so a busy host lets none of its deadlines pass.
      ...['-icount', 'shift=1'],
      ...['-no-reboot', '-nodefaults', '-display', 'none', '-serial', 'stdio'],
      ...['-netdev', 'user,id=host,ipv6=off', '-device', 'virtio-net-pci,netdev=host,romfile='],
      ...['-kernel', join(homeOf(arch), 'kernel'), '-initrd', join(folder.path, 'initrd')],
      ...['-append', `console=${terminal} quiet panic=-1 ${settings}`],
    ],
    onLine: (line) => {
      const [, name, value = ''] = /^seen ([^:]+): (.*)/.exec(line) ?? [];
      if (name !== undefined) seen[name] = value;
    },
  });
  try {
    await waitFor(() => guest.exit !== undefined, {
      what: 'the guest to end',
      deadlineMs: GUEST_MAX_MS,
      context: () => guest.logs(),
    });
  } finally {
    await guest.stop();
  }
  return { seen, log: guest.logs() };
}

withGuest('x64')('guest: Linux 6.1 keeps working directories, and no program hangs', async (t) => {
  const objects = new ObjectSet();
  for (const key of ['restart/file', 'restart/scratch/keep', 'both/file']) {
    objects.put(`data/${key}`, 10);
  }
  const gate = new AbortController();
  const loads = new Map<string, Promise<unknown>>();
  // A lookup of `held` gets no response. The load beside it is the change that the kernel is told of.
  const store = await startSampleStore({
    bucket: 'bucket',
    objects,
    intercept: async ({ key, query }, proceed) => {
      const [, directory, name] = (key || (query.get('prefix') ?? '')).split('/');
      if (name === 'held' && !gate.signal.aborted) {
        const path = `s3://bucket/data/${directory!}/file`;
        if (!loads.has(path)) loads.set(path, load(cluster, path).catch(String));
        await once(gate.signal, 'abort');
      }
      return proceed();
    },
  });
  t.teardown(() => {
    gate.abort();
    return store.close();
  });
  const mounts = [`s3://bucket,endpoint=${store.endpoint},region=us-east-1,credentials=anonymous`];
  await using cluster = await Cluster.start({ peers: 1, mounts });
  const { seen, log } = await runGuest('x64', cluster, 's3://bucket/data', 'restarts');
  const expected = {
    host: '6.1 4',
    automount: '0 both restart',
    restart: 'Software caused connection abort; 1 restart',
    'working directory': '/mnt/restart inner',
    'both killed': '1',
  };
  t.deepEqual(seen, expected, log);
  t.deepEqual(await Promise.all(loads.values()), [undefined, undefined]);
});

withGuest('arm64')('guest: arm64 with pages of 16 KiB reads and writes whole files', async (t) => {
  await using store = await tempFolder('guest-store');
  const model = randomBytes(8 * MIB + 1);
  await writeFile(join(store.path, 'model'), model);
  const root = `file://${store.path}`;
  const mounts = [`${root},writes=through`];
  await using cluster = await Cluster.start({ peers: 1, mounts });
  const { seen, log } = await runGuest('arm64', cluster, root, 'pages');
  const expected = {
    host: '6.12 16',
    automount: '0 model',
    'large file': `${createHash('md5').update(model).digest('hex')} ${model.length}`,
    write: '0',
  };
  t.deepEqual(seen, expected, log);
  t.true((await readFile(join(store.path, 'copy'))).equals(model.subarray(0, 1_500_001)));
});
