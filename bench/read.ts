/**
 * How fast a peer serves objects again and again over S3, beside nginx on the same bytes: what it holds itself,
 * and what another peer holds; besides, over REST and the hub's protocol, and what its data endpoint gives to other peers.
 *
 * Each request is for `--size-kib` of one of `--count` objects: all of it, unless `--file-mib` is more.
 * `--memory` is `cache.memoryBytes` of the peers: with 0, every block has to be checked. `--copy` switches
 * `sendfile` off. The objects are a snapshot with one copy, or with `--plain` a plain load.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { formatSegmentRequest } from '../src/transfer/peers/segment-request.ts';
import { type Cluster, DEFAULT_PROGRAM } from '../tests/support/cluster.ts';
import type { Peer } from '../tests/support/peer-process.ts';
import { tempFolder } from '../tests/support/temp-folder.ts';
import { ask, jsonOf } from './support/ask.ts';
import { urlOf, type Exceptions } from './support/conditions.ts';
import { isNginxInstalled, WORKERS_AS_PEER } from './support/nginx.ts';
import { type Origin, ORIGIN_BUCKET, startOrigin } from './support/origin.ts';
import { median } from './support/pairs.ts';
import { loadOn, restUrlOf, s3UrlOf, startCluster } from './support/peers.ts';
import { hostLine, printTable, spread } from './support/report.ts';
import { cpuSeconds } from './support/usage.ts';
import {
  isWrkInstalled,
  runWrk,
  type Target,
  WRK_EXCEPTION,
  type WrkOptions,
  type WrkResult,
} from './support/wrk.ts';
import { inTurns, least } from './support/turns.ts';

export const question = 'How fast does a peer serve cached objects again and again, against nginx?';

export const exceptions: Exceptions = { tls: WRK_EXCEPTION };

const MIB = 1024 * 1024;
const SEGMENT_BYTES = 8 * MIB;
const PROFILED_PROGRAM = join(import.meta.dirname, 'support/profiled-peer.js');
/** Hosts that rest between two measurements give both the same start. */
const REST_MS = 300;
/** Share of the ring of who holds everything, and of who holds nothing. */
const WEIGHTS = ['100', '0.01'];

interface Contender {
  readonly name: string;
  readonly pids: readonly number[];
  readonly reads: Pick<WrkOptions, 'endpoint' | 'targets' | 'byHeader'>;
}

type Placement = Awaited<ReturnType<Peer['api']['placement']>>;

interface Sample extends WrkResult {
  readonly cpuSeconds: number;
}

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      pairs: { type: 'string', default: '5' },
      'size-kib': { type: 'string', default: '1024' },
      count: { type: 'string', default: '256' },
      'file-mib': { type: 'string', default: '0' },
      seconds: { type: 'string', default: '4' },
      'warm-seconds': { type: 'string', default: '10' },
      connections: { type: 'string', default: '16' },
      json: { type: 'boolean', default: false },
      memory: { type: 'string', default: '' },
      against: { type: 'string' },
      only: { type: 'string' },
      profile: { type: 'string' },
      copy: { type: 'boolean', default: false },
      plain: { type: 'boolean', default: false },
    },
  });
  if (!isNginxInstalled() || !isWrkInstalled()) {
    throw new Error('this benchmark needs nginx and wrk: bench/install-tools.sh installs them');
  }
  const count = Number(values.count);
  const rangeBytes = Number(values['size-kib']) * 1024;
  const sizeBytes = Math.max(rangeBytes, Number(values['file-mib']) * MIB);
  await using origin = await startOrigin({
    count,
    sizeBytes,
    areSeparate: true,
    workerCount: WORKERS_AS_PEER,
  });
  await using folder = await tempFolder('bench');
  const settings = {
    RINGLOAD_CACHE_MEMORY_BYTES: values.memory,
    RINGLOAD_HF_REPOSITORIES: `file://${folder.path}`,
    ...(values.copy && { RINGLOAD_CACHE_SENDFILE: 'off' }),
  };
  const program = values.profile === undefined ? DEFAULT_PROGRAM : PROFILED_PROGRAM;
  await using cluster = await startTwo(origin, program, settings, values.profile);
  const load = (at: Cluster, path = `s3://${ORIGIN_BUCKET}`) =>
    loadOn(at.peers[0]!, {
      path,
      segmentSize: SEGMENT_BYTES,
      replicas: 1,
      snapshot: !values.plain,
    });
  await load(cluster);
  const wantsHub = values.only?.split(',').includes('hub') ?? true;
  const repository = join(folder.path, 'org/model');
  const hub = wantsHub ? [await hubContender(cluster, origin, rangeBytes, repository)] : [];
  if (wantsHub) await load(cluster, `file://${repository}`);
  const { against } = values;
  await using other =
    against === undefined
      ? undefined
      : await startTwo(origin, join(resolve(against), 'cli/main.js'), settings);
  if (other) await load(other);
  const found = [...(await contendersOf(cluster, origin, rangeBytes)), ...hub];
  if (other) found.push(...s3Contenders(other, objectsOf(origin, rangeBytes), ` of ${against}`));
  const contenders = found.filter(({ name }) => values.only?.split(',').includes(name) ?? true);
  const options = {
    rangeBytes,
    connectionCount: Number(values.connections),
    seconds: Number(values.seconds),
  };
  // What is measured is what readers get that come again and again.
  for (const { reads } of contenders)
    await runWrk({ ...reads, ...options, seconds: Number(values['warm-seconds']) });
  const samples = await inTurns(contenders, {
    roundCount: Number(values.pairs),
    better: least((sample: Sample) => 1 / rateOf(sample)),
    run: async (contender, round) => {
      const sample = await measure(contender, options);
      console.error(`round ${round}: ${contender.name} ${rateOf(sample).toFixed(2)} GB/s`);
      return sample;
    },
  });
  report(
    samples,
    [
      `${options.connectionCount} connections, ${options.seconds} s each after ${values['warm-seconds']} s that are not measured, random aligned ranges of ${rangeBytes} bytes of ${count} objects of ${sizeBytes} bytes in a ${values.plain ? 'plain load' : 'snapshot'}`,
      `medians of ${values.pairs} rounds; nginx: ${WORKERS_AS_PEER} workers; the ratios at the end are of S3 to nginx`,
      'CPU: whole processes, all threads, without wrk; "via another peer": of both peers',
    ],
    values.json,
  );
}

