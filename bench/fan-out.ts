/**
 * Loads onto peers whose links are limited, each in a network namespace, beside every host fetching
 * the files by itself. Needs root, iproute2, nftables and curl.
 *
 * What the links allow is the longer of two times, at the nominal rates: each peer receives an equal
 * share of all copies, and the store sends each byte once.
 */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs, promisify } from 'node:util';
import { MIB } from '../src/base/units.ts';
import { Namespaces } from '../tests/extended/support/namespaces.ts';
import { Child } from '../tests/support/child.ts';
import { Cluster } from '../tests/support/cluster.ts';
import { waitFor } from '../tests/support/wait-for.ts';
import { hostLine, printTable, spread } from './support/report.ts';

export const question = 'How near to what their links allow do copies reach all peers?';

/** The link of the store is as fast as those of so many peers. */
const STORE_LINK_COUNT = 2;
const SEGMENT_BYTES = 8 * MIB;

interface Row {
  readonly name: string;
  readonly fileCount: number;
  readonly fileBytes: number;
  /** False: one copy, from a store without a limit, since its link would hide those of the peers. */
  readonly isOnAll: boolean;
}

function rowsFor(peerCount: number): Row[] {
  return [
    { name: 'data-set', fileCount: 256 * peerCount, fileBytes: MIB / 4, isOnAll: false },
    { name: 'shards', fileCount: 4 * peerCount, fileBytes: SEGMENT_BYTES, isOnAll: false },
    { name: 'model', fileCount: 1, fileBytes: 8 * SEGMENT_BYTES, isOnAll: true },
    { name: 'segment', fileCount: 1, fileBytes: SEGMENT_BYTES, isOnAll: true },
  ];
}

interface Setting {
  readonly peerCount: number;
  readonly rowNames: readonly string[];
  readonly roundCount: number;
  readonly bitsPerSecond: number;
  readonly congestion: string;
  readonly contenders: readonly string[];
  readonly program: string | undefined;
}

interface Bed extends Setting {
  readonly network: Namespaces;
  readonly endpoint: string;
  readonly cluster: Cluster | undefined;
}

export async function run(args: readonly string[]): Promise<void> {
  const hostCongestion = await readFile('/proc/sys/net/ipv4/tcp_congestion_control', 'utf8');
  const { values } = parseArgs({
    args: [...args],
    options: {
      peers: { type: 'string', default: '4,8,16' },
      rows: { type: 'string', default: 'data-set,shards,model,segment' },
      rounds: { type: 'string', default: '3' },
      mbit: { type: 'string', default: '50' },
      congestion: { type: 'string', default: hostCongestion.trim() },
      contenders: { type: 'string', default: 'ringload,direct' },
      program: { type: 'string' },
    },
  });
  const missing = await Namespaces.missing();
  if (missing) throw new Error(`this benchmark needs ${missing}`);
  const lines: string[][] = [];
  for (const peers of values.peers.split(',')) {
    const setting = {
      peerCount: Number(peers),
      rowNames: values.rows.split(','),
      roundCount: Number(values.rounds),
      bitsPerSecond: 1e6 * Number(values.mbit),
      congestion: values.congestion,
      contenders: values.contenders.split(','),
      program: values.program,
    };
    lines.push(...(await measure(setting)));
  }
  const columns = ['', 'peers', 'links allow s', 'Ringload s', 'ratio'];
  printTable([[...columns, 'most in', 'most out', 'store read', 'direct s'], ...lines]);
  console.log(`\n${hostLine()}`);
  const { mbit, congestion, rounds } = values;
  console.log(`${mbit} Mbit/s each way with ${congestion}; medians of ${rounds} rounds`);
  console.log('most in, most out: bytes on the busiest link of a peer, beside an equal share');
  const worst = Math.max(...lines.map((line) => Number.parseFloat(line[4] ?? '') || 0));
  console.log(`fan-out ratio=${worst.toFixed(3)} cpu_ratio=none limit=none`);
}

async function measure(setting: Setting): Promise<string[][]> {
  const { peerCount, rowNames, roundCount, bitsPerSecond, contenders, program } = setting;
  const rows = rowsFor(peerCount).filter(({ name }) => rowNames.includes(name));
  await using network = await Namespaces.create(peerCount + 1, setting.congestion);
  const { host, prefix } = network.places[peerCount]!;
  const sets = rows.flatMap(({ name, fileCount, fileBytes }) =>
    Array.from({ length: roundCount }, (_, round) => `${name}-${round}=${fileCount}=${fileBytes}`),
  );
  sets.push(`warm-up=2=${MIB}`);
  const script = join(import.meta.dirname, 'support/fan-out-store.js');
  const [command = '', ...words] = [...prefix, process.execPath, script, host, ...sets];
  const store = await Child.start({ command, args: words });
  await using _running = {
    [Symbol.asyncDispose]: async (): Promise<void> => {
      await store.stop();
    },
  };
  const endpoint = await waitFor(() => /^http:\S+/m.exec(store.logs())?.[0], { what: 'the store' });
  await using cluster = contenders.includes('ringload')
    ? await Cluster.start({
        timers: 'default',
        peers: 1,
        places: network.places,
        mounts: [`s3://data,endpoint=${endpoint}`],
        args: ['--insecure'],
        cacheCapacity: '4GiB',
        env: {
          RINGLOAD_CACHE_REGION_SIZE_BYTES: '64MiB',
          AWS_ACCESS_KEY_ID: 'sample',
          AWS_SECRET_ACCESS_KEY: 'sample',
          AWS_EC2_METADATA_DISABLED: 'true',
        },
        ...(program !== undefined && { program }),
      })
    : undefined;
  await cluster?.addPeers(peerCount - 1);
  // The first load of a process also starts threads and compiles code.
  const warmUp = { path: 's3://data/warm-up', replicas: peerCount };
  await cluster?.waitForState(await cluster.submit(warmUp), 'SUCCEEDED');
  for (let index = 0; index < peerCount; index++) await network.limitLink({ index }, bitsPerSecond);
  const lines: string[][] = [];
  for (const row of rows) lines.push(await lineOf(row, { ...setting, network, endpoint, cluster }));
  return lines;
}

