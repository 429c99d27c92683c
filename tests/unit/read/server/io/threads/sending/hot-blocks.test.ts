/** What stays in the memory of a serving thread, and what does not. */
import { crc32c } from '@node-rs/crc32';
import test from 'ava';
import { HotFigures, hotMemory } from '../../../../../../../src/read/server/hot-memory.ts';
import {
  HOT_CHUNK_BYTES,
  HotBlocks,
  type HotPiece,
} from '../../../../../../../src/read/server/io/threads/sending/hot-blocks.ts';
import { kernel } from '../../../../../../../src/read/server/io/kernel.ts';
import {
  FREQUENT_COUNT,
  READS_PER_ADMISSION,
} from '../../../../../../../src/read/server/io/threads/sending/hot-admission.ts';
import { FileBytes } from '../../../../../../../src/read/server/io/threads/sending/memory-file.ts';
import type { ServedRange } from '../../../../../../../src/read/read-plan.ts';
import { BLOCK } from '../../../../../transfer/io/segment-file.ts';

const LENGTH = 9 * BLOCK + 1234;
/** A chunk and what it costs besides. */
const CHUNK_COST = HOT_CHUNK_BYTES + 1024;

function bytesOf({ bytes }: HotPiece): Buffer {
  return bytes instanceof FileBytes ? bytes.copy(0, Buffer.alloc(bytes.length)) : bytes;
}

/** A segment that lies in a file, and the blocks of any part of it. */
function segmentOf(options: { path?: string; generation?: number; seed?: number } = {}) {
  const { path = '/region', generation = 1, seed = 0 } = options;
  const bytes = Buffer.alloc(LENGTH);
  for (let at = 0; at < LENGTH; at++) bytes[at] = (at * 31 + (at >> 11) * 7 + seed) & 255;
  const all = Uint32Array.from({ length: Math.ceil(LENGTH / BLOCK) }, (_, block) =>
    crc32c(bytes.subarray(block * BLOCK, (block + 1) * BLOCK)),
  );
  const rangeOf = (from: number, length: number): ServedRange => {
    const blocks = all.subarray(Math.floor(from / BLOCK), Math.ceil((from + length) / BLOCK));
    const place = { path, generation, offset: 3 * BLOCK, segmentBytes: LENGTH, crc32c: 1 };
    return { ...place, from, length, blocks };
  };
  const read = (hot: HotBlocks, from: number, length: number): void => {
    const start = from - (from % BLOCK);
    const end = Math.min(LENGTH, Math.ceil((from + length) / BLOCK) * BLOCK);
    hot.offer(rangeOf(from, length), start, Buffer.from(bytes.subarray(start, end)));
  };
  /** All of it, or undefined. Every piece is sent. */
  const found = (hot: HotBlocks, from: number, length: number): Buffer | undefined => {
    const pieces: HotPiece[] = [];
    for (let at = from; at < from + length; at += pieces.at(-1)?.bytes.length ?? 0) {
      const piece = hot.find(rangeOf(from, length), at, from + length);
      if (!piece) return undefined;
      pieces.push(piece);
    }
    for (const { sent } of pieces) sent();
    return Buffer.concat(pieces.map(bytesOf));
  };
  /** So often that the memory takes it, if it has room. */
  const readOften = (hot: HotBlocks, from: number, length: number): void => {
    for (let count = 0; count <= READS_PER_ADMISSION; count++) read(hot, from, length);
  };
  return { bytes, rangeOf, read, readOften, found };
}

test('hot blocks: what was read often is there, with any edges', (t) => {
  const hot = new HotBlocks(hotMemory(64 * CHUNK_COST));
  const { bytes, read, readOften, found } = segmentOf();
  read(hot, 0, LENGTH);
  t.is(found(hot, 0, LENGTH), undefined, 'once is not enough');
  readOften(hot, 0, LENGTH);
  for (const from of [0, 1, BLOCK - 1, BLOCK, 4 * BLOCK - 1, 4 * BLOCK, LENGTH - 1]) {
    for (const length of [1, 100, BLOCK, 5 * BLOCK + 3, LENGTH - from]) {
      if (from + length > LENGTH) continue;
      const got = found(hot, from, length);
      t.true(got?.equals(bytes.subarray(from, from + length)), `${length} at ${from}`);
    }
  }
});

test('hot blocks: a block that was read once does not come with its neighbours', (t) => {
  const hot = new HotBlocks(hotMemory(64 * CHUNK_COST));
  const { bytes, read, readOften, found } = segmentOf();
  for (let block = 0; block < 4; block++) read(hot, block * BLOCK, BLOCK);
  t.is(hot.find(segmentOf().rangeOf(0, BLOCK), 0, BLOCK), undefined, 'a scan leaves nothing');
  readOften(hot, BLOCK, BLOCK);
  t.true(found(hot, BLOCK, BLOCK)?.equals(bytes.subarray(BLOCK, 2 * BLOCK)));
  t.is(found(hot, 0, BLOCK), undefined);
  t.is(found(hot, BLOCK, 2 * BLOCK), undefined);
  readOften(hot, 2 * BLOCK, BLOCK);
  t.true(found(hot, BLOCK, 2 * BLOCK)?.equals(bytes.subarray(BLOCK, 3 * BLOCK)));
});

