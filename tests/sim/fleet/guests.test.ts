/** Guests beside three members, on virtual time. */
import test from 'ava';
import { checkCluster } from '../../../src/findings/cluster-checks.ts';
import { nativeCrc32c } from '../../../src/cache/io/checksums/native-crc32c.ts';
import { progressView } from '../../../src/cli/progress/view.ts';
import { UNPINNED_INDEX, type JobSpec } from '../../../src/load/job/spec/spec.ts';
import { GRANT_MS } from '../../../src/versions/leases/lease-grants.ts';
import { MemorySegmentCache } from '../../support/memory/memory-segment-cache.ts';
import { SEED } from '../../support/seed.ts';
import { REGION_BYTES } from '../cluster/sim-config.ts';
import { MOUNT, SIM_MOUNT } from '../cluster/sim-ufs.ts';
import { CONFIG, type FleetPeer } from './fleet-peer.ts';
import { joinCostAmong } from './guest-joins.ts';
import { logIndex } from '../../../src/base/ids.ts';
import { nameOf } from '../../../src/cache/file-catalog.ts';
import { RingloadError } from '../../../src/base/errors.ts';
import { parsedLevel } from '../../../src/read/engine/door.ts';
import {
  FILE,
  FILE_BYTES,
  FILE_COUNT,
  leaseAt,
  open,
  POOL,
  ROOT,
  SEGMENT_COUNT,
} from './guest-scene.ts';

const isCutOff = ({ services }: FleetPeer): boolean => services!.order.currency.isCutOff;
const segmentsAt = ({ cache }: FleetPeer): number => cache.usage().segmentCount;

test.serial(
  'guests: they come and go without an entry in the log, and keep what they read',
  async (t) => {
    const scene = await open(t);
    const first = await scene.guest();
    await scene.load();
    const { state } = scene.ring.cluster;
    const index = state.lastEntry;
    const second = await scene.guest();
    t.deepEqual(await scene.addresses(), [first.address, second.address]);
    t.deepEqual([await scene.read(second), segmentsAt(first), segmentsAt(second)], [1, 0, 3]);
    await scene.settle('a stop', first.stop());
    t.deepEqual(await scene.addresses(), [second.address]);
    second.powerOff();
    await scene.pass(5000);
    t.deepEqual([await scene.addresses(), state.lastEntry], [[], index]);
  },
);

test.serial('guests: a join costs the leader the same among more of them', async (t) => {
  t.timeout(120_000);
  const [few, many] = [await joinCostAmong(3, SEED), await joinCostAmong(40, SEED)];
  t.like(many, { logEntries: 0, stateBytes: 0 });
  t.true(many.packets < 1.5 * few.packets && many.otherPackets < 4, JSON.stringify([few, many]));
});

test.serial(
  'guests: a load waits for those at its start, and later ones fill themselves',
  async (t) => {
    const scene = await open(t);
    const [stays, leaves, other] = [
      await scene.guest(),
      await scene.guest(),
      await scene.guest([]),
    ];
    const id = await scene.submit({ on: POOL });
    leaves.powerOff();
    const { state, pass, guests, counters } = await scene.ended(id);
    t.like({ state, pass, ...guests }, { state: 'SUCCEEDED', pass: 1, count: 2, completeCount: 1 });
    t.is(counters.ufsBytes, FILE_COUNT * FILE_BYTES);
    t.deepEqual([stays, other].map(segmentsAt), [SEGMENT_COUNT, 0]);
    const sent = scene.peers.slice(0, 3).map((member) => {
      const { endpoint } = member;
      const { open: serve } = endpoint!;
      const counts = { count: 0 };
      endpoint!.open = (...asked) => ((counts.count += 1), serve(...asked));
      return counts;
    });
    const later = Array.from({ length: 5 }, () => scene.addGuest(POOL));
    await scene.until('the copies', () =>
      later.every((each) => segmentsAt(each) === SEGMENT_COUNT),
    );
    t.deepEqual(
      sent.map(({ count }) => count),
      [0, 0, 0],
    );
    await scene.free();
    await scene.until('the disks', () => later.every((each) => segmentsAt(each) === 0));
    t.deepEqual(scene.ring.cluster.state.current.guests, { selections: [], selectors: [] });
  },
);

