import test, { type ExecutionContext } from 'ava';
import { jobId } from '../../../src/base/ids.ts';
import { SeededRandom } from '../../../src/base/random.ts';
import { RingloadError } from '../../../src/base/errors.ts';
import { CORRUPT } from '../../../src/cache/file-catalog.ts';
import { loadedBy, nameOf, recordOf, RepairWorld, SEGMENT_BYTES, turn } from './support/world.ts';
import { sampleOf } from '../../support/depth.ts';
import { seeds } from '../../support/seed.ts';

const PASS = jobId('j/1.1');
const NAMES = ['a', 'b', 'c'];

async function loaded(names: readonly string[], fileCount: number, replicaCount = 2) {
  const world = new RepairWorld(names);
  const records = Array.from({ length: fileCount }, (_unused, number) =>
    recordOf(`/f${number}`, { replicaCount }),
  );
  for (const record of records) await world.load(record);
  await world.settle();
  world.copies.length = 0;
  world.handOvers.length = 0;
  return { world, records };
}

/** Where everything has to be once repair is through. */
async function assertInOrder(
  t: ExecutionContext,
  world: RepairWorld,
  records: readonly ReturnType<typeof recordOf>[],
): Promise<void> {
  for (const record of records) {
    const { path, replicaCount } = record;
    const homes = [...world.ownersOf(path, 0, replicaCount)].sort();
    t.deepEqual((await world.homesOf(path)).sort(), homes, `homes of ${path}`);
    for (let index = 0; index * SEGMENT_BYTES < record.sizeBytes; index += 1) {
      const holders = world.holdersOf(record, index);
      const lacking = world
        .ownersOf(path, index, replicaCount)
        .filter((owner) => !holders.includes(owner));
      t.deepEqual(lacking, [], `owners of ${path} ${index} that lack it`);
    }
  }
}

test('repair: nothing is copied and nothing sent twice where all is in order', async (t) => {
  const { world } = await loaded(NAMES, 20);
  for (const { repairer } of world.peers.values()) repairer.request();
  await world.settle();
  t.deepEqual(world.copies, []);
  t.is(world.peer('a').repairer.status.missingSegmentCount, 0);
  world.close();
});

test('repair: when a member goes during a comparison, the others compare again and send no record', async (t) => {
  const { world } = await loaded(NAMES, 20);
  const compared: { peers: string; handOverCount: number }[] = [];
  world.onCompare = (peers) => {
    compared.push({ peers: peers.join(), handOverCount: world.handOvers.length });
    world.peer('c').reachable = false;
  };
  world.peer('a').repairer.request();
  await world.until('a second comparison', () => compared.length > 1);
  t.deepEqual(compared, [
    { peers: 'a,b,c', handOverCount: 0 },
    { peers: 'a,b', handOverCount: 0 },
  ]);
  t.false(world.peer('a').repairer.status.idle, 'it compares again when the member is back');
  world.close();
});

test('repair: a file that was refused for its checksum is not missing', async (t) => {
  const world = new RepairWorld(['a']);
  const { catalog, repairer } = world.peer('a');
  const record = recordOf('/f', { replicaCount: 1 });
  const missingCountWith = async (stored: typeof record) => {
    await catalog.putAll([stored]);
    repairer.requestAfterJob([record.path]);
    await world.settle();
    return repairer.status.missingSegmentCount;
  };
  t.is(await missingCountWith(record), 3);
  t.is(await missingCountWith({ ...record, comparison: CORRUPT }), 0);
  world.close();
});

test('repair: copies for all peers double from wave to wave, and enter a zone once', async (t) => {
  const world = new RepairWorld(['first']);
  const record = recordOf('/f', { replicaCount: 1, on: ['*'], sizeBytes: 1 });
  await world.load(record);
  await world.settle();
  const names = Array.from({ length: 31 }, (_unused, number) => `late-${number}`);
  const zoneOf = (peer: string): string => (names.indexOf(peer) < 15 ? 'east' : 'west');
  const placementOf = world.placementOf.bind(world);
  world.placementOf = (self) => ({ ...placementOf(self), zoneOf });
  for (const name of names) world.add(name);
  world.changeRing();
  await world.settle();
  t.is(world.holdersOf(record, 0).length, 32);
  t.is((await world.homesOf('/f')).length, 32);
  const ways = world.copies.map(({ to, order }) => [order.sources[0]!, to] as const);
  t.is(ways.length, 31);
  t.true(ways.filter(([from]) => from === 'first').length <= 5);
  t.is(ways.filter(([from, to]) => zoneOf(from) !== zoneOf(to)).length, 1);
  t.true(world.copies.every(({ order }) => order.sources.length <= 4));
  t.true(world.openCopyMax >= 8, `${world.openCopyMax} copies at once`);
  world.close();
});