test('hot blocks: other bytes in the same place are never found', (t) => {
  const hot = new HotBlocks(hotMemory(64 * CHUNK_COST));
  const old = segmentOf();
  old.readOften(hot, 0, LENGTH);
  const other = segmentOf({ seed: 1 });
  t.is(other.found(hot, 0, BLOCK), undefined, 'another checksum');
  const alike = segmentOf({ generation: 2 });
  t.is(alike.found(hot, 0, BLOCK), undefined, 'another generation of the region');
  alike.readOften(hot, 0, BLOCK);
  t.true(alike.found(hot, 0, BLOCK)?.equals(alike.bytes.subarray(0, BLOCK)));
  t.is(old.found(hot, 0, BLOCK), undefined, 'the older one is let go of');
  old.readOften(hot, 0, BLOCK);
  t.is(old.found(hot, 0, BLOCK), undefined, 'and does not come back');
  t.is(segmentOf({ path: '/other' }).found(hot, 0, BLOCK), undefined);
});

test('hot blocks: the memory is bounded, and what is read goes last', (t) => {
  const memory = hotMemory(4 * CHUNK_COST);
  const figures = new HotFigures(memory);
  const hot = new HotBlocks(memory);
  const wanted = segmentOf({ path: '/wanted' });
  wanted.readOften(hot, 0, HOT_CHUNK_BYTES);
  for (let file = 0; file < 40; file++) {
    t.truthy(wanted.found(hot, 0, BLOCK), `before file ${file}`);
    const other = segmentOf({ path: `/other-${file}`, seed: file });
    other.readOften(hot, 0, HOT_CHUNK_BYTES);
    t.true(figures.usedBytes <= memory.maxBytes);
  }
  t.is(figures.usedBytes, 4 * CHUNK_COST);
  t.true(figures.sentBytes >= 40 * BLOCK);
});

test('hot blocks: a scan takes nothing in, and a second epoch a small part', (t) => {
  const memory = hotMemory(64 * CHUNK_COST);
  const [hot, figures] = [new HotBlocks(memory), new HotFigures(memory)];
  const files = Array.from({ length: 16 }, (_, file) => segmentOf({ path: `/file-${file}` }));
  for (const file of files) file.read(hot, 0, BLOCK);
  t.is(figures.usedBytes, 0);
  for (const file of files) file.read(hot, 0, BLOCK);
  t.is(figures.usedBytes, 2 * CHUNK_COST);
});

test('hot blocks: epochs over more than fits replace little, and have their share of hits', (t) => {
  const hot = new HotBlocks(hotMemory(16 * CHUNK_COST));
  const files = Array.from({ length: 48 }, (_, file) => segmentOf({ path: `/file-${file}` }));
  const epoch = (): unknown[] =>
    files.filter((file) => {
      const piece = hot.find(file.rangeOf(0, BLOCK), 0, BLOCK);
      piece?.sent();
      if (!piece) file.read(hot, 0, BLOCK);
      return piece;
    });
  for (let number = 1; number <= 8; number++) epoch();
  const [before, after] = [epoch(), epoch()];
  t.true(after.length >= 12, `${after.length} hits`);
  t.true(after.filter((file) => !before.includes(file)).length <= 4);
});

test('hot blocks: epochs over what fits end with all of it in memory', (t) => {
  const fileCount = 64;
  const hot = new HotBlocks(hotMemory(fileCount * CHUNK_COST));
  const segment = segmentOf();
  const blocks = segment.bytes.subarray(0, BLOCK);
  let missing = Array.from({ length: fileCount }, (_, file) => ({
    ...segment.rangeOf(0, BLOCK),
    path: `/file-${file}`,
  }));
  for (let epoch = 0; epoch < fileCount * READS_PER_ADMISSION; epoch++) {
    for (const range of missing) hot.offer(range, 0, blocks);
    missing = missing.filter((range) => !hot.find(range, 0, BLOCK));
  }
  t.deepEqual(
    missing.map(({ path }) => path),
    [],
  );
});

test('hot blocks: what is being sent keeps its bytes', (t) => {
  const hot = new HotBlocks(hotMemory(2 * CHUNK_COST, false));
  const sent = segmentOf({ path: '/sent' });
  sent.readOften(hot, 0, HOT_CHUNK_BYTES);
  const piece = hot.find(sent.rangeOf(0, BLOCK), 0, BLOCK) as HotPiece;
  const torn = segmentOf({ path: '/torn' });
  torn.readOften(hot, 0, HOT_CHUNK_BYTES);
  const lost = hot.find(torn.rangeOf(0, BLOCK), 0, BLOCK) as HotPiece;
  lost.lost();
  for (let file = 0; file < 20; file++) {
    const other = segmentOf({ path: `/other-${file}`, seed: file + 1 });
    other.readOften(hot, 0, HOT_CHUNK_BYTES);
  }
  t.true(bytesOf(piece).equals(sent.bytes.subarray(0, BLOCK)));
  t.true(bytesOf(lost).equals(torn.bytes.subarray(0, BLOCK)), 'nor is what broke off written over');
  t.is(torn.found(hot, 0, BLOCK), undefined, 'which has gone');
  t.truthy(sent.found(hot, 0, BLOCK));
});