test.serial('guests: a declared label is accepted without a guest, and no other one', async (t) => {
  const scene = await open(t);
  scene.ring.cluster.guests.roll.declared = POOL;
  await t.throwsAsync(scene.submit({ on: ['pool=b'] }), {
    message: /no live peer has this label.*--guest-label on the members declares pool=a/,
  });
  t.like(await scene.load({ on: POOL, snapshot: true, keepSnapshots: 2 }), {
    state: 'SUCCEEDED',
    guests: { count: 0, selectsNoMember: true },
  });
  const guest = await scene.guest();
  await scene.until('the copies', () => segmentsAt(guest) === SEGMENT_COUNT);
  scene.put(2);
  t.is(await scene.read(guest), 1);
  const { guests } = await scene.load({ on: POOL, snapshot: true, keepSnapshots: 2 });
  t.deepEqual([guests?.completeCount, segmentsAt(guest)], [1, 2 * SEGMENT_COUNT]);
  t.is(await scene.read(guest), 2);
});

test.serial('guests: a small one keeps whole files of the newest load, and is named', async (t) => {
  const scene = await open(t);
  const guest = scene.add();
  // Half of so small a cache is for selected files.
  guest.cache = new MemorySegmentCache({ capacityBytes: 9 * FILE_BYTES, crc32c: nativeCrc32c });
  guest.guestLabels = POOL;
  await scene.restart(guest);
  for (const path of [ROOT, `${MOUNT}/newer`]) {
    scene.put(1, path);
    const { state, guests, warning } = await scene.load({ path, on: POOL });
    t.like({ state, ...guests }, { state: 'SUCCEEDED', count: 1, incompleteCount: 1 });
    t.regex(warning ?? '', /guest p3 lacks files: it has no room for 5\.\d+ KiB/);
  }
  await scene.pass(2000);
  const leased: string[] = [];
  for await (const { key } of guest.cache.segments())
    if (guest.cache.leasesOf(key).length > 0 && key.index === 2) leased.push(key.path);
  t.deepEqual(
    leased.sort(),
    [0, 1, 2, 3].map((at) => `${MOUNT}/newer/${at}`),
  );
  t.is(await scene.read(guest, `${ROOT}/5`), 1);
});

test.serial('guests: one that cannot copy ends a load promptly, with the cause', async (t) => {
  const scene = await open(t);
  scene.config = { ...CONFIG, cache: { ...CONFIG.cache, regionSizeBytes: REGION_BYTES } };
  const guest = await scene.guest();
  const { cache } = guest;
  const reserve = cache.reserve.bind(cache);
  cache.reserveNow = () => undefined;
  cache.reserve = () => Promise.reject(new Error('it is stuck'));
  await scene.load({ on: POOL });
  await scene.pass(16_000);
  const id = await scene.submit({ on: POOL });
  await scene.pass(1500);
  const waiting = (await scene.settle('a status', scene.ring.jobs.status({ id })))!;
  const rates = { bytesPerSecond: undefined, filesPerSecond: undefined };
  t.regex(progressView(waiting, rates).note, /^waiting for guest \S+$/);
  const { warning = '', elapsedMs } = await scene.ended(id);
  t.regex(warning, /17\.6 KiB were not copied: .*it is stuck/);
  t.true(elapsedMs < 6000, String(elapsedMs));
  cache.reserve = reserve;

  const path = `${MOUNT}/large`;
  scene.world.ufs.put(path, Buffer.alloc(3 * REGION_BYTES));
  const large = await scene.load({ path, on: POOL, segmentSizeBytes: 2 * REGION_BYTES });
  t.regex(large.warning ?? '', /cannot store 192 KiB: a segment of 128 KiB does not fit into its/);

  const directories = [{ path: '/nvme', state: 'failed' } as const];
  const usage = { ...cache.usage(), capacityBytes: 0, directories };
  cache.usage = () => usage;
  scene.put(2);
  const failed = await scene.load({ on: POOL });
  t.regex(failed.warning ?? '', /cannot store 17\.6 KiB: its cache directory \/nvme has failed$/);
  await scene.pass(2000);
  const checks = checkCluster(await scene.settle('a status', scene.ring.admin.view()), new Map());
  t.deepEqual(
    checks.filter(({ subject }) => subject === 'guests').map(({ text }) => text),
    ['guest p3 cannot store files: its cache directory /nvme has failed'],
  );
});

test.serial('guests: one that lacks the store does not count as having the files', async (t) => {
  const scene = await open(t, { ...CONFIG, ufs: { ...CONFIG.ufs, mounts: [SIM_MOUNT] } });
  scene.config = CONFIG;
  await scene.guest();
  const { warning = '' } = await scene.load({ on: POOL });
  t.regex(warning, /cannot serve .*model\/0, because it does not know that store/);
});