test('repair: small files cost a request for each page, and one that lacks a copy gets it', async (t) => {
  const world = new RepairWorld(NAMES);
  const small = (number: number) => recordOf(`/f${number}`, { replicaCount: 2, sizeBytes: 1 });
  const records = Array.from({ length: 200 }, (_unused, number) => small(number));
  for (const record of records) await world.load(record);
  const [holder = ''] = world.holdersOf(small(7), 0);
  world.peer(holder).segments.delete(nameOf({ ...small(7), index: 0 }));
  let requestCount = 0;
  world.onHolds = () => {
    requestCount++;
  };
  await world.settle();
  await assertInOrder(t, world, records);
  t.is(requestCount, NAMES.length * NAMES.length + 1);
  world.close();
});

test('repair: copies without room are counted once, until a load has made them', async (t) => {
  const { world } = await loaded(NAMES, 3);
  const record = recordOf('/f0', { replicaCount: 2 });
  for (const holder of world.holdersOf(record, 0).slice(1))
    world.peer(holder).segments.delete(nameOf({ ...record, index: 0 }));
  world.onCopy = (_to, { isFurther }) => (isFurther ? 'no-room' : undefined);
  const repairers = [...world.peers.values()].map(({ repairer }) => repairer);
  const countsAfter = async (request: (repairer: (typeof repairers)[number]) => void) => {
    repairers.forEach(request);
    await world.settle();
    return (['leftOutCopyCount', 'movedSegments'] as const).map((name) =>
      repairers.reduce((sum, { status }) => sum + (status[name] ?? 0), 0),
    );
  };
  t.deepEqual(await countsAfter((each) => each.request()), [1, 0]);
  t.deepEqual(await countsAfter((each) => each.request(['/f0'])), [1, 0]);
  await world.load(record);
  t.deepEqual(await countsAfter((each) => each.requestAfterJob(['/f0'], PASS)), [0, 0]);
  world.close();
});

test('repair: after a job, evicted copies of other files stay away, and missing ones are counted anew', async (t) => {
  const { world } = await loaded(NAMES, 3);
  const [own, other, lost] = [recordOf('/f0'), recordOf('/f1'), recordOf('/f2')];
  const drop = (record: typeof own, count: number): void => {
    for (const holder of world.holdersOf(record, 0).slice(0, count))
      world.peer(holder).segments.delete(nameOf({ ...record, index: 0 }));
  };
  const repairers = [...world.peers.values()].map(({ repairer }) => repairer);
  const missingCount = (): number =>
    repairers.reduce((sum, { status }) => sum + status.missingSegmentCount, 0);
  drop(lost, 2);
  for (const repairer of repairers) repairer.request();
  await world.settle();
  t.is(missingCount(), 1);
  for (const repairer of repairers) repairer.request([lost.path]);
  await world.settle();
  t.is(missingCount(), 1, 'a file that is checked again counts once');

  await world.load(recordOf('/f2', { replicaCount: 2 }));
  drop(own, 1);
  drop(other, 1);
  for (const repairer of repairers) repairer.requestAfterJob(['/f0', '/f2']);
  await world.settle();
  t.deepEqual(
    [own, other].map((record) => world.holdersOf(record, 0).length),
    [2, 1],
  );
  t.is(missingCount(), 0);
  world.close();
});

test('repair: a peer that joins gets its files and segments; who is no home forgets', async (t) => {
  const { world, records } = await loaded(NAMES, 30);
  world.add('d');
  world.changeRing();
  await world.settle();
  await assertInOrder(t, world, records);
  t.true((await world.peer('d').catalog.count()) > 0);
  const handed = [...world.peers.values()].map(
    ({ repairer }) => repairer.status.handedOverFileCount,
  );
  t.is(
    handed.reduce((sum, count) => sum + count, 0),
    await world.peer('d').catalog.count(),
    'each file of the new peer displaced one home',
  );
  world.close();
});

