/** What it costs that a loaded path follows its store, and how late readers get a change. */
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { ObjectSource, VirtualObject } from '../src/cli/sample/object-set.ts';
import { NumberedObjects } from '../tests/support/sample-objects.ts';
import { ask } from './support/ask.ts';
import { startBucket } from './support/bucket.ts';
import { numberOf } from './support/flags.ts';
import { loadOn, mountFolder, s3UrlOf, startCluster } from './support/peers.ts';
import { type Figure, hostLine, printFigures } from './support/report.ts';
import { ownCpuSeconds, untilAtRest } from './support/usage.ts';
import { runWrkOnObjects, WRK_EXCEPTION } from './support/wrk.ts';

export const question = 'What does it cost to follow the store, and how late is a change?';
export const exceptions = [WRK_EXCEPTION];

const READS = { roundCount: 3, seconds: 4, connectionCount: 16, fileMaxCount: 10_000 };
const SIZE_BYTES = 64;
const READER_COUNT = 14;
/** A prime, so that the readers meet every file before any of them again. */
const STRIDE = 15_485_863;
/** While the path is busy, each kind of reader takes so many files a second. */
const BUSY_COUNT = 50;
const keyOf = (number: number): string =>
  `o${String(number).padStart(NumberedObjects.DIGITS, '0')}`;

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      objects: { type: 'string', default: '100000' },
      peers: { type: 'string', default: '1' },
      'latency-ms': { type: 'string', default: '100' },
      'idle-s': { type: 'string', default: '130' },
      rows: { type: 'string', default: 'late,idle,cold,warm' },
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
  await using cluster = await startCluster({
    peers: numberOf('peers', values.peers),
    mounts: [store.mount],
    cacheCapacity: `${Math.ceil(1 + count / 100_000)}GiB`,
  });
  let peer = await cluster.waitForLeader();
  const pids = (): number[] => cluster.peers.map(({ pid }) => pid);
  const restart = async (settings: Record<string, string> = {}): Promise<void> => {
    for (const each of cluster.peers) {
      each.settings = settings;
      await each.restart('stop');
    }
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
      mount: async (key: string): Promise<number> => {
        await using file = await open(join(folder.path, key));
        return (await file.readFile()).length;
      },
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
  const warm = async (title: string, settings?: Record<string, string>): Promise<void> => {
    await restart(settings);
    const rounds: Figure[][] = [];
    while (rounds.length <= READS.roundCount) {
      const cpu = await ownCpuSeconds(pids());
      const { requestCount, seconds } = await runWrkOnObjects({
        ...READS,
        endpoint: s3UrlOf(peer),
        firstTarget: `/bench/${keyOf(0)}`,
        count: Math.min(count, READS.fileMaxCount),
      });
      rounds.push([
        ['reads/s', requestCount / seconds, 0],
        ['CPU us/read', (1e6 * ((await ownCpuSeconds(pids())) - cpu)) / requestCount, 1],
      ]);
    }
    printFigures(title, rounds.slice(1));
  };

  await loadOn(peer, { path: 's3://bench' });
  await untilAtRest(pids());
  latencyMs = numberOf('latency-ms', values['latency-ms']);
  if (rows.includes('late')) await late();
  else if (rows.includes('idle')) await idle();
  replaced.clear();
  if (rows.includes('cold')) await cold();
  if (rows.includes('warm')) {
    await warm('warm reads');
    await warm('warm reads without checks', { RINGLOAD_UFS_CHECK_INTERVAL_MS: '0' });
  }
  console.log(
    `\n${hostLine()}\n${count} objects, ${values.peers} peers, a store of ${latencyMs} ms`,
  );
}
