/** One peer across the lives of its process, with disks that fail, and an eye on all that it does. */
import type { Ailments } from '../../../src/base/ailments.ts';
import { toRingloadError } from '../../../src/base/errors.ts';
import { peerId, type PeerId, guestIdOf } from '../../../src/base/ids.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import type { FileSegmentCache } from '../../../src/cache/io/file-segment-cache.ts';
import { openFileSegmentCache } from '../../../src/cache/io/open-file-segment-cache.ts';
import type { SegmentKey } from '../../../src/cache/segment-cache.ts';
import type { Identity } from '../../../src/cluster/membership/membership.ts';
import { Closer } from '../../../src/peer/closer.ts';
import type { MemoryPeerHub } from '../../support/memory/memory-peer-network.ts';
import { WalLogStorage } from '../../../src/raft/log/wal-log-storage.ts';
import { Chance } from '../raft/chance.ts';
import { SimDisk } from '../raft/sim-disk.ts';
import { SimCacheDisk } from './cache-disk.ts';
import type { DataEndpoint } from './data-network.ts';
import { Life } from './life.ts';
import { ObservedNetwork } from './observed-network.ts';
import { ObservedState } from './observed-state.ts';
import { CACHE_DIRECTORY, REGION_BYTES } from './sim-config.ts';
import { DurableCatalog, SimCatalog } from './sim-catalog.ts';
import type { World } from './world.ts';
import type { CachePolicy } from '../../../src/peer/platform.ts';
import { sleep } from '../../../src/base/clock.ts';
import type { PeerConfig } from '../../../src/peer/peer-config.ts';
import { type Services, startProcess } from './sim-process.ts';
import { SmallFiles } from './small-files.ts';
import { NO_SCAN } from '../../support/stand-ins/cache.ts';

/** A started process, as far as it has got. */
export interface Running {
  readonly life: Life;
  cache: FileSegmentCache | undefined;
  endpoint: DataEndpoint | undefined;
  services: Services | undefined;
}

export type { Services } from './sim-process.ts';

export interface SimPeerOptions {
  readonly world: World;
  readonly hub: MemoryPeerHub;
  readonly config: PeerConfig;
  readonly index: number;
  readonly regionCount: number;
  readonly peerAt: (address: string) => SimPeer | undefined;
}

const STOP_MAX_MS = 10_000;

export class SimPeer {
  id: PeerId;
  readonly address: string;
  readonly raftDisk = new SimDisk();
  cacheDisk: SimCacheDisk;
  readonly catalog = new DurableCatalog();
  readonly files = new SmallFiles();
  identity: Identity;
  running: Running | undefined;
  /** Removed, or its disk is lost: it does not come back. */
  isRetired = false;
  wallOffsetMs = 0;
  /** Its cache is gone, and it has not started since. */
  isWiped = false;
  /** What the last wipe took away, and when. */
  wiped: { readonly names: ReadonlySet<string>; readonly atMs: number } | undefined;
  /** Segments that were resident when the process ended: those that have to be there again. */
  residentAtEnd: ReadonlySet<string> = new Set();
  readonly #options: SimPeerOptions;
  readonly #chance: Chance;
  readonly #clockRate: number;

  constructor(options: SimPeerOptions) {
    const { index, world } = options;
    this.id = peerId(`00000000-0000-4000-8000-${index.toString(16).padStart(12, '0')}`);
    this.address = `p${index}`;
    this.identity = { peerId: this.id, generation: 0 };
    this.#options = options;
    this.cacheDisk = this.#newCacheDisk();
    this.#chance = new Chance(world.seed, 100 + index);
    this.#clockRate = this.#chance.between(0.97, 1.03);
  }

  get isUp(): boolean {
    return this.running !== undefined;
  }

  get isPaused(): boolean {
    return this.running?.life.isPaused === true;
  }

  get services(): Services | undefined {
    return this.running?.services;
  }

