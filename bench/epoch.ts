/**
 * An epoch of a training run: every file is read once, whole, in random order, after a load job
 * brought all of them into the cache. Beside nginx, which serves the same files.
 *
 * All contenders read `--from` the disk, where a load leaves its data, or from the page cache.
 * `--torch` reads with the `DataLoader` of PyTorch in place of wrk.
 *
 * Each round reads other files, so no program has seen any of them before. With `--epoch 3` they are
 * read twice before the epoch that is measured. `--memory` is `cache.memoryBytes` of the peers.
 */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { randomBytes, randomInt } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster, DEFAULT_PROGRAM } from '../tests/support/cluster.ts';
import type { Peer } from '../tests/support/peer-process.ts';
import { waitFor } from '../tests/support/wait-for.ts';
import { fastFolder, isNginxInstalled, startNginx, WORKERS_AS_PEER } from './support/nginx.ts';
import { type PassResult, readOnce } from './support/one-pass.ts';
import { readNextFrom } from './support/page-cache.ts';
import { median } from './support/pairs.ts';
import { hostLine, printTable, spread } from './support/report.ts';
import { readOnceByTorch } from './support/torch-pass.ts';
import { cpuSeconds } from './support/usage.ts';
import { isWrkInstalled } from './support/wrk.ts';

export const question = 'How fast are files read that are cached and were never read before?';

const PROFILED_PROGRAM = join(import.meta.dirname, 'support/profiled-peer.js');
const MIN_BYTES = 10_000;
const MAX_BYTES = 100_000;
const REST_MS = 300;
const FILES_AT_ONCE = 64;
/** Share of the ring of the peer that holds everything, and of the one that holds nothing. */
const WEIGHTS = ['100', '0.01'];

interface Contender {
  readonly name: string;
  readonly endpoint: string;
  readonly pids: readonly number[];
  /** Has the files that it reads. */
  readonly folder: string;
}

interface Sample extends PassResult {
  readonly cpuSeconds: number;
}

