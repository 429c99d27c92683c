/**
 * What bulk work does to everything else: while a load takes all of the machine and clients hammer a
 * peer with reads, how late do the main threads run, is a leader elected, and how long does a reader
 * wait for what nobody has cached?
 */
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster } from '../tests/support/cluster.ts';
import type { Peer } from '../tests/support/peer-process.ts';
import { waitFor } from '../tests/support/wait-for.ts';
import { numberOf } from './support/flags.ts';
import { type Origin, ORIGIN_BUCKET, startOrigin } from './support/origin.ts';
import { median } from './support/pairs.ts';
import { hostLine, printTable, spread } from './support/report.ts';
import { isWrkInstalled, runWrk } from './support/wrk.ts';

export const question = 'What do loads and readers do to Raft, and to reads of what is not cached?';

const MIB = 1024 * 1024;
const SEGMENT_BYTES = 8 * MIB;
const FILE_BYTES = 512 * MIB;
/** The first file is hammered, four are read cold while nothing else goes on, four under load. */
const COLD_FILE_COUNT = 4;
const HOT = 0;
const COLD_IDLE = 1;
const COLD_BUSY = COLD_IDLE + COLD_FILE_COUNT;
const FIRST_LOADED = COLD_BUSY + COLD_FILE_COUNT;
const SEGMENTS_PER_FILE = FILE_BYTES / SEGMENT_BYTES;
const READ_BYTES = 64 * 1024;
const HAMMER = { connectionCount: 16, rangeBytes: MIB };
const LOAD_DEADLINE_MS = 170_000;
const SMALL_BUCKET = 'bench-small';
const SMALL_BYTES = 64 * 1024;
const LAG_TARGET_MS = 50;
const PROFILED_PROGRAM = join(import.meta.dirname, 'support/profiled-peer.js');

interface Wanted {
  readonly peerCount: number;
  /** Large files to load, or so many small objects. */
  readonly fileCount: number;
  readonly smallCount: number;
  /** Replaced: the program, with its settings. */
  readonly program?: string;
  readonly env?: Readonly<Record<string, string>>;
}

/** What one build of the peer made of it. */
interface Outcome {
  /** How late the main thread of each peer was at p99, in milliseconds. */
  readonly lags: readonly number[];
  readonly elections: number;
  /** Reads of what is not cached, milliseconds each. */
  readonly idle: readonly number[];
  readonly busy: readonly number[];
  readonly seconds: number;
  readonly requestCount: number;
}

const OPTIONS = {
  files: { type: 'string', default: '12' },
  /** Objects of 64 KiB, in place of large files. */
  small: { type: 'string', default: '0' },
  peers: { type: 'string', default: '3' },
  rounds: { type: 'string', default: '3' },
  against: { type: 'string' },
  profile: { type: 'string' },
} as const;

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  if (!isWrkInstalled()) {
    throw new Error('this benchmark needs wrk: bench/install-tools.sh installs it');
  }
  const { against, profile } = values;
  const smallCount = Number(values.small);
  const wanted = {
    peerCount: Number(values.peers),
    fileCount: smallCount > 0 ? 0 : Number(values.files),
    smallCount,
    ...(profile !== undefined && {
      program: PROFILED_PROGRAM,
      env: { BENCH_PROFILE_FOLDER: resolve(profile) },
    }),
  };
  const builds = new Map<string, Wanted>([['this build', wanted]]);
  if (against !== undefined)
    builds.set(against, { ...wanted, program: join(resolve(against), 'cli/main.js') });
  const outcomes = new Map([...builds.keys()].map((name) => [name, [] as Outcome[]]));
  const roundCount = numberOf('rounds', values.rounds);
  for (let round = 1; round <= roundCount; round++) {
    for (const [name, build] of builds) {
      const outcome = await measure(build);
      outcomes.get(name)?.push(outcome);
      console.error(`round ${round}: ${name} ${outcome.seconds.toFixed(1)} s`);
    }
  }
  report(wanted, outcomes);
}

async function measure(wanted: Wanted): Promise<Outcome> {
  const { peerCount, fileCount, smallCount, program, env } = wanted;
  const count = FIRST_LOADED + fileCount;
  await using origin = await startOrigin({ count, sizeBytes: FILE_BYTES });
  const options = { count: Math.max(1, smallCount), sizeBytes: SMALL_BYTES, bucket: SMALL_BUCKET };
  await using small = await startOrigin(options);
  await using cluster = await Cluster.start({
    timers: 'default',
    peers: peerCount,
    mounts: [origin.mount, small.mount],
    env: {
      RINGLOAD_CACHE_REGION_SIZE_BYTES: '',
      RINGLOAD_LOG_LEVEL: 'warn',
      ...env,
    },
    cacheCapacity: '8GiB',
    ...(program !== undefined && { program }),
  });
  const leader = await cluster.waitForLeader();
  const replicas = replicasOf(peerCount);
  await load(leader, [pathOf(origin, HOT)], replicas);
  const idle = await probe(leader, origin, COLD_IDLE, () => false);
  await Promise.all(cluster.peers.map(lagOf));
  const termBefore = (await leader.api.cluster()).term;
  const startMs = performance.now();
  const files = Array.from({ length: fileCount }, (_, file) => FIRST_LOADED + file);
  const paths =
    smallCount > 0 ? [`s3://${SMALL_BUCKET}`] : files.map((file) => pathOf(origin, file));
  let isOver = false;
  const loading = load(leader, paths, replicas).finally(() => (isOver = true));
  const hammering = hammer(leader, origin, () => isOver);
  const busy = await probe(leader, origin, COLD_BUSY, () => isOver);
  await loading;
  const seconds = (performance.now() - startMs) / 1000;
  const requestCount = await hammering;
  const lags = await Promise.all(cluster.peers.map(lagOf));
  const elections = (await leader.api.cluster()).term - termBefore;
  return { lags, elections, idle, busy, seconds, requestCount };
}