  start(): void {
    if (this.running || this.isRetired) return;
    const { world } = this.#options;
    const life = new Life({
      time: world.time,
      clockRate: this.#clockRate,
      wallOffsetMs: () => this.wallOffsetMs,
      onFuse: () => {
        this.crash(this.#chance.hit(0.5));
      },
    });
    const running: Running = { life, cache: undefined, endpoint: undefined, services: undefined };
    this.running = running;
    this.isWiped = false;
    this.identity = { ...this.identity, generation: this.identity.generation + 1 };
    // A guest has a new id after each start.
    if (this.#options.config.config.peer.guest) {
      const head = this.identity.generation.toString(16).padStart(8, '0');
      this.id = guestIdOf(head + this.id.slice(head.length));
      this.identity = { ...this.identity, peerId: this.id };
    }
    world.say(`${this.address} starts, generation ${this.identity.generation}`);
    this.#open(running).catch((thrown: unknown) => {
      if (life.isOver) return;
      const { code, message } = toRingloadError(thrown);
      world.violated('start', `${this.address} does not start: ${code}: ${message}`);
    });
  }

  /** @param isPowerCut what was not synced is lost too. */
  crash(isPowerCut: boolean): void {
    const { running } = this;
    if (!running) return;
    const { world, hub } = this.#options;
    world.say(`${this.address} ${isPowerCut ? 'loses power' : 'is killed'}`);
    world.count(isPowerCut ? 'proc.powerCut' : 'proc.kill');
    if (running.cache) this.residentAtEnd = this.#residentIn(running.cache);
    running.life.end();
    this.running = undefined;
    hub.powerCut(this.address);
    if (!isPowerCut) return;
    this.raftDisk.crash(this.#chance);
    this.cacheDisk.powerCut(this.#chance);
  }

  /** As after SIGTERM, with the default times. Resolves with whether it may keep last copies of snapshots. */
  async stop(): Promise<boolean> {
    const { running } = this;
    const mayKeep = await this.services!.life.drain();
    // A restart may have come first.
    if (this.running === running) this.crash(false);
    return mayKeep;
  }

  /** The process ends, and its cache directory is empty when it starts again. */
  wipeCache(): void {
    if (!this.running) return;
    this.crash(false);
    this.isWiped = true;
    this.wiped = { names: this.residentAtEnd, atMs: this.#options.world.time.nowMs };
    this.residentAtEnd = new Set();
    this.cacheDisk = this.#newCacheDisk();
  }

  #newCacheDisk(): SimCacheDisk {
    return new SimCacheDisk((what, by) => {
      this.#options.world.count(what, by);
    });
  }

  /** Names of the segments that the model knows of and this peer holds, or held when it ended. */
  resident(): ReadonlySet<string> {
    const cache = this.running?.cache;
    return cache ? this.#residentIn(cache) : this.residentAtEnd;
  }

  #residentIn(cache: FileSegmentCache): ReadonlySet<string> {
    return this.#options.world.history.residentIn(cache);
  }

  async #open(running: Running): Promise<void> {
    const { world, hub, config, peerAt } = this.#options;
    const { life } = running;
    const closer = new Closer(life.clock, silentLogger);
    const services = await startProcess({
      ...{ world, hub, config, life, closer },
      address: this.address,
      identity: this.identity,
      chance: this.#chance,
      state: new ObservedState(this, world),
      files: this.files,
      disks: {
        openCatalog: async () => new SimCatalog(this.catalog, life, world.disks),
        openCache: (policy, ailments) => this.#openCache(running, policy, ailments),
        openLog: async () => new WalLogStorage(this.#raftFiles(life), silentLogger),
        remember: async (identity) => {
          await sleep(life.clock, 1);
          this.identity = identity;
        },
      },
      observed: (links) => new ObservedNetwork(links, this, world),
      endpointAt: (address) => peerAt(address)?.running?.endpoint,
      onListening: (endpoint) => (running.endpoint = endpoint),
    });
    running.services = services;
    world.history.formed(this, running, services.cluster);
    void services.life.failed.then((error) => this.#failed(life, error));
    void services.life.removed.then(() => this.retire(closer));
  }

  async #openCache(
    running: Running,
    policy: CachePolicy,
    ailments: Ailments,
  ): Promise<FileSegmentCache> {
    const { world, regionCount } = this.#options;
    const cache = await openFileSegmentCache({
      scan: NO_SCAN,
      ...policy,
      directories: [{ path: CACHE_DIRECTORY, capacityBytes: regionCount * REGION_BYTES }],
      disk: this.cacheDisk.access(running.life, world.disks),
      placeWaitMs: 500,
    });
    if (world.hasSickDisks) cache.disks.watch(ailments);
    // The checks need an index that responds at once.
    void cache.whenRead().then(() => {
      world.history.reopened(this, cache);
      running.cache = cache;
    });
    return cache;
  }

  /** The cluster has removed this peer: its process ends. */
  retire(closer?: Closer): void {
    if (this.isRetired) return;
    this.isRetired = true;
    const { time } = this.#options.world;
    // As a process does that is told to stop: in order, and at last anyhow.
    void closer?.close().then(() => {
      this.crash(false);
    });
    time.after(STOP_MAX_MS, () => {
      this.crash(false);
    });
  }

  #raftFiles(life: Life) {
    const { world } = this.#options;
    return this.raftDisk.access({
      complete: (kind, complete) => {
        if (!life.begin()) return;
        const { syncMaxMs } = this.cacheDisk.weather;
        if (kind === 'quick') life.deliver(complete);
        else life.clock.setTimer(world.disks.between(0.1, syncMaxMs), complete);
      },
      isDead: () => life.isOver,
      shouldFailSync: () => false,
      liesAboutSync: false,
    });
  }

  #failed(life: Life, error: Error): void {
    if (life.isOver) return;
    const { details, code, message } = toRingloadError(error);
    if (details['removed'] === true) {
      this.retire();
      return;
    }
    this.#options.world.violated('health', `${this.address} failed: ${code}: ${message}`);
  }
}

export function segmentName({ path, version, index }: SegmentKey): string {
  return `${path}@${version}#${index}`;
}
