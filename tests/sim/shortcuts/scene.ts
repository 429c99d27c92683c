/** Plays steps on simulated peers, and tells after each one all that users could find out. */
import { toRingloadError } from '../../../src/base/errors.ts';
import { JOB_DEFAULTS, type JobSpec } from '../../../src/load/job/spec/spec.ts';
import { parsedLevel } from '../../../src/read/engine/door.ts';
import { cursorOf } from '../../../src/read/engine/permitted-files.ts';
import { browseByList } from '../../../src/stores/browse.ts';
import { MOUNT } from '../cluster/sim-ufs.ts';
import { statAsThread } from '../cluster/thread-reads.ts';
import { CONFIG, type FleetPeer } from '../fleet/fleet-peer.ts';
import { Fleet } from '../fleet/fleet.ts';
import { isActiveState } from '../../../src/cluster/state/records/job-record.ts';
import { FILE_COUNT, type Directory, type Edit, type Step } from './steps.ts';

export const PLAIN = `${MOUNT}/plain`;
export const PUBLISHED = `${MOUNT}/published`;
/** So that a few files make many pages. */
const PAGE_COUNT = 16;
const SEGMENT_BYTES = 16;
const REST_MS = 4000;
/** Until repair has ended after a change of the members. */
const MOVE_MS = 20_000;
const SNAPSHOT = { path: PUBLISHED, snapshot: true, keepSnapshots: 3, replicaCount: 2 } as const;
const pathOf = (directory: Directory, file: number): string =>
  `${MOUNT}/${directory}/${file % 3}/${file}.${file % 4 ? 'txt' : 'bin'}`;

export class Scene {
  readonly fleet: Fleet;
  #editCount = 0;

  private constructor(seed: number) {
    // Changes of the store are found only when a step lists it.
    const ufs = { ...CONFIG.ufs, checkIntervalMs: 0 };
    this.fleet = new Fleet(seed, { ...CONFIG, ufs });
    const bucket = this.fleet.world.ufs;
    const storesFor = bucket.storesFor.bind(bucket);
    bucket.storesFor = (...given) => {
      const stores = storesFor(...given);
      const store = stores.storeOf(MOUNT);
      const list = store.list.bind(store);
      const short = (limit: number): number => Math.min(limit, PAGE_COUNT);
      store.list = (request, signal) => list({ ...request, limit: short(request.limit) }, signal);
      store.browse = (request, signal) =>
        browseByList((asked) => list(asked, signal), { ...request, limit: short(request.limit) });
      return stores;
    };
  }

  static async open(seed: number): Promise<Scene> {
    const scene = new Scene(seed);
    await scene.fleet.startFormed(3);
    await scene.#rest(0);
    for (const directory of ['plain', 'published'] as const)
      for (let file = 0; file < FILE_COUNT; file++)
        scene.#edit(directory, { how: 'restore', file });
    return scene;
  }

  get services() {
    return this.fleet.leader!.services!;
  }

  get state() {
    return this.services.cluster.state.current;
  }

  /** @returns its result, and the cluster when that is at rest again */
  async play(step: Step): Promise<object> {
    const result = await this.#perform(step);
    if (step.kind === 'change') return {};
    await this.#rest(step.kind === 'join' || 'who' in step ? MOVE_MS : REST_MS);
    return { result, ...(await this.fleet.settle('a look', this.#look())) };
  }

  async #perform(step: Step): Promise<unknown> {
    const { fleet, services } = this;
    const peer = fleet.running['who' in step ? step.who % fleet.running.length : 0]!;
    switch (step.kind) {
      case 'change':
        for (const edit of step.edits) this.#edit(step.in, edit);
        return undefined;
      case 'load':
        return this.#load({
          path: PLAIN,
          replicaCount: step.copies,
          ...(step.isFiltered && { exclude: ['*.bin'] }),
        });
      case 'publish':
        return this.#load(SNAPSHOT);
      case 'schedule':
        return this.#schedule();
      case 'check':
        return fleet.settle('a listing', this.#listPlain());
      case 'rollback': {
        const { snapshots, current } = this.state.snapshots.get(PUBLISHED)!;
        const { id } = snapshots.find((it) => it.id !== current)!;
        return fleet.settle('a rollback', services.snapshots.rollBack(PUBLISHED, id));
      }
      case 'join':
        fleet.add().start([fleet.leader!.address]);
        return undefined;
      case 'restart':
        await fleet.settle('a stop', peer.stop());
        peer.start([]);
        return undefined;
      case 'lose':
        return this.#lose(peer);
      case 'evict':
        return fleet.settle('evictions', this.#evict(peer));
    }
  }

  async #listPlain(): Promise<void> {
    const request = { prefix: `${PLAIN}/`, delimiter: '', limit: PAGE_COUNT };
    for (let after: string | undefined, done = false; !done;) {
      const page = parsedLevel(await this.services.reader.browse({ ...request, after }));
      [after, done] = [cursorOf(page), page.done];
    }
  }

  /** One file in thirty has several segments, and one in seven is empty. */
  #edit(directory: Directory, { how, file }: Edit): void {
    const { ufs } = this.fleet.world;
    const path = pathOf(directory, file);
    const bytesOf = (version: number): Buffer =>
      Buffer.alloc(file % 30 === 29 ? 3 * SEGMENT_BYTES : file % 7, version);
    const [count, now] = [++this.#editCount, ufs.current(path)];
    if (how === 'delete') ufs.delete(path);
    else if (how === 'restore') ufs.put(path, bytesOf(0), 1000, `first-${file}`);
    else if (how === 'put') ufs.put(path, bytesOf(count), 1000, `edit-${count}`);
    else if (now) ufs.put(path, now.bytes, 1000 * count, now.version);
  }

  async #load(more: Partial<JobSpec> & { path: string }): Promise<object> {
    const spec = { ...JOB_DEFAULTS, segmentSizeBytes: SEGMENT_BYTES, ...more };
    const { jobId } = await this.fleet.settle('a submit', this.services.jobs.submit(spec));
    await this.fleet.until('a load', () => !isActiveState(this.state.jobs.get(jobId)!.state));
    const { state, digest, checkpoint } = this.state.jobs.get(jobId)!;
    const { taskCount: _, ...counters } = checkpoint!.counters;
    return { state, digest, counters, pass: checkpoint!.pass, expected: checkpoint!.expected };
  }

