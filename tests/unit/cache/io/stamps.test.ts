import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { ClassicLevel } from 'classic-level';
import { jobId } from '../../../../src/base/ids.ts';
import { SeededRandom } from '../../../../src/base/random.ts';
import type { FileCatalog } from '../../../../src/cache/file-catalog.ts';
import { LevelFileCatalog } from '../../../../src/cache/io/catalogue/level-file-catalog.ts';
import { nameAfter, spanBelow } from '../../../../src/cache/sums/spans.ts';
import { MemoryFileCatalog } from '../../../support/memory/memory-file-catalog.ts';
import { seedOf } from '../../../support/seed.ts';
import { recordOf } from '../file-catalog-suite.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

const ALL = {
  holder: jobId('j/1.1'),
  loadNumber: 9,
  choose: () => ({ spans: [spanBelow('r')], except: [] }),
};

async function storedIn(path: string): Promise<Record<string, string>> {
  const raw = new ClassicLevel(path);
  return Object.fromEntries(
    await raw
      .iterator()
      .all()
      .finally(() => raw.close()),
  );
}

test('stamps: the catalogue shows what it would if each record were written again', async (t) => {
  await using folder = await tempFolder();
  const random = new SeededRandom(seedOf(t));
  const below = (count: number): number => Math.floor(random.next() * count);
  const names = ['r', 'r!', ...Array.from({ length: 48 }, (_, at) => `r/${at % 3}/${at}`)];
  const some = (): string[] => names.filter(() => below(6) === 0).sort();
  const model = new MemoryFileCatalog();
  let catalog = await LevelFileCatalog.open(folder.path);
  for (let step = 0; step < 300; step++) {
    const holder = jobId(`j${(step >> 3) + below(2)}/1.${below(2)}`);
    const [paths, loadNumber] = [some(), step + below(9)];
    const records = paths.map((path) => ({ ...recordOf(path), version: `v${step}`, loadNumber }));
    const ends = some().sort().map(nameAfter);
    const spans = ends.slice(1).flatMap((to, at) => (below(4) ? { from: ends[at]!, to } : []));
    const except = below(3) ? names.filter((_, at) => at % 4 !== (step >> 5) % 4) : paths;
    const confirm = (it: FileCatalog) =>
      it.confirm({ holder, loadNumber, choose: () => ({ spans, except }) });
    const changes: ((it: FileCatalog) => Promise<unknown>)[] = [
      confirm,
      confirm,
      (it) => it.putAll(records),
      (it) => it.hold(records.map((record) => ({ record, holder, isNew: step % 2 === 0 }))),
      (it) => it.release(holder, paths),
      (it) => it.deleteAll(paths),
    ];
    // A change may take its entries from the last page, unless another change has come between.
    await catalog.scan({ root: 'r', limit: 1 + below(60) });
    if (below(2)) await Promise.all([model, catalog].map(changes[below(changes.length)]!));
    await Promise.all([model, catalog].map(changes[below(changes.length)]!));
    if (step % 60 === 59)
      catalog = await catalog.close().then(() => LevelFileCatalog.open(folder.path));
    const scan = { root: ['', 'r', 'r/1'][below(3)]!, after: some()[3], limit: 1 + below(30) };
    const viewOf = (it: FileCatalog) =>
      Promise.all([
        it.getAll(names),
        it.count(),
        it.heldInventory(holder, scan.root),
        it.scan({ ...scan, heldBy: holder }),
        it.scan({ ...scan, notHeldBy: holder }),
      ]);
    t.deepEqual(await viewOf(catalog), await viewOf(model), `step ${step}`);
  }
  await catalog.close();
});

test('stamps: they change no entry, raise the format, and go with their last file', async (t) => {
  await using folder = await tempFolder();
  const after = async (change: (catalog: FileCatalog) => Promise<void>) => {
    const catalog = await LevelFileCatalog.open(folder.path);
    await change(catalog).finally(() => catalog.close());
    return storedIn(folder.path);
  };
  const plain = await after((it) => it.putAll([recordOf('r/a'), recordOf('r/b')]));
  t.is(plain['m:format'], '2');
  t.like(await after((it) => it.confirm(ALL)), { ...plain, 'm:format': '3' });
  t.true('sr/' in (await after((it) => it.delete('r/a'))));
  t.false('sr/' in (await after((it) => it.delete('r/b'))));
});

test('stamps: none applies to what a repair of the database may have brought back', async (t) => {
  await using folder = await tempFolder();
  const first = await LevelFileCatalog.open(folder.path);
  await first.putAll([{ ...recordOf('r/a'), loadNumber: 1 }]);
  await first.confirm(ALL);
  await first.putAll([recordOf('r/b')]);
  await first.close();
  await writeFile(join(folder.path, 'CURRENT'), 'nonsense');
  const second = await LevelFileCatalog.open(folder.path);
  t.is((await second.get('r/a'))?.loadNumber, 1);
  await second.confirm(ALL);
  t.is((await second.heldInventory(ALL.holder, 'r')).recordCount, 2);
  await second.close();
});

test('stamps: loads with the same filters write no entry again', async (t) => {
  for (const count of [200, 2000]) {
    await using folder = await tempFolder();
    const names = Array.from({ length: count }, (_, at) => `r/${at}`);
    const entriesAfter = async (change: (catalog: FileCatalog) => Promise<void>) => {
      const catalog = await LevelFileCatalog.open(folder.path);
      await change(catalog).finally(() => catalog.close());
      const stored = await storedIn(folder.path);
      return names.map((name) => stored[`f${name}`]);
    };
    let before = await entriesAfter((it) => it.putAll(names.map((name) => recordOf(name))));
    const written = [];
    for (const taken of [/7$/, /7$/, /[^7]$/, /7$/]) {
      const choose = () => ({ ...ALL.choose(), except: names.filter((it) => !taken.test(it)) });
      const after = await entriesAfter((it) => it.confirm({ ...ALL, choose }));
      written.push(new Set([...before, ...after]).size - count);
      before = after;
    }
    t.deepEqual(written, [count / 10, 0, 0, 0]);
  }
});

test('stamps: a record keeps its number, however many later stamps spare it', async (t) => {
  await using folder = await tempFolder();
  const catalog = await LevelFileCatalog.open(folder.path);
  const except = Array.from({ length: 20 }, (_, at) => `r/${at}`);
  await catalog.putAll([...except, 'r/taken'].map((name) => recordOf(name)));
  await catalog.confirm(ALL);
  for (let loadNumber = 10; loadNumber <= 50; loadNumber++)
    await catalog.confirm({ ...ALL, loadNumber, choose: () => ({ ...ALL.choose(), except }) });
  t.like(await catalog.getAll(['r/0', 'r/taken']), [{ loadNumber: 9 }, { loadNumber: 50 }]);
  await catalog.close();
});