test('hot blocks: what is being sent keeps its bytes when its region is filled anew', (t) => {
  const hot = new HotBlocks(hotMemory(64 * CHUNK_COST));
  const old = segmentOf();
  old.readOften(hot, 0, HOT_CHUNK_BYTES);
  const piece = hot.find(old.rangeOf(0, BLOCK), 0, BLOCK) as HotPiece;
  segmentOf({ generation: 2, seed: 1 }).readOften(hot, 0, LENGTH);
  t.true(bytesOf(piece).equals(old.bytes.subarray(0, BLOCK)));
});

test('hot blocks: what nobody asks for goes by itself', (t) => {
  const memory = hotMemory(64 * CHUNK_COST);
  const hot = new HotBlocks(memory);
  const [read, left] = [segmentOf({ path: '/read' }), segmentOf({ path: '/left' })];
  for (const file of [read, left]) file.readOften(hot, 0, LENGTH);
  for (let age = 0; age < 8; age++) {
    t.truthy(read.found(hot, 0, LENGTH));
    hot.age();
  }
  t.is(left.found(hot, 0, BLOCK), undefined);
  for (let age = 0; age < 8; age++) hot.age();
  t.is(new HotFigures(memory).usedBytes, 0);
});

test('hot blocks: without memory nothing is kept', (t) => {
  const memory = hotMemory(0);
  const hot = new HotBlocks(memory);
  const { readOften, found } = segmentOf();
  readOften(hot, 0, LENGTH);
  t.is(found(hot, 0, BLOCK), undefined);
  t.is(new HotFigures(memory).usedBytes, 0);
});

test('hot blocks: large pages count whole, and a small file takes none', (t) => {
  const calls = kernel();
  for (const [length, bytesInFile] of [
    [4096, undefined],
    [40_000, BLOCK],
  ] as const) {
    const memory = hotMemory(64 * CHUNK_COST);
    const hot = new HotBlocks(memory, undefined, () => calls && { ...calls, pageBytes: BLOCK });
    const range = { ...segmentOf().rangeOf(0, length), segmentBytes: length };
    for (let count = 0; count <= READS_PER_ADMISSION; count++)
      hot.offer(range, 0, Buffer.alloc(length));
    const pagedBytes = calls && bytesInFile;
    t.is(hot.find(range, 0, length)?.bytes instanceof FileBytes, pagedBytes !== undefined);
    t.is(new HotFigures(memory).usedBytes, (pagedBytes ?? length) + 1024);
  }
});

test('hot blocks: a thread gives up memory when further threads start', (t) => {
  const memory = hotMemory(4 * CHUNK_COST);
  let threadCount = 1;
  const hot = new HotBlocks(memory, { number: 0, threadCount: () => threadCount });
  segmentOf().readOften(hot, 0, 2 * HOT_CHUNK_BYTES);
  t.is(new HotFigures(memory).usedBytes, 2 * CHUNK_COST);
  threadCount = 4;
  hot.trim();
  t.is(new HotFigures(memory).usedBytes, CHUNK_COST);
});

for (const [name, length, mayLend] of [
  ['small objects', BLOCK / 4, true],
  ['objects that are copied for TLS', 2 * BLOCK, false],
] as const) {
  const blocks = Buffer.alloc(length, 7);
  const checksums = new Uint32Array(2).fill(crc32c(blocks.subarray(0, BLOCK)));
  const objectOf = (number: number): ServedRange => {
    const place = { path: '/region', generation: 1, offset: number * length, crc32c: 1 };
    return { ...place, segmentBytes: length, from: 0, length, blocks: checksums };
  };

  test(`hot blocks: epochs over ${name} stay in the page cache, and a frequent one comes in`, (t) => {
    const hot = new HotBlocks(hotMemory(2 ** 30, mayLend));
    const count = 30_000;
    for (let read = 0; read < 2 * FREQUENT_COUNT * count; read++)
      hot.offer(objectOf(read % count), 0, blocks, true);
    t.is(hot.figures.usedBytes, 0);
    for (let read = 0; read < 2 * FREQUENT_COUNT * 100; read++)
      hot.offer(objectOf(read % 100 === 0 ? count : read), 0, blocks, true);
    const piece = hot.find(objectOf(count), 0, length);
    t.true(piece && bytesOf(piece).equals(blocks));
    t.true(hot.figures.usedBytes < 2 * length);
  });

  test(`hot blocks: ${name} come in sooner if they had to wait for the disk`, (t) => {
    const hot = new HotBlocks(hotMemory(2 ** 30, mayLend));
    for (let read = 0; read <= READS_PER_ADMISSION; read++)
      hot.offer(objectOf(0), 0, blocks, false);
    t.truthy(hot.find(objectOf(0), 0, length));
  });
}
