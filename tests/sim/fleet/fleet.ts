/**
 * A cluster of any size on virtual time, and the count of the packets that each peer sends and gets.
 *
 * It leaves out processor time (a busy leader is never late), bandwidth, loss, sockets and TLS, disks, and
 * clients that read. The first peers start from a snapshot in which they are members, so it does not show
 * 1,000 joins.
 */
import { clusterId, logIndex, raftId, term } from '../../../src/base/ids.ts';
import type { Command } from '../../../src/cluster/state/commands.ts';
import { ReplicatedState } from '../../../src/cluster/membership/consensus/replicated-state.ts';
import { EMPTY_CONFIGURATION } from '../../../src/raft/log/log-storage.ts';
import { targetVoterCount } from '../../../src/raft/membership.ts';
import { MemoryPeerHub } from '../../support/memory/memory-peer-network.ts';
import { SimUfs, SIM_MOUNT } from '../cluster/sim-ufs.ts';
import type { SimWeather } from '../cluster/sim-weather.ts';
import { World } from '../cluster/world.ts';
import { Chance } from '../raft/chance.ts';
import { VirtualTime } from '../raft/virtual-time.ts';
import { CONFIG, FleetPeer } from './fleet-peer.ts';

const CLUSTER_ID = clusterId('00000000-0000-4000-8000-000000000000');
const CHECK_MS = 100;

/** A peer that reaches only one other. */
interface CutOff {
  readonly address: string;
  readonly but: string;
  readonly with?: CutOff | undefined;
}

function cuts(cut: CutOff | undefined, ends: readonly (string | undefined)[]): boolean {
  if (!cut) return false;
  return (ends.includes(cut.address) && !ends.includes(cut.but)) || cuts(cut.with, ends);
}

export class Fleet {
  readonly world: World;
  readonly peers: FleetPeer[] = [];
  /** By address. Frames, pings and the two halves of a handshake are one packet each. */
  readonly packets = new Map<string, number>();
  /** Called for each packet, with the addresses of its ends. */
  onPacket: (from: string, to: string) => void = () => undefined;
  /** The address of a peer whose packets are all lost. */
  isolated: string | undefined;
  cutOff: CutOff | undefined;
  /** For the peers that are added from now on. Without a mount in it, the cluster has one. */
  config: typeof CONFIG;
  readonly #hub: MemoryPeerHub;
  readonly #byAddress = new Map<string, FleetPeer>();

  constructor(seed: number, config = CONFIG) {
    this.config = config;
    const time = new VirtualTime();
    const delays = new Chance(seed, 3);
    const fate = () => ({ copies: 1, delayMs: delays.between(0.1, 1) });
    this.world = new World({ seed, time, bug: undefined, log: undefined });
    this.world.network = { fate } as unknown as SimWeather;
    this.world.ufs = new SimUfs(this.world, new Chance(seed, 4), 50);
    this.#hub = new MemoryPeerHub({
      clock: {
        nowMs: () => time.nowMs,
        wallMs: () => time.nowMs,
        setTimer: (delayMs, callback) => time.after(delayMs, callback),
      },
      random: new Chance(seed, 9).random,
      fate: (from, to) => {
        this.onPacket(from, to);
        for (const end of [from, to]) this.packets.set(end, (this.packets.get(end) ?? 0) + 1);
        const isLost =
          [from, to].some((end) => end === this.isolated) || cuts(this.cutOff, [from, to]);
        return isLost ? { copies: 0, delayMs: 0 } : fate();
      },
    });
  }

  get running(): FleetPeer[] {
    return this.peers.filter(({ life }) => life !== undefined);
  }

  get leader(): FleetPeer | undefined {
    return this.peers.find(
      ({ services }) => services?.cluster.consensus.status().role === 'leader',
    );
  }

  add(): FleetPeer {
    const peerAt = (address: string) => this.#byAddress.get(address);
    const around = { world: this.world, hub: this.#hub, config: this.config, peerAt };
    const peer = new FleetPeer(this.peers.length, around);
    this.peers.push(peer);
    this.#byAddress.set(peer.address, peer);
    return peer;
  }

  /** It serves when it has `services`. */
  addGuest(labels: readonly string[] = [], join = this.peers.slice(0, 3)): FleetPeer {
    const guest = this.add();
    guest.guestLabels = labels;
    guest.start(join.map(({ address }) => address));
    return guest;
  }

  /**
   * Starts peers within a second, from a snapshot in which they are members. Joins would make each peer
   * apply thousands of entries, all on the one processor of the simulator.
   */
  async startFormed(count: number): Promise<void> {
    const peers = Array.from({ length: count }, () => this.add());
    const state = new ReplicatedState();
    const apply = (command: Command) => state.apply(JSON.stringify(command));
    const members = peers.map((peer) => peer.announcement(1));
    apply({ kind: 'cluster.create', clusterId: CLUSTER_ID, founder: members[0]!, atMs: 0 });
    for (const member of members) {
      apply({ kind: 'member.admit', member, atMs: 0 });
      apply({ kind: 'member.announce', member, atMs: 0 });
    }
    const mounts = this.config.ufs.mounts.length > 0 ? [] : [SIM_MOUNT];
    for (const mount of mounts) apply({ kind: 'mount.add', mount });
    const ids = peers.map((_peer, at) => raftId(at + 1));
    const voters = ids.slice(0, targetVoterCount(count, CONFIG.raft.maxVoters));
    const configuration = { ...EMPTY_CONFIGURATION, voters, learners: ids.slice(voters.length) };
    const snapshot = { index: logIndex(1), term: term(1), configuration, data: state.serialize() };
    const hardState = { term: term(1), vote: undefined, commit: logIndex(1) };
    for (const [at, peer] of peers.entries()) {
      await peer.log.replaceWith({ snapshot, hardState, entries: [] });
      peer.files.mounts = mounts;
      peer.identity = { ...peer.identity, membership: { clusterId: CLUSTER_ID, raftId: ids[at]! } };
      this.world.time.after((1000 * at) / count, () => peer.start([]));
    }
  }

  /** Resolves when all running peers have a lease, which they renew for half a minute. */
  async takeLeases(): Promise<void> {
    const leases = this.running.map(({ services }) => services!.order.lease);
    for (const lease of leases) lease.want();
    await this.until('the leases', () => leases.every(({ leftMs }) => leftMs > 0));
  }

  /** @throws when a peer has failed */
  async pass(ms: number): Promise<void> {
    const { time } = this.world;
    const untilMs = time.nowMs + ms;
    while (await time.step(untilMs));
    if (this.world.violation) throw this.world.violation;
  }

  async until(what: string, isDone: () => boolean, maxMs = 120_000): Promise<void> {
    for (let ms = 0; !isDone(); ms += CHECK_MS) {
      if (ms >= maxMs) throw new Error(`not within ${maxMs} ms: ${what}`);
      await this.pass(CHECK_MS);
    }
  }

  async settle<T>(what: string, work: Promise<T>): Promise<T> {
    let isDone = false;
    const done = () => (isDone = true);
    work.then(done, done);
    await this.until(what, () => isDone);
    return work;
  }

  close(): void {
    for (const { life } of this.peers) life?.end();
  }
}
