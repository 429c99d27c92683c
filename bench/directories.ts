/**
 * What a read, a publication and a peer at rest cost with few and with many snapshot directories. Ten directories
 * are loaded and used. The others are written while the peer is stopped. All figures are CPU time of the peer.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { Peer } from '../tests/support/peer-process.ts';
import { tempFolder } from '../tests/support/temp-folder.ts';
import { ask, post } from './support/ask.ts';
import type { Exceptions } from './support/conditions.ts';
import { numberOf } from './support/flags.ts';
import { addSnapshots } from './support/many-snapshots.ts';
import { loadOn, restUrlOf, startCluster } from './support/peers.ts';
import { type Figure, hostLine, printFigures } from './support/report.ts';
import { ownCpuSeconds, residentBytes } from './support/usage.ts';

export const question = 'What do 10,000 snapshot directories cost, compared with 10?';

export const exceptions: Exceptions = { directory: 'Only a publication lists it.' };

const PROFILED_PROGRAM = join(import.meta.dirname, 'support/profiled-peer.js');
const CAPACITY_BYTES = 2 ** 30;
const USED_COUNT = 10;
const FILES_IN_USED = 20;
const ROUND = { publications: 20, holds: 100, reads: 400, listings: 100, statuses: 20 };
/** A peer that takes less of a core has ended the work of its start. The profiler alone takes a tenth. */
const QUIET_SHARE = 0.15;

type Step = (at: number) => Promise<unknown>;

class Bench {
  readonly #peer: Peer;
  readonly #folder: string;
  #count = USED_COUNT;

  constructor(peer: Peer, folder: string) {
    this.#peer = peer;
    this.#folder = folder;
  }

