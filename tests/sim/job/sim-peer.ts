/** One simulated peer: the real executor, loader and coordinator over memory twins. */
import type { ManualClock } from '../../support/memory/manual-clock.ts';
import { sleep } from '../../../src/base/clock.ts';
import { RingloadError, toRingloadError } from '../../../src/base/errors.ts';
import type { PeerId, Term } from '../../../src/base/ids.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import type { Random } from '../../../src/base/random.ts';
import { nativeCrc32c } from '../../../src/cache/io/checksums/native-crc32c.ts';
import { MemoryFileCatalog } from '../../support/memory/memory-file-catalog.ts';
import { MemorySegmentCache } from '../../support/memory/memory-segment-cache.ts';
import type { SegmentKey } from '../../../src/cache/segment-cache.ts';
import type { ClusterState } from '../../../src/cluster/state/cluster-state.ts';
import type { Command } from '../../../src/cluster/state/commands.ts';
import { isActiveState } from '../../../src/cluster/state/records/job-record.ts';
import {
  planeOf,
  type StreamFiller,
  type FillCommand,
  type FillResult,
} from '../../../src/transfer/data-plane.ts';
import { Checksummer } from '../../../src/cache/io/checksums/checksummer.ts';
import { sumOf } from '../../../src/base/io/running-sum.ts';
import { RunningHashes } from '../../../src/transfer/io/store-thread/thread-hashes.ts';
import type { HashSegment } from '../../../src/transfer/peers/peer-segments.ts';
import { SegmentLoader } from '../../../src/transfer/segment-loader.ts';
import { newMutes } from '../../unit/transfer/support.ts';
import { Coordinator } from '../../../src/load/job/leader/coordinator.ts';
import { Executor, type ExecutorLimits } from '../../../src/load/job/owner/executor.ts';
import type { RunLimits } from '../../../src/load/job/leader/run/run-contract.ts';
import type { LeaderTransport, OwnerTransport } from '../../../src/load/job/protocol.ts';
import type { MemoryUnderStore } from '../../support/memory/memory-under-store.ts';
import { NO_MOVES } from '../../unit/load/job/support/no-moves.ts';
import {
  loaderStandIns,
  executorStandIns,
  COORDINATOR_STAND_INS,
} from '../../support/stand-ins/load.ts';

export interface SimNetwork {
  /** The peer behind a data endpoint, if it can be reached from `from` now. */
  peerAt(from: PeerId, endpoint: string): SimPeer | undefined;
  readonly owners: (from: PeerId) => OwnerTransport;
  readonly leader: (from: PeerId) => LeaderTransport;
  readonly fillMs: () => number;
}

export interface SimPeerOptions {
  readonly id: PeerId;
  readonly clock: ManualClock;
  readonly random: Random;
  readonly under: MemoryUnderStore;
  readonly network: SimNetwork;
  readonly state: () => ClusterState;
  readonly term: () => Term;
  readonly commit: (from: SimPeer, command: Command) => Promise<void>;
  readonly runLimits: RunLimits;
  readonly executorLimits: ExecutorLimits;
}

export function endpointOf(id: PeerId): string {
  return `http://${id}`;
}

export class SimPeer {
  readonly id: PeerId;
  generation = 0;
  alive = false;
  cache = newStore();
  catalog = new MemoryFileCatalog();
  /** What the last wipe took away, and when: nobody can know of it at once. */
  wiped: { readonly cache: MemorySegmentCache; readonly atMs: number } | undefined;
  /** The replicated state as far as this peer has applied it. */
  seen: ClusterState;
  /** Segments that this peer has read for hashes. */
  hashedCount = 0;
  loader!: SegmentLoader;
  executor!: Executor;
  coordinator!: Coordinator;
  readonly #options: SimPeerOptions;

  constructor(options: SimPeerOptions) {
    this.id = options.id;
    this.#options = options;
    this.seen = options.state();
  }

