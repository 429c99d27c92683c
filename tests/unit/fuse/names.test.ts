/** What a mount knows without its peers: names, and which pages of them it fetches. */
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { ChangedPaths } from '../../../src/fuse/nodes/changed-paths.ts';
import { NameIndex } from '../../../src/fuse/nodes/name-index.ts';
import { NamePager } from '../../../src/fuse/nodes/name-pager.ts';
import type { Node } from '../../../src/fuse/nodes/node-table.ts';
import { WalkAhead } from '../../../src/fuse/nodes/walk-ahead.ts';

const pathOf = (at: number): string => `s3://b/d/${String(at).padStart(7, '0')}`;

/** Reads these files of a flat directory, one after another. */
async function costOf(count: number, read: readonly number[], changeAt = -1) {
  const [changed, known] = [new ChangedPaths(), new Uint8Array(count)];
  const cost = { misses: 0, pages: 0 };
  const pager = new NamePager(changed, (_directory, after) => {
    const first = after.endsWith('/') ? 0 : Number(after.slice(-7)) + 1;
    cost.pages++;
    known.fill(1, first, first + 1000);
    return Promise.resolve({ next: first + 1000 < count ? pathOf(first + 999) : undefined });
  });
  for (const [step, at] of read.entries()) {
    if (step === changeAt) {
      changed.add('s3://b/d');
      known.fill(0);
    }
    if (known[at]) continue;
    cost.misses++;
    pager.missed(pathOf(at));
    await setImmediate();
  }
  return cost;
}

for (const count of [20_000, 200_000]) {
  test(`few of ${count} files cost a lookup, in any order and after a change`, async (t) => {
    const shuffled = Array.from({ length: count }, (_, at) => (at * 77_773) % count);
    const { misses, pages } = await costOf(count, shuffled);
    t.true(misses < count / 40 && pages < (1.3 * count) / 1000, `${misses} misses, ${pages} pages`);
    t.true((await costOf(count, shuffled, count / 2)).misses < count / 20);
    const shard = await costOf(
      count,
      Array.from({ length: 5000 }, (_, at) => count / 2 + at),
    );
    t.true(shard.misses < 200 && shard.pages < 12);
    t.is((await costOf(count, shuffled.slice(0, 15))).pages, 0);
  });
}

test('a name lasts until its file or a directory above it changes, also in another thread', (t) => {
  const nodeOf = (id: number): Node =>
    ({ id, parentId: id > 2 ? 2 : 1, path: id > 2 ? `s3://b/d/${id}` : 's3://b/d' }) as Node;
  const changed = new ChangedPaths();
  const index = new NameIndex(changed, nodeOf);
  for (let id = 3; id < 10_000; id++) index.set(2, String(id), nodeOf(id), 0);
  index.set(1, 'd', nodeOf(3), 0);
  const other = Object.assign(new NameIndex(new ChangedPaths(changed.words), nodeOf), {
    slots: index.slots,
  });
  const ids = () =>
    [other.get(1, 'd'), other.get(2, '3'), other.get(2, '9999'), other.get(1, '3')].map(
      (name) => name?.node.id ?? 0,
    );
  t.deepEqual(ids(), [2, 3, 9999, 0]);
  changed.add('s3://b/d/3');
  t.deepEqual(ids(), [0, 0, 9999, 0]);
  changed.add('s3://b');
  index.set(2, '3', nodeOf(3), 2);
  index.set(2, '9999', nodeOf(9999), 1);
  t.deepEqual(ids(), [0, 3, 0, 0]);
});

test('a walk gets its next directories ahead, and single listings get none', async (t) => {
  const nodeOf = (id: number) => ({ id, parentId: 1, isDirectory: id < 50 }) as Node;
  const fetched: number[] = [];
  const walks = new WalkAhead({ after: ({ id }) => nodeOf(id + 1) }, ({ id }) =>
    Promise.resolve(fetched.push(id) && id),
  );
  for (const id of [30, 20, 21, 22, 40, 9]) walks.listed(nodeOf(id));
  t.deepEqual(fetched, []);
  for (let id = 42; id < 50; id++) {
    t.is(await walks.take(nodeOf(id)), id < 47 ? undefined : id);
    walks.listed(nodeOf(id));
  }
  t.deepEqual(fetched, [47, 48, 49]);
});
