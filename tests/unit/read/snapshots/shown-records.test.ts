/** Walks through snapshots, a page at a time, and what they cost. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import {
  snapshotIdOf,
  snapshotPathOf,
} from '../../../../src/base/model/snapshots/snapshot-path.ts';
import { MIB } from '../../../../src/base/units.ts';
import type { FileRecord, ScanRequest } from '../../../../src/cache/file-catalog.ts';
import { SharedRecords } from '../../../../src/cache/index/shared-records.ts';
import type { SnapshotSet } from '../../../../src/cluster/state/snapshots/snapshot-record.ts';
import { SnapshotSets } from '../../../../src/cluster/state/snapshots/snapshot-sets.ts';
import { ServedRecords } from '../../../../src/read/engine/records/served-records.ts';
import { ShownRecords } from '../../../../src/read/snapshots/shown-records.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { NO_FREEZES } from '../../../support/stand-ins/read.ts';
import { NO_LIVE_STORES } from '../../../../src/cluster/state/live-stores.ts';

const ROOT = 's3://b/d';
const idOf = (number: number, root = ROOT): string => snapshotIdOf(root, number, 'job');
const pathOf = (at: number, root = ROOT): string => `${root}/${String(at).padStart(8, '0')}`;

/** With the snapshots 1 and 2. */
function setOf(current: number, root = ROOT): SnapshotSet {
  const snapshots = [1, 2].map((it) => ({ id: idOf(it, root), space: `@${it}`, holders: [] }));
  return { root, current: idOf(current, root), snapshots } as unknown as SnapshotSet;
}

/** Each snapshot has the same names, and its space as their version. */
class World {
  readonly shared = new SharedRecords(4 * MIB);
  readonly served: ServedRecords;
  readonly written = new Set<string>();
  snapshots: SnapshotSets;
  scanCount = 0;
  readCount = 0;
  /** Runs once, while the next page of a snapshot is read. */
  duringScan: (() => void) | undefined;
  readonly #clock = new ManualClock();
  readonly #fileCount: number;

  constructor(fileCount: number, sets = [setOf(1)]) {
    this.#fileCount = fileCount;
    this.snapshots = SnapshotSets.of(sets);
    const catalog = { scan: (request: ScanRequest) => this.#scan(request) };
    const writes = {
      has: (_snapshot: unknown, path: string) => this.written.has(path),
      hasAny: () => this.written.size > 0,
    };
    this.served = new ServedRecords({
      shared: this.shared,
      catalog,
      snapshots: new ShownRecords({
        state: () => this,
        rules: { live: NO_LIVE_STORES },
        catalog,
        writes,
        ...NO_FREEZES,
      }),
      isServed: () => true,
      changes: { afterFrees: (_root, walk) => walk() },
      hasAttributes: () => false,
      mayLackAttributes: () => true,
      linesOf: () => '',
      clock: this.#clock,
    });
    this.served.changed();
  }

  switchTo(number: number): void {
    const before = this.snapshots.get(ROOT);
    this.snapshots = this.snapshots.with(setOf(number));
    this.served.followRoot(ROOT, before);
  }

  async turns(count: number): Promise<void> {
    for (let turn = 0; turn < count; turn++) {
      this.#clock.advance(10);
      await nextTurn();
    }
  }

  /** How many files the threads find in each version. */
  versionsAt(directory = ROOT): Record<string, number> {
    const counts: Record<string, number> = {};
    for (let at = 0; at < this.#fileCount; at++) {
      const version = this.shared.find(pathOf(at, directory))?.version;
      if (version) counts[version] = (counts[version] ?? 0) + 1;
    }
    return counts;
  }

  async #scan({ root: name, after, limit }: ScanRequest): Promise<FileRecord[]> {
    const [, space, root] = /^(@\d)\/(.*)/.exec(name) ?? [];
    if (!space) return [];
    await Promise.resolve();
    const { duringScan } = this;
    this.duringScan = undefined;
    duringScan?.();
    const from = after === undefined ? 0 : Number(after.slice(-8)) + 1;
    const length = Math.min(limit, this.#fileCount - from);
    this.scanCount += 1;
    this.readCount += length;
    const file = { space, version: space, sizeBytes: 1, mtimeMs: 0, segmentSizeBytes: 1 };
    const copies = { segmented: true, replicaCount: 1 };
    return Array.from({ length }, (_, at) => ({
      path: pathOf(from + at, root),
      ...file,
      ...copies,
    }));
  }
}

test('shown records: a page that a switch or a rollback overtakes is discarded', async (t) => {
  const world = new World(1000);
  await world.turns(3);
  t.deepEqual(world.versionsAt(), { '@1': 400 });
  for (const number of [2, 1]) {
    world.duringScan = () => world.switchTo(number);
    while (world.duringScan as unknown) await world.turns(1);
    t.deepEqual(world.versionsAt(), {});
    await world.turns(2);
    t.deepEqual(Object.keys(world.versionsAt()), [`@${number}`]);
  }
  await world.turns(10);
  t.deepEqual(world.versionsAt(), { '@1': 1000 });
});

test('shown records: a written file has only its own path', async (t) => {
  const world = new World(10);
  const own = snapshotPathOf(ROOT, idOf(1));
  world.written.add(pathOf(3));
  await world.turns(5);
  t.deepEqual([world.versionsAt(), world.versionsAt(own)], [{ '@1': 9 }, { '@1': 10 }]);
});

test('shown records: an own path is walked once, and only if it is missed and not current', async (t) => {
  const world = new World(500);
  const miss = async (id: string): Promise<number> => {
    const before = world.readCount;
    world.shared.find(`${snapshotPathOf(ROOT, id)}/absent`);
    world.served.walkMissed();
    await world.turns(10);
    return world.readCount - before;
  };
  await world.turns(10);
  t.is(world.readCount, 500);
  t.deepEqual([await miss(idOf(1)), await miss(idOf(3))], [0, 0]);
  t.deepEqual([await miss(idOf(2)), await miss(idOf(2))], [500, 0]);
  t.deepEqual(world.versionsAt(snapshotPathOf(ROOT, idOf(2))), { '@2': 500 });
  world.served.changedBelow(`${ROOT}/.snapshot`);
  t.is(await miss(idOf(2)), 500);
});

test('shown records: a walk through ten million files ends when the memory is full', async (t) => {
  const world = new World(10_000_000);
  await world.turns(300);
  t.true(world.readCount > 20_000 && world.readCount < 40_000, `${world.readCount} were read`);
  t.truthy(world.shared.find(pathOf(world.readCount / 2)));
});

test('shown records: of 10,000 directories a turn takes a few, and a switch one', async (t) => {
  const roots = Array.from({ length: 9999 }, (_, at) => `${ROOT}${at}`);
  const world = new World(1, [setOf(1), ...roots.map((root) => setOf(1, root))]);
  await world.turns(2);
  t.is(world.scanCount, 10);
  await world.turns(1010);
  t.true([ROOT, ...roots].every((root) => world.shared.find(pathOf(0, root))));
  world.switchTo(2);
  await world.turns(10);
  t.deepEqual([world.scanCount, world.versionsAt()], [10_001, { '@2': 1 }]);
});
