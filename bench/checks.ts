/** What it costs that a loaded path follows its store, and how late readers get a change. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { ObjectSource, VirtualObject } from '../src/cli/sample/object-set.ts';
import type { Folder } from '../tests/e2e/fuse/folder.ts';
import type { Cluster } from '../tests/support/cluster.ts';
import type { Peer } from '../tests/support/peer-process.ts';
import { NumberedObjects } from '../tests/support/sample-objects.ts';
import { ask } from './support/ask.ts';
import { startBucket } from './support/bucket.ts';
import { numberOf } from './support/flags.ts';
import { loadOn, mountFolder, s3UrlOf, startCluster } from './support/peers.ts';
import { type Figure, hostLine, printFigures } from './support/report.ts';
import { ownCpuSeconds, untilAtRest } from './support/usage.ts';
import { runWrkOnObjects, WRK_EXCEPTION, type WrkResult } from './support/wrk.ts';

export const question = 'What does it cost to follow the store, and how late is a change?';
export const exceptions = [WRK_EXCEPTION];

const READS = { seconds: 1, connectionCount: 16, fileMaxCount: 10_000 };
const SIZE_BYTES = 64;
const READER_COUNT = 14;
/** A prime, so that the readers meet every file before any of them again. */
const STRIDE = 15_485_863;
/** While the path is busy, each kind of reader takes so many files a second. */
const BUSY_COUNT = 50;
const keyOf = (number: number): string =>
  `o${String(number).padStart(NumberedObjects.DIGITS, '0')}`;

interface Turn {
  /** The processes whose CPU time counts. */
  readonly pids: readonly number[];
  readonly read: () => Promise<Pick<WrkResult, 'requestCount' | 'seconds'>>;
}

