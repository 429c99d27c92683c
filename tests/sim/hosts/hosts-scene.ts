/**
 * A simulated cluster with the default times of liveness, whose hosts come and go. It has a snapshot that
 * the store has replaced, and plain files beside it.
 */
import { toRingloadError } from '../../../src/base/errors.ts';
import { snapshotPathOf } from '../../../src/base/model/snapshots/snapshot-path.ts';
import type { SnapshotRisk } from '../../../src/base/model/snapshots/snapshot-risk.ts';
import { isActiveState } from '../../../src/cluster/state/records/job-record.ts';
import { JOB_DEFAULTS, type JobSpec } from '../../../src/load/job/spec/spec.ts';
import { keysOf } from '../cluster/history.ts';
import { SimCluster } from '../cluster/sim-cluster.ts';
import { SEGMENT_BYTES } from '../cluster/sim-config.ts';
import type { SimPeer } from '../cluster/sim-peer.ts';
import { MOUNT, type Version } from '../cluster/sim-ufs.ts';
import { Chance } from '../raft/chance.ts';
import { readAsThread } from '../cluster/thread-reads.ts';

const GROUND = {
  ...{ electionTicks: 10, regionCount: 24, ufsLatencyMs: 20, steps: [] },
  hasDefaultLiveness: true,
};
const [ROOT, PLAIN] = [`${MOUNT}/kept`, `${MOUNT}/plain`];
export const FILE_COUNT = 30;
const WAIT_MAX_MS = 120_000;

export interface Stop {
  readonly tookMs: number;
  /** The peer has said that it may keep last copies. */
  readonly hasLeftCopies: boolean;
}

export class HostsScene extends SimCluster {
  readonly chance: Chance;
  #kept: readonly Version[] = [];
  #plain: readonly Version[] = [];
  #ownPath = '';

  constructor(seed: number, log?: (line: string) => void, regionCount = GROUND.regionCount) {
    super(seed, { ...GROUND, regionCount }, log ? { log } : {});
    this.chance = new Chance(seed, 30);
  }

  get living(): SimPeer[] {
    return this.peers.filter(({ services }) => services !== undefined);
  }

  async begin(peerCount: number, replicaCount: number): Promise<void> {
    for (let count = 0; count < peerCount; count++) this.addPeer();
    await this.formed();
    await this.advance(5000);
    this.#plain = this.#put(PLAIN);
    await this.loaded({ path: PLAIN, replicaCount: 2 });
    this.#kept = this.#put(ROOT);
    await this.loaded({
      path: ROOT,
      replicaCount,
      hasOneCopy: true,
      snapshot: true,
      keepSnapshots: 2,
      owner: '',
    });
    this.#ownPath = snapshotPathOf(ROOT, this.world.history.state.snapshots.at(ROOT)!.current);
    this.#put(ROOT);
    await this.advance(this.chance.between(0, 3000));
  }

  /** A new host, which knows those that are alive. */
  async addHost(): Promise<void> {
    this.addPeer(this.living);
    await this.untilUp(this.peers.at(-1)!);
  }

  async untilUp(peer: SimPeer): Promise<void> {
    const isUp = (): boolean => {
      const member = peer.services?.cluster.state.current.members.get(peer.id);
      return member?.state === 'up' && member.generation === peer.identity.generation;
    };
    await this.until(isUp, WAIT_MAX_MS, `${peer.address} is up`);
  }

  /** SIGTERM to all of them, within a few milliseconds. Resolves when they have ended. */
  terminate(peers: readonly SimPeer[]): Promise<Stop[]> {
    const { time } = this.world;
    const stop = async (peer: SimPeer): Promise<Stop> => {
      await new Promise<void>((resolve) => time.after(this.chance.between(0, 20), resolve));
      const beganMs = time.nowMs;
      const hasLeftCopies = await peer.stop();
      return { tookMs: time.nowMs - beganMs, hasLeftCopies };
    };
    return this.finish(Promise.all(peers.map(stop)), 'the peers have ended');
  }

  expect(isHeld: boolean, message: string): void {
    this.world.check('hosts', isHeld, () => message);
  }

  /** A living peer lists the snapshot and reads all its files. */
  async expectWhole(): Promise<void> {
    const { address, services } = this.chance.pick(this.living)!;
    const { reader } = services!;
    const read = async ({ path, bytes }: Version): Promise<void> => {
      const { body } = await readAsThread(services!, this.#ownPath + path.slice(ROOT.length));
      const chunks: Uint8Array[] = [];
      for await (const chunk of body) chunks.push(chunk.slice());
      this.expect(Buffer.concat(chunks).equals(bytes), `${address} has other bytes of ${path}`);
    };
    const list = async (): Promise<void> => {
      const { files } = await reader.list({ root: this.#ownPath, limit: 1000 });
      this.expect(files.length === FILE_COUNT, `${address} lists ${files.length} files`);
    };
    const all = Promise.all([list(), ...this.#kept.map(read)]).catch((thrown: unknown) =>
      this.expect(false, `${address}: ${toRingloadError(thrown).message}`),
    );
    await this.finish(all, 'the snapshot is read');
  }

  /** How many living peers protect each segment of the snapshot from eviction. */
  leaseCounts(): number[] {
    const caches = this.living.map(({ running }) => running!.cache!);
    const keys = this.#kept.flatMap(keysOf);
    return keys.map((key) => caches.filter((cache) => cache.leasesOf(key).length > 0).length);
  }

  /** Copies on the living peers, protected or not. */
  async copyCount(of: 'snapshot' | 'plain'): Promise<number> {
    const keys = (of === 'plain' ? this.#plain : this.#kept).flatMap(keysOf);
    const found = this.living.flatMap(({ running }) =>
      keys.map((it) => running!.cache!.lookup(it)),
    );
    return (await this.finish(Promise.all(found), 'look-ups')).filter(Boolean).length;
  }

  /** As `cluster status` has them. */
  async risks(): Promise<readonly SnapshotRisk[]> {
    const view = await this.finish(this.living[0]!.services!.admin.view(), 'a status');
    return view.snapshotsAtRisk ?? [];
  }

  #put(root: string): Version[] {
    return Array.from({ length: FILE_COUNT }, (_, number) => {
      const length = number === 0 ? 0 : this.chance.whole(1, 4 * SEGMENT_BYTES);
      const bytes = Uint8Array.from({ length }, () => this.chance.whole(1, 255));
      return this.world.ufs.put(`${root}/f${number}`, bytes);
    });
  }

  async loaded(fields: Pick<JobSpec, 'path'> & Partial<JobSpec>): Promise<void> {
    const spec = { ...JOB_DEFAULTS, segmentSizeBytes: SEGMENT_BYTES, ...fields };
    const { jobId } = await this.finish(this.leader()!.services!.jobs.submit(spec), 'a submit');
    const state = () => this.world.history.state.jobs.get(jobId)!.state;
    await this.until(() => !isActiveState(state()), WAIT_MAX_MS, 'the load has ended');
    this.expect(state() === 'SUCCEEDED', `the load of ${fields.path} is ${state()}`);
  }

  /** Lets time pass until the work has ended. @throws the violation that has ended the run */
  async finish<T>(work: Promise<T>, what: string): Promise<T> {
    let isOver = false;
    void work.catch(() => undefined).finally(() => (isOver = true));
    await this.until(() => isOver, WAIT_MAX_MS, what);
    if (this.world.violation) throw this.world.violation;
    return work;
  }
}