test('repair: records of a page travel in one request to each peer', async (t) => {
  const { world } = await loaded(NAMES, 100);
  world.add('d');
  world.changeRing();
  await world.settle();
  t.true(world.handOvers.length < 40, `${world.handOvers.length} requests`);
  world.close();
});

test('repair: after a death every segment has its owners again', async (t) => {
  const { world, records } = await loaded([...NAMES, 'd'], 30);
  Object.assign(world.peer('b'), { state: 'down', reachable: false });
  world.changeRing();
  await world.settle();
  await world.peer('b').catalog.close();
  const b = world.peer('b');
  world.peers.delete(b.id);
  await assertInOrder(t, world, records);
  world.close();
});

test('repair: last copies of snapshots go first, then pinned files, then the rest', async (t) => {
  const world = new RepairWorld(NAMES);
  world.pinned.push('/z');
  const paths = ['/a', '/z'].flatMap((root) =>
    Array.from({ length: 10 }, (_, at) => `${root}/${at}`),
  );
  const records = paths.map((path) => recordOf(path));
  for (const record of records) await world.load(record);
  await world.settle();
  let endRescue = (): void => undefined;
  const rescue = new Promise<boolean>((resolve) => (endRescue = () => resolve(true)));
  for (const { loop } of world.peers.values())
    loop.add({ isUrgent: true, round: () => rescue }).request();
  Object.assign(world.peer('c'), { state: 'down', reachable: false });
  world.peer('c').loop.close();
  world.changeRing();
  await world.pass(500);
  t.is(world.copies.length, 0);
  endRescue();
  await world.settle();
  for (const name of ['a', 'b']) {
    const own = world.copies
      .map(({ order }) => order)
      .filter(({ record }) => world.ownersOf(record.path, 0, 1)[0] === name)
      .map(({ record, risk }) => `${record.path.slice(0, 2)} ${risk ?? 'rest'}`);
    t.deepEqual(
      own.filter((each, at) => each !== own[at - 1]),
      ['/z pinned', '/a rest'],
    );
  }
  world.close();
});

test('repair: a member that drains keeps its copies, and everything is elsewhere after', async (t) => {
  const { world, records } = await loaded([...NAMES, 'd'], 30, 1);
  const leaver = world.peer('b');
  const before = new Set(leaver.segments);
  leaver.state = 'draining';
  world.changeRing();
  await world.settle();
  t.deepEqual(leaver.segments, before);
  t.is(await leaver.catalog.count(), 0);
  world.peers.delete(leaver.id);
  await assertInOrder(t, world, records);
  world.close();
});

test('repair: what a member that drains has is found after another change of the ring', async (t) => {
  const { world, records } = await loaded([...NAMES, 'd'], 30, 1);
  const leaver = world.peer('b');
  leaver.state = 'draining';
  world.changeRing();
  world.add('e');
  world.changeRing();
  world.add('f');
  world.changeRing();
  await world.settle();
  world.peers.delete(leaver.id);
  await assertInOrder(t, world, records);
  world.close();
});

test('repair: the first home learns the file though only the second one has it', async (t) => {
  const { world, records } = await loaded(NAMES, 20);
  for (const { path, replicaCount } of records) {
    const [first = ''] = world.ownersOf(path, 0, replicaCount);
    await world.peer(first).catalog.delete(path);
  }
  for (const { repairer } of world.peers.values()) repairer.request();
  await world.settle();
  await assertInOrder(t, world, records);
  world.close();
});

