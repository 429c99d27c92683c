/**
 * How long a load stands still when its leader is killed: from the kill until a peer reports, as
 * the new leader knows it, more bytes than before. Default timers. `--owner` kills another peer.
 */
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { NumberedObjects } from '../tests/support/sample-objects.ts';
import { DEFAULT_PROGRAM } from '../tests/support/cluster.ts';
import { startBucket } from './support/bucket.ts';
import { median } from './support/pairs.ts';
import { startCluster } from './support/peers.ts';
import { hostLine, printTable, spread } from './support/report.ts';

export const question = 'How long does a load stand still when its leader is killed?';

const BUCKET = 'bench';
const MIB = 1024 * 1024;
const POLL_MS = 20;
const KILL_AT = 0.3;

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      runs: { type: 'string', default: '5' },
      count: { type: 'string', default: '1500' },
      'mb-per-second': { type: 'string', default: '60' },
      owner: { type: 'boolean', default: false },
      against: { type: 'string' },
    },
  });
  const count = Number(values.count);
  const bytesPerSecond = Number(values['mb-per-second']) * 1e6;
  const { against, owner } = values;
  const rows: Row[] = [];
  const otherRows: Row[] = [];
  for (let round = 1; round <= Number(values.runs); round++) {
    rows.push(await killOnce(count, bytesPerSecond, owner, DEFAULT_PROGRAM));
    console.error(`run ${round}: ${rows.at(-1)?.standstillMs.toFixed(0)} ms`);
    if (against === undefined) continue;
    const program = join(resolve(against), 'cli/main.js');
    otherRows.push(await killOnce(count, bytesPerSecond, owner, program));
  }
  const lineOf = (name: string, runs: readonly Row[]): string[] => [
    name,
    spread(
      runs.map((row) => row.standstillMs / 1_000),
      2,
    ),
    spread(
      runs.map((row) => row.restMs / 1_000),
      2,
    ),
    spread(
      runs.map((row) => row.repeatedMb),
      1,
    ),
  ];
  printTable([
    ['run', 'standstill s', 'kill to end s', 'fetched again MB', 'end'],
    ...rows.map((row, index) => [...lineOf(String(index + 1), [row]), row.state]),
    lineOf('all', rows),
    ...(against === undefined ? [] : [lineOf(against, otherRows)]),
  ]);
  console.log(`\n${hostLine()}`);
  console.log(
    `${count} objects of 1 MiB at ${values['mb-per-second']} MB/s, 3 peers, 2 replicas, ${values.owner ? 'an owner' : 'leader'} killed (SIGKILL) at ${100 * KILL_AT} %`,
  );
  if (against !== undefined) console.log(`${against}: ${mediansOf(otherRows)}`);
  console.log(`failover ${mediansOf(rows)}`);
}

type Row = Awaited<ReturnType<typeof killOnce>>;

function mediansOf(rows: readonly Row[]): string {
  const standstill = median(rows.map((row) => row.standstillMs)) / 1_000;
  const repeated = median(rows.map((row) => row.repeatedMb));
  const rest = median(rows.map((row) => row.restMs)) / 1_000;
  return `standstill_s=${standstill.toFixed(2)} repeated_mb=${repeated.toFixed(1)} kill_to_end_s=${rest.toFixed(2)}`;
}

async function killOnce(
  count: number,
  bytesPerSecond: number,
  killsOwner: boolean,
  program: string,
) {
  const objects = new NumberedObjects({ prefix: 'o', count, sizeBytes: MIB });
  await using store = await startBucket({ bucket: BUCKET, objects, bytesPerSecond });
  await using cluster = await startCluster({
    program,
    mounts: [store.mount],
    cacheCapacity: '4GiB',
    env: { RINGLOAD_CACHE_REGION_SIZE_BYTES: '64MiB' },
  });
  const leader = await cluster.waitForLeader();
  const id = await cluster.submit({ path: `s3://${BUCKET}`, replicas: 2 });
  const loadedBytes = async (): Promise<number | undefined> => {
    const status = await cluster.status(id);
    return status?.stale === false ? status.counters.loadedBytes : undefined;
  };
  let last = 0;
  while (last < KILL_AT * count * MIB) {
    await delay(POLL_MS);
    last = (await loadedBytes()) ?? last;
  }
  const killedMs = performance.now();
  await cluster.peers.find((peer) => (peer !== leader) === killsOwner)?.kill();
  for (;;) {
    const bytes = await loadedBytes();
    if (bytes !== undefined && bytes > last) break;
    if (performance.now() - killedMs > 60_000) throw new Error(`no progress\n${cluster.logs()}`);
    await delay(POLL_MS);
  }
  const standstillMs = performance.now() - killedMs;
  const { state } = await cluster.waitForState(id, 'SUCCEEDED', 240_000);
  // What the dead peer had fetched alone is lost with it, and counts here too.
  const repeatedMb = (store.totals().sentBytes - count * MIB) / 1e6;
  return { standstillMs, restMs: performance.now() - killedMs, repeatedMb, state };
}