const OPTIONS = {
  pairs: { type: 'string', default: '3' },
  count: { type: 'string', default: '10000' },
  'size-kib': { type: 'string' },
  connections: { type: 'string', default: '16' },
  from: { type: 'string', default: 'disk' },
  epoch: { type: 'string', default: '1' },
  memory: { type: 'string', default: '' },
  torch: { type: 'boolean', default: false },
  against: { type: 'string' },
  only: { type: 'string' },
  json: { type: 'boolean', default: false },
  profile: { type: 'string' },
} as const;

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  if (!isNginxInstalled() || !isWrkInstalled()) {
    throw new Error('this benchmark needs nginx and wrk: bench/install-tools.sh installs them');
  }
  const [pairs, count] = [Number(values.pairs), Number(values.count)];
  const sizeBytes =
    values['size-kib'] === undefined ? undefined : 1024 * Number(values['size-kib']);
  const { from } = values;
  if (from !== 'disk' && from !== 'memory')
    throw new Error(`--from is '${from}': it takes disk or memory`);
  const read = values.torch ? readOnceByTorch : readOnce;
  const connectionCount = Number(values.connections);
  const folder =
    from === 'memory' ? await fastFolder() : await mkdtemp(join(tmpdir(), 'ringload-epoch-'));
  try {
    const root = join(folder, 'epoch');
    await writeFiles(root, pairs * count, sizeBytes);
    await using nginx = await startNginx({ root: folder, workerCount: WORKERS_AS_PEER });
    const program = values.profile === undefined ? DEFAULT_PROGRAM : PROFILED_PROGRAM;
    await using cluster = await loadedCluster(root, program, values);
    const { against } = values;
    await using other =
      against === undefined
        ? undefined
        : await loadedCluster(root, join(resolve(against), 'cli/main.js'), {
            memory: values.memory,
          });
    const all: readonly Contender[] = [
      ...contendersOf(cluster, ''),
      { name: 'nginx', endpoint: nginx.endpoint, pids: await nginx.pids(), folder },
      ...(other ? contendersOf(other, ` of ${against ?? ''}`) : []),
    ];
    const contenders = all.filter(({ name }) => values.only?.split(',').includes(name) ?? true);
    const samples = new Map<Contender, Sample[]>(contenders.map((each) => [each, []]));
    for (let pair = 0; pair < pairs; pair++) {
      const names = Array.from({ length: count }, (_, position) => nameOf(pair * count + position));
      const drawPaths = (): string[] => shuffled(names).map((name) => `/epoch/${name}`);
      const paths = drawPaths();
      for (const contender of contenders) {
        await readNextFrom(from, contender.folder);
        const { endpoint, pids } = contender;
        for (let epoch = 1; epoch < Number(values.epoch); epoch++)
          await read({ endpoint, paths: drawPaths(), connectionCount });
        const sample = await measure(pids, () => read({ endpoint, paths, connectionCount }));
        samples.get(contender)?.push(sample);
        console.error(`pair ${pair + 1}: ${contender.name} ${rateOf(sample).toFixed(0)} reads/s`);
      }
    }
    const sizes = sizeBytes === undefined ? `${MIN_BYTES} to ${MAX_BYTES}` : String(sizeBytes);
    report(samples, values.json, [
      `epoch ${values.epoch}: each of ${count} files of ${sizes} bytes read once, in random order, by ${values.connections} ${values.torch ? 'workers of a DataLoader' : 'connections'}; other files in each round`,
      `medians of ${pairs} rounds; all read from ${from}; nginx: ${WORKERS_AS_PEER} workers, sendfile`,
      'CPU: whole processes, all threads, without the reader; "via another peer": of both peers',
    ]);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

function nameOf(number: number): string {
  return `file-${String(number).padStart(7, '0')}`;
}

async function writeFiles(root: string, count: number, sizeBytes?: number): Promise<void> {
  await mkdir(root, { recursive: true });
  const bytes = randomBytes(2 * MAX_BYTES + (sizeBytes ?? 0));
  for (let first = 0; first < count; first += FILES_AT_ONCE) {
    const numbers = Array.from(
      { length: Math.min(FILES_AT_ONCE, count - first) },
      (_, i) => first + i,
    );
    await Promise.all(
      numbers.map((number) => {
        const length = sizeBytes ?? randomInt(MIN_BYTES, MAX_BYTES + 1);
        const from = randomInt(bytes.length - length);
        return writeFile(join(root, nameOf(number)), bytes.subarray(from, from + length));
      }),
    );
  }
}

/** Two peers, the first of which holds everything. */
async function loadedCluster(
  root: string,
  program: string,
  { memory, profile: profileFolder }: { readonly memory: string; readonly profile?: string },
): Promise<Cluster> {
  const cluster = await Cluster.start({
    timers: 'default',
    peers: 2,
    program,
    mounts: [`file://${root}`],
    env: {
      RINGLOAD_CACHE_REGION_SIZE_BYTES: '',
      RINGLOAD_CACHE_MEMORY_BYTES: memory,
      RINGLOAD_LOG_LEVEL: 'warn',
      ...(profileFolder !== undefined && { BENCH_PROFILE_FOLDER: resolve(profileFolder) }),
    },
    envOf: (index) => ({ RINGLOAD_PEER_WEIGHT: WEIGHTS[index] ?? '1' }),
    cacheCapacity: '8GiB',
  });
  const { api } = cluster.peers[0] as Peer;
  const { jobId } = await api.submit({ path: `file://${root}` });
  await waitFor(async () => (await api.job(jobId)).state === 'SUCCEEDED', {
    what: 'the load to succeed',
    deadlineMs: 600_000,
    context: () => cluster.logs(),
  });
  return cluster;
}

function contendersOf(cluster: Cluster, suffix: string): readonly Contender[] {
  const [holder, reader] = cluster.peers as [Peer, Peer];
  const folder = join(holder.dataDir, 'cache');
  return [
    { name: `S3${suffix}`, endpoint: holder.s3Url, pids: [holder.pid], folder },
    {
      name: `S3 via another peer${suffix}`,
      endpoint: reader.s3Url,
      pids: [holder.pid, reader.pid],
      folder,
    },
  ];
}

function shuffled<T>(things: readonly T[]): T[] {
  const mixed = [...things];
  for (let last = mixed.length - 1; last > 0; last--) {
    const other = randomInt(last + 1);
    [mixed[last], mixed[other]] = [mixed[other] as T, mixed[last] as T];
  }
  return mixed;
}

async function measure(pids: readonly number[], pass: () => Promise<PassResult>): Promise<Sample> {
  await delay(REST_MS);
  const before = await cpuOf(pids);
  const result = await pass();
  return { ...result, cpuSeconds: (await cpuOf(pids)) - before };
}

/** Of these processes alone: what wrk costs is the reader's. */
async function cpuOf(pids: readonly number[]): Promise<number> {
  return (await cpuSeconds(pids)) - (await cpuSeconds([]));
}

function rateOf({ requestCount, seconds }: Sample): number {
  return requestCount / seconds;
}

function cpuPerRead({ requestCount, cpuSeconds: cpu }: Sample): number {
  return cpu / requestCount;
}

function report(
  samples: ReadonlyMap<Contender, readonly Sample[]>,
  json: boolean,
  notes: readonly string[],
): void {
  const [own = []] = samples.values();
  const nginx = [...samples].find(([{ name }]) => name === 'nginx')?.[1] ?? own;
  const over = (runs: readonly Sample[], figure: (sample: Sample) => number): number[] =>
    runs.map((sample, index) => figure(sample) / figure(nginx[index] ?? sample));
  if (json) {
    const contenders = [...samples].map(([{ name }, runs]) => ({ name, runs }));
    console.log(
      JSON.stringify({ name: 'epoch', host: hostLine(), notes, contenders }, undefined, 2),
    );
  } else {
    printTable([
      ['', 'reads/s', 'CPU us/read', 'p50 ms', 'p99 ms', '/ nginx'],
      ...[...samples].map(([{ name }, runs]) => {
        const cell = (digits: number, figure: (sample: Sample) => number): string =>
          spread(runs.map(figure), digits);
        return [
          name,
          cell(0, rateOf),
          cell(0, (sample) => 1e6 * cpuPerRead(sample)),
          cell(2, (sample) => sample.p50Ms),
          cell(2, (sample) => sample.p99Ms),
          spread(over(runs, rateOf), 2),
        ];
      }),
    ]);
    console.log(`\n${[hostLine(), ...notes].join('\n')}`);
  }
  const [ratio, cpuRatio] = [median(over(own, rateOf)), median(over(own, cpuPerRead))];
  console.log(`epoch ratio=${ratio.toFixed(3)} cpu_ratio=${cpuRatio.toFixed(3)} limit=none`);
}