  /** Runs without a change, and one after a change. @returns the number of their jobs */
  async #schedule(): Promise<number> {
    const { fleet } = this;
    const { size } = this.state.jobs;
    const spec = { ...JOB_DEFAULTS, segmentSizeBytes: SEGMENT_BYTES, ...SNAPSHOT };
    await fleet.settle('a schedule', this.services.schedules.set({ spec, everyMs: 5000 }));
    await fleet.pass(15_000);
    this.#edit('published', { how: 'put', file: 1 });
    await fleet.pass(15_000);
    const [id] = this.state.schedules.keys();
    await fleet.settle('its end', this.services.schedules.remove(id!));
    return this.state.jobs.size - size;
  }

  async #lose(peer: FleetPeer): Promise<void> {
    peer.powerOff();
    await this.#rest(MOVE_MS);
    const command = { kind: 'member.remove', id: peer.id, atMs: 0 } as const;
    await this.fleet.settle('a removal', this.services.cluster.proposer.commit(command));
  }

  async #evict({ cache }: FleetPeer): Promise<void> {
    for (const { key } of await Array.fromAsync(cache.segments()))
      if (key.path.startsWith(PLAIN) && key.path.includes('5')) await cache.drop(key);
  }

  async #rest(ms: number): Promise<void> {
    const { fleet } = this;
    await fleet.pass(ms);
    await fleet.until('a leader', () => fleet.running.every((it) => it.services?.cluster.leader()));
  }

  async #look(): Promise<object> {
    const { snapshots, changes } = this.state;
    const set = snapshots.get(PUBLISHED);
    const { files } = await this.services.reader.listRecords({ root: PLAIN, limit: 1000 });
    const published = Array.from({ length: 1.2 * FILE_COUNT }, (_, at) => pathOf('published', at));
    const paths = [...files.map(({ path }) => path), ...(set ? published : [])];
    const peers = [];
    for (const peer of this.fleet.running) peers.push(await lookAt(peer, paths));
    return {
      snapshots: set?.snapshots.map(({ id, fileCount, bytes, digest }) => {
        return { fileCount, bytes, digest, isCurrent: id === set.current };
      }),
      entered: changes.recent.flatMap((it) => (it.isSeen ? `${it.kind} ${it.path}` : [])).sort(),
      peers,
    };
  }
}

/** What its serving threads give readers, and what its cache protects. */
async function lookAt({ services, cache }: FleetPeer, paths: readonly string[]): Promise<object> {
  const served = paths.map((path) =>
    statAsThread(services!, path).then(
      ({ version, sizeBytes, mtimeMs }) => `${path} ${version} ${sizeBytes} ${mtimeMs}`,
      (thrown: unknown) => `${path} ${toRingloadError(thrown).code}`,
    ),
  );
  const leased = (await Array.fromAsync(cache.segments()))
    .filter(({ key }) => cache.leasesOf(key).length > 0)
    .map(({ key }) => `${key.path} ${key.version} ${key.index}`);
  return { served: await Promise.all(served), leased: leased.sort() };
}
