/**
 * How soon a peer serves again after it was killed, and what its memory is then, by the number of
 * objects in its cache.
 */
import { mkdir, rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { performance } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { cachedPath, fillCache } from '../tests/support/fill-cache.ts';
import { freePort } from '../tests/support/free-port.ts';
import { Peer } from '../tests/support/peer-process.ts';
import { tempFolder } from '../tests/support/temp-folder.ts';
import { hostLine, printTable, spread } from './support/report.ts';
import { cpuSeconds, residentBytes } from './support/usage.ts';

export const question = 'How soon does a peer serve again after it was killed?';

const PROGRAM = join(process.cwd(), 'dist/cli/main.js');
const PROFILED_PROGRAM = join(import.meta.dirname, 'support/profiled-peer.js');
const POLL_MS = 10;
const DEADLINE_MS = 300_000;
interface Sample {
  /** Until the peer takes reads, loads, and has answered a read of its last object. */
  readonly readsMs: number;
  readonly loadsMs: number;
  readonly firstReadMs: number;
  readonly cpuSeconds: number;
  readonly memoryBytes: number;
}

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      counts: { type: 'string', default: '0,100000' },
      pairs: { type: 'string', default: '3' },
      'size-kib': { type: 'string', default: '4' },
      against: { type: 'string' },
      profile: { type: 'string' },
      'settle-s': { type: 'string', default: '3' },
    },
  });
  const { against, profile } = values;
  const own = profile === undefined ? PROGRAM : PROFILED_PROGRAM;
  const builds = new Map([['ringload', own]]);
  if (against !== undefined) builds.set(against, join(resolve(against), 'cli/main.js'));
  const rows: string[][] = [];
  for (const count of values.counts.split(',').map(Number)) {
    await using folder = await tempFolder('restart');
    const sizeBytes = 1024 * Number(values['size-kib']);
    const env = profile === undefined ? {} : { BENCH_PROFILE_FOLDER: resolve(profile) };
    const peer = await filledPeer(folder.path, { count, sizeBytes, env });
    const samples = new Map([...builds.keys()].map((name) => [name, [] as Sample[]]));
    for (let pair = 0; pair < Number(values.pairs); pair++) {
      for (const [name, program] of builds) {
        peer.program = program;
        const sample = await restart(peer, {
          path: count === 0 ? undefined : cachedPath(`file://${folder.path}/store`, count - 1),
          settleMs: 1000 * Number(values['settle-s']),
        });
        samples.get(name)?.push(sample);
        if (profile !== undefined) await peer.stop();
        await peer.kill();
      }
    }
    for (const [name, runs] of samples) rows.push([`${name}, ${count} objects`, ...figures(runs)]);
  }
  printTable([
    ['', 'takes reads after s', 'takes loads after s', 'first read after s', 'CPU s', 'memory MB'],
    ...rows,
  ]);
  console.log(
    `\n${hostLine()}\nobjects of ${values['size-kib']} KiB; CPU and memory ${values['settle-s']} s after the start`,
  );
}

function figures(samples: readonly Sample[]): string[] {
  const cell = (digits: number, figure: (sample: Sample) => number): string =>
    spread(samples.map(figure), digits);
  return [
    cell(2, (sample) => sample.readsMs / 1000),
    cell(2, (sample) => sample.loadsMs / 1000),
    cell(2, (sample) => sample.firstReadMs / 1000),
    cell(2, (sample) => sample.cpuSeconds),
    cell(0, (sample) => sample.memoryBytes / 1e6),
  ];
}

/** A peer that was a cluster of its own before, and does not run. */
async function filledPeer(
  folder: string,
  { count, sizeBytes, env }: { count: number; sizeBytes: number; env: NodeJS.ProcessEnv },
): Promise<Peer> {
  const store = join(folder, 'store');
  const dataDir = join(folder, 'data');
  const cache = { path: join(folder, 'cache'), capacityBytes: 2 ** 30 + 2 * count * sizeBytes };
  for (const path of [store, dataDir]) await mkdir(path);
  const peer = new Peer({
    index: 0,
    program: PROGRAM,
    dataDir,
    restPort: await freePort(),
    dataPort: await freePort(),
    join: [],
    mounts: [`file://${store}`],
    args: ['--cache-dir', `${cache.path}=${cache.capacityBytes}`, '--log-level', 'warn'],
    env,
  });
  await peer.start();
  await peer.waitReady();
  await peer.stop();
  await rm(cache.path, { recursive: true, force: true });
  await fillCache({ dataDir, cache, count, sizeBytes, root: `file://${store}` });
  return peer;
}

/** @param options.settleMs the index is still read beside the first answers */
async function restart(
  peer: Peer,
  options: { readonly path: string | undefined; readonly settleMs: number },
): Promise<Sample> {
  const { path, settleMs } = options;
  const startedMs = performance.now();
  const since = (): number => performance.now() - startedMs;
  await peer.start();
  const whenOk = async (target: string): Promise<number> => {
    while (since() < DEADLINE_MS) {
      const response = await fetch(`${peer.restUrl}${target}`).catch(() => undefined);
      await response?.arrayBuffer();
      if (response?.ok) return since();
      await delay(POLL_MS);
    }
    throw new Error(`${target} does not answer 200\n${peer.logs()}`);
  };
  const [readsMs, loadsMs, firstReadMs] = await Promise.all([
    whenOk('/readyz?check=reads'),
    whenOk('/readyz'),
    path === undefined
      ? Number.NaN
      : whenOk(`/v1/files/placement?path=${encodeURIComponent(path)}`),
  ]);
  await delay(settleMs);
  const used = (await cpuSeconds([peer.pid])) - (await cpuSeconds([]));
  const memoryBytes = await residentBytes(peer.pid);
  return { readsMs, loadsMs, firstReadMs, cpuSeconds: used, memoryBytes };
}
