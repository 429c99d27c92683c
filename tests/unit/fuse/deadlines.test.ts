/** For how long a mount keeps the names of loaded files that follow their store. */
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { RingloadError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { ChangedPaths } from '../../../src/fuse/nodes/changed-paths.ts';
import { isDue, kernelMsOf } from '../../../src/fuse/nodes/name-index.ts';
import { NamesFrom } from '../../../src/fuse/nodes/names-from.ts';
import { NodeTable } from '../../../src/fuse/nodes/node-table.ts';
import { Tree, type TreeOptions } from '../../../src/fuse/nodes/tree.ts';
import { Counters } from '../../../src/fuse/settings.ts';
import { testFolder } from '../../support/temp-folder.ts';

const HOUR_MS = 3_600_000;
const layout = { segmented: true, segmentSizeBytes: 1024, replicaCount: 1 };
const fileOf = (version: string) => ({ path: 's3://b/d/f', sizeBytes: 1, version, mtimeMs: 0 });
const FRESH = { ageMs: 0, leftMs: 4 * HOUR_MS };
const statOf = (version: string, checked?: object) => ({
  ...fileOf(version),
  ...layout,
  source: 'catalog',
  checked,
});
const pageOf = (version: string, checked: object) => ({
  files: [{ ...fileOf(version), loaded: layout }],
  directories: [],
  checked,
});

async function open(t: ExecutionContext, client: object) {
  const fd = openSync(join((await testFolder(t)).path, 'table'), 'w+');
  t.teardown(() => closeSync(fd));
  const [table, namesFrom] = [new NodeTable(fd, 's3://b/d', 5), new NamesFrom()];
  const tree = new Tree({
    settings: { refreshMs: 60_000, timeoutMs: 1000 },
    kernel: { minor: 40 },
    changed: new ChangedPaths(),
    namesFrom,
    isCurrent: () => true,
    table,
    client: client as TreeOptions['client'],
    counters: new Counters(),
    logger: silentLogger,
  });
  tree.validity.areChangesReported = true;
  const lookUp = async () => {
    const stamp = tree.validity.stamp();
    const entry = await tree.lookup(table.root, 'f', Infinity);
    return entry && Math.round(tree.validity.entryValidMs(entry, stamp) / HOUR_MS);
  };
  const known = (afterMs = 0) =>
    tree.names.index.get(table.root.id, 'f', performance.now() + afterMs);
  return { table, tree, namesFrom, lookUp, known };
}

test('deadlines: the kernel gets three quarters of the bound, and the index all that is left of it', async (t) => {
  const { lookUp, known } = await open(t, {
    lookUp: async () => statOf('1', { ageMs: HOUR_MS, leftMs: 3 * HOUR_MS }),
  });
  t.is(await lookUp(), 2);
  const [{ deadline }, lateMs] = [known(2.9 * HOUR_MS)!, performance.now() + 2.9 * HOUR_MS];
  t.deepEqual([isDue(deadline, performance.now()), isDue(deadline, lateMs)], [false, true]);
  t.true(kernelMsOf(deadline, lateMs) <= 0.1 * HOUR_MS);
  t.is(known(3 * HOUR_MS), undefined);
});

test('deadlines: the name of a snapshot has none', async (t) => {
  const { lookUp, known } = await open(t, { lookUp: async () => statOf('1') });
  t.is(await lookUp(), Infinity);
  t.truthy(known(1e6 * HOUR_MS));
});

for (const [name, lookUp] of Object.entries({
  'another version': async () => ({ ...statOf('2'), source: 'ufs' }),
  'no file': () =>
    Promise.reject(
      new RingloadError('ufs_not_found', 'gone', {
        details: { httpStatus: 404, isDirectory: false },
      }),
    ),
}))
  test(`deadlines: a late page brings nothing back after a lookup has found ${name}`, async (t) => {
    const late = Promise.withResolvers<object>();
    const scene = await open(t, { lookUp, children: () => late.promise });
    const listing = scene.tree.listings.list(scene.table.root, undefined, Infinity);
    await scene.lookUp();
    late.resolve(pageOf('1', FRESH));
    const { entries, stamp } = (await listing).page;
    t.deepEqual(
      [scene.tree.validity.entryValidMs(entries[0]!, stamp), scene.known()],
      [0, undefined],
    );
  });

test('deadlines: after a change of peers, only a later word of the store counts', async (t) => {
  const asked: (number | undefined)[] = [];
  const scene = await open(t, {
    lookUp: async (_path: string, _by: string, maxAgeMs?: number) => {
      asked.push(maxAgeMs);
      scene.namesFrom.answered('second');
      return maxAgeMs === 0
        ? statOf('2', FRESH)
        : statOf('1', { ageMs: HOUR_MS, leftMs: 3 * HOUR_MS });
    },
    children: async () => pageOf('1', { ageMs: HOUR_MS, leftMs: 3 * HOUR_MS }),
  });
  scene.namesFrom.answered('first');
  const entry = await scene.tree.lookup(scene.table.root, 'f', Infinity);
  t.deepEqual([entry?.node.version, asked], ['2', [undefined, 0]]);
  await scene.tree.listings.list(scene.table.root, undefined, Infinity);
  t.not(scene.known()?.node.version, '1');
});