  async loadUsed(): Promise<void> {
    await this.#cost(USED_COUNT, async (number) => {
      const directory = this.#directoryOf(number);
      await mkdir(directory);
      for (let file = 0; file < FILES_IN_USED; file++)
        await writeFile(join(directory, String(file)), Buffer.alloc(1024, number));
      await this.#publish(number);
    });
  }

  /** Restarts the peer with so many directories. @returns the CPU seconds until it is at rest */
  async restartWith(count: number): Promise<number> {
    const peer = this.#peer;
    await peer.stop(60_000);
    const { dataDir } = peer;
    const length = count - this.#count;
    const roots = Array.from({ length }, (_, at) => this.#pathOf(this.#count + at));
    if (length > 0) await addSnapshots({ dataDir, capacityBytes: CAPACITY_BYTES, roots });
    this.#count = count;
    await peer.start();
    await peer.waitReady();
    const isUncounted = async (): Promise<boolean> =>
      (await peer.api.cluster()).keptPaths?.some((it) => it.pathState === 'unproved') ?? true;
    const isBusy = async (): Promise<boolean> =>
      (await this.#cost(1, () => delay(3000))) > 3000 * QUIET_SHARE;
    // The leader counts the snapshots after the repair of the start, with a pause between the two.
    while (await isUncounted()) await delay(3000);
    while (await isBusy());
    const seconds = await ownCpuSeconds([peer.pid]);
    // A peer that had found fault with the written directories would be measured at its repairs.
    const last = await peer.api.readFile(`${this.#pathOf(count - 1)}/0`);
    const { snapshotsAtRisk = [], keptPaths = [] } = await peer.api.cluster();
    const faults = [...snapshotsAtRisk, ...keptPaths.filter((it) => it.pathState !== 'whole')];
    if (last.length !== 1024 || faults.length > 0)
      throw new Error(`the snapshots are not whole: ${JSON.stringify(faults.slice(0, 3))}`);
    return seconds;
  }

  async round(restSeconds: number): Promise<Figure[]> {
    // A new connection for each request would cost more than the request.
    const url = `${restUrlOf(this.#peer)}/v1`;
    const pathOf = (at: number): string => this.#pathOf(at % USED_COUNT);
    const read: Step = (at) =>
      ask(`${url}/files/content?path=${pathOf(at)}/${Math.floor(at / USED_COUNT) % FILES_IN_USED}`);
    const holdOf = (at: number) => ({ path: pathOf(at), id: 'current', holder: 'bench' });
    const hold: Step = (at) => post(`${url}/snapshots/hold`, holdOf(at));
    const list: Step = (at) => ask(`${url}/files/list?root=${encodeURIComponent(pathOf(at))}`);
    const publish: Step = (at) => this.#publish(at % USED_COUNT);
    const figures: Figure[] = [
      ['a publication, ms', await this.#cost(ROUND.publications, publish), 0],
      ['the first read of a file, ms', await this.#cost(USED_COUNT * FILES_IN_USED, read), 2],
      ['a further read, ms', await this.#cost(ROUND.reads, read), 2],
      ['a listing, ms', await this.#cost(ROUND.listings, list), 1],
      ['a renewal of a hold, ms', await this.#cost(ROUND.holds, hold), 1],
      [
        'the status of the cluster, ms',
        await this.#cost(ROUND.statuses, () => ask(`${url}/cluster`)),
        1,
      ],
    ];
    await this.#cost(USED_COUNT, (at) => post(`${url}/snapshots/release`, holdOf(at)));
    const restMs = await this.#cost(1, () => delay(1000 * restSeconds));
    return [
      ...figures,
      ['at rest, % of a core', restMs / (10 * restSeconds), 1],
      ['resident MB', (await residentBytes(this.#peer.pid)) / 1e6, 0],
    ];
  }

  #directoryOf(number: number): string {
    return join(this.#folder, `day-${String(number).padStart(5, '0')}`);
  }

  #pathOf(number: number): string {
    return `file://${this.#directoryOf(number)}`;
  }

  async #publish(number: number): Promise<void> {
    await loadOn(this.#peer, { path: this.#pathOf(number), snapshot: true });
  }

  /** Milliseconds of the peer's CPU time for each step. Those of different directories run at once. */
  async #cost(count: number, step: Step): Promise<number> {
    const pids = [this.#peer.pid];
    const before = await ownCpuSeconds(pids);
    const runLane = async (_: unknown, first: number): Promise<void> => {
      for (let at = first; at < count; at += USED_COUNT) await step(at);
    };
    await Promise.all(Array.from({ length: USED_COUNT }, runLane));
    return (1000 * ((await ownCpuSeconds(pids)) - before)) / count;
  }
}

export async function run(args: readonly string[]): Promise<void> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      /** Numbers of directories, from the lowest to the highest. */
      counts: { type: 'string', default: '10,10000' },
      /** One more comes first, and is not counted. */
      rounds: { type: 'string', default: '3' },
      /** Of the rest in each round. */
      seconds: { type: 'string', default: '10' },
      /** A folder for CPU profiles of the peer. */
      profile: { type: 'string' },
    },
  });
  await using folder = await tempFolder('directories');
  await using cluster = await startCluster({
    peers: 1,
    mounts: [`file://${folder.path}`],
    cacheCapacity: String(CAPACITY_BYTES),
    ...(values.profile !== undefined && {
      program: PROFILED_PROGRAM,
      env: { BENCH_PROFILE_FOLDER: resolve(values.profile) },
    }),
  });
  const bench = new Bench(cluster.peers[0]!, folder.path);
  await bench.loadUsed();
  for (const count of values.counts.split(',').map((text) => numberOf('counts', text))) {
    const start: Figure = ['a start until the peer rests, s', await bench.restartWith(count), 1];
    console.error(`${count} directories at rest after ${start[1].toFixed(1)} s of CPU time`);
    await bench.round(0);
    const rounds: Figure[][] = [];
    while (rounds.length < numberOf('rounds', values.rounds))
      rounds.push(await bench.round(numberOf('seconds', values.seconds)));
    printFigures(`${count} directories`, [...rounds, [start]]);
  }
  console.log(`\n${hostLine()}\nCPU time of one peer, with a file system as its store`);
}