test('repair: a home that comes back with an old record learns the newer one', async (t) => {
  const { world } = await loaded(NAMES, 0);
  world.jobs.push('early', 'late');
  // The newer object carries an older time, as after a restore from a backup.
  const old = recordOf('/f', { version: 'v1', mtimeMs: 900, ...loadedBy('early') });
  const newer = recordOf('/f', { version: 'v2', mtimeMs: 100, ...loadedBy('late') });
  await world.load(newer);
  for (const home of world.ownersOf('/f', 0, 2)) {
    for (const other of world.ownersOf('/f', 0, 2)) {
      await world.peer(other).catalog.putAll([other === home ? old : newer]);
    }
    // What it holds of the old version is of no use to anybody.
    for (const index of [0, 1, 2]) world.peer(home).segments.add(nameOf({ ...old, index }));
    world.peer(home).repairer.request();
    await world.settle();
    for (const { catalog } of world.peers.values()) {
      const record = await catalog.get('/f');
      t.true(record === undefined || record.version === 'v2');
    }
  }
  t.true(world.copies.every(({ order }) => order.record.version === 'v2'));
  world.close();
});

test('repair: a peer that is no home any more does not bring an old record back', async (t) => {
  const { world } = await loaded(NAMES, 0);
  world.jobs.push('early', 'late');
  const old = recordOf('/f', { version: 'v1', mtimeMs: 900, ...loadedBy('early') });
  const newer = recordOf('/f', { version: 'v2', mtimeMs: 100, ...loadedBy('late') });
  await world.load(newer);
  const homes = world.ownersOf('/f', 0, 2);
  const stranger = NAMES.find((name) => !homes.some((home) => home === name)) ?? '';
  await world.peer(stranger).catalog.putAll([old]);
  world.peer(stranger).repairer.request();
  await world.settle();
  t.deepEqual((await world.homesOf('/f')).sort(), [...homes].sort());
  t.is((await world.peer(homes[0] ?? '').catalog.get('/f'))?.version, 'v2');
  world.close();
});

test('repair: an owner that is away for a moment gets its segments when it is back', async (t) => {
  const { world, records } = await loaded([...NAMES, 'd'], 20);
  const away = world.peer('c');
  away.segments.clear();
  // As after its restart, or the news of its disk.
  for (const { repairer } of world.peers.values()) repairer.request();
  away.reachable = false;
  world.add('e');
  world.changeRing();
  await world.pass(5000);
  t.true(
    [...world.peers.values()].some(({ repairer }) => !repairer.status.idle),
    'somebody waits for the peer that is away',
  );
  away.reachable = true;
  await world.settle();
  await assertInOrder(t, world, records);
  world.close();
});

test('repair: a file is not forgotten before all of its homes have it', async (t) => {
  const { world, records } = await loaded(NAMES, 20);
  const joined = world.add('d');
  joined.reachable = false;
  world.changeRing();
  await world.pass(3000);
  for (const { path } of records) t.is((await world.homesOf(path)).length, 2);
  joined.reachable = true;
  await world.settle();
  await assertInOrder(t, world, records);
  world.close();
});

test('repair: a change of the ring in the middle starts the walk anew', async (t) => {
  const { world, records } = await loaded(NAMES, 30);
  world.add('d');
  world.changeRing();
  let changed = false;
  world.onCopy = () => {
    if (!changed) {
      changed = true;
      world.add('e');
      world.changeRing();
    }
    return undefined;
  };
  await world.settle();
  t.true(changed);
  for (const { repairer } of world.peers.values())
    t.is(repairer.status.epoch, world.epoch as never);
  await assertInOrder(t, world, records);
  world.close();
});

test('repair: copies that fail are tried again, later and later', async (t) => {
  const { world, records } = await loaded(NAMES, 1);
  const [record = recordOf('/none')] = records;
  const owner = world.peer(world.ownersOf(record.path, 1, 2)[0] ?? '');
  owner.segments.clear();
  const times = new Set<number>();
  world.onCopy = () => {
    times.add(world.clock.nowMs());
    return Promise.reject(new RingloadError('peer_unreachable', 'the link broke'));
  };
  for (const { repairer } of world.peers.values()) repairer.request();
  await world.pass(60_000);
  t.true(times.size >= 4 && times.size <= 10, `${times.size} attempts in a minute`);
  t.false(world.isQuiet());
  world.onCopy = () => undefined;
  await world.settle();
  await assertInOrder(t, world, records);
  world.close();
});

