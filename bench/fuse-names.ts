/**
 * `--files N` (1,000,000): one directory of a store is listed through a mount, and the daemon is killed.
 * `--table N` (10,000,000): the table of nodes alone, which takes seconds where a listing takes a quarter of an hour.
 */
import { closeSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { directoryFacts, NodeTable } from '../src/fuse/nodes/node-table.ts';
import { Folder } from '../tests/fuse/folder.ts';
import { Cluster } from '../tests/support/cluster.ts';
import { tempFolder } from '../tests/support/temp-folder.ts';
import { imageKey, IMAGES_ROOT, startImages } from './support/many-images.ts';
import { hostLine, printTable } from './support/report.ts';

export const question = 'How much memory does a mount need for millions of names?';

const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(0)} MB`;

export async function run(args: readonly string[]): Promise<void> {
  const options = {
    files: { type: 'string', default: '1000000' },
    table: { type: 'string', default: '10000000' },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  if (Number(values.table) > 0) printTable(await tableAlone(Number(values.table)));
  if (Number(values.files) > 0) printTable(await throughMount(Number(values.files)));
  console.log(hostLine());
}

function peakBytes(pid: number): number {
  return 1024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);
}

async function throughMount(count: number): Promise<string[][]> {
  await using store = await startImages(count, 100);
  await using cluster = await Cluster.start({ timers: 'default', peers: 1, mounts: [store.mount] });
  await using folder = await Folder.mount(cluster.peers[0]?.restUrl ?? '', IMAGES_ROOT);
  const idle = await folder.status();
  const idleBytes = peakBytes(idle.daemonPid);
  const listed = await folder.sh('ls -f "$M" | wc -l', { deadlineS: 3600 });
  if (Number(listed) !== count + 2) throw new Error(`the mount lists ${listed.trim()} names`);
  const full = await folder.status();
  const rows = [
    [`${count} names in one directory`, ''],
    ['keeper, peak', megabytes(peakBytes(folder.pid ?? 0))],
    ['daemon, idle', megabytes(idleBytes)],
    ['daemon, peak', megabytes(peakBytes(full.daemonPid))],
    ['file of the table', megabytes(full.tableBytes)],
    ['daemon, CPU a name', `${((1000 * (full.cpuMs - idle.cpuMs)) / count).toFixed(1)} µs`],
  ];
  const killedMs = performance.now();
  await folder.sh(
    `exec 3<"$M/${imageKey(0).slice(5)}"; kill -9 ${full.daemonPid}; wc -c <&3; cat <&3`,
  );
  return [...rows, ['a read after kill -9', `${(performance.now() - killedMs).toFixed(0)} ms`]];
}

async function tableAlone(count: number): Promise<string[][]> {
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
    [`${count} nodes, the table alone`, ''],
    ['growth of memory', megabytes(grownBytes)],
    ['file of the table', megabytes(table.sizeBytes)],
    ['CPU a node', `${((1000 * (filledMs - startMs)) / count).toFixed(1)} µs`],
    ['CPU to read it back', `${(cpuMs() - filledMs).toFixed(0)} ms`],
  ];
}