for (const kind of [{}, { snapshot: true, keepSnapshots: 1, hasOneCopy: true }] as const) {
  const what = 'snapshot' in kind ? 'a snapshot' : 'a load';
  test.serial(`guests: a lost member leaves them ${what}, also for a new one`, async (t) => {
    const scene = await open(t);
    await scene.turnChecksOff();
    const [probed, unprobed] = [await scene.guest(), await scene.guest()];
    await scene.expire(await scene.load({ on: POOL, ...kind }));
    t.is(await scene.lackAt(probed), undefined);
    await scene.pass(2000);
    scene.home.powerOff();
    scene.put(2);
    for (const pauseMs of [0, 4000, 40_000]) {
      await scene.pass(pauseMs);
      const beganMs = scene.world.time.nowMs;
      t.deepEqual(
        [await scene.lackAt(probed), await scene.lackAt(unprobed)],
        [undefined, undefined],
      );
      t.true(scene.world.time.nowMs - beganMs <= 1000);
    }
    // The ring gives the lost version up.
    if (!('snapshot' in kind)) t.is(await scene.read(scene.leader!), 2);
    unprobed.powerOff();
    await scene.restart(unprobed);
    const late = await scene.guest();
    await scene.until('the copies', () => segmentsAt(late) === SEGMENT_COUNT);
    for (const guest of [probed, unprobed, late])
      t.deepEqual([await scene.readAll(guest), await scene.lackAt(guest)], ['111111', undefined]);
    const { files } = await scene.settle(
      'a listing',
      scene.ring.reader.listRecords({ root: FILE, limit: 1 }),
    );
    t.deepEqual(files, []);
    await scene.free();
    await scene.until('the disk', () => segmentsAt(late) === 0);
    t.is(await scene.readAll(late), '222222');
  });

  test.serial(`guests: one restarts with ${what} and without a member`, async (t) => {
    const scene = await open(t);
    await scene.turnChecksOff();
    const guest = await scene.guest();
    await scene.load({ on: POOL, ...kind });
    await scene.pass(200);
    scene.put(2);
    for (const peer of scene.peers) peer.powerOff();
    await scene.restart(guest);
    t.deepEqual(
      [await scene.readAll(guest), await scene.lackAt(guest), isCutOff(guest)],
      ['111111', undefined, true],
    );
    guest.powerOff();
    const [first] = await guest.catalog.scan({ root: ROOT, limit: 1 });
    await guest.catalog.delete(nameOf(first!));
    await scene.restart(guest);
    t.regex((await scene.lackAt(guest)) ?? '', /does not respond|only on/);
    for (const member of scene.peers.slice(0, 3)) member.start([]);
    await scene.until('the ring', () => !isCutOff(guest));
    // Its pauses have grown with each attempt that met only some of the members.
    await scene.pass(40_000);
    t.deepEqual(
      [await scene.readAll(guest), await guest.services!.order.catalog.count()],
      ['111111', FILE_COUNT],
    );
  });

  test.serial(
    `guests: reads and probes of ${what} ask no member beside an index load`,
    async (t) => {
      const scene = await open(t);
      const guest = await scene.guest();
      await scene.load({ on: POOL, ...kind });
      await scene.pass(1000);
      scene.put(1, `${MOUNT}/other`);
      scene.world.ufs.put(`${MOUNT}/list`, Buffer.from(`${MOUNT}/other/1\n`));
      const { network } = guest.services!.cluster;
      const request = network.request.bind(network);
      const asked = new Set<string>();
      network.request = (...given) => (asked.add(given[1]), request(...given));
      await scene.withLease(guest);
      asked.clear();
      const id = await scene.submit({ path: `${MOUNT}/list`, index: UNPINNED_INDEX });
      do {
        await scene.pass(2);
        t.deepEqual([await scene.read(guest), await scene.lackAt(guest)], [1, undefined]);
      } while (guest.services!.cluster.state.current.jobs.get(id)?.state !== 'SUCCEEDED');
      await scene.pass(1000);
      t.deepEqual([...asked].sort(), ['guest.follow', 'guest.lease', 'guest.use']);
    },
  );
}

test.serial(
  'guests: a new one gets evicted bytes from the store, in the loaded version only',
  async (t) => {
    const scene = await open(t);
    await scene.load({ on: ['*'] });
    for (const { cache } of scene.peers)
      for await (const { key } of cache.segments()) await cache.drop(key);
    scene.world.ufs.put(FILE, Buffer.alloc(FILE_BYTES, 2));
    for (const { cache } of scene.peers.filter((peer) => peer !== scene.home)) {
      cache.reserveNow = () => undefined;
      cache.reserve = () => Promise.reject(new RingloadError('cache_full', 'all is pinned'));
    }
    const guest = await scene.guest();
    await scene.pass(3000);
    t.deepEqual(
      [segmentsAt(guest), await scene.lackAt(guest)],
      [SEGMENT_COUNT - 3, `this peer does not have all of ${FILE}`],
    );
    t.is(await scene.readAll(guest), '211111');
  },
);