test('repair: fewer copies than ordered is a failure too', async (t) => {
  const { world, records } = await loaded(NAMES, 5);
  for (const name of NAMES) world.peer(name).segments.delete('/f0 v1 100 0');
  const owner = world.peer(world.ownersOf('/f1', 0, 2)[0] ?? '');
  owner.segments.delete('/f1 v1 100 0');
  let refusals = 2;
  world.onCopy = () => (refusals-- > 0 ? 'failed' : undefined);
  for (const { repairer } of world.peers.values()) repairer.request();
  await world.settle();
  t.true(owner.segments.has('/f1 v1 100 0'));
  t.is(records.length, 5);
  world.close();
});

test('repair: a catalogue that fails once is walked again', async (t) => {
  const { world, records } = await loaded(NAMES, 10);
  world.add('d');
  const { catalog } = world.peer('a');
  const scan = catalog.scan.bind(catalog);
  let failures = 1;
  catalog.scan = (request) =>
    failures-- > 0 ? Promise.reject(new RingloadError('cache_io', 'bad sector')) : scan(request);
  world.changeRing();
  await world.settle();
  t.true(failures < 0);
  await assertInOrder(t, world, records);
  world.close();
});

test('repair: files of a running job are left to it, and seen to when it ends', async (t) => {
  const { world } = await loaded(NAMES, 0);
  world.jobs.push('job');
  const record = recordOf('/f', loadedBy('job'));
  await world.load(record);
  world.activeJobs.add('job');
  const owner = world.peer(world.ownersOf('/f', 0, 2)[0] ?? '');
  owner.segments.clear();
  for (const { repairer } of world.peers.values()) repairer.request();
  await world.settle();
  t.deepEqual([world.copies, world.handOvers], [[], []]);
  world.activeJobs.clear();
  for (const { repairer } of world.peers.values()) repairer.request();
  await world.settle();
  await assertInOrder(t, world, [record]);
  world.close();
});

test('repair: an owner gets one batch for a page, and again what it has not begun', async (t) => {
  for (const takenCount of [Infinity, 7]) {
    const { world, records } = await loaded(NAMES, 100);
    const lostCount = world.peer('a').segments.size;
    world.takenCount = takenCount;
    world.peer('a').segments.clear();
    for (const { repairer } of world.peers.values()) repairer.request();
    await world.settle(100);
    await assertInOrder(t, world, records);
    t.is(world.copies.length, lostCount);
    if (takenCount === Infinity) t.is(world.batchCount, NAMES.length);
    world.close();
  }
});

test('repair: is idle only under the epoch it walked, and counts what it was asked', async (t) => {
  const { world } = await loaded(NAMES, 5);
  const { repairer } = world.peer('a');
  const before = repairer.status;
  t.like(before, { idle: true, epoch: world.epoch as never });
  repairer.request(['/f1']);
  t.false(repairer.status.idle);
  t.true(repairer.status.requestCount > before.requestCount);
  await world.settle();
  t.true(repairer.status.idle);
  world.add('d');
  world.changeRing();
  t.false(repairer.status.idle);
  t.not(repairer.status.epoch, world.epoch as never);
  await world.settle();
  t.is(repairer.status.epoch, world.epoch as never);
  world.close();
});

test('repair: a thousand files handed over one by one cost no walk each', async (t) => {
  const { world } = await loaded(['a', 'b'], 300);
  const { catalog, repairer } = world.peer('a');
  let scans = 0;
  const scan = catalog.scan.bind(catalog);
  catalog.scan = (request) => {
    scans += 1;
    return scan(request);
  };
  for (let number = 0; number < 1000; number += 1) {
    repairer.request([`/f${number % 300}`]);
    await turn();
    world.clock.advance(1);
  }
  await world.settle();
  t.is(scans, 0);
  world.close();
});

const sentCountOf = ({ handOvers }: RepairWorld): number =>
  handOvers.splice(0).reduce((sum, { count }) => sum + count, 0);

test('repair: of more files than are remembered one by one, only their range is checked', async (t) => {
  const { world } = await loaded(['a', 'b'], 10);
  const names = Array.from({ length: 100_000 }, (_unused, number) => `/f4-${number}`);
  world.peer('a').repairer.request(['/f3', ...names, '/f6']);
  await world.settle();
  t.is(sentCountOf(world), 4);
  world.close();
});

