/** What the steps of an ordinary day cost three peers with many small files, beside the first load. */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { Cluster } from '../tests/support/cluster.ts';
import type { Peer } from '../tests/support/peer-process.ts';
import { IMAGES_ROOT as path, startImages } from './support/many-images.ts';
import { hostLine, printTable, spread } from './support/report.ts';
import { cpuSeconds, peakBytes, untilAtRest } from './support/usage.ts';

export const question = 'Does the work of a day follow its changes, or the size of the cache?';

const DEADLINE_MS = 6 * 3_600_000;
/** As a FUSE mount waits. */
const READ_TIMEOUT_MS = 30_000;
const FILES_OF_DIRECTORY: Readonly<Record<string, number>> = { nested: 1280, flat: Infinity };
const COLUMNS = [
  ['s', 1],
  ['CPU s', 1],
  ['of the first load', 2],
  ['peak MB', 0],
  ['elections', 0],
  ['failed reads', 0],
] as const;

interface Day {
  readonly program: string;
  readonly count: number;
  readonly directoryCount: number;
  readonly sizeBytes: number;
  readonly replicas: number;
  readonly stepCount: number;
}

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      counts: { type: 'string', default: '128000,1280000' },
      names: { type: 'string', default: 'nested,flat' },
      bytes: { type: 'string', default: '1024' },
      replicas: { type: 'string', default: '2' },
      steps: { type: 'string', default: 'Infinity' },
      rounds: { type: 'string', default: '1' },
      against: { type: 'string', multiple: true, default: [] },
    },
  });
  const shape = {
    sizeBytes: Number(values.bytes),
    replicas: Number(values.replicas),
    stepCount: Number(values.steps),
  };
  for (const count of values.counts.split(',').map(Number)) {
    for (const names of values.names.split(',')) {
      const directoryCount = FILES_OF_DIRECTORY[names];
      if (directoryCount === undefined) throw new Error(`--names ${names} must be nested or flat`);
      const samples = new Map<string, number[][]>();
      for (let round = 0; round < Number(values.rounds); round++) {
        for (const build of ['dist', ...values.against]) {
          const program = join(resolve(build), 'cli/main.js');
          for (const [step, cost] of await costsOf({ ...shape, program, count, directoryCount }))
            samples.set(`${step}, ${build}`, [...(samples.get(`${step}, ${build}`) ?? []), cost]);
        }
      }
      printCosts(`${count} files, ${names}`, samples);
    }
  }
  console.log(`\n${hostLine()}\nthe CPU time is that of all peers, until they rest`);
}

function printCosts(title: string, samples: ReadonlyMap<string, readonly number[][]>): void {
  const rows = [...samples].sort(([a], [b]) => parseInt(a) - parseInt(b));
  printTable([
    [title, ...COLUMNS.map(([name]) => name)],
    ...rows.map(([name, costs]) => [
      name,
      ...COLUMNS.map(([, digits], at) =>
        spread(
          costs.map((cost) => cost[at] ?? NaN),
          digits,
        ),
      ),
    ]),
  ]);
}

/** By step, the figures of {@link COLUMNS}. */
async function costsOf({ program, count, replicas, ...day }: Day): Promise<Map<string, number[]>> {
  await using store = await startImages(count, day.sizeBytes, day.directoryCount);
  await using cluster = await Cluster.start({
    program,
    timers: 'default',
    peers: 3,
    mounts: [store.mount],
    cacheCapacity: `${Math.ceil(1 + (count * replicas * (day.sizeBytes + 4096)) / 2 ** 31)}GiB`,
  });
  const [{ api }, , last] = cluster.peers as [Peer, Peer, Peer];
  const pids = (): number[] => cluster.peers.map(({ pid }) => pid);
  const costs = new Map<string, number[]>();
  let firstCpu: number | undefined;
  const termOf = async (): Promise<number> => (await api.cluster()).term;
  const measure = async (step: string, work: () => Promise<unknown>): Promise<void> => {
    if (costs.size >= day.stepCount) return;
    const [before, beganMs] = [await cpuSeconds(pids()), performance.now()];
    const term = await termOf();
    const endReads = readMeanwhile(api.url, () =>
      store.pathOf(costs.size > 0 ? randomInt(count) : 0),
    );
    await work();
    const seconds = (performance.now() - beganMs) / 1000;
    await untilAtRest(pids());
    const faults = [(await termOf()) - term, await endReads()];
    const cpu = (await cpuSeconds(pids())) - before;
    const peak = Math.max(...(await Promise.all(pids().map((pid) => peakBytes([pid])))));
    const cost = [seconds, cpu, cpu / (firstCpu ??= cpu), peak / 1e6, ...faults];
    costs.set(`${costs.size + 1} ${step}`, cost);
    console.error(
      step,
      ...COLUMNS.map(([name, digits], at) => `| ${name} ${cost[at]?.toFixed(digits)}`),
    );
  };
  const load = async (snapshot = false): Promise<void> => {
    const job = await cluster.submit({ path, replicas, snapshot });
    // Each status costs the leader time, so it is asked as seldom as the command asks.
    while (['RUNNING', 'VERIFYING'].includes((await cluster.status(job))?.state ?? 'RUNNING'))
      await sleep(1000);
    await cluster.waitForState(job, 'SUCCEEDED', DEADLINE_MS);
  };
  const ask = async (target: string, expected: string, init?: RequestInit): Promise<void> => {
    const text = await (await fetch(api.url + target, init)).text();
    if (!text.includes(expected)) throw new Error(`${target}: ${text.slice(-500)}`);
  };

  await untilAtRest(pids());
  await measure('first load', load);
  store.changeTen();
  await measure('load again, 10 files changed', load);
  await measure('one page while the store hangs', async () => {
    const resume = store.hang();
    await ask(`/v1/files/children?path=${path}`, '"isCached":true').finally(resume);
  });
  await measure('a clean restart', async () => {
    await last.stop(DEADLINE_MS);
    await last.start();
    await last.waitReady(DEADLINE_MS);
  });
  await measure('a fourth peer', () => cluster.addPeer());
  await measure('first snapshot', () => load(true));
  store.changeTen();
  await measure('the next, 10 files changed', () => load(true));
  await measure('free', () =>
    ask('/v1/cache/free', '"complete":true', {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ path, evenPinned: true }),
    }),
  );
  return costs;
}

/** Reads a file every two seconds. The result ends that, and counts the reads that have failed. */
function readMeanwhile(url: string, nextPath: () => string): () => Promise<number> {
  const reads: Promise<boolean>[] = [];
  const read = async (): Promise<boolean> => {
    const signal = AbortSignal.timeout(READ_TIMEOUT_MS);
    const response = await fetch(`${url}/v1/files/content?path=${nextPath()}`, { signal });
    const text = await response.text();
    if (!response.ok) console.error(text);
    return response.ok;
  };
  const timer = setInterval(() => reads.push(read().catch(() => false)), 2000).unref();
  return async () => {
    clearInterval(timer);
    return (await Promise.all(reads)).filter((isRead) => !isRead).length;
  };
}
