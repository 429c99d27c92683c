/** What the steps of an ordinary day cost three peers with many small files, beside the first load. */
import { randomInt } from 'node:crypto';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import type { Peer } from '../tests/support/peer-process.ts';
import { ask } from './support/ask.ts';
import { IMAGES_ROOT as path, startImages } from './support/many-images.ts';
import { freeOn, restUrlOf, runJob, startCluster } from './support/peers.ts';
import { hostLine, printTable, spread } from './support/report.ts';
import { cpuSeconds, peakBytes, untilAtRest } from './support/usage.ts';
import {
  deleteOthers,
  fewAtOnce,
  fillLists,
  fillLog,
  loadOthers,
  startOthers,
} from './support/old-age.ts';

export const question = 'Does the work of a day follow its changes, or the size of the cache?';

const DEADLINE_MS = 6 * 3_600_000;
/** As a FUSE mount waits. */
const READ_TIMEOUT_MS = 30_000;
const FILES_OF_DIRECTORY: Readonly<Record<string, number>> = { nested: 1280, flat: Infinity };
const AGES = ['new', 'aged'] as const;
const COLUMNS = [
  ['s', 1],
  ['CPU s', 1],
  ['of the first load', 2],
  ['of the new cluster', 2],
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
  /** Present if an aged cluster is compared with a new one. */
  readonly age?: 'new' | 'aged';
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
      aged: { type: 'boolean', default: false },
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
          const day = { ...shape, program, count, directoryCount };
          const days = values.aged ? AGES.map((age) => ({ ...day, age })) : [day];
          for await (const [step, cost] of inTurns(days)) {
            const name = `${step}, ${build}`;
            samples.set(name, [...(samples.get(name) ?? []), cost]);
          }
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

interface Cost {
  readonly step: string;
  readonly seconds: number;
  readonly cpu: number;
  /** The last three of {@link COLUMNS}. */
  readonly rest: readonly number[];
}

/** The clusters take each step one after the other. Yields the figures of {@link COLUMNS}. */
async function* inTurns(days: readonly Day[]): AsyncGenerator<[step: string, figures: number[]]> {
  const runs = days.map(costsOf);
  const firstCpus: number[] = [];
  try {
    for (let number = 1; number <= days[0]!.stepCount; number++) {
      let newCpu: number | undefined;
      for (const [at, { age }] of days.entries()) {
        const next = await runs[at]!.next();
        if (next.done) return;
        const { step, seconds, cpu, rest } = next.value;
        const ratios = [cpu / (firstCpus[at] ??= cpu), age ? cpu / (newCpu ??= cpu) : NaN];
        const figures = [seconds, cpu, ...ratios, ...rest];
        const name = `${number} ${step}${age ? `, ${age}` : ''}`;
        console.error(
          name,
          ...COLUMNS.map(
            ([column, digits], place) => `| ${column} ${spread([figures[place] ?? NaN], digits)}`,
          ),
        );
        yield [name, figures];
      }
    }
  } finally {
    for (const each of runs) await each.return();
  }
}

async function* costsOf({
  program,
  count,
  replicas,
  age,
  ...day
}: Day): AsyncGenerator<Cost, void> {
  await using others = await startOthers();
  await using store = await startImages(count, day.sizeBytes, day.directoryCount);
  await using cluster = await startCluster({
    program,
    peers: 3,
    mounts: [store.mount, others.mount],
    cacheCapacity: `${Math.ceil(1 + (count * replicas * (day.sizeBytes + 4096)) / 2 ** 31)}GiB`,
  });
  const [first, , last] = cluster.peers as [Peer, Peer, Peer];
  const [{ api }, url] = [first, restUrlOf(first)];
  const pids = (): number[] => cluster.peers.map(({ pid }) => pid);
  let isLoaded = false;
  const termOf = async (): Promise<number> => (await api.cluster()).term;
  const measure = async (step: string, work: () => Promise<unknown>): Promise<Cost> => {
    const [before, beganMs] = [await cpuSeconds(pids()), performance.now()];
    const term = await termOf();
    const endReads = readMeanwhile(url, () => store.pathOf(isLoaded ? randomInt(count) : 0));
    await work();
    const seconds = (performance.now() - beganMs) / 1000;
    await untilAtRest(pids());
    const faults = [(await termOf()) - term, await endReads()];
    const cpu = (await cpuSeconds(pids())) - before;
    const peak = Math.max(...(await Promise.all(pids().map((pid) => peakBytes([pid])))));
    isLoaded = true;
    return { step, seconds, cpu, rest: [peak / 1e6, ...faults] };
  };
  // A file that an owner copies from another peer is not compared again, so only some of a day's files are.
  const load = async (snapshot = false): Promise<void> => {
    const { counters } = await runJob(first, { path, replicas, snapshot });
    console.error(`${counters.checkedFiles} files were compared with the store's checksum`);
  };
  const restart = async (peer: Peer): Promise<void> => {
    await peer.stop(DEADLINE_MS);
    await peer.start();
    await peer.waitReady(DEADLINE_MS);
  };

  if (age === 'aged') await fillLists(first);
  if (age === 'aged') await fillLog(first);
  // Otherwise only the aged peers would have compiled the code of loads.
  if (age) for (const peer of cluster.peers) await restart(peer);
  await untilAtRest(pids());
  yield measure('first load', load);
  store.changeTen();
  yield measure('load again, 10 files changed', load);
  yield measure('one page while the store hangs', async () => {
    const resume = store.hang();
    const page = String(await ask(`${url}/v1/files/children?path=${path}`).finally(resume));
    if (!page.includes('"isCached":true')) throw new Error(`not cached: ${page.slice(-500)}`);
  });
  yield measure('a clean restart', () => restart(last));
  yield measure('a fourth peer', () => cluster.addPeer());
  yield measure('first snapshot', () => load(true));
  store.changeTen();
  yield measure('the next, 10 files changed', () => load(true));
  if (age === 'aged') await fillLog(first);
  await untilAtRest(pids());
  yield measure('a rollback', () => api.json('POST', '/v1/snapshots/rollback', { path }));
  yield measure('3,000 reads, half of absent files', () =>
    fewAtOnce(1500, 8, async () => {
      const file = `${url}/v1/files/content?path=${store.pathOf(randomInt(count))}`;
      await ask(file);
      await ask(`${file}.json`, { status: 404 });
    }),
  );
  yield measure('2,000 deletes elsewhere', () => deleteOthers(first, 2000));
  yield measure('100 loads of one file', async () => {
    await loadOthers(first, 'whole', 50, {});
    await loadOthers(first, 'partial', 50, { metadataOnly: true });
  });
  yield measure('free', () => freeOn(first, path, { evenPinned: true }));
}

/** Reads a file every two seconds. The result ends that, and counts the reads that have failed. */
function readMeanwhile(url: string, nextPath: () => string): () => Promise<number> {
  const reads: Promise<boolean>[] = [];
  const read = (): Promise<boolean> => {
    const signal = AbortSignal.timeout(READ_TIMEOUT_MS);
    return ask(`${url}/v1/files/content?path=${nextPath()}`, { signal }).then(
      () => true,
      (thrown: unknown) => {
        console.error(String(thrown));
        return false;
      },
    );
  };
  const timer = setInterval(() => reads.push(read()), 2000).unref();
  return async () => {
    clearInterval(timer);
    return (await Promise.all(reads)).filter((isRead) => !isRead).length;
  };
}