for (const fileCount of [40, 400]) {
  test(`repair: of ${fileCount} files, a load sends none and a join or a drain those that move`, async (t) => {
    const { world } = await loaded(['a', 'b', 'c', 'd', 'e', 'f', 'g'], 0);
    const records = Array.from({ length: fileCount }, (_unused, number) =>
      recordOf(`/f${number}`, { sizeBytes: 1, loadNumber: 5 }),
    );
    for (const record of records) await world.load(record);
    const homes = records.map(({ path }) => world.ownersOf(path, 0, 2));
    const stray = [...world.peers.values()].find(({ id }) => !homes[0]!.includes(id))!;
    for (const { catalog } of world.peers.values()) {
      const own = await catalog.scan({ root: '', limit: Infinity });
      await catalog.hold(own.map((record) => ({ record, holder: PASS, isNew: false })));
    }
    await stray.catalog.putAll(records.slice(0, 1));
    for (const { repairer } of world.peers.values()) repairer.requestAfterJob([''], PASS);
    await world.settle();
    t.is(sentCountOf(world), 2, 'the stray record goes to both homes');
    const { id } = world.add('new');
    world.changeRing();
    await world.settle();
    const movedCount = records.filter(({ path }) => world.ownersOf(path, 0, 2).includes(id)).length;
    t.is(sentCountOf(world), movedCount);
    await assertInOrder(t, world, records);
    // The member that leaves has stood in for the second home of a file that stays.
    const staying = records.find(({ path }) => !world.ownersOf(path, 0, 2).includes(id))!;
    const name = nameOf({ ...staying, index: 0 });
    world.peer(world.ownersOf(staying.path, 0, 2)[1]!).segments.delete(name);
    world.peer(id).segments.add(name);
    world.handOvers.length = 0;
    world.peer(id).state = 'draining';
    world.changeRing();
    await world.settle();
    t.is(sentCountOf(world), movedCount);
    world.peers.delete(id);
    await assertInOrder(t, world, records);
    world.close();
  });
}

test('repair: the last files get their copies although the ring changes in each walk', async (t) => {
  const { world } = await loaded(['a'], 0);
  const { catalog } = world.peer('a');
  await catalog.putAll(
    Array.from({ length: 4000 }, (_unused, number) => recordOf(`/f${number}`, { sizeBytes: 0 })),
  );
  const last = recordOf('/last');
  await world.load(last);
  let pageCount = 0;
  world.onHandOver = (to) => {
    if (to === 'b' && ++pageCount % 3 === 0) world.changeRing();
  };
  let copiedAt = 0;
  world.onCopy = () => void (copiedAt = pageCount);
  world.add('b').loop.close();
  world.changeRing();
  await world.until('a copy', () => world.holdersOf(last, 0).length === 2 || pageCount > 12);
  t.is(copiedAt, 7, 'five pages, two of which a change has cut short');
  world.close();
});

test('repair: closed in the middle, it stops and starts nothing any more', async (t) => {
  const { world } = await loaded(NAMES, 30);
  world.add('d');
  world.changeRing();
  await world.until('a copy', () => world.copies.length > 0);
  world.close();
  await turn();
  const count = world.copies.length;
  for (const { repairer } of world.peers.values()) repairer.request();
  await world.pass(5000);
  t.true(world.copies.length <= count + 4 * NAMES.length);
  t.true([...world.peers.values()].every(({ repairer }) => !repairer.status.idle));
});

test('repair: whatever happens to peers and links, placement comes in order', async (t) => {
  for (const seed of seeds(sampleOf(25))) {
    try {
      await drawnStory(t, seed);
    } catch (error) {
      t.log(`SEED=${seed}`);
      throw error;
    }
  }
});

