/** A rolling restart, a join and a lost host in full caches: what each costs, and what it has to cost. */
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { epoch, type PeerId } from '../src/base/ids.ts';
import { KIB, MIB } from '../src/base/units.ts';
import { ObjectSet } from '../src/cli/sample/object-set.ts';
import type { CacheUsage } from '../src/cache/segment-cache.ts';
import { placementKey } from '../src/ring/hash-points.ts';
import { Ring } from '../src/ring/ring.ts';
import { type Cluster, DEFAULT_PROGRAM } from '../tests/support/cluster.ts';
import type { Peer } from '../tests/support/peer-process.ts';
import { waitFor } from '../tests/support/wait-for.ts';
import { startBucket } from './support/bucket.ts';
import { numberOf } from './support/flags.ts';
import { startCluster } from './support/peers.ts';
import { hostLine, printTable } from './support/report.ts';

export const question = 'What do a rolling restart, a join and a lost host cost in full caches?';

const ROOT = 's3://bench';
const PEER_COUNT = 3;
/** Each has half of the kept files. */
const KEPT = [
  { path: `${ROOT}/single`, replicas: 1, snapshot: true },
  { path: `${ROOT}/snapshot`, replicas: 2, snapshot: true },
] as const;
const FILLER_BYTES = 64 * KIB;
const REGION_MAX_COUNT = 64;
const CACHE_MIN_BYTES = 16 * MIB;
/** Longer than it takes a peer to become suspect. */
const AWAY_MS = 8000;
const DEADLINE_MS = 3_600_000;

const COUNTERS = {
  evicted: /^ringload_cache_evicted_bytes_total\{.*\} (\S+)$/gm,
  copied: /^ringload_load_bytes_total\{source="peer"\} (\S+)$/gm,
  fetched: /^ringload_load_bytes_total\{source="ufs"\} (\S+)$/gm,
} as const;
type Cost = Record<keyof typeof COUNTERS, number>;
const FIGURES = Object.keys(COUNTERS) as (keyof Cost)[];
const NO_COST: Cost = { evicted: 0, copied: 0, fetched: 0 };

interface Holding extends CacheUsage {
  readonly id: PeerId;
}

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      count: { type: 'string', default: '128000' },
      kib: { type: 'string', default: '4' },
      'down-after': { type: 'string', default: '60s' },
      program: { type: 'string', default: DEFAULT_PROGRAM },
    },
  });
  const count = Math.ceil(numberOf('count', values.count) / KEPT.length);
  const sizeBytes = KIB * numberOf('kib', values.kib);
  if (sizeBytes > FILLER_BYTES) throw new Error(`--kib is at most ${FILLER_BYTES / KIB}`);
  const keptBytes = KEPT.reduce((sum, { replicas }) => sum + replicas * count * sizeBytes, 0);
  // The kept files fill half of three caches, and three quarters of two.
  const cacheBytes = Math.max(CACHE_MIN_BYTES, (2 * keptBytes) / PEER_COUNT);
  const regionBytes = MIB * Math.ceil(cacheBytes / REGION_MAX_COUNT / MIB);
  const objects = new ObjectSet();
  for (const { path } of KEPT)
    for (let at = 0; at < count; at++)
      objects.put(`${path.slice(ROOT.length + 1)}/${at}`, sizeBytes);
  await using store = await startBucket({ bucket: 'bench', objects });
  await using cluster = await startCluster({
    program: values.program,
    peers: PEER_COUNT,
    mounts: [store.mount],
    // One cache file stays free.
    cacheCapacity: String((Math.ceil(cacheBytes / regionBytes) + 1) * regionBytes),
    env: {
      RINGLOAD_CACHE_REGION_SIZE_BYTES: regionBytes,
      RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: FILLER_BYTES,
      RINGLOAD_LIVENESS_DOWN_AFTER_MS: values['down-after'],
      RINGLOAD_PEER_DRAIN_MS: 0,
    },
  });
  const upkeep = new Upkeep(cluster, objects, { count, sizeBytes, keptBytes });
  for (const request of KEPT) await upkeep.load(request);
  const rows = [
    await upkeep.step('rolling restart', async () => {
      for (const peer of cluster.peers) {
        await upkeep.end(peer, () => peer.stop(60_000));
        await delay(AWAY_MS);
        await peer.start();
        await peer.waitReady(DEADLINE_MS);
        await upkeep.whole();
      }
    }),
    await upkeep.step('join', () => cluster.addPeer()),
    await upkeep.step('lost host', () => {
      const [peer] = cluster.peers as [Peer];
      return upkeep.end(peer, () => peer.kill());
    }),
  ];
  const columns = FIGURES.flatMap((figure) => [`${figure} MB`, 'least']);
  printTable([['', 'state', 'seconds', ...columns, 'protected MB', 'least'], ...rows]);
  console.log(`\n${hostLine()}\n${KEPT.length * count} kept files of ${values.kib} KiB`);
}

class Upkeep {
  readonly #cluster: Cluster;
  readonly #objects: ObjectSet;
  readonly #kept: { count: number; sizeBytes: number; keptBytes: number };
  /** Of processes that have ended. */
  #endedCost = NO_COST;
  #fillerCount = 0;

  constructor(
    cluster: Cluster,
    objects: ObjectSet,
    kept: { count: number; sizeBytes: number; keptBytes: number },
  ) {
    this.#cluster = cluster;
    this.#objects = objects;
    this.#kept = kept;
  }

  async load(request: { readonly path: string }): Promise<void> {
    const id = await this.#cluster.submit({ ...request });
    await this.#cluster.waitForState(id, 'SUCCEEDED', DEADLINE_MS);
  }

