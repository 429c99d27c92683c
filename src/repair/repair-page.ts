/**
 * Repairs the files of one page of the catalogue: first their records, so that every home knows the
 * files, then their segments.
 *
 * A home of a file offers its record to the first reachable home, and the first home offers it to
 * all other homes. A home with an outdated record learns this from the response. Only the first home
 * checks where the segments are. A peer that is not a home any more offers the record to all homes,
 * and deletes it when all of them have it.
 *
 * Once an owner has refused a copy because its disk is full, the next peers stand in for it.
 */
import { homesOf, ownersOfCopies } from '../base/model/copies.ts';
import { errorFields } from '../base/errors.ts';
import { groupBy } from '../base/collections/group-by.ts';
import type { JobId, PeerId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import { forEachAtOnce } from '../base/limits/work-limit.ts';
import { nameOf, type FileCatalog, type FileRecord } from '../cache/file-catalog.ts';
import { expectedCopies, type Amount, type RepairProgress } from './repair-progress.ts';
import { bytesOf, placedAmong, planCopies, segmentCountOf, type CopyPlan } from './copy-orders.ts';
import type { CopyResult, FileSegments, RepairNetwork } from './repair-network.ts';
import type { RepairPlacement } from '../base/model/repair-placement.ts';
import { type JobOrder, storeOffered } from '../versions/record-order.ts';
import type { Witnesses } from '../versions/loads/witnesses.ts';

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
  /** Whether this peer has yet to check the record, because it has missed a load. Default false. */
  readonly isBehind?: (record: FileRecord) => boolean;
  readonly witnesses?: Pick<Witnesses, 'repair'>;
  readonly pins: () => Pins;
  readonly logger: Logger;
}

/** The paths that rules pin at one moment. */
export interface Pins {
  /** None is below another one. */
  readonly roots: readonly string[];
  /** False also for a path below a root, if a rule further in lifts the pin. */
  readonly has: (path: string) => boolean;
}

/**
 * What is done about the segments of files. `restore`: owners copy what they lack. `count`: what is
 * lacking is counted, and nothing is copied. `none`: only the records are repaired.
 */
export type SegmentCare = 'restore' | 'count' | 'none';

/** What the pages of one round share. */
export interface RoundFindings {
  readonly progress: RepairProgress;
  /** Peers that have refused a copy because their disks are full. */
  readonly fullPeers: Set<PeerId>;
}

export interface PageOutcome {
  /** Paths that must be checked again. */
  readonly unfinished: ReadonlySet<string>;
  /** Number of segments that no responding peer holds. */
  readonly missingCount: number;
  /** Further copies that owners have no room for. */
  readonly leftOutCount: number;
  readonly handedOverCount: number;
}

/** Number of segments of one file that are checked together. */
const SEGMENTS_AT_ONCE = 256;
/**
 * Number of files whose segments are checked at the same time. It is small so that repair does not
 * disturb other work.
 */
const FILES_AT_ONCE = 4;
/** Number of selected peers that copy segments of one file at the same time. */
const PEERS_AT_ONCE = 16;

/** One file of the page, and the role of this peer: first home, other home, or not a home. */
interface PagedFile {
  readonly record: FileRecord;
  readonly role: 'first' | 'home' | 'none';
  /** Peers that must know the record, reachable or not. */
  readonly targets: readonly PeerId[];
}

export class PageRepair {
  readonly #options: PageOptions;
  readonly #care: SegmentCare;
  readonly #progress: RepairProgress;
  readonly #fullPeers: Set<PeerId>;
  readonly #displaced = new Map<FileRecord, Map<number, readonly PeerId[]>>();
  readonly #signal: AbortSignal;
  readonly #ring: RepairPlacement;
  readonly #unfinished = new Set<string>();
  /** Files with a newer record elsewhere: the record here says nothing about their segments. */
  readonly #outdated = new Set<string>();
  /** Segments that no responding peer holds. */
  readonly #missingCounts = new Map<FileRecord, number>();
  #leftOutCount = 0;
  #handedOverCount = 0;

  /** @param signal stops the repair between two steps. */
  constructor(
    options: PageOptions,
    care: SegmentCare,
    { progress, fullPeers }: RoundFindings,
    signal: AbortSignal,
  ) {
    this.#fullPeers = fullPeers;
    this.#options = options;
    this.#care = care;
    this.#progress = progress;
    this.#signal = signal;
    this.#ring = options.placement();
  }