test.serial('guests: during a pass one lists old and new files as it serves them', async (t) => {
  // A round would change the new file between the listing and the read.
  const scene = await open(t, { ...CONFIG, ufs: { ...CONFIG.ufs, checkIntervalMs: 0 } });
  const guest = await scene.guest();
  await scene.load({ on: POOL });
  const { ufs } = scene.world;
  for (const path of [FILE, `${ROOT}/new`]) ufs.put(path, Buffer.alloc(20, 2));
  const { proposer } = scene.ring.cluster;
  const commit = proposer.commitAsLeader.bind(proposer);
  proposer.commitAsLeader = (command) =>
    command.kind === 'job.missed' ? new Promise(() => undefined) : commit(command);
  await scene.submit({ on: POOL });
  await scene.pass(1000);
  ufs.put(`${ROOT}/new`, Buffer.alloc(30, 3));
  const listing = guest.services!.reader.browse({ prefix: `${ROOT}/`, delimiter: '/', limit: 10 });
  const sizes = parsedLevel(await scene.settle('a listing', listing)).objects.map(
    ({ sizeBytes }) => sizeBytes,
  );
  // The listing is a check of the older file. It proves nothing against a record of the running pass.
  t.deepEqual([sizes[0], sizes.at(-1)], [20, 20]);
  t.deepEqual([await scene.read(guest), await scene.read(guest, `${ROOT}/new`)], [2, 2]);
});

for (const change of ['a load', 'a free that the state has dropped'] as const) {
  test.serial(`guests: one that gets the whole state anew finds ${change} in it`, async (t) => {
    const scene = await open(t);
    const guest = await scene.guest();
    await scene.load({ on: POOL });
    await scene.settle('a stop', guest.stop());
    scene.put(2);
    await (change === 'a load' ? scene.expire(await scene.load()) : scene.free());
    if (change !== 'a load')
      for (let count = 0; count < 101; count++) await scene.free(`${MOUNT}/other`);
    scene.home.powerOff();
    await scene.pass(40_000);
    // No member has the entries from there on.
    await guest.files.state.write({ ...(await guest.files.state.read())!, index: logIndex(0) });
    await scene.restart(guest);
    t.is(await scene.readAll(guest), '222222');
    await scene.until(
      'the check',
      () => guest.services!.cluster.guests.marks!.progress.marks.length === 0,
    );
    t.is(await scene.readAll(guest), '222222');
  });
}

test.serial('guests: the first one finds loads whose jobs have left the list', async (t) => {
  const scene = await open(t);
  scene.put(1, `${MOUNT}/other`);
  scene.world.ufs.put(`${MOUNT}/list`, Buffer.from(`${MOUNT}/other/1\n`));
  await scene.expire(await scene.load({ on: ['*'], exclude: ['0'] }));
  await scene.expire(await scene.load({ on: ['*'], path: `${MOUNT}/list`, index: UNPINNED_INDEX }));
  t.like(scene.ring.cluster.state.current.loadedPaths, [
    { proof: { leftOut: [{ path: FILE, sizeBytes: FILE_BYTES }] } },
    { paths: [`${MOUNT}/other/1`] },
  ]);
  t.like(await scene.settle('the loads', scene.ring.jobs.loadsOf(FILE)), [
    { state: 'SUCCEEDED', fileCount: 5, isWhole: false },
  ]);
  const guest = await scene.guest();
  await scene.until('the copies', () => segmentsAt(guest) === SEGMENT_COUNT);
  t.is(await scene.lackAt(guest), undefined);
});

test.serial('guests: they follow new versions within their filters, until a free', async (t) => {
  const scene = await open(t);
  const [whole, part] = [await scene.guest(), await scene.guest(['pool=b'])];
  await scene.load({ on: POOL });
  await scene.load({ on: ['pool=b'], fileFilterRegex: '0' });
  scene.put(2);
  await scene.load();
  await scene.pass(2000);
  t.is(await scene.lackAt(whole), undefined);
  t.is(part.services!.guest!.usage().keptBytes, FILE_BYTES);
  await scene.free(FILE);
  t.regex((await scene.lackAt(whole)) ?? '', /only 5 of the 6 files/);
  await scene.free();
  await scene.load();
  await scene.pass(2000);
  t.is(segmentsAt(whole), 0);
});