/** Two peers, the first of which owns everything. */
function startTwo(
  origin: Origin,
  program: string,
  settings: Readonly<Record<string, string>>,
  profileFolder?: string,
): Promise<Cluster> {
  return startCluster({
    peers: 2,
    program,
    mounts: [origin.mount, settings['RINGLOAD_HF_REPOSITORIES'] ?? ''],
    env: {
      ...settings,
      RINGLOAD_CACHE_REGION_SIZE_BYTES: '',
      RINGLOAD_LOG_LEVEL: 'warn',
      ...(profileFolder !== undefined && { BENCH_PROFILE_FOLDER: resolve(profileFolder) }),
    },
    envOf: (index) => ({ RINGLOAD_PEER_WEIGHT: WEIGHTS[index] ?? '1' }),
    cacheCapacity: '4GiB',
  });
}

/** Writes a repository with as many files of the same size, which is yet to be loaded. */
async function hubContender(
  cluster: Cluster,
  origin: Origin,
  rangeBytes: number,
  repository: string,
): Promise<Contender> {
  const [holder] = cluster.peers as [Peer];
  await mkdir(repository, { recursive: true });
  const bytes = Buffer.alloc(origin.sizeBytes, 'weights');
  const targets: Target[] = [];
  for (const [number, object] of objectsOf(origin, rangeBytes).entries()) {
    await writeFile(join(repository, String(number)), bytes);
    targets.push({ ...object, path: `/hf/org/model/resolve/main/${number}` });
  }
  const reads = { endpoint: restUrlOf(holder), targets, byHeader: true };
  return { name: 'hub', pids: [holder.pid], reads };
}

