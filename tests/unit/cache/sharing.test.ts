/** Snapshots that share the plain records show what a copy of these would show. */
import test from 'ava';
import { jobId } from '../../../src/base/ids.ts';
import { compareUtf8 } from '../../../src/base/text/utf8-order.ts';
import { nameOf, type FileCatalog, type FileRecord } from '../../../src/cache/file-catalog.ts';
import { LevelFileCatalog } from '../../../src/cache/io/catalogue/level-file-catalog.ts';
import { spacesOf } from '../../../src/cache/snapshots/shared-spaces.ts';
import { withSharing } from '../../../src/cache/snapshots/sharing-catalog.ts';
import { DurableCatalog } from '../../sim/cluster/sim-catalog.ts';
import { Chance } from '../../sim/raft/chance.ts';
import { SEED } from '../../support/seed.ts';
import { recordOf } from './file-catalog-suite.ts';
import { tempFolder } from '../../support/temp-folder.ts';

const ROOTS = ['r', 'r-2', 'r/sub'];
const PATHS = ROOTS.flatMap((root) => [root, `${root}/a`, `${root}/a-b`, `${root}/b`]).sort(
  compareUtf8,
);
const fileOf = (path: string, version: string, mtimeMs = 0): FileRecord => ({
  ...recordOf(path),
  version,
  mtimeMs,
});
const textOf = ({ path, version, mtimeMs }: FileRecord) => `${path} ${version} ${mtimeMs}`;

class Peer {
  readonly dead = new Set<string>();
  readonly inner: FileCatalog;
  parts!: ReturnType<typeof withSharing>;
  wallMs = 0;
  #count = 0;

  constructor(inner: FileCatalog) {
    this.inner = inner;
    this.start();
  }

  get catalog(): FileCatalog {
    return this.parts.catalog;
  }

  start(): void {
    this.parts = withSharing(this.inner, {
      clock: { wallMs: () => this.wallMs },
      isDead: (space) => this.dead.has(space),
    });
  }

  /** A pass that holds these records, up to its verdict. */
  async load(records: readonly FileRecord[], root = 'r') {
    const holder = jobId(`job${++this.#count}/1.1`);
    await this.catalog.hold(records.map((record) => ({ record, holder, isNew: true })));
    const sum = await this.catalog.heldInventory(holder, root);
    const space = `@${this.#count}.job.1.s`;
    const order = { space, root, holder, sum, copies: { replicaCount: 1 } };
    return { space, freeze: () => this.parts.snapshotRecords.freeze(order) };
  }

  async publish(records: readonly FileRecord[], root?: string): Promise<string> {
    const { space, freeze } = await this.load(records, root);
    if (!(await freeze())) throw new Error('the freeze was refused');
    return space;
  }

  async scan(root: string, limit = 100): Promise<FileRecord[]> {
    for (const found: FileRecord[] = []; ;) {
      const page = await this.catalog.scan({ root, after: found.map(nameOf).at(-1), limit });
      found.push(...page);
      if (page.length < limit) return found;
    }
  }

  async shows(space: string, limit?: number): Promise<string[]> {
    return (await this.scan(space, limit)).map(textOf);
  }

  sweep(): Promise<void> {
    return this.parts.snapshotRecords.sweep('', async () => undefined);
  }
}

for (const kind of ['memory', 'LevelDB']) {
  test(`shared records: drawn changes and kills leave each snapshot as it was, in ${kind} (seed ${SEED})`, async (t) => {
    await using folder = await tempFolder();
    const inner =
      kind === 'memory' ? new DurableCatalog() : await LevelFileCatalog.open(folder.path);
    const chance = new Chance(SEED, 1);
    const killed = new Error('killed');
    let batchesLeft = Infinity;
    for (const name of ['putAll', 'deleteAll'] as const) {
      const write = inner[name].bind(inner);
      inner[name] = (batch: never) => (batchesLeft-- > 0 ? write(batch) : Promise.reject(killed));
    }
    const peer = new Peer(inner);
    await peer.catalog.putAll(['#', '@0.old.1'].map((space) => ({ ...fileOf('r/a', 'v'), space })));
    const expected = new Map<string, Map<string, string>>();
    const draw = (paths: string[], share: number) =>
      paths
        .filter(() => chance.hit(share))
        .map((path) => fileOf(path, chance.hit(0.8) ? 'v' : 'w', Number(chance.hit(0.1))));
    const steps = [
      () => peer.catalog.putAll(draw(PATHS, 0.3)),
      () => peer.catalog.deleteAll(draw(PATHS, 0.2).map(nameOf)),
      async () => {
        const root = chance.pick(ROOTS)!;
        const records = draw(
          PATHS.filter((path) => `${path}/`.startsWith(`${root}/`)),
          0.7,
        );
        const space = await peer.publish(records, root);
        expected.set(space, new Map(records.map((it) => [it.path, textOf(it)])));
      },
      async () => {
        batchesLeft = Infinity;
        const spaces = [...expected.keys()].filter(() => chance.hit(0.5));
        const records = draw(PATHS, 0.1);
        await peer.catalog.putAll(records.map((it) => ({ ...it, space: '@', spaces })));
        for (const files of spaces.map((space) => expected.get(space)!))
          for (const it of records) files.set(it.path, files.get(it.path) ?? textOf(it));
      },
      () => {
        for (const space of chance.shuffled([...expected.keys()]).slice(4)) {
          expected.delete(space);
          peer.dead.add(space);
        }
        return peer.sweep();
      },
    ];
    for (let count = 0; count < (kind === 'memory' ? 300 : 50); count++) {
      batchesLeft = chance.hit(0.3) ? chance.whole(0, 2) : Infinity;
      await chance.pick(steps)!().catch((thrown: unknown) => {
        t.is(thrown, killed);
        peer.start();
      });
      const all = await peer.scan('', chance.whole(1, 6));
      t.deepEqual(all.map(nameOf), [...new Set(all.map(nameOf))].sort(compareUtf8));
      t.deepEqual(await peer.catalog.getAll(all.map(nameOf)), all);
      t.is(all.filter(({ space }) => space && space !== '@').length, 2);
      t.notRegex(JSON.stringify(all), /freeze|kept/i);
      for (const [space, files] of expected) {
        const texts = PATHS.flatMap((path) => files.get(path) ?? []);
        const named = await peer.catalog.getAll(PATHS.map((path) => nameOf({ path, space })));
        t.deepEqual(
          named.flatMap((it) => (it ? textOf(it) : [])),
          texts,
        );
        t.deepEqual(await peer.shows(space, chance.whole(1, 6)), texts);
        t.deepEqual(all.filter((it) => spacesOf(it).includes(space)).map(textOf), texts);
      }
    }
    batchesLeft = Infinity;
    for (const space of expected.keys()) peer.dead.add(space);
    await peer.sweep();
    await peer.catalog.deleteAll(PATHS);
    t.is(await peer.catalog.count(), 2);
    await inner.close();
  });
}