  start(): void {
    const { clock, random, under, network, commit, runLimits, executorLimits } = this.#options;
    this.generation += 1;
    this.alive = true;
    this.seen = this.#options.state();
    const stores = { storeOf: () => under, mounts: ['s3://b'] };
    this.loader = new SegmentLoader({
      ...loaderStandIns(),
      cache: this.cache,
      plane: planeOf(this.#plane()),
      hungPeers: newMutes(clock),
      logger: silentLogger,
    });
    this.executor = new Executor({
      ...executorStandIns(),
      cache: this.cache,
      catalog: this.catalog,
      loader: this.loader,
      leader: network.leader(this.id),
      clock,
      logger: silentLogger,
      limits: executorLimits,
      generation: this.generation,
      currentTerm: this.#options.term,
      endpointOf,
      sumOf,
      hashSegment: this.#hasher(),
      runOf: (jobId) => {
        const record = this.seen.jobs.get(jobId);
        return record && { run: record.run, active: isActiveState(record.state) };
      },
    });
    this.coordinator = new Coordinator({
      ...COORDINATOR_STAND_INS,
      stores,
      owners: { ...NO_MOVES, ...network.owners(this.id) },
      commit: (command) => commit(this, command),
      failuresOf: () => ({ append: () => undefined }),
      limits: runLimits,
      runningMaxCount: 1,
      clock,
      random,
      logger: silentLogger,
    });
  }

  crash(how: 'keeps all' | 'loses leases' | 'wiped'): void {
    this.alive = false;
    this.executor.close();
    this.coordinator.resign();
    if (how === 'wiped') {
      this.wiped = { cache: this.cache, atMs: this.#options.clock.nowMs() };
      this.cache = newStore();
      this.catalog = new MemoryFileCatalog();
    } else if (how === 'loses leases') {
      for (const holder of this.cache.leaseHolders()) this.cache.releaseLease(holder);
    }
  }

  #hasher(): HashSegment {
    const { clock, network } = this.#options;
    const hashes = new RunningHashes();
    return (order) =>
      hashes.add(order, async (take) => {
        const { endpoint, key } = order;
        await sleep(clock, 1);
        const segment = await network.peerAt(this.id, endpoint)?.cache.lookup(key);
        if (!segment) throw new RingloadError('not_found', `${endpoint} sends no such segment`);
        this.hashedCount += 1;
        const source = { kind: 'peer', endpoint, key, lengthBytes: segment.lengthBytes } as const;
        for await (const chunk of this.#open({ source }, new AbortController().signal))
          take(Buffer.from(chunk));
      });
  }

  #plane(): StreamFiller {
    const { cache } = this;
    const fill = (command: FillCommand, signal: AbortSignal): Promise<FillResult> =>
      this.#fill(cache, command, signal);
    return { fill, close: () => Promise.resolve() };
  }

  async #fill(
    cache: MemorySegmentCache,
    command: FillCommand,
    signal: AbortSignal,
  ): Promise<FillResult> {
    const { clock, network } = this.#options;
    const { extent } = command;
    const sums = new Checksummer(extent.lengthBytes);
    let receivedBytes = 0;
    try {
      for await (const chunk of this.#open(command, signal)) {
        command.trail?.begin({ path: '', offset: 0 }, () => undefined);
        await sleep(clock, network.fillMs(), signal);
        sums.update(chunk);
        await cache.write(extent, receivedBytes, chunk);
        receivedBytes += chunk.length;
      }
    } catch (thrown) {
      const { code, message, details } = toRingloadError(signal.aborted ? signal.reason : thrown);
      throw new RingloadError(code, message, { details: { ...details, receivedBytes } });
    }
    return { ...sums.result(), lengthBytes: extent.lengthBytes, receivedBytes };
  }

  /** What the source fetches is there when that was judged good and stored, or never. */
  async #follow(source: SimPeer, key: SegmentKey, signal: AbortSignal): Promise<void> {
    const following = source.loader.follow(key);
    if (!following) return;
    try {
      await following.judged;
      while (source.loader.isLoading(key)) await sleep(this.#options.clock, 1, signal);
    } finally {
      following.close();
    }
  }

  async *#open(
    { source }: Pick<FillCommand, 'source'>,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array> {
    const { network, under } = this.#options;
    if (source.kind === 'ufs') {
      yield* under.readRange(source.range, signal);
      return;
    }
    const peer = network.peerAt(this.id, source.endpoint);
    if (!peer) throw new RingloadError('peer_unreachable', `${source.endpoint} does not answer`);
    if (source.follows === true) await this.#follow(peer, source.key, signal);
    const reader = await peer.cache.open(source.key);
    if (!reader) throw new RingloadError('not_found', 'the peer does not hold the segment');
    try {
      yield* reader.read(0, source.lengthBytes);
    } finally {
      reader.close();
    }
  }
}

function newStore(): MemorySegmentCache {
  return new MemorySegmentCache({ capacityBytes: 64 * 1024 * 1024, crc32c: nativeCrc32c });
}
