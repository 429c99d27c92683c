/**
 * What a file of 4 KiB costs the main thread of a peer: to load it, and to read it once at the S3 port. Each way has
 * a new peer, which first does the same with the files of another bucket, so that its code is warm.
 *
 * In a profile of the main thread, a miss spends about a quarter of its time on writing and syncing the segment's
 * record, a fifth on messages to other threads, and 5 % on reading the catalogue. In the row `fit`, the main
 * thread looks up no file. What remains there is mostly the receiving and counting of what the other threads
 * report.
 */
import { threadSeconds } from '../../../src/base/io/thread-times.ts';
import { KIB, MIB } from '../../../src/base/units.ts';
import { withCores } from '../../../tests/support/cores.ts';
import { ask } from '../ask.ts';
import { keyOf } from '../far-server.ts';
import { startFarStore } from '../far-store.ts';
import { command, s3UrlOf, startCluster } from '../peers.ts';
import { ownCpuSeconds, untilAtRest } from '../usage.ts';
import type { Build } from './bed.ts';

export const FILE_BYTES = 4 * KIB;
export const CONNECTION_COUNT = 32;
const REGION_BYTES = 2 * MIB;
/** The smallest cache that a peer takes. */
const REGION_MIN_COUNT = 8;
const [WARM, MEASURED] = ['warm', 'measured'];

/** For one file. */
export interface FileCost {
  readonly title: string;
  readonly seconds: number;
  readonly mainSeconds: number;
  readonly peerSeconds: number;
  /** For objects, at the store. */
  readonly requestCount: number;
}

interface Steps {
  readonly command: (...words: string[]) => Promise<void>;
  readonly epoch: (bucket: string) => Promise<void>;
  readonly rest: () => Promise<void>;
  readonly measure: (title: string, work: () => Promise<void>) => Promise<void>;
}

export interface SmallWay {
  /** The size of the cache, by that of one bucket. */
  readonly cacheShare: number;
  readonly take: (steps: Steps) => Promise<void>;
}

const ROOMY = 12;
const load = (bucket: string, ...flags: string[]) => ['load', `s3://${bucket}`, '-q', ...flags];

export const SMALL_WAYS: Readonly<Record<string, SmallWay>> = {
  plain: {
    cacheShare: ROOMY,
    async take({ command, epoch, rest, measure }) {
      await command(...load(WARM));
      await epoch(WARM);
      await measure('load', () => command(...load(MEASURED)));
      await rest();
      await measure('first read of a plain load', () => epoch(MEASURED));
    },
  },
  snapshot: {
    cacheShare: ROOMY,
    async take({ command, epoch, rest, measure }) {
      await command(...load(WARM, '--snapshot'));
      await epoch(WARM);
      await command(...load(MEASURED, '--snapshot'));
      await rest();
      await measure('first read of a snapshot', () => epoch(MEASURED));
    },
  },
  miss: {
    cacheShare: ROOMY,
    async take({ epoch, measure }) {
      await epoch(WARM);
      await measure('miss', () => epoch(MEASURED));
    },
  },
  fit: {
    // A load with `--fit` leaves some room, and so caches about a third.
    cacheShare: 0.41,
    async take({ command, epoch, measure }) {
      await epoch(WARM);
      await command('cache', 'free', `s3://${WARM}`);
      await command(...load(MEASURED, '--fit'));
      await measure('epoch after --fit', () => epoch(MEASURED));
    },
  },
};

export async function fileCostsOf(
  { cacheShare, take }: SmallWay,
  { program, coreCount }: Build,
  count: number,
): Promise<FileCost[]> {
  await using store = await startFarStore({
    bucket: MEASURED,
    other: { bucket: WARM, count },
    count,
    sizeBytes: FILE_BYTES,
    responseMs: 0,
    listMs: 0,
    bytesPerSecond: Number.MAX_SAFE_INTEGER,
  });
  const env = withCores(coreCount);
  const regionCount = Math.max(
    REGION_MIN_COUNT,
    Math.round((cacheShare * count * FILE_BYTES) / REGION_BYTES),
  );
  await using cluster = await startCluster({
    peers: 1,
    program,
    mounts: [WARM, MEASURED].map(
      (bucket) => `s3://${bucket},endpoint=${store.endpoint},region=us-east-1`,
    ),
    cacheCapacity: String(regionCount * REGION_BYTES),
    env: {
      ...env,
      AWS_ACCESS_KEY_ID: 'any',
      AWS_SECRET_ACCESS_KEY: 'any',
      RINGLOAD_CACHE_REGION_SIZE_BYTES: REGION_BYTES,
      RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: 256 * KIB,
    },
  });
  const peer = cluster.peers[0]!;
  const { pid } = peer;
  const totalsNow = async (title: string): Promise<FileCost> => ({
    title,
    requestCount: (await store.takeTotals()).requestCount,
    mainSeconds: (await threadSeconds([pid])).get(pid) ?? Number.NaN,
    peerSeconds: await ownCpuSeconds([pid]),
    seconds: performance.now() / 1000,
  });
  const costs: FileCost[] = [];
  await take({
    command: (...words) => command(peer, words, { program }),
    epoch: (bucket) => readShuffled(`${s3UrlOf(peer)}/${bucket}`, count),
    rest: () => untilAtRest([pid]),
    async measure(title, work) {
      const before = await totalsNow(title);
      await work();
      const after = await totalsNow(title);
      costs.push({
        title,
        seconds: (after.seconds - before.seconds) / count,
        mainSeconds: (after.mainSeconds - before.mainSeconds) / count,
        peerSeconds: (after.peerSeconds - before.peerSeconds) / count,
        requestCount: after.requestCount / count,
      });
    },
  });
  return costs;
}

/** Reads each file of the bucket once. @throws if a read fails */
async function readShuffled(bucketUrl: string, count: number): Promise<void> {
  const order = Array.from({ length: count }, (_, number) => ({ number, at: Math.random() }));
  order.sort((a, b) => a.at - b.at);
  const readAll = async (): Promise<void> => {
    for (let next = order.pop(); next; next = order.pop()) {
      const url = `${bucketUrl}/${keyOf(next.number)}`;
      const { length } = await ask(url);
      if (length !== FILE_BYTES) throw new Error(`${url} has ${length} bytes`);
    }
  };
  await Promise.all(Array.from({ length: CONNECTION_COUNT }, readAll));
}
