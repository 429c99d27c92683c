/** Tells how much room a cache on disk has for a load, and makes room: for the part that was chosen, or by ending leases. */
import type { JobId } from '../../base/ids.ts';
import { takenRoomText } from '../../base/model/reports/cache-room.ts';
import { EVICTABLE, RANK_PINNED, type Quota, type Retention } from '../index/retention.ts';
import type { EntryId } from '../index/segment-index.ts';
import { isInPart, stepOf, WHOLE_PART } from '../../base/model/part.ts';
import { ListedBytes, type ListedSample } from '../plan/listed-sample.ts';
import {
  Contents,
  largestParts,
  stayingPart,
  type CacheContents,
  type LargestParts,
  type PartDemand,
} from '../plan/part-room.ts';
import { paddedBytesOf } from '../regions/layout.ts';
import { decodeBody } from '../regions/sidecar-format.ts';
import type { SegmentKey } from '../segment-cache.ts';
import { listEntries } from './list-segments.ts';
import { whenLeasesKnown, type CacheParts } from './cache-parts.ts';

/** Enough that one sync covers many. */
const DROPS_AT_ONCE = 1024;

/** Segments whose leases one call ends: it does not pause. */
const ENDED_MAX_COUNT = 32 * 1024;

/** Whether a file is one of the load. */
type IsOwn = (path: string) => boolean;

export class FileCacheRoom {
  readonly #parts: CacheParts;
  readonly #rules: Retention;
  readonly #drop: (key: SegmentKey) => Promise<unknown>;

  constructor(parts: CacheParts, rules: Retention, drop: (key: SegmentKey) => Promise<unknown>) {
    this.#parts = parts;
    this.#rules = rules;
    this.#drop = drop;
  }

