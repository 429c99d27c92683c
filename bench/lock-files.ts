/** What the export, the comparison and the import of a snapshot cost, beside its first load. */
import { execFile } from 'node:child_process';
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { cleanEnvironment } from '../tests/support/child.ts';
import { type Cluster, DEFAULT_PROGRAM } from '../tests/support/cluster.ts';
import { NumberedObjects } from '../tests/support/sample-objects.ts';
import { tempFolder } from '../tests/support/temp-folder.ts';
import { startBucket } from './support/bucket.ts';
import { clientEnv } from './support/conditions.ts';
import { expectCompared, restUrlOf, startCluster } from './support/peers.ts';
import { hostLine, printTable } from './support/report.ts';
import { ownCpuSeconds, peakBytes, resetPeaks } from './support/usage.ts';

export const question = 'What do the export, the diff and the import of a snapshot cost?';

/** Its arguments are the file for the output, and the command. */
const TIMED = 'out=$1; shift; exec /usr/bin/time -o "$out.time" -f "%e %M" "$@" >"$out"';

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      objects: { type: 'string', default: '100000' },
      peers: { type: 'string', default: '1' },
    },
  });
  const count = Number(values.objects);
  const objects = new NumberedObjects({ prefix: 'object-', count, sizeBytes: 64 });
  await using store = await startBucket({ bucket: 'bench', objects });
  await using folder = await tempFolder('locks');
  const path = 's3://bench';
  const rows = [['', 'seconds', "command's MB", "peers' CPU seconds", "peers' MB"]];
  const startPeers = () =>
    startCluster({
      peers: Number(values.peers),
      mounts: [store.mount, `file://${folder.path}`],
      cacheCapacity: `${Math.ceil(1 + count / 100_000)}GiB`,
    });
  /** Keeps the output in a file of that name. @returns the peers' CPU seconds */
  const measure = async (cluster: Cluster, name: string, words: string[]): Promise<number> => {
    const pids = cluster.peers.map(({ pid }) => pid);
    const out = join(folder.path, name);
    const peer = `--peer=${restUrlOf(await cluster.waitForLeader())}`;
    await resetPeaks(pids);
    const before = await ownCpuSeconds(pids);
    const command = [process.execPath, DEFAULT_PROGRAM, ...words, peer];
    await promisify(execFile)('sh', ['-c', TIMED, 'sh', out, ...command], {
      env: cleanEnvironment(clientEnv()),
    });
    const cpu = (await ownCpuSeconds(pids)) - before;
    const [seconds = 0, kib = 0] = (await readFile(`${out}.time`, 'utf8')).split(' ').map(Number);
    const [own, peers] = [1024 * kib, await peakBytes(pids)].map((it) => (it / 1e6).toFixed(0));
    rows.push([name, seconds.toFixed(1), own!, cpu.toFixed(1), peers!]);
    console.error(rows.at(-1)!.join('  '));
    return cpu;
  };

  const load = ['load', path, '--snapshot'];
  const from = `--from=file://${folder.path}/export`;
  let firstCpu: number;
  {
    await using cluster = await startPeers();
    firstCpu = await measure(cluster, 'first load', load);
    expectCompared(path, await cluster.peers[0]?.api.newestJobOf(path));
    await measure(cluster, 'export', ['snapshot', 'export', path]);
    await measure(cluster, 'import, all cached', ['load', path, from]);
    // A diff lists both snapshots, however little they differ.
    const id = (await readFile(join(folder.path, 'import, all cached'), 'utf8')).trim();
    await measure(cluster, 'diff', ['snapshot', 'diff', path, id, 'current']);
  }
  await using cluster = await startPeers();
  const importCpu = await measure(cluster, 'import, new cluster', [...load, from]);
  printTable(rows);
  const { size } = await stat(join(folder.path, 'export'));
  console.log(
    `\n${hostLine()}\n${count} objects, ${values.peers} peers, lock file of ${size} bytes`,
  );
  console.log(`lock-files cpu_ratio=${(importCpu / firstCpu).toFixed(2)}`);
}
