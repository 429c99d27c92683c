/** Caches of equal segments that a trace runs through: Ringload's regions and policy, and three yardsticks. */
import { hashSegmentKey } from '../../../src/cache/index/key-hash.ts';
import { NO_ENTRY } from '../../../src/cache/index/segment-index.ts';
import { SegmentTable } from '../../../src/cache/index/segment-table.ts';
import { PlannedDirectory } from '../../../src/cache/plan/cache-plan.ts';
import { ChangeSignal, PlaceFinder } from '../../../src/cache/regions/place-finder.ts';
import { IDLE_DEFAULT_MS, ReadPolicy } from '../../../src/cache/regions/read-policy.ts';
import { RegionSet } from '../../../src/cache/regions/region-set.ts';
import { Region } from '../../../src/cache/regions/region.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';

const SEGMENT_BYTES = 1024 * 1024;
const REGION_SEGMENTS = 16;
const REGION_COUNT = 128;
/** Segments that each cache holds. */
export const CAPACITY = REGION_COUNT * REGION_SEGMENTS;

/** For each read, whether it was a hit. */
export type Hits = boolean[];

/** The code of a peer without its files. */
export async function ringload(trace: readonly number[]): Promise<Hits & { movedCount: number }> {
  const clock = new ManualClock();
  const table = new SegmentTable();
  const policy = new ReadPolicy(table, clock, IDLE_DEFAULT_MS);
  const sizeBytes = REGION_SEGMENTS * SEGMENT_BYTES;
  const set = new RegionSet(
    Array.from(
      { length: REGION_COUNT + 1 },
      (_, id) => new Region({ slot: id, directoryIndex: 0, id, sizeBytes }),
    ),
  );
  set.adopt([]);
  const room = { obstacle: undefined, missing: undefined };
  const facts = { index: 0, set, files: { directoryPath: '' }, room, reservedBytes: 0 };
  const directory = new PlannedDirectory({ ...facts, state: 'ok' }, table);
  const hits = Object.assign([] as Hits, { movedCount: 0 });
  const places = new PlaceFinder({
    parts: {
      table,
      directories: [directory],
      retention: { isKnown: true, pinnedPaths: [] },
      reading: { isDone: true },
    },
    moveSegment: ({ id, place: { region, offset }, remaining }) => {
      table.move(id, { slot: region.slot, offset, indexOffset: 0 });
      remaining.delete(id);
      hits.movedCount += 1;
      return Promise.resolve();
    },
    changes: new ChangeSignal(),
    clock,
    placeWaitMs: 0,
    checkOpen: () => undefined,
  });
  for (const index of trace) {
    clock.advance(10);
    policy.findIdle();
    const hash = hashSegmentKey({ path: '', version: '', segmentSizeBytes: SEGMENT_BYTES, index });
    hits.push(table.index.find(hash) !== NO_ENTRY);
    if (!hits.at(-1)) {
      const { region, offset } = (await places.find(SEGMENT_BYTES, policy.steps, { cause: 'read' }))
        .place;
      const isStable = policy.admit(directory.set, region, hash, SEGMENT_BYTES);
      const place = { slot: region.slot, offset, indexOffset: 0, lengthBytes: SEGMENT_BYTES };
      const origin = { loadedBy: undefined, isLoaded: false, isOnTrial: !isStable };
      table.put({ hash, crc32c: 0, digest: 0n, ...place, ...origin });
      if (isStable) policy.ended(region, SEGMENT_BYTES);
      directory.unpin(region);
    }
    table.touch(table.index.find(hash));
  }
  return hits;
}

function takeOldest(keys: Set<number> | Map<number, number>): number {
  const [key = 0] = keys.keys();
  keys.delete(key);
  return key;
}

export function lru(trace: readonly number[]): Hits {
  const held = new Set<number>();
  return trace.map((key) => {
    const isHit = held.delete(key);
    if (held.size === CAPACITY) takeOldest(held);
    held.add(key);
    return isHit;
  });
}

/** S3-FIFO: a small queue of a tenth, a main queue with second chances, and a queue of ghosts. */
export function s3Fifo(trace: readonly number[]): Hits {
  const [small, main, ghosts] = [new Set<number>(), new Set<number>(), new Set<number>()];
  const reads = new Map<number, number>();
  const evict = (): void => {
    const isSmall = small.size > CAPACITY / 10;
    const key = takeOldest(isSmall ? small : main);
    const count = reads.get(key) ?? 0;
    if (count > 0) {
      main.add(key);
      reads.set(key, count - 1);
      return;
    }
    reads.delete(key);
    if (isSmall && ghosts.add(key).size > CAPACITY) takeOldest(ghosts);
  };
  return trace.map((key) => {
    const count = reads.get(key);
    while (count === undefined && reads.size >= CAPACITY) evict();
    if (count === undefined) (ghosts.delete(key) ? main : small).add(key);
    reads.set(key, Math.min(3, (count ?? -1) + 1));
    return count !== undefined;
  });
}

/** Belady's rule, which knows the future: what is read again last goes, or is not stored. */
export function optimum(trace: readonly number[]): Hits {
  const nextReads: number[] = [];
  const later = new Map<number, number>();
  for (const [at, key] of [...trace.entries()].reverse()) {
    nextReads.push(later.get(key) ?? Infinity);
    later.set(key, at);
  }
  // The next reads of what is held, in ascending order.
  const held: number[] = [];
  return nextReads.reverse().map((next, at) => {
    const isHit = held[0] === at;
    if (isHit) held.shift();
    held.splice(held.findLastIndex((other) => other < next) + 1, 0, next);
    if (held.length > CAPACITY) held.pop();
    return isHit;
  });
}
