/** The versions of immutable files that were read through, in the catalogue of their home. */
import { setImmediate as turn } from 'node:timers/promises';
import test from 'ava';
import { silentLogger } from '../../../../../src/base/logger.ts';
import type { FileRecord } from '../../../../../src/cache/file-catalog.ts';
import type { ResidentSegment } from '../../../../../src/cache/segment-cache.ts';
import {
  ReadThroughRecords,
  WALK_MIN_COUNT,
} from '../../../../../src/read/engine/records/read-through.ts';
import { MemoryFileCatalog } from '../../../../support/memory/memory-file-catalog.ts';

class Home {
  readonly catalog = new MemoryFileCatalog();
  /** The number of the last change, by path. */
  readonly changed = new Map<string, number>();
  /** The number of the last load of all files. */
  loadNumber = 0;
  askedCount = 0;
  version = 'v1';
  hasOtherHome = false;
  isCached = (_path: string): boolean => true;
  records = this.#open();

  #open(): ReadThroughRecords {
    return new ReadThroughRecords({
      catalog: this.catalog,
      cache: {
        lookup: ({ path }) =>
          Promise.resolve(this.isCached(path) ? ({} as ResidentSegment) : undefined),
      },
      changes: {
        standingOf: ({ path, afterChange = 0 }) =>
          (this.changed.get(path) ?? 0) > afterChange ? 'doubted' : 'holds',
      },
      loads: { isBefore: ({ afterChange = 0 }) => afterChange < this.loadNumber },
      numbers: () => ({ afterChange: this.changed.size + this.loadNumber, afterFree: 0 }),
      isImmutable: () => true,
      hasOtherHome: () => this.hasOtherHome,
      logger: silentLogger,
    });
  }

  async restart(): Promise<void> {
    await turn();
    await this.records.close();
    this.records = this.#open();
  }

  async find(path: string, lost?: string, whileAsking?: () => void): Promise<string | undefined> {
    const ask = (): Promise<FileRecord> => {
      this.askedCount++;
      whileAsking?.();
      const cut = { segmentSizeBytes: 10, segmented: true, replicaCount: 1 };
      return Promise.resolve({ path, version: this.version, sizeBytes: 1, mtimeMs: 0, ...cut });
    };
    return (await this.records.find({ path, lost }, ask))?.version;
  }
}

test('read through: any number of versions outlive a restart, and are no loaded files', async (t) => {
  const home = new Home();
  const paths = Array.from({ length: 21_000 }, (_, number) => `s3://b/${number}`);
  await Promise.all(paths.map((path) => home.find(path)));
  await home.restart();
  await Promise.all(paths.map((path) => home.find(path)));
  t.is(home.askedCount, paths.length);
  t.deepEqual(await home.catalog.scan({ root: 's3://', limit: 1 }), []);
});

test('read through: a former home that stands in again does not bring its version back', async (t) => {
  const home = new Home();
  await home.find('s3://b/a');
  await turn();
  [home.version, home.hasOtherHome] = ['v2', true];
  await home.records.tidy('');
  home.hasOtherHome = false;
  t.is(await home.find('s3://b/a'), 'v2');
});

test('read through: a load ends a version, and the next one stays', async (t) => {
  const home = new Home();
  await home.find('s3://b/a');
  [home.version, home.loadNumber] = ['v2', 1];
  t.is(await home.find('s3://b/a'), 'v2');
  home.version = 'v3';
  t.is(await home.find('s3://b/a'), 'v2');
});

test('read through: a change or a loss ends a version, also one that the store is just sending', async (t) => {
  const home = new Home();
  const [a, b, c] = ['s3://b/a', 's3://b/b', 's3://b/c'];
  for (const path of [a, b]) await home.find(path);
  t.is(await home.find(c, undefined, () => home.changed.set(c, 1)), undefined);
  home.changed.set(a, 2);
  await home.restart();
  home.version = 'v2';
  const listed = await home.records.scan({ root: 's3://b', limit: 1 });
  t.like(listed, [{ path: b }]);
  t.deepEqual([await home.find(a), await home.find(b), await home.find(c)], ['v2', 'v1', 'v2']);
  t.deepEqual([await home.find(b, 'v0'), await home.find(b, 'v1')], ['v1', 'v2']);
});

test('read through: the records of evicted files go', async (t) => {
  const home = new Home();
  home.isCached = (path) => path === 's3://b/0';
  const paths = Array.from({ length: WALK_MIN_COUNT }, (_, number) => `s3://b/${number}`);
  await Promise.all(paths.slice(1).map((path) => home.find(path)));
  await turn();
  t.is(await home.catalog.count(), WALK_MIN_COUNT - 1);
  await home.find('s3://b/0');
  // After the walk that the last record has begun.
  await home.records.tidy('s3://other');
  await turn();
  t.like(await home.records.scan({ root: '', limit: 2 }), [{ path: 's3://b/0' }]);
  t.is(await home.catalog.count(), 1);
});
