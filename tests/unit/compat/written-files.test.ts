import test from 'ava';
import type { FileRecord } from '../../../src/cache/file-catalog.ts';
import { WrittenFiles } from '../../../src/compat/later-writes/written-files.ts';
import type { SnapshotRecord } from '../../../src/cluster/state/snapshots/snapshot-record.ts';
import type { LaterWrites } from '../../../src/read/snapshots/later-writes.ts';

const ROOT = 's3://b/d';
const fileOf = (path: string, version: string) => ({ path, version }) as FileRecord;
const named = (stem: string, count: number): string[] =>
  Array.from({ length: count }, (_, at) => `${ROOT}/${stem}${String(at).padStart(5, '0')}`);

/** Lists the root of a snapshot with the files a and z, in runs of 1,000 written names. */
async function listing(inStore: string[], written: string[], trees: string[] = []) {
  const requests = { find: 0, list: 0 };
  const list: LaterWrites['list'] = (_, { after = '' }) => {
    const left = written.filter((path) => path > after).map((path) => ({ path }));
    return { items: left.slice(0, 1000), end: left[1000] && left[999]!.path, trees };
  };
  const files = new WrittenFiles(
    { list },
    {
      find: (path) => {
        requests.find += 1;
        return Promise.resolve(inStore.includes(path) ? fileOf(path, 'new') : undefined);
      },
      list: ({ root, after = '', limit }) => {
        requests.list += 1;
        const paths = inStore.filter((path) => path.startsWith(`${root}/`) && path > after);
        const items = paths.slice(0, limit).map((path) => fileOf(path, 'new'));
        return Promise.resolve({ items, end: paths[limit] && paths[limit - 1] });
      },
    },
  );
  const shown: string[] = [];
  for (let after: string | undefined = ''; after !== undefined;) {
    const from: string = after;
    const items = [`${ROOT}/a`, `${ROOT}/t/old`, `${ROOT}/z`].filter((path) => path > from);
    const run = await files.over(
      {} as SnapshotRecord,
      () => Promise.resolve({ items: items.map((path) => fileOf(path, 'old')) }),
      { root: ROOT, after: from, limit: 1000 },
    );
    shown.push(
      ...run.items.map(({ path, version }) => `${path.slice(ROOT.length + 1)} ${version}`),
    );
    after = run.end;
  }
  return { shown, requests, met: files.metAt(ROOT) };
}

test('written files: names that were written and deleted again cost one page of the store', async (t) => {
  const inStore = [`${ROOT}/a`, `${ROOT}/tmp00007`, `${ROOT}/unwritten`, `${ROOT}/z`];
  t.deepEqual(await listing(inStore, named('tmp', 5000)), {
    shown: ['a old', 't/old old', 'tmp00007 new', 'z old'],
    requests: { find: 0, list: 1 },
    met: [ROOT],
  });
});

test('written files: a few are asked for by name', async (t) => {
  t.deepEqual(await listing([`${ROOT}/a`], [`${ROOT}/a`, `${ROOT}/z`]), {
    shown: ['a new', 't/old old'],
    requests: { find: 2, list: 0 },
    met: [`${ROOT}/a`, `${ROOT}/z`],
  });
});

test('written files: those that lie far apart in the store are not searched page by page', async (t) => {
  const inStore = named('f', 20_000);
  const { shown, requests } = await listing(
    inStore,
    inStore.filter((_, at) => at % 2000 === 0),
  );
  t.is(shown.length, 13);
  t.deepEqual(requests, { find: 9, list: 1 });
});

test('written files: a directory that stands for them is shown as the store has it', async (t) => {
  const { shown, met } = await listing([`${ROOT}/t/new`, `${ROOT}/u`], [], [`${ROOT}/t`]);
  t.deepEqual(shown, ['a old', 't/new new', 'z old']);
  t.deepEqual(met, [`${ROOT}/t`]);
});