test.serial('guests: a free waits for a silent one only if it has a lease', async (t) => {
  const scene = await open(t);
  const [killed, silent] = [await scene.guest(), await scene.guest()];
  await scene.load();
  await scene.kill(killed);
  const beganMs = scene.world.time.nowMs;
  await scene.free();
  t.true(scene.world.time.nowMs - beganMs < 500);
  await scene.load();
  await scene.withLease(silent);
  scene.isolated = silent.address;
  await scene.free();
  t.true(leaseAt(silent) <= 0);
});

test.serial('guests: a free waits for those of an earlier process of a member', async (t) => {
  const scene = await open(t);
  const guest = await scene.guestOfFollower();
  await scene.load();
  await scene.withLease(guest);
  const host = scene.hostOf(guest);
  scene.isolated = guest.address;
  await scene.kill(host);
  host.start([]);
  const { network } = scene.ring.cluster;
  await scene.serving(host);
  await scene.until('its link', () => network.linkTo(host.id)?.connected === true);
  t.true(leaseAt(guest) > 0);
  await scene.free();
  t.true(leaseAt(guest) <= 0);
});

test.serial('guests: a load waits for those of a member that has died', async (t) => {
  // With so short a wait for the member, the load would end before the lease does.
  const liveness = { ...CONFIG.liveness, suspectAfterMs: 700 };
  const scene = await open(t, { ...CONFIG, liveness });
  const guest = await scene.guestOfFollower();
  await scene.load({ replicaCount: 2 });
  await scene.withLease(guest);
  scene.isolated = guest.address;
  await scene.kill(scene.hostOf(guest));
  scene.put(2);
  t.is((await scene.load({ replicaCount: 2 })).state, 'SUCCEEDED');
  t.true(leaseAt(guest) <= 0);
});

test.serial('guests: a member that has missed a load gives them no old version', async (t) => {
  const scene = await open(t);
  const guest = await scene.guest();
  const load = { on: POOL, replicaCount: 2 };
  await scene.load(load);
  const { ring } = scene.ring.cluster;
  const homeOf = (path: string) =>
    ring.readPlacement().ownersOf({ path, index: 0, segmented: true }, 1)[0];
  const paths = Array.from({ length: FILE_COUNT }, (_, at) => `${ROOT}/${at}`);
  const path = paths.find((each) => homeOf(each) !== scene.leader!.id)!;
  const away = scene.peers.find(({ id }) => id === homeOf(path))!;
  await scene.kill(away);
  scene.put(2);
  await scene.load(load);
  // It responds to the guest, and has not heard of the load.
  scene.cutOff = { address: away.address, but: guest.address };
  away.start([]);
  for (let count = 0; count < 20; count++) {
    await scene.pass(1000);
    t.is(await scene.read(guest, path), 2);
  }
});

test.serial('guests: one that returns takes no word of a member that is behind', async (t) => {
  const scene = await open(t);
  const guest = await scene.guestOfFollower();
  await scene.load({ replicaCount: 3 });
  t.is(await scene.read(guest), 1);
  const host = scene.hostOf(guest);
  const behind = scene.peers.find((peer) => ![host, guest, scene.leader].includes(peer))!;
  scene.isolated = guest.address;
  scene.cutOff = { address: behind.address, but: guest.address };
  scene.put(2);
  await scene.load({ replicaCount: 2 });
  await scene.pass(4000);
  // Its first link to come back is that to the member.
  scene.isolated = undefined;
  scene.cutOff = { address: guest.address, but: behind.address, with: scene.cutOff };
  const { network } = guest.services!.cluster;
  await scene.until('that link', () => network.linkTo(behind.id)?.connected === true);
  await scene.pass(1200);
  t.true(isCutOff(guest));
  scene.cutOff = scene.cutOff.with;
  await scene.until('another member', () => [host, scene.leader].includes(scene.hostOf(guest)));
  t.is(await scene.read(guest), 2);
});

test.serial('guests: loads, frees and writes hold at once, also after an absence', async (t) => {
  const scene = await open(t);
  const guest = await scene.guest();
  await scene.load();
  t.is(await scene.read(guest), 1);
  scene.put(2);
  t.is(await scene.read(guest), 1);
  await scene.load();
  t.is(await scene.read(guest), 2);
  scene.put(3);
  await scene.free();
  t.is(await scene.read(guest), 3);
  await scene.load({ on: POOL });
  await scene.settleLeases();
  await scene.write(scene.leader!, 4);
  t.is(await scene.read(guest), 4);
  await scene.write(guest, 5);
  t.is(await scene.read(scene.leader!), 5);

  const other = `${MOUNT}/other`;
  scene.put(1, other);
  await scene.load({ path: other, on: POOL });
  guest.powerOff();
  await scene.write(scene.leader!, 6, `${other}/0`);
  await scene.free();
  await scene.restart(guest);
  await scene.until('freed bytes are gone', () => segmentsAt(guest) <= SEGMENT_COUNT);
  t.true(segmentsAt(guest) >= SEGMENT_COUNT - 3);
  t.deepEqual(
    [await scene.read(guest, `${other}/0`), await scene.read(guest, `${other}/1`)],
    [6, 1],
  );
});