  /** Fills the caches, does the work, and waits for its end. @returns a row of the table */
  async step(name: string, work: () => Promise<unknown>): Promise<string[]> {
    await this.#fill();
    await this.whole();
    const [before, costBefore, beganMs] = [await this.#holdings(), await this.#cost(), Date.now()];
    await work();
    const state = await this.whole();
    const seconds = ((Date.now() - beganMs) / 1000).toFixed(0);
    const [after, cost] = [await this.#holdings(), await this.#cost()];
    const least = this.#least(before, after);
    const bytes = FIGURES.flatMap((it) => [cost[it] - costBefore[it], least[it]]);
    const megabytes = [...bytes, protectedBytesOf(after), this.#kept.keptBytes].map((it) =>
      (it / 1e6).toFixed(1),
    );
    console.error(`${name}: ${state} after ${seconds} s`);
    return [name, state, seconds, ...megabytes];
  }

  /** The counters of a peer end with its process. */
  async end(peer: Peer, stop: () => Promise<unknown>): Promise<void> {
    this.#endedCost = sumOf([this.#endedCost, await costOf(peer)]);
    await stop();
  }

  /** Waits until the ring has just the running peers, repair has ended, and the snapshots are whole. */
  whole(): Promise<string> {
    let seen = '';
    const probe = async (): Promise<string | false> => {
      const peers = this.#cluster.runningPeers;
      const view = await (peers[0] as Peer).api.cluster();
      const { members, repair, keptPaths = [] } = view;
      const idle = repair.filter((each) => each.idle && each.epoch === view.epoch);
      const states = [...new Set(keptPaths.map(({ pathState }) => pathState))].join();
      seen = JSON.stringify({ repair, keptPaths });
      const isOver =
        members.filter(({ state }) => state !== 'down').length === peers.length &&
        members.filter(({ state }) => state === 'up').length === peers.length &&
        idle.length === peers.length &&
        keptPaths.length === KEPT.length &&
        states === 'whole' &&
        protectedBytesOf(await this.#holdings()) >= this.#kept.keptBytes;
      return isOver && states;
    };
    const what = 'the snapshots are whole';
    return waitFor(probe, { what, deadlineMs: DEADLINE_MS, intervalMs: 1000, context: () => seen });
  }

  /** Loads unprotected files until each cache has had to evict. */
  async #fill(): Promise<void> {
    const before = await this.#holdings();
    const isFull = (it: Holding, at: number): boolean =>
      it.evictedSegmentCount > (before[at] as Holding).evictedSegmentCount;
    while (!(await this.#holdings()).every(isFull)) {
      const directory = `filler-${++this.#fillerCount}`;
      for (let at = 0; at * FILLER_BYTES < this.#kept.keptBytes / 4; at++)
        this.#objects.put(`${directory}/${at}`, FILLER_BYTES);
      await this.load({ path: `${ROOT}/${directory}` });
    }
  }

  /**
   * Each new owner needs its kept files, and evicts what its unused room does not take. A new peer also gets its
   * share of the unprotected files.
   */
  #least(before: readonly Holding[], after: readonly Holding[]): Cost {
    const { count, sizeBytes } = this.#kept;
    const [from, to] = [ringOf(before), ringOf(after)];
    const least = { ...NO_COST };
    const gained = new Map(after.map(({ id }) => [id, 0]));
    for (const { path, replicas } of KEPT) {
      for (let at = 0; at < count; at++) {
        const key = placementKey({ path: `${path}/${at}`, index: 0, segmented: true });
        const holders = from.ownersOf(key, replicas).filter((id) => gained.has(id));
        for (const id of to.ownersOf(key, replicas).filter((it) => !holders.includes(it))) {
          least[holders.length > 0 ? 'copied' : 'fetched'] += sizeBytes;
          gained.set(id, (gained.get(id) ?? 0) + sizeBytes);
        }
      }
    }
    for (const { id, usedBytes } of after) {
      const [old, bytes] = [before.find((it) => it.id === id), gained.get(id) ?? 0];
      if (old) least.evicted += Math.max(0, bytes - (old.capacityBytes - old.usedBytes));
      else least.copied += usedBytes - bytes;
    }
    return least;
  }

  #holdings(): Promise<Holding[]> {
    return Promise.all(
      this.#cluster.runningPeers.map(async ({ api }) => {
        const { id, usage } = await api.json<{ id: PeerId; usage: CacheUsage }>('GET', '/v1/self');
        return { ...usage, id };
      }),
    );
  }

  async #cost(): Promise<Cost> {
    return sumOf([this.#endedCost, ...(await Promise.all(this.#cluster.runningPeers.map(costOf)))]);
  }
}

async function costOf({ api }: Peer): Promise<Cost> {
  const text = await api.metrics();
  const cost = { ...NO_COST };
  for (const figure of FIGURES)
    for (const [, value] of text.matchAll(COUNTERS[figure])) cost[figure] += Number(value);
  return cost;
}

function sumOf(costs: readonly Cost[]): Cost {
  const sum = { ...NO_COST };
  for (const cost of costs) for (const figure of FIGURES) sum[figure] += cost[figure];
  return sum;
}

function protectedBytesOf(holdings: readonly Holding[]): number {
  return holdings.reduce((sum, it) => sum + it.pinnedBytes + it.leasedBytes, 0);
}

function ringOf(holdings: readonly Holding[]): Ring {
  const members = holdings.map(({ id }) => ({ id, weight: 1, zone: '' }));
  return Ring.from({ epoch: epoch(1), members, byZone: false });
}