async function lineOf(row: Row, bed: Bed): Promise<string[]> {
  const { peerCount, bitsPerSecond, network, cluster } = bed;
  // Rows of one copy come first, so the store has no limit yet.
  if (row.isOnAll) await network.limitLink({ index: peerCount }, STORE_LINK_COUNT * bitsPerSecond);
  const shareBytes = (row.fileCount * row.fileBytes) / (row.isOnAll ? 1 : peerCount);
  const allowedSeconds = (8 * shareBytes) / bitsPerSecond;
  // Earlier builds do not know `all`.
  const all: 'all' | number = bed.program === undefined ? 'all' : peerCount;
  const isDirect = row.isOnAll && bed.contenders.includes('direct');
  const loads: Load[] = [];
  const directSeconds: number[] = [];
  for (let round = 0; cluster && round < bed.roundCount; round++) {
    const request = {
      path: `s3://data/${row.name}-${round}`,
      replicas: row.isOnAll ? all : 1,
    };
    loads.push(await load(request, allowedSeconds, { network, cluster }));
    console.error(`${request.path} on ${peerCount} peers: ${JSON.stringify(loads.at(-1))}`);
  }
  for (let round = 0; isDirect && round < bed.roundCount; round++)
    directSeconds.push(await fetchDirectly(row, bed));
  const cell = (figure: (load: Load) => number, digits = 2): string =>
    spread(loads.map(figure), digits);
  return [
    row.name,
    String(peerCount),
    allowedSeconds.toFixed(2),
    cell(({ seconds }) => seconds),
    cell(({ seconds }) => seconds / allowedSeconds),
    cell(({ inBytes }) => inBytes / shareBytes),
    cell(({ outBytes }) => outBytes / shareBytes),
    cell(({ amplification }) => amplification, 3),
    spread(directSeconds, 2),
  ];
}

interface Load {
  readonly seconds: number;
  /** Of the peer that received most, and of the one that sent most. */
  readonly inBytes: number;
  readonly outBytes: number;
  readonly amplification: number;
}

/** Timed from the submit until the job has succeeded. */
async function load(
  request: { readonly path: string; readonly replicas: number | 'all' },
  allowedSeconds: number,
  { network, cluster }: { readonly network: Namespaces; readonly cluster: Cluster },
): Promise<Load> {
  const leader = await cluster.waitForLeader();
  const count = (counter: 'receivedBytes' | 'sentBytes'): Promise<number[]> =>
    Promise.all(cluster.peers.map((peer) => network[counter](peer)));
  const before = {
    receivedBytes: await count('receivedBytes'),
    sentBytes: await count('sentBytes'),
  };
  const beganMs = performance.now();
  const { jobId } = await leader.api.submit(request);
  // Requests for the status would use the leader's link.
  await delay(1000 * allowedSeconds);
  let status = await leader.api.job(jobId);
  for (; status.state !== 'SUCCEEDED'; status = await leader.api.job(jobId)) {
    if (status.state === 'FAILED') throw new Error(`the load failed: ${JSON.stringify(status)}`);
    await delay(10 + 5 * allowedSeconds);
  }
  const seconds = (performance.now() - beganMs) / 1000;
  const most = async (counter: keyof typeof before): Promise<number> =>
    Math.max(...(await count(counter)).map((bytes, index) => bytes - before[counter][index]!));
  return {
    seconds,
    inBytes: await most('receivedBytes'),
    outBytes: await most('sentBytes'),
    amplification: status.counters.ufsBytes / status.counters.loadedBytes,
  };
}

/** Seconds until every host has received all files from the store. Nothing is written. */
async function fetchDirectly(row: Row, { network, peerCount, endpoint }: Bed): Promise<number> {
  const urls = `${endpoint}/data/${row.name}-0/[0-${row.fileCount - 1}]`;
  const curl = ['curl', '--silent', '--fail', '--noproxy', '*', '--output', '/dev/null', urls];
  const beganMs = performance.now();
  await Promise.all(
    network.places.slice(0, peerCount).map(({ prefix }) => {
      const [command = '', ...words] = [...prefix, ...curl];
      return promisify(execFile)(command, words);
    }),
  );
  return (performance.now() - beganMs) / 1000;
}
