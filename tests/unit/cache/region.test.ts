import test from 'ava';

import { SeededRandom, randomInt } from '../../../src/base/random.ts';
import { paddedBytesOf } from '../../../src/cache/regions/layout.ts';
import { RegionSet } from '../../../src/cache/regions/region-set.ts';
import { Region } from '../../../src/cache/regions/region.ts';
import { seedOf } from '../../support/seed.ts';

const SIZE = 256 * 1024;

const newRegion = (id = 0): Region =>
  new Region({ slot: id, directoryIndex: 0, id, sizeBytes: SIZE });

test('region: large segments lie on pages, small ones are packed', (t) => {
  const region = newRegion();
  t.is(region.allocate(100), 0);
  t.is(region.allocate(1), 128);
  t.is(region.allocate(64 * 1024), 4096);
  t.is(region.allocate(64 * 1024 + 1), 4096 + 64 * 1024);
  t.is(region.allocate(64), 192, 'the gap before the first page is used');
  t.is(region.allocate(8192), 4096 + 64 * 1024 + 68 * 1024);
});

test('region: it is filled to the last byte and not beyond', (t) => {
  const region = newRegion();
  t.is(region.allocate(SIZE - 64 * 1024), 0);
  t.is(region.allocate(64 * 1024 + 1), undefined);
  t.is(region.allocate(64 * 1024), SIZE - 64 * 1024);
  t.is(region.allocate(1), undefined);
  t.is(region.tailSpace, 0);
});

test('region: random allocations and returns never overlap', (t) => {
  const random = new SeededRandom(seedOf(t));
  const region = newRegion();
  // A segment leaves two holes at most, so a round stays below the 1,024 that a region remembers.
  for (let round = 0; round < 40; round++) {
    const extents: { offset: number; length: number }[] = [];
    for (let step = 0; step < 500; step++) {
      if (randomInt(random, 5) < 3) {
        const length = randomInt(random, 4) === 0 ? 65_536 : 1 + randomInt(random, 3000);
        const offset = region.allocate(length);
        if (offset === undefined) continue;
        const end = offset + paddedBytesOf(length);
        t.true(end <= SIZE);
        for (const other of extents) {
          const isApart =
            end <= other.offset || offset >= other.offset + paddedBytesOf(other.length);
          if (!isApart) t.fail('extents overlap');
        }
        extents.push({ offset, length });
      } else {
        const [extent] = extents.splice(randomInt(random, extents.length || 1), 1);
        if (extent) region.giveBack(extent.offset, extent.length);
      }
    }
    for (const extent of extents) region.giveBack(extent.offset, extent.length);
    t.is(region.allocate(SIZE), 0, 'all of it comes back');
    region.giveBack(0, SIZE);
  }
});

function newSet(count: number): { set: RegionSet; regions: Region[] } {
  const regions = Array.from({ length: count }, (_, id) => newRegion(id));
  const set = new RegionSet(regions);
  set.adopt([]);
  return { set, regions };
}

test('regions: a set of 50 TB on a small disk is shelved and copied', (t) => {
  const { set, regions } = newSet(200_000);
  set.shelve(regions.slice(10));
  const copy = set.copy();
  t.deepEqual([copy.free.length, copy.lackingCount], [10, 199_990]);
});

const choose = (set: RegionSet, leased: (region: Region) => number, space = 1000) =>
  set.chooseVictim({ space, room: SIZE, mayTakeOpen: true, keptSpaceOf: leased });

test('regions: the oldest goes first, one in use is passed over', (t) => {
  const { set, regions } = newSet(4);
  for (let count = 0; count < 3; count++) set.openNext();
  t.like(
    choose(set, () => 0),
    { kind: 'victim', region: { id: 0 } },
  );
  if (regions[0]) regions[0].pinCount = 1;
  t.like(
    choose(set, () => 0),
    { kind: 'victim', region: { id: 1 } },
  );
});

test('regions: little leased goes before much leased, whatever their age', (t) => {
  const { set } = newSet(4);
  for (let count = 0; count < 3; count++) set.openNext();
  const leased = (region: Region): number => [SIZE * 0.8, SIZE * 0.6, SIZE * 0.7][region.id] ?? 0;
  t.like(choose(set, leased), { kind: 'victim', region: { id: 1 } });
});

test('regions: the one with the fewest live bytes is emptied first, if a quarter is dead', (t) => {
  const { set, regions } = newSet(5);
  for (let count = 0; count < 4; count++) set.openNext();
  const live = [1, 0.5, 0.25, 0.25].map((share) => share * SIZE);
  let looks = 0;
  const emptiest = (space = 1000): number | undefined =>
    set.chooseEmptiest({ space, room: SIZE, mayTakeOpen: true }, ({ id }) => {
      looks++;
      return live[id] ?? 0;
    })?.id;
  t.is(emptiest(), 2, 'the older one of two');
  t.is(looks, 4, 'one look at each region');
  if (regions[2]) regions[2].pinCount = 1;
  t.is(emptiest(), 3, 'one in use is passed over');
  t.is(
    emptiest(SIZE * 0.75 + 64),
    undefined,
    'its live segments and the new one need more than a region',
  );
  t.is(emptiest(SIZE * 0.75), 3, 'they fill a region exactly');
  live.fill(SIZE * 0.8);
  t.is(emptiest(), undefined, 'too little to gain');
});

test('regions: full means leased, busy means wait', (t) => {
  const { set, regions } = newSet(3);
  for (let count = 0; count < 2; count++) set.openNext();
  t.is(choose(set, () => SIZE).kind, 'full');
  t.is(choose(set, () => SIZE * 0.97).kind, 'full', 'too little to win');
  t.is(choose(set, () => SIZE / 2, SIZE * 0.6).kind, 'full', 'no room left for the new one');
  for (const region of regions) region.pinCount = 1;
  t.is(choose(set, () => 0).kind, 'busy');
});

test('regions: recovery continues the newest and frees the empty', (t) => {
  const regions = Array.from({ length: 5 }, (_, id) => newRegion(id));
  const set = new RegionSet(regions);
  [4, 9, 2].forEach((sequence, id) => {
    const region = regions[id];
    if (region) region.sequence = sequence;
  });
  set.adopt(regions.slice(0, 3));
  t.is(set.open?.id, 1);
  t.is(set.freeCount, 2);
  t.is(set.nextSequence(), 10);
  t.like(
    choose(set, () => 0),
    { kind: 'victim', region: { id: 2 } },
  );
});
