/**
 * Reads and loads beside a member that runs for 30 ms in every 1.5 s, and then beside the same member dead.
 * Each measurement begins 10 s after the fault. Default timers. `--leader` starves the leader.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { startSampleStore } from '../src/cli/sample/sample-store.ts';
import { Cluster } from '../tests/support/cluster.ts';
import type { Peer } from '../tests/support/peer-process.ts';
import { NumberedObjects } from '../tests/support/sample-objects.ts';
import { starve } from '../tests/support/starve.ts';
import { median } from './support/pairs.ts';
import { hostLine, printTable, spread } from './support/report.ts';

export const question = 'Does a member that hardly gets the CPU cost more than a dead one?';

const SETTLE_MS = 10_000;
const SIZE_BYTES = 20_000;
/** Directories have numbers of equal length, so that their keys are in order. */
const FIRST = 1000;
const WORKS = ['reads', 'load'] as const;

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      runs: { type: 'string', default: '5' },
      count: { type: 'string', default: '1000' },
      leader: { type: 'boolean', default: false },
    },
  });
  const [runCount, count] = [Number(values.runs), Number(values.count)];
  // A directory for the reads, and one for each load.
  const directories = Array.from(
    { length: 1 + 3 * runCount },
    (_, number) =>
      new NumberedObjects({ prefix: `${FIRST + number}/`, count, sizeBytes: SIZE_BYTES }),
  );
  await using store = await startSampleStore({
    bucket: 'bench',
    objects: {
      find: (key) => directories[Number.parseInt(key, 10) - FIRST]?.find(key),
      *following(after) {
        for (const directory of directories) yield* directory.following(after);
      },
    },
  });
  await using cluster = await Cluster.start({
    timers: 'default',
    mounts: [`s3://bench,endpoint=${store.endpoint},region=us-east-1,credentials=anonymous`],
    cacheCapacity: '1GiB',
    // Repair after a change of the ring would slow down the runs beside the dead member.
    env: { RINGLOAD_LIVENESS_DOWN_AFTER_MS: 600_000, RINGLOAD_CACHE_REGION_SIZE_BYTES: '64MiB' },
  });
  const leader = await cluster.waitForLeader();
  const [{ api }, follower] = cluster.peers.filter((peer) => peer !== leader) as [Peer, Peer];
  let loadCount = 0;
  const load = async (): Promise<void> => {
    const { jobId } = await api.submit({ path: `s3://bench/${FIRST + loadCount++}`, replicas: 2 });
    for (let state = ''; state !== 'SUCCEEDED';) {
      await delay(20);
      ({ state } = await api.job(jobId));
      if (state === 'FAILED') throw new Error(`the load has failed\n${cluster.logs()}`);
    }
  };
  const reads = async (): Promise<void> => {
    for (const { key } of directories[0]!.following('')) await api.readFile(`s3://bench/${key}`);
  };
  const measure = async () => {
    const seconds = { reads: [] as number[], load: [] as number[] };
    for (const work of WORKS) {
      for (let round = 0; round < runCount; round++) {
        const fromMs = performance.now();
        await { reads, load }[work]();
        seconds[work].push((performance.now() - fromMs) / 1000);
      }
    }
    return seconds;
  };
  await load();
  const healthy = await measure();
  const victim = values.leader ? leader : follower;
  const starving = starve(victim);
  const slow = await delay(SETTLE_MS)
    .then(measure)
    .finally(() => starving[Symbol.asyncDispose]());
  await victim.kill();
  const dead = await delay(SETTLE_MS).then(measure);
  printTable([
    ['', 'healthy s', 'slow s', 'dead s', 'slow / dead'],
    ...WORKS.map((work) => [
      work,
      ...[healthy, slow, dead].map((seconds) => spread(seconds[work], 2)),
      (median(slow[work]) / median(dead[work])).toFixed(2),
    ]),
  ]);
  console.log(`\n${hostLine()}`);
  console.log(`${count} files of ${SIZE_BYTES} bytes, 3 peers, 2 copies, one read at a time`);
}
