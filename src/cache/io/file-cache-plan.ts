/**
 * A plan on the segments of a cache on disk. Only the names of evicted segments are read from the disk:
 * the index in memory has none.
 */
import type { ExpectedFiles } from '../index/eviction-order.ts';
import type { Retention } from '../index/retention.ts';
import type { EntryId } from '../index/segment-index.ts';
import {
  CachePlan,
  type EvictedSegments,
  type PlannedSegment,
  type SegmentPlan,
} from '../plan/cache-plan.ts';
import { paddedBytesOf } from '../regions/layout.ts';
import { decodeBody } from '../regions/sidecar-format.ts';
import type { SegmentKey } from '../segment-cache.ts';
import { listRegion } from './list-segments.ts';
import { placeOf, whenLeasesKnown, type CacheParts } from './cache-parts.ts';

/** Regions whose names are read. What is evicted from others is told without a path. */
const NAMED_REGION_MAX_COUNT = 1000;

export interface FileCachePlanOptions {
  readonly parts: CacheParts;
  readonly rules: Retention;
  readonly expected: ExpectedFiles | undefined;
  /** The entry of a segment; NO_ENTRY when it is not resident. */
  readonly find: (key: SegmentKey) => Promise<EntryId>;
}

export class FileCachePlan extends CachePlan implements SegmentPlan {
  readonly #options: FileCachePlanOptions;

  constructor(options: FileCachePlanOptions) {
    super({ ...options.parts, rules: options.rules, expected: options.expected });
    this.#options = options;
  }

  async take(
    key: SegmentKey,
    lengthBytes: number,
    reload: boolean,
    isSparing = false,
  ): Promise<PlannedSegment> {
    await whenLeasesKnown(this.#options.parts);
    return this.takeEntry(await this.#options.find(key), key.path, lengthBytes, {
      reload,
      isSparing,
    });
  }

  async *evicted(): AsyncGenerator<EvictedSegments> {
    const { parts } = this.#options;
    let regionCount = 0;
    for (const slot of this.table.evictedSlots) {
      regionCount += 1;
      if (regionCount > NAMED_REGION_MAX_COUNT) {
        yield* this.#unnamed(slot);
        continue;
      }
      const { directory, region } = placeOf(parts, slot);
      for await (const { id, indexRecord } of listRegion(parts, directory, region)) {
        if (!this.table.isEvicted(id)) continue;
        yield { ...this.#describe(id), path: decodeBody(indexRecord).key.path };
      }
    }
  }

  #unnamed(slot: number): EvictedSegments[] {
    const { index } = this.#options.parts.table;
    const segments: EvictedSegments[] = [];
    index.forEachInRegion(slot, (id) => {
      if (index.isLive(id) && this.table.isEvicted(id)) segments.push(this.#describe(id));
    });
    return segments;
  }

  #describe(id: EntryId): EvictedSegments {
    const { table } = this.#options.parts;
    const bytes = paddedBytesOf(table.index.lengthOf(id));
    return { group: table.groupOf(id), rank: table.policyOf(id).rank, segmentCount: 1, bytes };
  }
}