async function drawnStory(t: ExecutionContext, seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const below = (limit: number): number => Math.floor(random.next() * limit);
  const { world, records } = await loaded(['a', 'b', 'c', 'd'], 12);
  world.onCopy = () => {
    if (random.next() < 0.1) throw new RingloadError('deadline_exceeded', 'drawn');
    return undefined;
  };
  world.onHandOver = () => {
    if (random.next() < 0.1) throw new RingloadError('peer_unreachable', 'drawn');
  };
  let drained = false;
  for (let step = 0; step < 6; step += 1) {
    const peers = [...world.peers.values()];
    const drawn = peers[below(peers.length)];
    const kind = below(3);
    if (kind === 0) {
      world.add(`n${step}`);
      world.changeRing();
    } else if (kind === 1 && drawn?.state === 'up') {
      drawn.reachable = false;
      await world.pass(below(2000));
      drawn.reachable = true;
    } else if (kind === 2 && drawn && !drained && drawn.state === 'up') {
      drained = true;
      drawn.state = 'draining';
      world.changeRing();
    }
    await world.pass(below(100));
  }
  await world.settle();
  for (const [id, { state }] of world.peers) if (state === 'draining') world.peers.delete(id);
  await assertInOrder(t, world, records);
  world.close();
}

test('repair: four join in one breath, and what lies far from its new owners is found', async (t) => {
  const { world, records } = await loaded(['a', 'b'], 30, 1);
  for (const name of ['c', 'd', 'e', 'f']) {
    world.add(name);
    world.changeRing();
  }
  await world.settle();
  await assertInOrder(t, world, records);
  const missing = [...world.peers.values()].map(
    ({ repairer }) => repairer.status.missingSegmentCount,
  );
  t.deepEqual(missing, [0, 0, 0, 0, 0, 0]);
  world.close();
});

test('repair: tells beforehand what has to be moved, and counts it down', async (t) => {
  const { world } = await loaded(['a', 'b', 'c'], 30);
  const release: (() => void)[] = [];
  world.onCopy = () => new Promise((resolve) => void release.push(() => resolve(undefined)));
  world.peer('c').state = 'down';
  world.peer('c').reachable = false;
  world.peer('c').loop.close();
  world.changeRing();
  await world.until('the first copies', () => release.length > 0);
  await world.pass(50);
  const expected = sumOf(world, 'leftSegments');
  t.is(sumOf(world, 'leftBytes'), expected * SEGMENT_BYTES);
  t.is(sumOf(world, 'movedSegments'), 0);
  t.true(sumOf(world, 'leftFiles') > 0);

  world.onCopy = () => undefined;
  for (const each of release) each();
  await world.settle();
  const copied = world.copies.length;
  t.is(expected, copied, 'what was said beforehand');
  t.is(sumOf(world, 'movedSegments'), copied);
  t.is(sumOf(world, 'movedBytes'), copied * SEGMENT_BYTES);
  for (const figure of ['leftSegments', 'leftBytes', 'leftFiles'] as const) {
    t.is(sumOf(world, figure), 0, figure);
  }
  world.close();
});

/** Over all peers that can be reached. */
function sumOf(
  world: RepairWorld,
  figure: 'movedSegments' | 'movedBytes' | 'leftSegments' | 'leftBytes' | 'leftFiles',
): number {
  const peers = [...world.peers.values()].filter(({ reachable }) => reachable);
  return peers.reduce((sum, { repairer }) => sum + repairer.status[figure], 0);
}

test('repair: peers that join one after the other cause one walk', async (t) => {
  const { world, records } = await loaded(NAMES, 20);
  const joinMany = async (from: number, count: number): Promise<void> => {
    for (let at = from; at < from + count; at++) {
      world.add(`new${at}`);
      world.changeRing();
      // Half of the settle delay.
      world.clock.advance(5);
      await turn();
    }
  };
  const walkedEpoch = (): number | undefined => world.peer('a').repairer.status.epoch;
  const before = walkedEpoch();
  await joinMany(0, 12);
  t.deepEqual([walkedEpoch(), world.copies], [before, []]);
  await world.settle();
  await assertInOrder(t, world, records);
  world.copies.length = 0;
  await joinMany(12, 70);
  t.not(world.copies.length, 0, 'a ring that never rests is repaired too');
  world.close();
});

test('repair: the others wait for a peer that moves files, and do its part if it dies', async (t) => {
  const { world, records } = await loaded([...NAMES, 'd'], 30);
  const mover = world.peer('b');
  mover.loop.close();
  mover.state = 'draining';
  world.changeRing();
  await world.pass(3000);
  t.is(sentCountOf(world), 0);
  Object.assign(mover, { state: 'down', reachable: false });
  await world.settle();
  world.peers.delete(mover.id);
  await assertInOrder(t, world, records);
  world.close();
});