test.serial(
  'guests: a killed one delays one write by a lease, and a stopped one none',
  async (t) => {
    const scene = await open(t);
    const [killed, stopped] = [await scene.guest(), await scene.guest()];
    await scene.settleLeases();
    await scene.settle('a stop', stopped.stop());
    t.true((await scene.write(scene.leader!, 2)) < 200);
    killed.powerOff();
    const delayMs = await scene.write(scene.leader!, 3);
    t.true(delayMs > 500 && delayMs <= GRANT_MS + 200, String(delayMs));
    t.true((await scene.write(scene.leader!, 4)) < 200);
  },
);

test.serial(
  'guests: a write waits for the leases that an earlier process of a host has given',
  async (t) => {
    const scene = await open(t);
    const guest = await scene.guest();
    await scene.settleLeases();
    const host = scene.hostOf(guest);
    const { lease } = guest.services!.order;
    scene.isolated = guest.address;
    await scene.settle('a stop', host.stop());
    host.start([]);
    await scene.write(scene.leader!, 2);
    t.true(lease.leftMs <= 0);
  },
);

test.serial(
  'guests: one serves freed files only while it is cut off, and outlives its host and the quorum',
  async (t) => {
    const scene = await open(t);
    await scene.turnChecksOff();
    const guest = await scene.guest();
    await scene.load({ on: POOL });
    scene.isolated = guest.address;
    scene.put(2);
    await scene.free();
    t.deepEqual([await scene.read(guest), isCutOff(guest)], [1, true]);
    scene.isolated = undefined;
    await scene.until('it is back', () => !isCutOff(guest));
    t.is(await scene.read(guest), 2);
    await scene.load({ on: POOL });
    await scene.pass(1000);
    scene.put(3);
    for (let count = 0; count < 2; count++) {
      scene.hostOf(guest).powerOff();
      await scene.pass(3500);
      for (let at = 0; at < FILE_COUNT; at++) t.is(await scene.read(guest, `${ROOT}/${at}`), 2);
    }
  },
);

test.serial(
  'guests: a host that stops acknowledges no write before its guests have it',
  async (t) => {
    const scene = await open(t);
    const guest = await scene.guest();
    await scene.settleLeases();
    scene.isolated = guest.address;
    scene.hostOf(guest).services!.cluster.guests.host!.close();
    await scene.write(scene.leader!, 2);
    t.true(guest.services!.order.lease.leftMs <= 0);
  },
);

test.serial(
  'guests: one finds the ring again when all members that it knew are gone',
  async (t) => {
    const scene = await open(t);
    const founders = [...scene.peers];
    const heirs = founders.map(() => scene.add());
    const guest = await scene.serving(scene.addGuest(POOL, [founders[0]!, heirs[2]!]));
    scene.isolated = guest.address;
    for (const [at, heir] of heirs.entries()) {
      heir.start([founders[2]!.address]);
      await scene.pass(8000);
      await scene.settle('a stop', founders[at]!.stop());
    }
    await scene.pass(3000);
    scene.isolated = undefined;
    await scene.until('it is listed', () =>
      heirs.some((it) => it.services!.cluster.guests.host!.list().length > 0),
    );
    t.is(await scene.read(guest), 1);
  },
);