test('shared records: a write beside a freeze refuses it, or is not in the snapshot', async (t) => {
  const outcomes = new Set<string>();
  for (let lead = -1; lead < 60; lead++) {
    const peer = new Peer(new DurableCatalog());
    const { space, freeze } = await peer.load([fileOf('r/a', 'proved')]);
    const write = () => peer.catalog.putAll([fileOf('r/a', 'later'), fileOf('r/b', 'later')]);
    if (lead < 0) await write();
    const freezing = freeze();
    for (let turn = 0; turn < lead; turn++) await Promise.resolve();
    await write();
    outcomes.add([await freezing, ...(await peer.shows(space))].join());
  }
  t.deepEqual([...outcomes], ['false', 'true,r/a proved 0']);
});

test('shared records: a read finds the version that is copied out meanwhile', async (t) => {
  const peer = new Peer(new DurableCatalog());
  const space = await peer.publish([fileOf('r/a', 'old')]);
  const getAll = peer.inner.getAll.bind(peer.inner);
  peer.inner.getAll = (names) => {
    peer.inner.getAll = getAll;
    return getAll(names).finally(() => peer.catalog.delete('r/a'));
  };
  t.is((await peer.catalog.get(`${space}/r/a`))?.version, 'old');
});

test('shared records: a peer with an old state finds no later version in a removed snapshot', async (t) => {
  const peer = new Peer(new DurableCatalog());
  const space = await peer.publish([fileOf('r/a', 'old')]);
  peer.dead.add(space);
  await peer.catalog.putAll([fileOf('r/a', 'new')]);
  peer.dead.clear();
  peer.start();
  t.deepEqual(await peer.shows(space), []);
});

for (const when of ['at a start', 'while the peer runs']) {
  test(`shared records: one that a repair ${when} brings back joins no snapshot`, async (t) => {
    const inner = new DurableCatalog();
    const peer = new Peer(inner);
    const hit = await peer.publish([fileOf('r/a', 'new'), fileOf('r/b', 'copied out')]);
    const spared = await peer.publish([fileOf('s/a', 'shared'), fileOf('s/b', 'copied out')], 's');
    await peer.catalog.putAll([{ ...fileOf('s/c', 'handed'), space: spared }]);
    await peer.catalog.deleteAll(['r/b', 's/b']);
    await inner.putAll([fileOf('r/a', 'old')]);
    inner.repairs.uncheckedCount++;
    if (when === 'at a start') peer.start();
    else inner.repairs.onRepair();
    await peer.catalog.repairs!.noteChecked();
    peer.start();
    t.deepEqual(await peer.shows(hit), ['r/b copied out 0']);
    t.deepEqual(await peer.shows(spared), ['s/a shared 0', 's/b copied out 0', 's/c handed 0']);
    await peer.catalog.putAll([{ ...fileOf('r/a', 'new'), space: hit }]);
    t.deepEqual(await peer.shows(hit), ['r/a new 0', 'r/b copied out 0']);
  });
}

test('shared records: the next snapshot is whole although all notes are lost', async (t) => {
  const peer = new Peer(new DurableCatalog());
  for (const version of ['old', 'new']) await peer.publish([fileOf('r/a', version)]);
  await peer.inner.deleteAll((await peer.inner.scan({ root: '@!', limit: 9 })).map(nameOf));
  peer.wallMs += 1000;
  peer.start();
  t.deepEqual(await peer.shows(await peer.publish([fileOf('r/a', 'new')])), ['r/a new 0']);
});