  async run(records: readonly FileRecord[]): Promise<PageOutcome> {
    const { isJobActive, isFreed, isBehind } = this.#options;
    for (const record of records) if (isBehind?.(record)) this.#unfinished.add(record.path);
    const files = records
      .filter(({ loadedBy }) => loadedBy === undefined || !isJobActive(loadedBy))
      .filter((record) => !isFreed(record) && !this.#unfinished.has(nameOf(record)))
      .map((record) => this.#place(record));
    await this.#offerRecords(files);
    if (this.#care === 'restore') {
      const leaving = new Set(files.flatMap(({ role, record }) => (role === 'none' ? record : [])));
      await this.#options.witnesses?.repair(records.filter((record) => !leaving.has(record)));
    }
    if (this.#care !== 'none')
      await this.#repairSegments(files.filter(({ role }) => role === 'first'));
    // The record of a snapshot is never outdated, and keeps the segments here until they are copied.
    await this.#forget(files.filter(({ role, record }) => role === 'none' && !record.space));
    return {
      unfinished: this.#unfinished,
      missingCount: [...this.#missingCounts.values()].reduce((sum, count) => sum + count, 0),
      leftOutCount: this.#leftOutCount,
      handedOverCount: this.#handedOverCount,
    };
  }

  #place(record: FileRecord): PagedFile {
    const { path } = record;
    const homes = homesOf(this.#ring, path, record);
    const { self } = this.#options;
    if (!homes.includes(self)) {
      // If the ring has no members, or readers would find the record only at slow ones, it stays here.
      const stays = homes.every((home) => this.#ring.isSlow?.(home));
      if (stays) this.#unfinished.add(nameOf(record));
      return { record, role: 'none', targets: stays ? [] : homes };
    }
    const first = homes.find((home) => home === self || this.#ring.isReachable(home)) ?? self;
    if (first !== self) return { record, role: 'home', targets: [first] };
    return { record, role: 'first', targets: homes.filter((home) => home !== self) };
  }

  /** Sends one request for the whole page to each peer. */
  async #offerRecords(files: readonly PagedFile[]): Promise<void> {
    const offers = groupBy(files, ({ targets }) => targets);
    await Promise.all([...offers].map(([peer, offered]) => this.#offer(peer, offered)));
  }

  async #offer(peer: PeerId, files: readonly PagedFile[]): Promise<void> {
    const records = files.map(({ record }) => record);
    const { network, catalog, jobOrder, isFreed } = this.#options;
    try {
      if (!this.#ring.isReachable(peer)) {
        for (const record of records) this.#unfinished.add(nameOf(record));
        return;
      }
      const newer = await network.handOver(peer, records);
      for (const path of newer.map(nameOf)) {
        this.#outdated.add(path);
        this.#unfinished.add(path);
      }
      await storeOffered(catalog, newer, jobOrder, isFreed);
    } catch (thrown) {
      for (const record of records) this.#postpone(record, thrown);
    }
  }

  async #repairSegments(files: readonly PagedFile[]): Promise<void> {
    const records = files
      .map(({ record }) => record)
      .filter((record) => !this.#outdated.has(nameOf(record)));
    const placed = await placedAmong(records, this.#ring, this.#options.network);
    for (const record of placed) this.#replaceForecast(record);
    const waiting = records.filter((record) => !placed.has(record));
    await forEachAtOnce(waiting, FILES_AT_ONCE, async (record) => {
      this.#signal.throwIfAborted();
      try {
        if (!(await this.#repairFile(record))) this.#unfinished.add(nameOf(record));
      } catch (thrown) {
        this.#postpone(record, thrown);
      }
    });
    await this.#keep(records.filter(({ space }) => space !== undefined));
  }

  /**
   * An owner may have got a segment of a snapshot for another snapshot, or for a reader, and can evict it
   * until it keeps it. So such a file is finished only if its owners keep all that any peer had.
   */
  async #keep(records: readonly FileRecord[]): Promise<void> {
    const { keep } = this.#options.network;
    if (!keep) return;
    const ownersOf = (record: FileRecord): (readonly PeerId[])[] => {
      const { path, segmented } = record;
      return Array.from(
        { length: segmentCountOf(record) },
        (_, index) =>
          this.#displaced.get(record)?.get(index) ??
          ownersOfCopies(this.#ring, { path, index, segmented }, record),
      );
    };
    const owners = new Map(records.map((record) => [record, ownersOf(record)]));
    const lacking = new Map(records.map((record) => [record, new Set<number>()]));
    const byOwner = groupBy(records, (record) => [...new Set(owners.get(record)?.flat())]);
    await forEachAtOnce([...byOwner], PEERS_AT_ONCE, async ([owner, owned]) => {
      // The file is unfinished already, because that owner has not told what it holds.
      if (!this.#ring.isReachable(owner)) return;
      try {
        const files = owned.map((record) => ({
          record,
          indexes: (owners.get(record) ?? []).flatMap((peers, index) =>
            peers.includes(owner) ? [index] : [],
          ),
        }));
        const kept = await keep(owner, files);
        for (const [at, { record, indexes }] of files.entries()) {
          const has = new Set(kept[at]);
          for (const index of indexes) if (!has.has(index)) lacking.get(record)?.add(index);
        }
      } catch (thrown) {
        for (const record of owned) this.#postpone(record, thrown);
      }
    });
    if (this.#care !== 'restore') return;
    for (const [record, { size }] of lacking)
      if (size > (this.#missingCounts.get(record) ?? 0)) this.#unfinished.add(nameOf(record));
  }

  /** True when every owner has every segment that any peer holds. */
  async #repairFile(record: FileRecord): Promise<boolean> {
    this.#replaceForecast(record);
    let isComplete = true;
    const count = segmentCountOf(record);
    for (let start = 0; start < count; start += SEGMENTS_AT_ONCE) {
      if (!this.#isCurrent()) return false;
      const length = Math.min(SEGMENTS_AT_ONCE, count - start);
      const indexes = Array.from({ length }, (_unused, at) => start + at);
      if (!(await this.#repairPart({ record, indexes }))) isComplete = false;
    }
    return isComplete;
  }

  /** Plans again when an owner turns out to have a full disk. */
  async #repairPart(part: FileSegments): Promise<boolean> {
    const { network, logger } = this.#options;
    const { record, indexes } = part;
    const knownFull = new Set(this.#fullPeers);
    const plan = await planCopies(record, indexes, this.#ring, network, knownFull);
    if (plan.isWaiting)
      logger.debug('file not repaired yet: a peer did not answer', { path: record.path });
    let isComplete = !plan.isWaiting;
    if (this.#care === 'count') {
      isComplete = true;
      for (const order of plan.orders)
        if (order.isFurther) this.#leftOutCount += order.indexes.length;
    } else {
      const copied = await this.#copy(plan.orders, knownFull);
      if (copied === 'refused') return this.#repairPart(part);
      isComplete &&= copied;
    }
    this.#missingCounts.set(record, (this.#missingCounts.get(record) ?? 0) + plan.missingCount);
    if (plan.displaced.size > 0)
      this.#displaced.set(
        record,
        new Map([...(this.#displaced.get(record) ?? []), ...plan.displaced]),
      );
    return isComplete;
  }

  /**
   * True when all copies were made or left out. Selected peers of one wave copy at the same time.
   * `refused`: a peer has a full disk, which the plan did not know.
   */
  async #copy(
    orders: CopyPlan['orders'],
    knownFull: ReadonlySet<PeerId>,
  ): Promise<boolean | 'refused'> {
    const { network, pins } = this.#options;
    const found = { isComplete: true, isRefused: false, leftOutCount: 0 };
    for (const order of orders)
      this.#progress.addMissing({ segments: order.indexes.length, bytes: bytesOf(order) });
    for (const wave of groupBy(orders, (order) => [order.wave]).values()) {
      const turns = groupBy(wave, ({ to, record }) => [record.on && to]);
      await forEachAtOnce([...turns.values()], PEERS_AT_ONCE, async (turn) => {
        for (const { to, wave: _, ...order } of turn) {
          this.#signal.throwIfAborted();
          const risk = pins().has(order.record.path) && ({ risk: 'pinned' } as const);
          const result = await network.copy(to, { ...order, ...risk });
          const { copiedCount, leftOutCount, isDiskFull }: Exclude<CopyResult, number> =
            typeof result === 'number' ? { copiedCount: result, leftOutCount: 0 } : result;
          const amountOf = (segments: number): Amount => ({
            segments,
            bytes: Math.round((bytesOf(order) * segments) / order.indexes.length),
          });
          const isNews = isDiskFull === true && !knownFull.has(to);
          if (isNews) this.#fullPeers.add(to);
          this.#progress.addCopied(amountOf(copiedCount));
          this.#progress.leaveOut(
            amountOf(isNews ? order.indexes.length - copiedCount : leftOutCount),
          );
          found.isRefused ||= isNews;
          found.leftOutCount += leftOutCount;
          found.isComplete &&= copiedCount + leftOutCount === order.indexes.length;
        }
      });
    }
    if (found.isRefused) return 'refused';
    this.#leftOutCount += found.leftOutCount;
    return found.isComplete;
  }

  /** Deletes the records that were handed over. Readers must not find them when outdated. */
  async #forget(files: readonly PagedFile[]): Promise<void> {
    for (const { record } of files) {
      if (this.#unfinished.has(record.path)) continue;
      if (!this.#isCurrent()) return;
      await this.#options.catalog.delete(record.path);
      this.#handedOverCount += 1;
    }
  }

  #replaceForecast(record: FileRecord): void {
    this.#progress.replaceForecast(expectedCopies(record, this.#ring, this.#options.self));
  }

  #isCurrent(): boolean {
    return this.#options.placement().epoch === this.#ring.epoch;
  }

  #postpone(record: FileRecord, thrown: unknown): void {
    this.#options.logger.debug('file not repaired yet', errorFields(thrown));
    this.#unfinished.add(nameOf(record));
  }
}
