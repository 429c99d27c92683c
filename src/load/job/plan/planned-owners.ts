/**
 * What a plan asks the owners, and the sums of their responses.
 *
 * The estimate of bytes between zones leaves out peers without a zone, and the segments that one peer reads
 * to check the hash of a whole file.
 */
import { toRingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { segmentKeyOf, type SegmentKey } from '../../../cache/segment-cache.ts';
import { recordOf, sourcesOf } from '../owner/task-work.ts';
import { crossesZones, type Placement } from '../../../base/model/placement.ts';
import { METADATA_ONLY_INDEX, type Task, type TaskBatch } from '../protocol.ts';
import type { PlannedEviction } from '../report/load-plan.ts';
import type { PlannedTask } from './planned-pass.ts';

/**
 * What an owner would do with each task of a batch, one letter a task: `h` it holds the segment or
 * record, `s` it would store it, `f` there is no room for it.
 */
export type PlannedResponses = string;

/** What a load would leave in the caches of one peer. */
export interface PlannedOutcome {
  readonly capacityBytes: number;
  readonly usedBytes: number;
  readonly usedAfterBytes: number;
  readonly evictedBytes: number;
  readonly evictions: readonly PlannedEviction[];
  /** By owner, the old versions that the load replaces. Each home tells of the files that it fetches. */
  readonly replaced?: Readonly<Record<PeerId, ReplacedBytes>>;
  /** Why something had no room. */
  readonly obstacle?: string;
}

export interface ReplacedBytes {
  readonly bytes: number;
  /** The part that no eviction of the plan has counted as room. */
  readonly pinnedBytes: number;
}

/** How a plan reaches the owners. Nothing is stored or evicted there. */
export interface PlanTransport {
  /**
   * The batches of a plan are taken in the order in which they arrive.
   * @throws overloaded while too many plans are made; peer_unreachable, not_found, …
   */
  plan(to: PeerId, batch: TaskBatch): Promise<PlannedResponses>;
  /** Ends the plan at this peer. @throws as {@link plan} */
  outcome(to: PeerId): Promise<PlannedOutcome>;
  /** Best effort: ends the plan at this peer, whose outcome is not needed. */
  drop(to: PeerId): void;
  /** Which of the segments the peer has now. */
  holds(peer: PeerId, keys: readonly SegmentKey[]): Promise<readonly boolean[]>;
}

export interface PeerSum {
  storedBytes: number;
  heldBytes: number;
  lackingBytes: number;
}

/**
 * Asks the owners what they would do with their tasks, and adds the responses up by peer. A peer that
 * makes no plan is asked what it holds; what it would evict is unknown.
 */
export class PlannedOwners {
  readonly sums = new Map<PeerId, PeerSum>();
  /** Peers that did not respond: their caches count as empty or unlimited. */
  readonly silent = new Set<PeerId>();
  /** Bytes and segments that the store is asked for. */
  readBytes = 0;
  readCount = 0;
  copiedBytes = 0;
  /** Copied bytes whose first source is in another zone. */
  crossZoneBytes = 0;
  readonly #transport: PlanTransport;
  readonly #zoneOf: Placement['zoneOf'];

  constructor(transport: PlanTransport, zoneOf?: Placement['zoneOf']) {
    this.#zoneOf = zoneOf;
    this.#transport = transport;
  }

  /** @throws overloaded while a peer has too many plans */
  async ask(to: PeerId, batch: TaskBatch): Promise<readonly PlannedTask[]> {
    const sum = this.#sumOf(to);
    const responses = await this.#ask(to, batch);
    const missing: Task[] = [];
    const planned = batch.tasks.map((task, position): PlannedTask => {
      const response = responses.charAt(position);
      if (response === 'h') {
        sum.heldBytes += task.length;
        return 'held';
      }
      if (response === 'f') sum.lackingBytes += task.length;
      else sum.storedBytes += task.length;
      if (task.index !== METADATA_ONLY_INDEX) missing.push(task);
      return 'stored';
    });
    await this.#countSources(to, batch, missing);
    return planned;
  }

  async #ask(to: PeerId, batch: TaskBatch): Promise<PlannedResponses> {
    if (!this.silent.has(to)) {
      try {
        return await this.#transport.plan(to, batch);
      } catch (thrown) {
        const error = toRingloadError(thrown);
        if (error.code === 'overloaded') throw error;
        this.silent.add(to);
      }
    }
    const held = await this.#heldAt(to, batch, batch.tasks);
    const isHeld = (task: Task): boolean => !batch.options.reload && held.has(task);
    return batch.tasks.map((task) => (isHeld(task) ? 'h' : 's')).join('');
  }

  /** Where the bytes of these tasks come from: a peer that has them, or the store. */
  async #countSources(to: PeerId, batch: TaskBatch, missing: readonly Task[]): Promise<void> {
    const asked = new Map<PeerId, Task[]>();
    const found = new Map(
      missing.filter(({ copy }) => copy).map((task) => [task, task.sources[0]]),
    );
    for (const task of missing) {
      if (task.copy) continue;
      for (const peer of sourcesOf(task, batch.options)) {
        const tasks = asked.get(peer);
        if (tasks) tasks.push(task);
        else asked.set(peer, [task]);
      }
    }
    for (const [peer, tasks] of asked) {
      const held = await this.#heldAt(
        peer,
        batch,
        tasks.filter((task) => !found.has(task)),
      );
      for (const task of held) found.set(task, peer);
    }
    for (const task of missing) {
      if (found.has(task)) {
        this.copiedBytes += task.length;
        const from = found.get(task) ?? to;
        if (crossesZones(this.#zoneOf?.(from), this.#zoneOf?.(to)))
          this.crossZoneBytes += task.length;
      } else {
        this.readBytes += task.length;
        this.readCount += 1;
      }
    }
  }

  async #heldAt(peer: PeerId, batch: TaskBatch, tasks: readonly Task[]): Promise<Set<Task>> {
    const segments = tasks.filter(({ index }) => index !== METADATA_ONLY_INDEX);
    if (segments.length === 0) return new Set();
    const keys = segments.map((task) => segmentKeyOf(recordOf(batch, task), task.index));
    const held = await this.#transport.holds(peer, keys).catch(() => []);
    return new Set(segments.filter((_task, position) => held[position] === true));
  }

  #sumOf(peer: PeerId): PeerSum {
    return this.sums.getOrInsertComputed(peer, () => ({
      storedBytes: 0,
      heldBytes: 0,
      lackingBytes: 0,
    }));
  }
}
