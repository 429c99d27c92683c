import test from 'ava';
import { peerId } from '../../../src/base/ids.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { StopController } from '../../../src/base/stop-signal.ts';
import { partsSpaceOf } from '../../../src/cache/file-catalog.ts';
import { MemoryFileCatalog } from '../../support/memory/memory-file-catalog.ts';
import { noSums } from '../../support/no-sums.ts';
import { spansOf } from '../../../src/cache/sums/spans.ts';
import { emptyCounts, emptySum } from '../../../src/versions/sums/ring-sums.ts';
import { recordOf, RepairWorld } from './support/world.ts';
import { LastCopies, type RescueOptions } from '../../../src/repair/snapshots/last-copies.ts';
import { ReplicatedState } from '../../../src/cluster/membership/consensus/replicated-state.ts';

const [self, space] = [peerId('a'), '@1'];
const SNAPSHOT = { root: '/set', id: '1', space, fileCount: 1 };

function roundIn(
  world: RepairWorld,
  given: Pick<RescueOptions, 'catalog' | 'network'> & Partial<RescueOptions>,
): LastCopies {
  const signal = new StopController();
  return new LastCopies(
    {
      notes: { async *joints() {} },
      self,
      loop: world.peer('a').loop,
      ranges: noSums,
      state: new ReplicatedState(),
      ring: { repairPlacement: () => world.placementOf(self) },
      away: { isAway: () => false, isDown: () => false, isRestartPlanned: () => false },
      stopping: { isStopping: () => false },
      keeper: { release: (findSpare) => findSpare().then(() => []) },
      spares: { released: () => undefined },
      clock: world.clock,
      logger: silentLogger,
      ...given,
    },
    { signal, copying: signal, takenCount: () => 0 },
  );
}

test('rescue: a file whose record arrives in the middle of a round is not passed over', async (t) => {
  const world = new RepairWorld(['a', 'b']);
  world.close();
  const record = recordOf('/set/file', { space });
  for (const arrivesAfter of [1, 2, 3, 4, 5, 6]) {
    const catalog = new MemoryFileCatalog();
    await catalog.putAll([{ ...record, space: partsSpaceOf(space) }]);
    const scan = catalog.scan.bind(catalog);
    let scanCount = 0;
    catalog.scan = async (request) => {
      const page = await scan(request);
      if (++scanCount === arrivesAfter) await catalog.putAll([record]);
      return page;
    };
    const copied: number[] = [];
    const round = roundIn(world, {
      catalog,
      network: {
        holds: (_peer, keys) => Promise.resolve(keys.map(() => true)),
        keep: (_peer, files) => Promise.resolve(files.map(() => copied)),
        copy: (_peer, orders) => {
          copied.push(...orders.map(({ index }) => index));
          return Promise.resolve(orders.map(() => 'held'));
        },
        handOver: () => Promise.resolve([]),
        records: () => Promise.resolve([]),
      },
    });
    await round.run([SNAPSHOT]);
    t.deepEqual(copied, [0, 1, 2], `after scan ${arrivesAfter}`);
  }
});

test('rescue: once all members are back, a round reads only the ranges that still differ', async (t) => {
  const world = new RepairWorld(['a', 'b', 'c']);
  world.close();
  const paths = Array.from({ length: 4000 }, (_, at) => `/set/${String(at).padStart(4, '0')}`);
  const catalog = new MemoryFileCatalog();
  await catalog.putAll(paths.map((path) => recordOf(path, { space, sizeBytes: 1 })));
  const [exact, below] = spansOf('/set');
  const sum = { ...emptySum(), snapshots: [emptyCounts()] };
  const differing = paths[3990]!;
  let isAway = true;
  const [offered, kept] = [new Set<string>(), new Set<string>()];
  const round = roundIn(world, {
    catalog,
    away: {
      isAway: (peer) => isAway && peer === 'c',
      isDown: () => false,
      isRestartPlanned: () => false,
    },
    async *ranges({ peers }) {
      yield { ...exact!, sum };
      if (peers.length !== 3) yield below!;
      else
        yield* [
          { ...below!, to: differing, sum },
          { ...below!, from: differing },
        ];
    },
    network: {
      holds: (_peer, keys) => Promise.resolve(keys.map(() => true)),
      keep: (_peer, files) => {
        for (const { record } of files) kept.add(record.path);
        return Promise.resolve(files.map(() => [0]));
      },
      copy: () => Promise.reject(new Error('every peer has the segments')),
      handOver: (_peer, records) => {
        for (const { path } of records) offered.add(path);
        isAway = false;
        return Promise.resolve([]);
      },
      records: () => Promise.resolve([]),
    },
  });
  await round.run([SNAPSHOT]);
  t.deepEqual([...offered].sort(), [...paths.slice(0, 1000), ...paths.slice(3990)]);
  t.deepEqual([...kept].sort(), paths.slice(3990));
  t.like(round.tallies.get(SNAPSHOT), { isChecked: true, leftCount: 0, leftRecordCount: 0 });
});
