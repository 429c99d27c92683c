/**
 * Repairs the files of one page of the catalogue: first their records, so that every home knows the
 * files, then their segments.
 *
 * In a check, a home of a file offers its record to the first reachable home, and the first home offers it to
 * all other homes. A home with an outdated record learns this from the response. Only the first home
 * checks where the segments are. A peer that is not a home any more offers the record to all homes,
 * and deletes it when all of them have it.
 *
 * Once an owner has refused a copy because its disk is full, the next peers stand in for it.
 */
import { homesOf } from '../base/model/copies.ts';
import { errorFields } from '../base/errors.ts';
import { groupBy } from '../base/collections/group-by.ts';
import type { JobId, PeerId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import {
  nameOf,
  type FileCatalog,
  type FileRecord,
  type FileRef,
  refOf,
} from '../cache/file-catalog.ts';
import type { RepairProgress } from './repair-progress.ts';
import { segmentLengthOf } from '../cache/segment-cache.ts';
import { sendOrders } from './copy-orders.ts';
import {
  batchesOf,
  byFile,
  lacksCopies,
  planCopies,
  type SegmentPlan,
  segmentCountOf,
} from './copy-plan.ts';
import type { CopyOrder, RecordSegment, RepairNetwork, Refusal } from './repair-network.ts';
import type { RepairPlacement } from '../base/model/repair-placement.ts';
import { type JobOrder, storeOffered } from '../versions/record-order.ts';
import type { StopSignal } from '../base/stop-signal.ts';

export interface PageOptions {
  readonly self: PeerId;
  readonly catalog: FileCatalog;
  readonly network: RepairNetwork;
  readonly placement: () => RepairPlacement;
  /** Whether the job that loaded a file is still running. */
  readonly isJobActive: (job: JobId) => boolean;
  readonly jobOrder: JobOrder;
  /** Whether a free covers the record. Such a record is not repaired. */
  readonly isFreed: (record: FileRecord) => boolean;
  /** Whether this peer has yet to check the record, because it has missed a load. */
  readonly isBehind: (record: FileRecord) => boolean;
  readonly pins: () => Pins;
  readonly logger: Logger;
}

/** The paths that rules pin at one moment. */
export interface Pins {
  /** None is below another one. */
  readonly roots: readonly string[];
  /** False also for a path below a root, if a rule further in lifts the pin. */
  readonly has: (path: string) => boolean;
  /** The job of another principal that has brought this version below a pin with a limit. */
  readonly otherJobOf: (record: FileRecord) => JobId | undefined;
}

/**
 * What is done about the segments of files. `restore`: owners copy what they lack. `count`: what is
 * lacking is counted, and nothing is copied. `none`: only the records are repaired. `move`: as `restore`,
 * but the peers that get a record do nothing about it. `fetch`: as `restore`, and the store sends what no peer has.
 */
export type SegmentCare = 'restore' | 'fetch' | 'move' | 'count' | 'none';

export interface PageRound {
  readonly ring: RepairPlacement;
  /** Stops the repair between two steps. */
  readonly signal: StopSignal;
  readonly progress: RepairProgress;
  /** Peers that have refused a copy because their disks are full. */
  readonly fullPeers: Set<PeerId>;
}

export interface PageOutcome {
  /** Paths that must be checked again. */
  readonly unfinished: ReadonlySet<string>;
  /** For each checked file, its segments that no responding peer holds. */
  readonly missingCounts: ReadonlyMap<FileRecord, number>;
  /** Further copies that owners have no room for. */
  readonly leftOutCount: number;
  /** An owner has no room for a copy that is no further one, so its file is unfinished. */
  readonly waitsForRoom: boolean;
  readonly handedOverCount: number;
  /** A file that was found with too few copies. */
  readonly thin: string | undefined;
  /** The first copy that could not be made. */
  readonly refusal: Refusal | undefined;
}

/** What this peer does for one file. */
export interface FileTask {
  readonly record: FileRecord;
  /** Peers that must know the record, reachable or not. */
  readonly targets: readonly PeerId[];
  /** It sees to the segments. */
  readonly plans?: boolean;
  /** It is no home. */
  readonly leaves?: boolean;
  /** The file has to be checked again. */
  readonly waits?: boolean;
}

export function checkOf(record: FileRecord, ring: RepairPlacement, self: PeerId): FileTask {
  const homes = homesOf(ring, record.path, record);
  if (!homes.includes(self)) {
    // If the ring has no members, or readers would find the record only at slow ones, it stays here.
    const waits = homes.every((home) => ring.isSlow?.(home));
    return { record, targets: waits ? [] : homes, leaves: true, waits };
  }
  const first = homes.find((home) => home === self || ring.isReachable(home)) ?? self;
  if (first !== self) return { record, targets: [first] };
  return { record, targets: homes.filter((home) => home !== self), plans: true };
}

export class PageRepair {
  readonly #options: PageOptions;
  readonly #care: SegmentCare;
  readonly #progress: RepairProgress;
  readonly #fullPeers: Set<PeerId>;
  readonly #signal: StopSignal;
  readonly #ring: RepairPlacement;
  readonly #unfinished = new Set<string>();
  /** Files with a newer record elsewhere: the record here says nothing about their segments. */
  readonly #outdated = new Set<string>();
  /** The new homes of the files that move. */
  readonly #movedTo = new Map<FileRecord, readonly PeerId[]>();
  readonly #missingCounts = new Map<FileRecord, number>();
  #leftOutCount = 0;
  #waitsForRoom = false;
  #handedOverCount = 0;
  #thin: string | undefined;
  #refusal: Refusal | undefined;

  constructor(
    options: PageOptions,
    care: SegmentCare,
    { progress, fullPeers, ring, signal }: PageRound,
  ) {
    this.#fullPeers = fullPeers;
    this.#options = options;
    this.#care = care;
    this.#progress = progress;
    this.#signal = signal;
    this.#ring = ring;
  }

  async run(tasks: readonly FileTask[]): Promise<PageOutcome> {
    const { isJobActive, isFreed, isBehind } = this.#options;
    for (const { record } of tasks) if (isBehind(record)) this.#unfinished.add(record.path);
    const files = tasks
      .filter(({ record: { loadedBy } }) => loadedBy === undefined || !isJobActive(loadedBy))
      .filter(({ record }) => !isFreed(record) && !this.#unfinished.has(nameOf(record)));
    for (const { record, targets, waits } of files) {
      if (waits) this.#unfinished.add(nameOf(record));
      if (this.#care === 'move' && record.space) this.#movedTo.set(record, targets);
    }
    const offers = groupBy(files, ({ targets }) => targets);
    await this.#askEach(offers, (peer, offered) => this.#offer(peer, offered));
    if (this.#care !== 'none') await this.#repairSegments(files.filter(({ plans }) => plans));
    // The record of a snapshot is never outdated, and keeps the segments here until they are copied.
    await this.#forget(files.filter(({ leaves, record }) => leaves && !record.space));
    return {
      unfinished: this.#unfinished,
      missingCounts: this.#missingCounts,
      leftOutCount: this.#leftOutCount,
      waitsForRoom: this.#waitsForRoom,
      handedOverCount: this.#handedOverCount,
      thin: this.#thin,
      refusal: this.#refusal,
    };
  }

  async #offer(peer: PeerId, files: readonly FileTask[]): Promise<void> {
    const records = files.map(({ record }) => record);
    const { network, catalog, jobOrder, isFreed } = this.#options;
    if (!this.#ring.isReachable(peer)) {
      for (const record of records) this.#unfinished.add(nameOf(record));
      return;
    }
    const newer = await network[this.#care === 'move' ? 'move' : 'handOver'](peer, records);
    for (const path of newer.map(nameOf)) {
      this.#outdated.add(path);
      this.#unfinished.add(path);
    }
    await storeOffered(catalog, newer, jobOrder, isFreed);
  }

  async #repairSegments(files: readonly FileTask[]): Promise<void> {
    const records = files
      .map(({ record }) => record)
      .filter((record) => !this.#outdated.has(nameOf(record)));
    const segmentCount = records.reduce((sum, record) => sum + segmentCountOf(record), 0);
    for (const batch of batchesOf(records)) {
      this.#signal.throwIfAborted();
      if (!this.#isCurrent()) return;
      this.#progress.addShareOfPage(batch.length / segmentCount);
      await this.#repairBatch(batch);
    }
  }

  /** Plans again when an owner turns out to have a full disk. */
  async #repairBatch(batch: readonly RecordSegment[]): Promise<void> {
    const knownFull = new Set(this.#fullPeers);
    const plan = () => planCopies(batch, this.#ring, this.#options.network, knownFull);
    let plans = await plan();
    const lost = plans.filter((it) => this.#care === 'fetch' && it.isMissing && !it.isWaiting);
    if (lost.length > 0) plans = await this.#copy(lost.map(fetchOf), knownFull).then(plan);
    this.#thin ??= plans.find(lacksCopies)?.record.path;
    if (this.#care === 'count') {
      this.#leftOutCount += plans.flatMap(({ steps }) => steps).filter((it) => it.isFurther).length;
    } else {
      const leftOutCount = await this.#copy(plans, knownFull);
      if (this.#fullPeers.size > knownFull.size) return this.#repairBatch(batch);
      this.#leftOutCount += leftOutCount;
    }
    for (const { record, isMissing, isWaiting } of plans) {
      this.#missingCounts.set(record, (this.#missingCounts.get(record) ?? 0) + Number(isMissing));
      if (isWaiting && this.#care !== 'count') this.#unfinished.add(nameOf(record));
    }
    await this.#keep(plans.filter(({ record, isMissing }) => record.space && !isMissing));
  }

  /** Resolves with the number of further copies that found no room. */
  async #copy(plans: readonly SegmentPlan[], knownFull: ReadonlySet<PeerId>): Promise<number> {
    const { network, pins } = this.#options;
    const steps = plans.flatMap(({ record, index, steps, isMissing }) =>
      steps.map(({ to, wave, sources, isFurther = false }) => {
        const risk = pins().has(record.path) && ({ risk: 'pinned' } as const);
        const job = risk && pins().otherJobOf(record);
        const order: CopyOrder = {
          record: this.#sentTo(to, record),
          index,
          sources,
          isFurther,
          ...risk,
          ...(job && { job }),
          ...(isMissing && { isFetch: true }),
        };
        const amount = { segments: 1, bytes: segmentLengthOf(record, index) };
        this.#progress.addMissing(amount);
        return { to, wave, order, amount, record };
      }),
    );
    let leftOutCount = 0;
    const send = (to: PeerId, own: typeof steps): Promise<void> => {
      const ask = async (open: readonly { order: CopyOrder }[]) => {
        if (this.#signal.aborted || !this.#isCurrent()) return open.map(() => 'failed' as const);
        if (this.#fullPeers.has(to) && !knownFull.has(to))
          return open.map(() => 'disk-full' as const);
        return network.copy(
          to,
          open.map(({ order }) => order),
        );
      };
      return sendOrders(own, ask, ({ order, amount }, result) => {
        const isNews = result === 'disk-full' && !knownFull.has(to);
        if (isNews) this.#fullPeers.add(to);
        else if (result !== 'held') this.#refusal ??= { path: order.record.path, result };
        if (result === 'held') this.#progress.addCopied(amount);
        else if (isNews || (order.isFurther && result !== 'failed')) {
          this.#progress.leaveOut(amount);
          leftOutCount += 1;
        } else {
          this.#waitsForRoom ||= result === 'no-room' || result === 'disk-full';
          this.#unfinished.add(nameOf(order.record));
        }
      });
    };
    steps.sort((a, b) => a.wave - b.wave);
    for (const wave of Map.groupBy(steps, (step) => step.wave).values())
      await this.#askEach(
        Map.groupBy(wave, ({ to }) => to),
        send,
      );
    return leftOutCount;
  }

  /**
   * An owner may have got a segment of a snapshot for another snapshot, or for a reader, and can evict it
   * until it keeps it. So such a file is finished only if its owners keep all that any peer had.
   */
  async #keep(plans: readonly SegmentPlan[]): Promise<void> {
    const { keep } = this.#options.network;
    // The file of an unreachable owner is unfinished already.
    const byOwner = groupBy(plans, ({ owners, steps, record, index }) => {
      const newHomes = this.#movedTo.get(record);
      if (!newHomes) return owners.filter(this.#ring.isReachable);
      // A copy is protected as it is made.
      return (index === 0 ? newHomes : owners).filter(
        (peer) => this.#ring.isReachable(peer) && !steps.some(({ to }) => to === peer),
      );
    });
    await this.#askEach(byOwner, async (owner, owned) => {
      const files = byFile(owned);
      const kept = await keep(
        owner,
        files.map(({ record, indexes }) => ({ record: this.#sentTo(owner, record), indexes })),
      );
      for (const [at, { record, indexes }] of files.entries())
        if (this.#care === 'restore' && kept[at]?.length !== indexes.length)
          this.#unfinished.add(nameOf(record));
    });
  }

  #sentTo(peer: PeerId, record: FileRecord): FileRecord | FileRef {
    return !record.space || this.#movedTo.get(record)?.includes(peer) ? refOf(record) : record;
  }

  /** Deletes the records that were handed over. Readers must not find them when outdated. */
  async #forget(files: readonly FileTask[]): Promise<void> {
    const paths = files.map(({ record }) => record.path).filter((it) => !this.#unfinished.has(it));
    if (paths.length === 0 || !this.#isCurrent()) return;
    await this.#options.catalog.deleteAll(paths);
    this.#handedOverCount += paths.length;
  }

  #isCurrent(): boolean {
    return this.#options.placement().epoch === this.#ring.epoch;
  }

  /** The files of a peer that fails are unfinished. */
  async #askEach<Item extends { readonly record: FileRecord }>(
    byPeer: ReadonlyMap<PeerId, Item[]>,
    ask: (peer: PeerId, items: Item[]) => Promise<void>,
  ): Promise<void> {
    const asked = [...byPeer].map(([peer, items]) =>
      ask(peer, items).catch((thrown: unknown) => {
        this.#options.logger.debug('files not repaired yet', errorFields(thrown));
        for (const { record } of items) this.#unfinished.add(nameOf(record));
      }),
    );
    await Promise.all(asked);
  }
}

/** The first owner fetches the segment, and the next plan spreads it. */
function fetchOf(plan: SegmentPlan): SegmentPlan {
  return { ...plan, steps: plan.owners.slice(0, 1).map((to) => ({ to, sources: [], wave: 0 })) };
}