function report(wanted: Wanted, outcomes: ReadonlyMap<string, readonly Outcome[]>): void {
  const { peerCount, fileCount, smallCount } = wanted;
  const bytes = smallCount > 0 ? smallCount * SMALL_BYTES : fileCount * FILE_BYTES;
  const lagMs = ({ lags }: Outcome): number => Math.max(...lags);
  const missMs = ({ busy }: Outcome): number => quantile(busy, 0.99);
  // A miss on an idle cluster is a whole segment, fetched, synced and served.
  const targetMs = ({ idle }: Outcome): number => 2 * quantile(idle, 0.99) + quantile(idle, 0.5);
  const figures: Readonly<Record<string, (outcome: Outcome) => number>> = {
    'load, MB/s': ({ seconds }) => bytes / seconds / 1e6,
    'ranges of 1 MiB a second': ({ requestCount, seconds }) => requestCount / seconds,
    'latest main thread at p99, ms': lagMs,
    elections: ({ elections }) => elections,
    'idle miss at p50, ms': ({ idle }) => quantile(idle, 0.5),
    'miss under load at p50, ms': ({ busy }) => quantile(busy, 0.5),
    'miss under load at p99, ms': missMs,
  };
  printTable([
    ['', ...outcomes.keys()],
    ...Object.entries(figures).map(([name, figure]) => [
      name,
      ...[...outcomes.values()].map((rounds) => spread(rounds.map(figure), 0)),
    ]),
  ]);
  const what =
    smallCount > 0
      ? `${smallCount} objects of ${SMALL_BYTES / 1024} KiB`
      : `${fileCount} files of ${FILE_BYTES / MIB} MiB`;
  const [own = []] = outcomes.values();
  const middle = (figure: (outcome: Outcome) => number): number => median(own.map(figure));
  const lines = [
    hostLine(),
    `${peerCount} peer(s), ${replicasOf(peerCount)} replica(s), default timers; a load of ${what}`,
    `meanwhile ${HAMMER.connectionCount} connections read at the leader's S3 port, and one reader asks for cold segments of 8 MiB`,
    `targets: late by ${LAG_TARGET_MS} ms at p99, no election, a miss at p99 within twice the idle one and one segment time`,
    `isolation ratio=${middle((it) => missMs(it) / targetMs(it)).toFixed(2)} lag_p99_ms=${middle(lagMs).toFixed(1)} elections=${Math.max(...own.map((it) => it.elections))} miss_p99_ms=${middle(missMs).toFixed(0)} target_ms=${middle(targetMs).toFixed(0)}`,
  ];
  console.log(`\n${lines.join('\n')}`);
}

async function load({ api }: Peer, paths: readonly string[], replicas: number): Promise<void> {
  const jobs = await Promise.all(paths.map((path) => api.submit({ path, replicas })));
  for (const { jobId } of jobs) {
    await waitFor(async () => (await api.job(jobId)).state === 'SUCCEEDED', {
      what: 'a load to succeed',
      deadlineMs: LOAD_DEADLINE_MS,
      intervalMs: 100,
    });
  }
}

/** Reads the beginnings of segments that nobody has, from `file` on. @returns milliseconds of each */
async function probe(
  { api }: Peer,
  origin: Origin,
  file: number,
  isOver: () => boolean,
): Promise<number[]> {
  const times: number[] = [];
  for (let read = 0; read < COLD_FILE_COUNT * SEGMENTS_PER_FILE && !isOver(); read++) {
    const startMs = performance.now();
    await api.readFile(pathOf(origin, file + Math.floor(read / SEGMENTS_PER_FILE)), {
      offset: (read % SEGMENTS_PER_FILE) * SEGMENT_BYTES,
      length: READ_BYTES,
    });
    times.push(performance.now() - startMs);
    await delay(50);
  }
  return times;
}

/** @returns how many ranges were read */
async function hammer(peer: Peer, origin: Origin, isOver: () => boolean): Promise<number> {
  const path = `/${ORIGIN_BUCKET}/${origin.keyOf(HOT)}`;
  const targets = [{ path, slotCount: FILE_BYTES / HAMMER.rangeBytes }];
  let requestCount = 0;
  while (!isOver()) {
    const reads = { endpoint: peer.s3Url, targets, byHeader: true, seconds: 2, ...HAMMER };
    requestCount += (await runWrk(reads)).requestCount;
  }
  return requestCount;
}

/** Since it was asked for the last time. */
async function lagOf({ api }: Peer): Promise<number> {
  return 1000 * Number(/^ringload_eventloop_lag_seconds (\S+)$/m.exec(await api.metrics())?.[1]);
}

function replicasOf(peerCount: number): number {
  return Math.min(2, peerCount);
}

function pathOf(origin: Origin, file: number): string {
  return `s3://${ORIGIN_BUCKET}/${origin.keyOf(file)}`;
}

function quantile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? Number.NaN;
}
