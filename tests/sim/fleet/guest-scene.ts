/** Three members, and the guests that a test adds. */
import type { ExecutionContext } from 'ava';
import { isActiveState } from '../../../src/cluster/state/records/job-record.ts';
import { JOB_DEFAULTS, type JobSpec } from '../../../src/load/job/spec/spec.ts';
import { GRANT_MS } from '../../../src/versions/leases/lease-grants.ts';
import { SEED } from '../../support/seed.ts';
import { MOUNT } from '../cluster/sim-ufs.ts';
import { CONFIG, type FleetPeer } from './fleet-peer.ts';
import { Fleet } from './fleet.ts';
import { readAsThread } from '../cluster/thread-reads.ts';

export const POOL = ['pool=a'];
export const FILE_BYTES = 3000;
export const FILE_COUNT = 6;
export const SEGMENT_COUNT = 3 * FILE_COUNT;
export const ROOT = `${MOUNT}/model`;
export const FILE = `${ROOT}/0`;

export class Scene extends Fleet {
  get ring() {
    return this.leader!.services!;
  }

  put(fill: number, root = ROOT): void {
    for (let at = 0; at < FILE_COUNT; at++)
      this.world.ufs.put(`${root}/${at}`, Buffer.alloc(FILE_BYTES, fill));
  }

  async guest(labels = POOL): Promise<FleetPeer> {
    return this.serving(this.addGuest(labels));
  }

  /** A guest follows the first member that it reaches, which may be the leader. */
  async guestOfFollower(): Promise<FleetPeer> {
    const guest = this.addGuest(POOL);
    this.cutOff = {
      address: guest.address,
      but: this.peers.find((it) => it !== this.leader)!.address,
    };
    await this.serving(guest);
    this.cutOff = undefined;
    await this.pass(5000);
    return guest;
  }

  async serving(guest: FleetPeer): Promise<FleetPeer> {
    await this.until('the guest serves', () => guest.services !== undefined);
    return guest;
  }

  restart(guest: FleetPeer): Promise<FleetPeer> {
    guest.start(this.peers.slice(0, 3).map(({ address }) => address));
    return this.serving(guest);
  }

  /** The kernel closes the sockets of a killed process. */
  async kill(peer: FleetPeer): Promise<void> {
    await this.settle('the end of its links', peer.services!.cluster.network.close());
    await this.pass(50);
    peer.powerOff();
  }

  async submit(fields: Partial<JobSpec>) {
    const spec = { ...JOB_DEFAULTS, path: ROOT, segmentSizeBytes: 1024, ...fields };
    return (await this.settle('a submit', this.ring.jobs.submit(spec))).jobId;
  }

  async ended(id: Awaited<ReturnType<Scene['submit']>>) {
    const job = () => this.leader?.services?.cluster.state.current.jobs.get(id);
    await this.until('the load', () => !isActiveState(job()?.state ?? 'WAITING'));
    return (await this.settle('a status', this.ring.jobs.status({ id })))!;
  }

  async load(fields: Partial<JobSpec> = {}) {
    return this.ended(await this.submit(fields));
  }

  /** Loaded files then keep their versions, whatever the store has. */
  async turnChecksOff(): Promise<void> {
    await this.settle('a rule', this.ring.cache.setRule(ROOT, { freshness: 'immutable' }));
  }

  /** With one copy and another selector, so that it inherits nothing. */
  async loadForOthers(fields: Partial<JobSpec> = {}) {
    const on = ['pool=other'];
    await this.settle(
      'a label',
      this.ring.cluster.proposer.commit({ kind: 'guests.expect', selectors: on }),
    );
    return this.load({ hasOneCopy: true, on, ...fields });
  }

  async expire({ id }: Awaited<ReturnType<Scene['load']>>): Promise<void> {
    await this.settle(
      'a prune',
      this.ring.cluster.proposer.commit({ kind: 'job.prune', jobIds: [id] }),
    );
  }

  /** The byte that the file is filled with. */
  read({ services }: FleetPeer, path = FILE): Promise<number | undefined> {
    const read = async () => {
      let fill: number | undefined;
      for await (const chunk of (await readAsThread(services!, path)).body) fill = chunk[0];
      return fill;
    };
    return this.settle('a read', read());
  }

  async free(path = ROOT): Promise<void> {
    const events = this.ring.cache.free({ path, evenPinned: true }, new AbortController().signal);
    const free = async () => {
      for await (const event of events)
        if ('report' in event && !event.report.complete) throw new Error('the free is incomplete');
    };
    await this.settle('a free', free());
  }

  /** Afterwards a change waits only for the leases that peers really have. */
  async settleLeases(): Promise<void> {
    await this.takeLeases();
    await this.write(this.leader!, 0, `${MOUNT}/first`);
    await this.pass(GRANT_MS);
  }

  /** The store is not live, so only the log tells readers of the write. Resolves with the time that it has taken. */
  write({ services }: FleetPeer, fill: number, path = FILE): Promise<number> {
    const write = async () => {
      const beganMs = this.world.time.nowMs;
      this.world.ufs.put(path, Buffer.alloc(FILE_BYTES, fill));
      await services!.order.writes.add([path], 'write');
      return this.world.time.nowMs - beganMs;
    };
    return this.settle('a write', write());
  }

  lackAt({ services }: FleetPeer, path = ROOT, name?: string): Promise<string | undefined> {
    return this.settle('a probe', services!.readiness.lackOf(path, name));
  }

  async readAll(peer: FleetPeer): Promise<string> {
    let fills = '';
    for (let at = 0; at < FILE_COUNT; at++) fills += String(await this.read(peer, `${ROOT}/${at}`));
    return fills;
  }

  /** The only metadata owner of {@link FILE}. */
  get home(): FleetPeer {
    const [id] = this.ring.cluster.ring
      .readPlacement()
      .ownersOf({ path: FILE, index: 0, segmented: true }, 1);
    return this.peers.find((peer) => peer.id === id)!;
  }

  /** A read makes it ask for one. */
  async withLease(guest: FleetPeer): Promise<void> {
    await this.read(guest);
    await this.until('a lease', () => leaseAt(guest) > 1800);
  }

  hostOf({ services }: FleetPeer): FleetPeer {
    return this.peers.find(({ id }) => id === services!.cluster.guests.follower!.host)!;
  }

  async addresses(): Promise<string[]> {
    const { guests = [] } = await this.settle('a status', this.ring.admin.view());
    return guests.map(({ address }) => address);
  }
}

export async function open(t: ExecutionContext, config = CONFIG): Promise<Scene> {
  const scene = new Scene(SEED, config);
  t.timeout(120_000);
  t.teardown(() => scene.close());
  await scene.startFormed(3);
  await scene.pass(4000);
  scene.put(1);
  return scene;
}

export const leaseAt = ({ services }: FleetPeer): number => services!.order.lease.leftMs;
