/** `--rounds N` (20), `--files N` (2,000) that the mount knows. Commands go to one peer, the mount asks another. */
import { spawn } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { tempFolder } from '../tests/support/temp-folder.ts';
import type { Exceptions } from './support/conditions.ts';
import { freeOn, loadOn, mountFolder, startCluster } from './support/peers.ts';
import { hostLine, printTable, spread } from './support/report.ts';

export const question = 'How soon does a load or a free show in a mount?';

export const exceptions: Exceptions = {
  directory: 'After a free, the time includes reading a few bytes from it.',
};

/** For each line it gets, it waits until the file has that text, and prints the line. */
const WATCHER = `
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
const read = () => { try { return readFileSync(process.argv[1], 'utf8'); } catch { return ''; } };
for await (const text of createInterface({ input: process.stdin })) {
  while (read() !== text) await new Promise((go) => setTimeout(go, 2));
  console.log(text);
}`;

export async function run(args: readonly string[]): Promise<void> {
  const options = {
    rounds: { type: 'string', default: '20' },
    files: { type: 'string', default: '2000' },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  await using disk = await tempFolder();
  await mkdir(join(disk.path, 'data'));
  for (let count = 0; count < Number(values.files); count++) {
    await writeFile(join(disk.path, 'data', String(count)), 'other');
  }
  const path = `file://${disk.path}/data`;
  const mounts = [`file://${disk.path}`];
  await using cluster = await startCluster({ peers: 3, mounts });
  const [own, other] = cluster.peers;
  if (!own || !other) throw new Error('two peers are needed');
  await using folder = await mountFolder(own, path, ['--refresh', '1h']);
  const store = (text: string): Promise<void> => writeFile(join(disk.path, 'data/watched'), text);
  const changes: Record<string, (text: string) => Promise<unknown>> = {
    load: (text) => store(text).then(() => loadOn(other, { path })),
    free: (text) => store(text).then(() => freeOn(other, path)),
  };
  const words = ['--input-type=module', '-e', WATCHER, join(folder.path, 'watched')];
  const watcher = spawn(process.execPath, words, { stdio: ['pipe', 'pipe', 'inherit'] });
  const seen = createInterface({ input: watcher.stdout })[Symbol.asyncIterator]();
  const delays = new Map(Object.keys(changes).map((name) => [name, [] as number[]]));
  try {
    for (let round = 0; round < Number(values.rounds); round++) {
      await folder.sh('ls -l "$M" > /dev/null');
      for (const [name, change] of Object.entries(changes)) {
        await change(`${name} ${round}`);
        const answeredMs = performance.now();
        watcher.stdin.write(`${name} ${round}\n`);
        await seen.next();
        delays.get(name)?.push(performance.now() - answeredMs);
      }
    }
  } finally {
    watcher.kill();
  }
  const rows = [...delays].map(([name, all]) => [name, spread(all, 0)]);
  printTable([['after the response to a', 'ms'], ...rows]);
  console.log(hostLine());
}