test.serial('guests: neither they nor members are ready for a mixture of two loads', async (t) => {
  const scene = await open(t);
  const peers = [await scene.guest(), scene.leader!];
  const { ufs } = scene.world;
  const lacksAfter = async (state: 'SUCCEEDED' | 'FAILED', fields: Partial<JobSpec> = {}) => {
    const job = await scene.load({ on: ['*'], ...fields });
    t.is(job.state, state);
    await scene.expire(job);
    await scene.pass(1000);
    const lacks = [await scene.lackAt(peers[0]!), await scene.lackAt(peers[1]!)];
    return lacks
      .map((lack) => lack?.replace(/.* is a (mixture) .* is FAILED/, '$1') ?? 'ready')
      .join();
  };
  t.is(await lacksAfter('SUCCEEDED', { path: FILE }), 'ready,ready');
  for (let at = 1; at < FILE_COUNT; at++) ufs.refusals.set(`${ROOT}/${at}`, 'ufs_forbidden');
  t.regex(await lacksAfter('FAILED'), /^no load of .*,no load of /, 'one file is not the path');
  ufs.refusals.clear();
  t.is(await lacksAfter('SUCCEEDED'), 'ready,ready');
  ufs.put(FILE, Buffer.alloc(FILE_BYTES, 2));
  ufs.refusals.set(FILE, 'ufs_forbidden');
  t.is(await lacksAfter('FAILED'), 'ready,ready', 'it has replaced nothing');
  scene.put(2);
  t.is(await lacksAfter('FAILED'), 'mixture,mixture');
  t.is(await lacksAfter('FAILED'), 'mixture,mixture');
  t.is(await lacksAfter('SUCCEEDED', { include: ['1'] }), 'mixture,mixture');
  ufs.refusals.clear();
  t.is(await lacksAfter('SUCCEEDED'), 'ready,ready');
});

test.serial(
  'guests: one stays ready while it copies the next snapshot, unless that fails',
  async (t) => {
    const scene = await open(t);
    const guest = await scene.guest();
    const kind = { snapshot: true, keepSnapshots: 2 } as const;
    await scene.load({ on: POOL, ...kind });
    t.is(await scene.lackAt(guest), undefined);
    const { cache } = guest;
    const reserve = cache.reserve.bind(cache);
    const { leasedBytes } = cache.usage();
    let goOn = (): void => undefined;
    const held = new Promise<void>((resolve) => (goOn = resolve));
    cache.reserveNow = () => undefined;
    cache.reserve = (...asked) => held.then(() => reserve(...asked));
    scene.put(2);
    await scene.loadForOthers(kind);
    await scene.pass(500);
    const versioned = `${ROOT}/.snapshot/${scene.ring.cluster.state.current.snapshots.get(ROOT)!.current}`;
    t.deepEqual([await scene.lackAt(guest), cache.usage().leasedBytes], [undefined, leasedBytes]);
    t.regex((await scene.lackAt(guest, versioned)) ?? '', /does not have all/);
    goOn();
    await scene.pass(1000);
    t.deepEqual(
      [await scene.lackAt(guest, versioned), cache.usage().leasedBytes],
      [undefined, leasedBytes],
    );

    const hung = new Promise<void>((resolve) => (goOn = resolve));
    cache.reserve = (...asked) => hung.then(() => reserve(...asked));
    scene.put(4);
    await scene.load({ on: POOL, ...kind });
    await scene.pass(500);
    t.regex((await scene.lackAt(guest)) ?? '', /does not have all/);
    goOn();
    await scene.pass(1000);
    t.is(await scene.lackAt(guest), undefined);

    cache.reserve = () => Promise.reject(new Error('it is stuck'));
    scene.put(3);
    await scene.load(kind);
    await scene.pass(6000);
    t.regex((await scene.lackAt(guest)) ?? '', /does not have all/);
  },
);

test.serial('guests: one without progress is named and left behind, and recovers', async (t) => {
  const scene = await open(t);
  const [stuck, healthy] = [await scene.guest(), await scene.guest()];
  const { cache } = stuck;
  const reserve = cache.reserve.bind(cache);
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  cache.reserveNow = () => undefined;
  cache.reserve = (...given) => released.then(() => reserve(...given));
  const named = async () => {
    await scene.pass(3000);
    const checks = checkCluster(await scene.settle('a status', scene.ring.admin.view()), new Map());
    return checks.filter(({ level }) => level === 'wrong').map(({ text }) => text);
  };
  for (const maxMs of [25_000, 7000]) {
    const { state, guests, warning = '', elapsedMs } = await scene.load({ on: POOL });
    t.like({ state, ...guests }, { state: 'SUCCEEDED', completeCount: 1, incompleteCount: 1 });
    t.regex(warning, /p3 lacks files: its copies make no progress/);
    t.true(elapsedMs < maxMs, String(elapsedMs));
    t.is(await scene.lackAt(healthy), undefined);
    t.deepEqual(await named(), ['guest p3: its copies make no progress: they wait for its disk']);
  }
  release();
  t.deepEqual([await named(), await scene.lackAt(stuck)], [[], undefined]);
});

