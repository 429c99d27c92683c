import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import type { JobId } from '../../../src/base/ids.ts';
import type { DescribedFile } from '../../../src/cache/file-catalog.ts';
import { snapshotIdOf, snapshotPathOf } from '../../../src/base/model/snapshots/snapshot-path.ts';
import { hashSegmentKey, isSameHash } from '../../../src/cache/index/key-hash.ts';
import { segmentKeyOf } from '../../../src/cache/segment-cache.ts';
import { SharedRecords } from '../../../src/cache/index/shared-records.ts';

function recordOf(path: string, more: Partial<DescribedFile> = {}): DescribedFile {
  return {
    ...{ path, sizeBytes: 5, version: 'v1', mtimeMs: 7.5, segmentSizeBytes: 64, segmented: false },
    ...{ replicaCount: 2, attributes: [['content-type', 'text/plain']], ...more },
  };
}

test('shared records: each thread ends a lease by its own look at the clock', (t) => {
  let nowMs = 1000;
  const records = new SharedRecords(undefined, () => nowMs);
  const reader = new SharedRecords(records.shared, () => nowMs);
  const paths = ['s3://written/a', 's3://read/a', 's3://written/root/a'];
  const own = `s3://written/root/.snapshot/${snapshotIdOf('s3://written/root', 7, 'job')}/a`;
  const found = (view?: string) => paths.filter((path) => reader.findWhole(path, view));
  const root = 's3://written/root';
  records.roots.begin({ root, snapshots: [{ id: 'id', counter: 0, loadedBy: 'job' as JobId }] });
  records.roots.put(root, recordOf(`${root}/a`, { snapshot: 'id' }));
  records.put(recordOf(own, { snapshot: 'id' }));
  for (const path of paths.slice(0, 2)) records.put(recordOf(path));
  records.takeLease('path', () => 500);
  records.takeLease('root', () => 0);
  t.deepEqual(found(), paths.slice(0, 2), 'a root has a lease of its own');
  records.takeLease('root', () => 500);
  nowMs += 499;
  t.deepEqual(found(reader.view), paths);
  nowMs += 1;
  t.deepEqual(found(), []);
  t.truthy(reader.find(own));
  records.takeLease('cutOff', () => 500);
  t.deepEqual(found(), paths, 'a cut-off peer serves its own clients');
  t.deepEqual(found(reader.view), [], 'another peer would not say that this one is cut off');
  nowMs += 500;
  t.deepEqual(found(), []);
});

test('shared records: another thread finds what was put, until it is forgotten', (t) => {
  const records = new SharedRecords();
  const reader = new SharedRecords(records.shared);
  const odd = recordOf('s3://b/\u{1f600} ä\n"', { attributes: [['x-amz-meta-a', '\xe4 "\\']] });
  const plain = recordOf('s3://b/a');
  for (const record of [odd, plain]) {
    t.is(reader.find(record.path), undefined);
    records.put(record);
    t.deepEqual(reader.find(record.path), record);
  }
  const newer = recordOf('s3://b/a', { version: 'v2', sizeBytes: 2 ** 45 });
  records.put(newer);
  t.deepEqual(reader.find('s3://b/a'), newer);
  records.forget('s3://b/a');
  t.is(reader.find('s3://b/a'), undefined);
  records.forgetAll();
  t.is(reader.find(odd.path), undefined);
  records.put(plain);
  t.deepEqual(reader.find(plain.path), plain);
});

test('shared records: every record has its lines and the hash of its first segment, however many there are', (t) => {
  const records = new SharedRecords();
  const reader = new SharedRecords(records.shared);
  const all = Array.from({ length: 40_000 }, (_, number) => recordOf(`s3://b/${number}`));
  const linesOf = ({ path }: DescribedFile): string => `x-name: \xe4${path}\r\n`;
  for (const record of all) records.put(record, linesOf(record));
  const isWhole = (record: DescribedFile): boolean => {
    const found = reader.findWhole(record.path);
    const hash = hashSegmentKey(segmentKeyOf(record, 0));
    return found?.lines === linesOf(record) && isSameHash(found.firstHash, hash);
  };
  t.true(all.every(isWhole));
});

