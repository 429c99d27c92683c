/**
 * `--files N` (1,000,000): one directory of a store is listed through a mount, and the daemon is killed.
 * Each of the `--rounds` (3) has a new peer and a new mount.
 * `--table N` (10,000,000): the table of nodes alone, once. It takes seconds where a listing takes a quarter of an hour.
 */
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { directoryFacts, NodeTable } from '../src/fuse/nodes/node-table.ts';
import { Folder } from '../tests/fuse/folder.ts';
import { Cluster } from '../tests/support/cluster.ts';
import { tempFolder } from '../tests/support/temp-folder.ts';
import { numberOf } from './support/flags.ts';
import { imageKey, IMAGES_ROOT, startImages } from './support/many-images.ts';
import { type Figure, hostLine, printFigures } from './support/report.ts';
import { peakBytes } from './support/usage.ts';

export const question = 'How much memory does a mount need for millions of names?';

export async function run(args: readonly string[]): Promise<void> {
  const options = {
    files: { type: 'string', default: '1000000' },
    table: { type: 'string', default: '10000000' },
    rounds: { type: 'string', default: '3' },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  const [fileCount, nodeCount] = [Number(values.files), Number(values.table)];
  const roundCount = numberOf('rounds', values.rounds);
  if (nodeCount > 0)
    printFigures(`${nodeCount} nodes, the table alone`, [await tableAlone(nodeCount)]);
  if (fileCount > 0) {
    const rounds: Figure[][] = [];
    while (rounds.length < roundCount) rounds.push(await throughMount(fileCount));
    printFigures(`${fileCount} names in one directory`, rounds);
  }
  console.log(hostLine());
}

async function throughMount(count: number): Promise<Figure[]> {
  await using store = await startImages(count, 100);
  await using cluster = await Cluster.start({ timers: 'default', peers: 1, mounts: [store.mount] });
  await using folder = await Folder.mount(cluster.peers[0]?.restUrl ?? '', IMAGES_ROOT);
  const idle = await folder.status();
  const idleBytes = await peakBytes([idle.daemonPid]);
  const listed = await folder.sh('ls -f "$M" | wc -l', { deadlineS: 3600 });
  if (Number(listed) !== count + 2) throw new Error(`the mount lists ${listed.trim()} names`);
  const full = await folder.status();
  const figures: Figure[] = [
    ['keeper, peak MB', (await peakBytes([folder.pid ?? 0])) / 1e6, 0],
    ['daemon, idle MB', idleBytes / 1e6, 0],
    ['daemon, peak MB', (await peakBytes([full.daemonPid])) / 1e6, 0],
    ['file of the table, MB', full.tableBytes / 1e6, 0],
    ['daemon, CPU µs a name', (1000 * (full.cpuMs - idle.cpuMs)) / count, 1],
  ];
  const killedMs = performance.now();
  await folder.sh(
    `exec 3<"$M/${imageKey(0).slice(5)}"; kill -9 ${full.daemonPid}; wc -c <&3; cat <&3`,
  );
  return [...figures, ['a read after kill -9, ms', performance.now() - killedMs, 0]];
}

async function tableAlone(count: number): Promise<Figure[]> {
  await using folder = await tempFolder('nodes');
  const fd = openSync(join(folder.path, 'table'), 'w+');
  const cpuMs = (): number => (process.cpuUsage().user + process.cpuUsage().system) / 1000;
  const beforeBytes = process.memoryUsage.rss();
  const table = new NodeTable(fd, 's3://bench', 0);
  const file = { ...directoryFacts(1, '', false, 0), isDirectory: false, version: 'e'.repeat(34) };
  const startMs = cpuMs();
  for (let index = 0; index < count; index++) {
    table.intern({ ...file, path: `s3://bench/${imageKey(index)}` });
  }
  table.flush();
  const filledMs = cpuMs();
  const grownBytes = process.memoryUsage.rss() - beforeBytes;
  if (new NodeTable(fd, 's3://bench', 0).count !== count) throw new Error('nodes are missing');
  closeSync(fd);
  return [
    ['growth of memory, MB', grownBytes / 1e6, 0],
    ['file of the table, MB', table.sizeBytes / 1e6, 0],
    ['CPU µs a node', (1000 * (filledMs - startMs)) / count, 1],
    ['CPU ms to read it back', cpuMs() - filledMs, 0],
  ];
}