  /**
   * The most bytes that a load of these paths can have here, whatever it evicts, and why no more. It
   * reads nothing from the disk, so what is pinned counts as room if it may be of the load.
   * @param mayBeOwn whether the files of a group of paths may be of the load
   * @param isLasting whether a lease is of other data, and outlasts the load
   */
  async limit(
    paths: readonly string[],
    mayBeOwn: (group: string) => boolean,
    isLasting: (lease: JobId) => boolean,
  ): Promise<{ readonly bytes: number; readonly reason: string }> {
    await whenLeasesKnown(this.#parts);
    const { table, retention, directories } = this.#parts;
    // A disk that is short of room may have it again at any moment.
    const capacityBytes = directories.reduce((sum, each) => sum + each.configuredBytes, 0);
    const isPinned = (group: string): boolean => {
      const { rank, others } = this.#rules.policyOf(group);
      return retention.isKnown && rank === RANK_PINNED && !others && !mayBeOwn(group);
    };
    const pinnedBytes = table.spaceWhere(isPinned);
    const heldBytes = table.spaceWhere(
      (group, leases) => !isPinned(group) && [...leases].some(isLasting),
    );
    const bytes = Math.max(0, capacityBytes - pinnedBytes - heldBytes);
    const [first = [], ...others] = paths.map((path) => this.#quotasOf(path));
    const [quota] = first
      .filter(({ path }) => others.every((each) => each.some((other) => other.path === path)))
      .sort((a, b) => a.bytes - b.bytes);
    if (quota && quota.bytes < bytes)
      return { bytes: quota.bytes, reason: `that is its share of the quota of ${quota.path}` };
    const pinnedPaths = retention.pinnedPaths.filter(isPinned);
    const holders = 'snapshots hold';
    const reason = takenRoomText({ capacityBytes, holders, heldBytes, pinnedBytes, pinnedPaths });
    return { bytes, reason };
  }

  /** The bytes that nothing but these leases keeps from eviction. */
  heldOnlyBy(isMeant: (lease: JobId) => boolean): number {
    return this.#parts.table.spaceWhere((group, leases) => this.#isOnly(isMeant, group, leases));
  }

  /**
   * Lets up to `bytes` of those be evicted, region by region, since whole regions are emptied.
   * @returns the leases that have lost segments
   */
  endLeases(isMeant: (lease: JobId) => boolean, bytes: number): ReadonlySet<JobId> {
    const { table, regions } = this.#parts;
    const ended = new Set<JobId>();
    let [leftBytes, count] = [bytes, 0];
    for (const { slot } of regions) {
      if (leftBytes <= 0 || count >= ENDED_MAX_COUNT) break;
      const cohorts = [...table.cohorts.inRegion(slot).keys()];
      if (
        !cohorts.some(({ first }) =>
          this.#isOnly(isMeant, table.groupOf(first), table.leasesOf(first)),
        )
      )
        continue;
      table.index.forEachInRegion(slot, (id) => {
        if (leftBytes <= 0 || count >= ENDED_MAX_COUNT || !table.index.isLive(id)) return;
        const leases = table.leasesOf(id);
        if (!this.#isOnly(isMeant, table.groupOf(id), leases)) return;
        for (const lease of [...leases]) {
          table.endLease(id, lease);
          ended.add(lease);
        }
        leftBytes -= paddedBytesOf(table.index.lengthOf(id));
        count++;
      });
    }
    return ended;
  }

  #isOnly(isMeant: (lease: JobId) => boolean, group: string, leases: ReadonlySet<JobId>): boolean {
    const isPinned = this.#rules.policyOf(group).rank === RANK_PINNED;
    return leases.size > 0 && !isPinned && [...leases].every(isMeant);
  }

  /** @param paths have all files of the load, and all their quotas count @throws cache_io */
  async largestParts(
    paths: readonly string[],
    isOwn: IsOwn,
    demand: PartDemand,
  ): Promise<LargestParts> {
    if (this.#parts.directories.every(({ state }) => state !== 'ok'))
      return { sparing: 0, wanted: 0, hasNoDisk: true };
    return largestParts(await this.#contents(paths, isOwn), demand);
  }

  async #contents(paths: readonly string[], isOwn: IsOwn): Promise<CacheContents> {
    const { table, regions, directories } = this.#parts;
    const bySlot = regions.map(() => new Contents());
    const quotas = new Map(
      paths
        .flatMap((path) => this.#quotasOf(path))
        .map(({ path, bytes }) => [path, { bytes, contents: new Contents() }]),
    );
    const around = (id: EntryId, slot: number): Contents[] =>
      [
        bySlot[slot],
        ...table.policyOf(id).quotas.map(({ path }) => quotas.get(path)?.contents),
      ].filter((contents) => contents !== undefined);
    await whenLeasesKnown(this.#parts);
    for (const { slot } of regions) {
      for (const [{ first }, space] of table.cohorts.inRegion(slot)) {
        if (!this.#isLoaded(first)) continue;
        for (const contents of around(first, slot))
          contents[this.#isKept(first) ? 'keptBytes' : 'loadedBytes'] += space;
      }
    }
    const heldBytes = new Map<number, number>();
    for await (const { id, indexRecord } of listEntries(this.#parts, paths)) {
      const { path, index } = decodeBody(indexRecord).key;
      if (!isOwn(path)) continue;
      const [step, space] = [stepOf(path, index), paddedBytesOf(indexRecord.lengthBytes)];
      add(heldBytes, step, space);
      for (const contents of this.#isKept(id) ? [] : around(id, table.index.slotOf(id))) {
        add(contents.ownBytes, step, space);
        if (this.#isLoaded(id)) contents.loadedBytes = Math.max(0, contents.loadedBytes - space);
      }
    }
    const sets = directories.filter(({ state }) => state === 'ok').map(({ set }) => set);
    const usable = sets
      .flatMap((set) => set.regions.filter((region) => !set.misfits.has(region)))
      .filter(({ state }) => state !== 'shelved' && state !== 'abandoned');
    return {
      regionSizeBytes: directories[0]?.set.regionSizeBytes ?? 0,
      regions: usable.flatMap(({ slot }) => bySlot[slot] ?? []),
      // One is for moves, and one makes up for regions that end up filled in part.
      freeRegionCount: 2 * sets.length,
      quotas: [...quotas.values()],
      heldBytes,
    };
  }

  /**
   * Drops segments of the load's files outside the part: those that were read through, and as many loaded
   * ones as the part needs the room of. What is pinned or leased stays. @throws cache_io
   */
  async trim(
    paths: readonly string[],
    isOwn: IsOwn,
    demand: PartDemand,
    part: number,
  ): Promise<void> {
    await this.#dropOutside(paths, part, isOwn, (id) => this.#isLoaded(id));
    const staying = stayingPart(await this.#contents(paths, isOwn), demand, part);
    if (staying < WHOLE_PART)
      await this.#dropOutside(paths, staying, isOwn, (id) => this.#isKept(id));
  }

  /** What {@link trim} leaves of the listed versions outside the part, as bytes by step. @throws cache_io */
  async extraSteps(
    paths: readonly string[],
    isOwn: IsOwn,
    demand: PartDemand,
    part: number,
    sample: ListedSample | undefined,
  ): Promise<PartDemand['steps']> {
    const staying = stayingPart(await this.#contents(paths, isOwn), demand, part);
    const listed = new ListedBytes(sample);
    for await (const { id, indexRecord } of listEntries(this.#parts, paths)) {
      const { key } = decodeBody(indexRecord);
      const step = stepOf(key.path, key.index);
      if (step < part || !isOwn(key.path)) continue;
      const stays = step < staying ? this.#isLoaded(id) : this.#isKept(id);
      if (stays) listed.add(step, key, indexRecord.lengthBytes);
    }
    return listed.steps();
  }

  async #dropOutside(
    paths: readonly string[],
    part: number,
    isOwn: IsOwn,
    stays: (id: EntryId) => boolean,
  ): Promise<void> {
    const drops: Promise<unknown>[] = [];
    for await (const { id, indexRecord } of listEntries(this.#parts, paths)) {
      const { key } = decodeBody(indexRecord);
      if (stays(id) || !isOwn(key.path) || isInPart({ ...key, part }, key.index)) continue;
      if (drops.push(this.#drop(key).catch(() => undefined)) >= DROPS_AT_ONCE)
        await Promise.all(drops.splice(0));
    }
    await Promise.all(drops);
  }

  #isKept(id: EntryId): boolean {
    return this.#parts.table.isKept(id, EVICTABLE.wanted);
  }

  /** Also true for what is kept. */
  #isLoaded(id: EntryId): boolean {
    return this.#parts.table.isKept(id, EVICTABLE.sparing);
  }

  #quotasOf(path: string): readonly Quota[] {
    return this.#rules.policyOf(this.#rules.groupOf(path)).quotas;
  }
}

function add(sums: Map<number, number>, key: number, bytes: number): void {
  sums.set(key, (sums.get(key) ?? 0) + bytes);
}