test('shared records: a root takes its own files out, and no others', (t) => {
  const own = snapshotPathOf('s3://b/a', snapshotIdOf('s3://b/a', 1, 'job'));
  const paths = ['s3://b/a', 's3://b/a/1', 's3://b/a/\xe4/2', 's3://b/ab', 's3://c/a', 'gs://b/a'];
  const leftBy = (root: string): string[] => {
    const records = new SharedRecords();
    for (const path of paths) records.put(recordOf(path));
    records.put(recordOf(`${own}/1`, { snapshot: 'id' }));
    records.forgetBelow(root);
    return [...paths, `${own}/1`].filter((path) => records.find(path));
  };
  t.deepEqual(leftBy('s3://b/a'), [...paths.slice(3), `${own}/1`]);
  t.deepEqual(leftBy('s3://b/a/\xe4'), [...paths.toSpliced(2, 1), `${own}/1`]);
  t.deepEqual(leftBy('s3://'), ['gs://b/a', `${own}/1`]);
  t.deepEqual(leftBy(''), [`${own}/1`]);
  t.deepEqual(leftBy(own), paths);
  t.deepEqual(leftBy('s3://b/a/.snapshot'), paths);
});

test('shared records: the memory of forgotten records is used again before that of others', (t) => {
  const records = new SharedRecords();
  records.put(recordOf('s3://b/stays'));
  for (let round = 0; round < 10; round++) {
    for (let number = 0; number < 8000; number++) records.put(recordOf(`s3://b/a/${number}`));
    records.forgetBelow('s3://b/a');
  }
  t.truthy(records.find('s3://b/stays'));
  t.true(records.shared.pieces.byteLength <= 3 * 2 ** 20);
});

test('shared records: a root with more files than one search takes is gone at once, and its memory is used again', (t) => {
  const records = new SharedRecords();
  const pathsBelow = (root: string) => Array.from({ length: 90 }, (_, n) => `${root}/${n}`);
  const countBelow = (root: string) => pathsBelow(root).filter((path) => records.find(path)).length;
  for (const root of ['s3://b/a', 's3://b/a', 's3://b/c']) {
    for (const path of pathsBelow(root)) records.put(recordOf(path), 'x'.repeat(300_000));
    t.is(countBelow('s3://b/a') + countBelow('s3://b/c'), 90);
    records.forgetBelow(root);
    t.is(countBelow(root), 0);
  }
  t.is(records.shared.pieces.byteLength, 30 * 2 ** 20);
});

test('shared records: full memory keeps the newest, and no more than its size', (t) => {
  const records = new SharedRecords(3 * 2 ** 20);
  const pathOf = (number: number): string => `s3://bucket/folder/file-${number}`;
  const count = 60_000;
  for (let number = 0; number < count; number++) {
    records.put(recordOf(pathOf(number), { sizeBytes: number }));
    if (number % 7 === 0) records.forget(pathOf(number));
  }
  t.is(records.shared.pieces.byteLength, 3 * 2 ** 20);
  let oldest = count;
  for (let number = count - 1; number >= 0; number--) {
    const found = records.find(pathOf(number));
    if (number % 7 === 0) t.is(found, undefined);
    else if (found) {
      if (found.sizeBytes !== number) t.fail(`${number} has the record of ${found.sizeBytes}`);
      oldest = number;
    }
  }
  t.true(oldest > 0 && oldest < count - 10_000, `kept from ${oldest} on`);
});

test('shared records: what was forgotten while records were read is not put', async (t) => {
  const records = new SharedRecords();
  const all = ['s3://b/a', 's3://b/ab', 's3://b/a/1'].map((path) => ({ path }));
  const putAfter = async (forget: () => void): Promise<string[]> => {
    const put: string[] = [];
    const read = () => Promise.resolve().then(() => (forget(), all));
    await records.putAll(read, ({ path }) => put.push(path));
    return put;
  };
  t.deepEqual(await putAfter(() => records.forget('s3://b/a')), ['s3://b/ab', 's3://b/a/1']);
  t.deepEqual(await putAfter(() => records.forgetBelow('s3://b/a')), ['s3://b/ab']);
  t.deepEqual(await putAfter(() => records.forgetAll()), []);
});

test('shared records: the main thread hears of look-ups, and sleeps without them', async (t) => {
  const records = new SharedRecords();
  const reader = new SharedRecords(records.shared);
  for (let round = 0; round < 2; round++) {
    const used = records.untilUsed();
    t.is(await Promise.race([used, nextTurn('asleep')]), 'asleep');
    reader.find('s3://read/a');
    await used;
  }
});