async function contendersOf(
  cluster: Cluster,
  origin: Origin,
  rangeBytes: number,
): Promise<Contender[]> {
  const [holder] = cluster.peers as [Peer];
  const holderId = (await holder.api.self()).id;
  const objects = objectsOf(origin, rangeBytes);
  const [own, distant] = s3Contenders(cluster, objects);
  const content: Target[] = [];
  const pieces: Target[] = [];
  for (const object of objects) {
    const path = `s3:/${object.path}`;
    content.push({ ...object, path: `/v1/files/content?path=${encodeURIComponent(path)}` });
    const { record, segments } = await jsonOf<Placement>(
      ask(`${restUrlOf(holder)}/v1/files/placement?path=${encodeURIComponent(path)}`),
    );
    const { version, segmentSizeBytes } = record;
    for (const { index, lengthBytes, residentOn } of segments) {
      // The ring gives the other peer one segment in ten thousand.
      if (!residentOn.includes(holderId)) continue;
      const key = { path, version, segmentSizeBytes, index };
      const request = formatSegmentRequest({ key, offset: 0 }).replace(/&o=0$/, '');
      const slotCount = Math.floor(lengthBytes / rangeBytes);
      pieces.push({ path: `${request}&o={from}&l={length}`, slotCount });
    }
  }
  return [
    own,
    {
      name: 'nginx',
      pids: origin.pids,
      reads: { endpoint: origin.endpoint, targets: objects, byHeader: true },
    },
    distant,
    {
      name: 'REST',
      pids: [holder.pid],
      reads: { endpoint: restUrlOf(holder), targets: content, byHeader: true },
    },
    {
      name: 'data endpoint',
      pids: [holder.pid],
      reads: {
        endpoint: urlOf(`127.0.0.1:${holder.dataPort}`),
        targets: pieces.filter((piece) => piece.slotCount > 0),
        byHeader: false,
      },
    },
  ];
}

function objectsOf(origin: Origin, rangeBytes: number): readonly Target[] {
  const slotCount = Math.floor(origin.sizeBytes / rangeBytes);
  return Array.from({ length: origin.count }, (_, number) => ({
    path: `/${ORIGIN_BUCKET}/${origin.keyOf(number)}`,
    slotCount,
  }));
}

function s3Contenders(
  cluster: Cluster,
  targets: readonly Target[],
  suffix = '',
): [own: Contender, distant: Contender] {
  const [holder, reader] = cluster.peers as [Peer, Peer];
  return [
    {
      name: `S3${suffix}`,
      pids: [holder.pid],
      reads: { endpoint: s3UrlOf(holder), targets, byHeader: true },
    },
    {
      name: `S3 via another peer${suffix}`,
      pids: [holder.pid, reader.pid],
      reads: { endpoint: s3UrlOf(reader), targets, byHeader: true },
    },
  ];
}

async function measure(
  { pids, reads }: Contender,
  options: Pick<WrkOptions, 'rangeBytes' | 'connectionCount' | 'seconds'>,
): Promise<Sample> {
  await delay(REST_MS);
  const before = await cpuOf(pids);
  const result = await runWrk({ ...reads, ...options });
  return { ...result, cpuSeconds: (await cpuOf(pids)) - before };
}

/** Of these processes alone: what wrk costs is the reader's. */
async function cpuOf(pids: readonly number[]): Promise<number> {
  return (await cpuSeconds(pids)) - (await cpuSeconds([]));
}

function rateOf({ bytes, seconds }: Sample): number {
  return bytes / seconds / 1e9;
}

function cpuPerGb({ bytes, cpuSeconds: cpu }: Sample): number {
  return (1e9 * cpu) / bytes;
}

function report(
  samples: ReadonlyMap<Contender, readonly Sample[]>,
  notes: readonly string[],
  json: boolean,
): void {
  const [peer = [], nginx = []] = samples.values();
  const over = (runs: readonly Sample[], figure: (sample: Sample) => number): number[] =>
    runs.map((sample, index) => figure(sample) / figure(nginx[index] ?? sample));
  if (json) {
    const contenders = [...samples].map(([{ name }, runs]) => ({ name, runs }));
    console.log(
      JSON.stringify({ name: 'read', host: hostLine(), notes, contenders }, undefined, 2),
    );
  } else {
    printTable([
      ['', 'GB/s', 'requests/s', 'CPU-s/GB', 'p50 ms', 'p99 ms', '/ nginx', 'p99 / nginx'],
      ...[...samples].map(([{ name }, runs]) => {
        const cell = (digits: number, figure: (sample: Sample) => number): string =>
          spread(runs.map(figure), digits);
        return [
          name,
          cell(2, rateOf),
          cell(0, (sample) => sample.requestCount / sample.seconds),
          cell(2, cpuPerGb),
          cell(2, (sample) => sample.p50Ms),
          cell(2, (sample) => sample.p99Ms),
          spread(over(runs, rateOf), 2),
          spread(
            over(runs, (sample) => sample.p99Ms),
            2,
          ),
        ];
      }),
    ]);
    console.log(`\n${[hostLine(), ...notes].join('\n')}`);
  }
  const [ratio, cpuRatio] = [median(over(peer, rateOf)), median(over(peer, cpuPerGb))];
  console.log(`read ratio=${ratio.toFixed(3)} cpu_ratio=${cpuRatio.toFixed(3)} limit=none`);
}