test.serial('guests: one that sends nothing is waited for once', async (t) => {
  const scene = await open(t);
  const mute = await scene.guest();
  for (const path of [ROOT, `${MOUNT}/other`]) {
    scene.put(1, path);
    await scene.load({ path, on: POOL });
  }
  let askedCount = 0;
  mute.endpoint!.open = () => new Promise(() => (askedCount += 1));
  const late = await scene.guest();
  await scene.pass(6000);
  t.deepEqual([segmentsAt(late), askedCount], [2 * SEGMENT_COUNT, SEGMENT_COUNT]);
});

test.serial(
  'guests: a new one is not ready for a part of a load that has lost files',
  async (t) => {
    const scene = await open(t);
    const first = await scene.guest();
    await scene.load({ path: MOUNT, on: POOL });
    const { home } = scene;
    for (const peer of [first, home]) peer.powerOff();
    scene.world.ufs.delete(FILE);
    await scene.pass(40_000);
    const guest = await scene.guest();
    await scene.pass(3000);
    t.regex((await scene.lackAt(guest)) ?? '', /may be lost with a member/);

    const member = scene.leader!;
    await t.throwsAsync(scene.read(member), { code: 'ufs_not_found' });
    await scene.restart(home);
    await scene.pass(70_000);
    await t.throwsAsync(scene.read(member), { code: 'ufs_not_found' }, 'a check finds it deleted');
    t.is(await scene.lackAt(guest), undefined);
  },
);

test.serial('guests: a cut-off one lists its files without the store', async (t) => {
  const scene = await open(t);
  const guest = await scene.guest();
  await scene.load({ on: POOL });
  await scene.pass(1000);
  for (const member of scene.peers.slice(0, 3)) member.powerOff();
  await scene.pass(6000);
  t.is(await scene.lackAt(guest), undefined);
  scene.world.ufs.isDead = true;
  const listing = guest.services!.reader.browse({
    prefix: `${ROOT}/`,
    delimiter: '/',
    limit: 10,
  });
  t.is(parsedLevel(await scene.settle('a listing', listing)).objects.length, FILE_COUNT);
  t.deepEqual([await scene.read(guest), await scene.lackAt(guest)], [1, undefined]);
});

test.serial('reload: other bytes of the same version reach former owners and guests', async (t) => {
  const scene = await open(t);
  const guest = await scene.guest();
  const reload = (fill: number) => {
    for (let at = 0; at < FILE_COUNT; at++)
      scene.world.ufs.current(`${ROOT}/${at}`)!.bytes.fill(fill);
    return scene.loadForOthers({ reload: true, skipIfExists: false });
  };
  const members = scene.peers.slice(0, 3);
  await scene.load({ replicaCount: 3, on: POOL });
  await reload(1);
  for (const peer of members) t.is(segmentsAt(peer), SEGMENT_COUNT, 'equal copies stay');
  await reload(2);
  for (const peer of [...members, guest]) t.is(await scene.readAll(peer), '222222');

  await scene.load({ replicaCount: 3 });
  const away = members.find((peer) => peer !== scene.leader)!;
  await scene.kill(away);
  await scene.expire(await reload(3));
  await scene.load();
  await scene.restart(away);
  await scene.until('its check', () => scene.ring.cluster.state.current.loadMarks.length === 0);
  const sums = new Set<number>();
  for (const { cache } of members)
    for await (const { lengthBytes, crc32c } of cache.segments())
      if (lengthBytes === 1024) sums.add(crc32c);
  t.is(sums.size, 1, 'no segment has the old bytes');
  for (const peer of members) t.is(await scene.readAll(peer), '333333');
});

test.serial('guests: a miss that one would not keep is read at the ring', async (t) => {
  const scene = await open(t);
  const guest = await scene.guest();
  guest.cache.declines = () => true;
  t.deepEqual([await scene.read(guest), segmentsAt(guest)], [1, 0]);
});

test.serial(
  'guests: a crash right after a switch takes none back to an older snapshot',
  async (t) => {
    const scene = await open(t);
    const guest = await scene.guest();
    const request = { on: POOL, snapshot: true, keepSnapshots: 2 } as const;
    await scene.load(request);
    const currentAt = ({ services }: FleetPeer) =>
      services!.cluster.state.current.snapshots.get(ROOT)!.current;
    const first = currentAt(guest);
    let served = first;
    guest.services!.cluster.state.onChange(() => {
      if (served !== first) return;
      served = currentAt(guest);
      if (served !== first) for (const peer of scene.peers) peer.powerOff();
    });
    scene.put(2);
    await scene.submit(request);
    await scene.until('the switch', () => served !== first);
    await scene.restart(guest);
    t.is(currentAt(guest), served);
    t.is(await scene.readAll(guest), '222222');
  },
);