/** Each turn goes on with a shuffled epoch over all files. */
function inMount({ path, pid }: Folder, count: number, peerPids: readonly number[]): Turn {
  let position = 0;
  const read = async (): ReturnType<Turn['read']> => {
    const beganMs = performance.now();
    let requestCount = 0;
    const reader = async (): Promise<void> => {
      for (; performance.now() < beganMs + 1000 * READS.seconds; requestCount++)
        await readFile(join(path, keyOf((position = (position + STRIDE) % count))));
    };
    await Promise.all(Array.from({ length: READER_COUNT }, reader));
    return { requestCount, seconds: (performance.now() - beganMs) / 1000 };
  };
  return { pids: [...peerPids, ...(pid === undefined ? [] : [pid])], read };
}

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      objects: { type: 'string', default: '100000' },
      peers: { type: 'string', default: '1' },
      'latency-ms': { type: 'string', default: '100' },
      'idle-s': { type: 'string', default: '130' },
      'warm-s': { type: 'string', default: '130' },
      rows: { type: 'string', default: 'late,idle,cold,warm,epochs' },
    },
  });
  const count = numberOf('objects', values.objects);
  const rows = values.rows.split(',');
  const numbered = new NumberedObjects({ prefix: 'o', count, sizeBytes: SIZE_BYTES });
  const replaced = new Set<string>();
  const current = (it: VirtualObject): VirtualObject =>
    replaced.has(it.key) ? { ...it, version: 2, sizeBytes: 2 * SIZE_BYTES } : it;
  const objects: ObjectSource = {
    find: (key) => [numbered.find(key) ?? []].flat().map(current)[0],
    following: (after) => numbered.following(after).map(current),
  };
  let [latencyMs, lookupCount] = [0, 0];
  await using store = await startBucket({
    bucket: 'bench',
    objects,
    intercept: async (request, proceed) => {
      lookupCount += Number(request.method === 'HEAD');
      if (latencyMs > 0) await sleep(latencyMs);
      return proceed();
    },
  });
  const start = (env = {}): Promise<Cluster> =>
    startCluster({
      peers: numberOf('peers', values.peers),
      mounts: [store.mount],
      cacheCapacity: `${Math.ceil(1 + count / 100_000)}GiB`,
      env,
    });
  await using cluster = await start();
  let peer = await cluster.waitForLeader();
  const pidsOf = ({ peers }: Cluster): number[] => peers.map(({ pid }) => pid);
  const pids = (): number[] => pidsOf(cluster);
  const restart = async (): Promise<void> => {
    for (const each of cluster.peers) await each.restart('stop');
    peer = await cluster.waitForLeader();
    await untilAtRest(pids());
  };
  let position = 0;
  const nextKey = (): string => keyOf((position = (position + STRIDE) % count));
  const sizeAt = (url: string) => async (key: string) => (await ask(`${url}/bench/${key}`)).length;
  /** The result gives the time and the requests since this call. */
  const watch = (): (() => Figure[]) => {
    const [beganMs, { requestCount }, before] = [performance.now(), store.totals(), lookupCount];
    return () => [
      ['seconds', (performance.now() - beganMs) / 1000, 1],
      ['listings', store.totals().requestCount - requestCount - (lookupCount - before), 0],
      ['lookups', lookupCount - before, 0],
    ];
  };

  /** Each reader has read its file just before that is replaced, which is the worst moment. */
  const late = async (): Promise<void> => {
    const guest = await cluster.addGuest();
    await using folder = await mountFolder(peer, 's3://bench');
    const readers = {
      member: sizeAt(s3UrlOf(peer)),
      guest: sizeAt(s3UrlOf(guest)),
      mount: async (key: string) => (await readFile(join(folder.path, key))).length,
    };
    const figures = watch();
    const follow = async ([name, sizeOf]: [string, (key: string) => Promise<number>]) => {
      const key = nextKey();
      await sizeOf(key);
      const beganMs = performance.now();
      replaced.add(key);
      while ((await sizeOf(key)) === SIZE_BYTES)
        await Promise.all([
          sleep(1000),
          ...Array.from({ length: BUSY_COUNT }, () => sizeOf(nextKey())),
        ]);
      return [`a change at a ${name}, seconds`, (performance.now() - beganMs) / 1000, 1] as Figure;
    };
    const lateness = await Promise.all(Object.entries(readers).map(follow));
    printFigures('a path that is read at a member, a guest and a mount', [
      [...lateness, ...figures()],
    ]);
    if (rows.includes('idle')) await idle();
    await guest.stop();
  };
  const idle = async (): Promise<void> => {
    await sleep(5000);
    const figures = watch();
    await sleep(1000 * numberOf('idle-s', values['idle-s']));
    printFigures('a path that nobody reads', [figures()]);
  };
  /** It has full speed from the first second in which no reader has waited for the store. */
  const cold = async (): Promise<void> => {
    await restart();
    const sizeOf = sizeAt(s3UrlOf(peer));
    const state = { isOver: false, readCount: 0 };
    const figures = watch();
    const reading = Array.from({ length: READER_COUNT }, async () => {
      for (; !state.isOver; state.readCount++) await sizeOf(nextKey());
    });
    let untilThen: Figure[];
    let [lookupsBefore, readsBefore] = [0, 0];
    do {
      [untilThen, lookupsBefore, readsBefore] = [figures(), lookupCount, state.readCount];
      await sleep(1000);
    } while (lookupCount > lookupsBefore || state.readCount === readsBefore);
    state.isOver = true;
    await Promise.all(reading);
    const rate: Figure = ['reads/s from then on', state.readCount - readsBefore, 0];
    printFigures('the first epoch after a pause, until it has full speed', [[...untilThen, rate]]);
  };
  /**
   * The clusters take short turns for longer than the bound, so both meet the same noise. The checks of a whole bound
   * then fall on half as many reads, which overstates their share.
   */
  const compare = async (title: string, turns: readonly [Turn, Turn]): Promise<void> => {
    const totals = turns.map(() => ({ readCount: 0, seconds: 0, cpuSeconds: 0 }));
    for (const { read } of [...turns, ...turns]) await read();
    const untilMs = performance.now() + 1000 * numberOf('warm-s', values['warm-s']);
    const figures = watch();
    while (performance.now() < untilMs)
      for (const at of [0, 1, 1, 0]) {
        const [{ read, pids: ids }, total] = [turns[at]!, totals[at]!];
        const cpuBefore = await ownCpuSeconds(ids);
        const { requestCount, seconds } = await read();
        total.cpuSeconds += (await ownCpuSeconds(ids)) - cpuBefore;
        total.readCount += requestCount;
        total.seconds += seconds;
      }
    const rates = totals.flatMap(({ readCount, seconds, cpuSeconds }, at): Figure[] => [
      [`reads/s ${at ? 'without' : 'with'} checks`, readCount / seconds, 0],
      [`CPU us/read ${at ? 'without' : 'with'} checks`, (1e6 * cpuSeconds) / readCount, 1],
    ]);
    printFigures(title, [[...rates, ...figures()]]);
  };
  const warm = async (): Promise<void> => {
    await using unchecked = await start({ RINGLOAD_UFS_CHECK_INTERVAL_MS: 0 });
    const [checkedPeer, uncheckedPeer] = [peer, await unchecked.waitForLeader()];
    const storeLatencyMs = latencyMs;
    latencyMs = 0;
    await loadOn(uncheckedPeer, { path: 's3://bench' });
    latencyMs = storeLatencyMs;
    if (rows.includes('cold')) for (const each of unchecked.peers) await each.restart('stop');
    await untilAtRest([...pids(), ...pidsOf(unchecked)]);
    const atPort = (each: Peer, ids: number[]): Turn => ({
      pids: ids,
      read: () =>
        runWrkOnObjects({
          ...READS,
          endpoint: s3UrlOf(each),
          firstTarget: `/bench/${keyOf(0)}`,
          count: Math.min(count, READS.fileMaxCount),
        }),
    });
    if (rows.includes('warm'))
      await compare('warm reads at the S3 port', [
        atPort(checkedPeer, pids()),
        atPort(uncheckedPeer, pidsOf(unchecked)),
      ]);
    if (!rows.includes('epochs')) return;
    await using first = await mountFolder(checkedPeer, 's3://bench');
    await using second = await mountFolder(uncheckedPeer, 's3://bench');
    await compare('epochs in a mount', [
      inMount(first, count, pids()),
      inMount(second, count, pidsOf(unchecked)),
    ]);
  };

  await loadOn(peer, { path: 's3://bench' });
  await untilAtRest(pids());
  latencyMs = numberOf('latency-ms', values['latency-ms']);
  if (rows.includes('late')) await late();
  else if (rows.includes('idle')) await idle();
  replaced.clear();
  if (rows.includes('cold')) await cold();
  if (rows.includes('warm') || rows.includes('epochs')) await warm();
  console.log(
    `\n${hostLine()}\n${count} objects, ${values.peers} peers, a store of ${latencyMs} ms`,
  );
}
