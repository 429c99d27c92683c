/** Guests keep the snapshots that tags have placed on them, on virtual time. */
import test from 'ava';
import { nativeCrc32c } from '../../../src/cache/io/checksums/native-crc32c.ts';
import type { JobSpec } from '../../../src/load/job/spec/spec.ts';
import { MemorySegmentCache } from '../../support/memory/memory-segment-cache.ts';
import type { FleetPeer } from './fleet-peer.ts';
import { FILE_BYTES, FILE_COUNT, open, POOL, ROOT, type Scene } from './guest-scene.ts';

const VERSION_BYTES = FILE_COUNT * FILE_BYTES;

/** Loads version `fill` with the tag `v` and that number. */
function load(scene: Scene, fill: number, fields: Partial<JobSpec> = {}) {
  scene.put(fill);
  return scene.load({ snapshot: true, owner: 'ann', tag: `v${fill}`, ...fields });
}

async function tag(scene: Scene, id: string, fields: { move?: true; on?: string[] }) {
  const { snapshots } = scene.ring.http;
  const { snapshot } = snapshots.named(ROOT, id)!;
  await scene.settle('a tag', snapshots.tag(snapshot, { name: 'prod', by: 'ann', ...fields }));
}

/** The tags among `v1` to `v4` for which the guest is ready, once it has had the time to copy. */
async function readyAt(scene: Scene, guest: FleetPeer): Promise<string> {
  await scene.pass(3000);
  const ready: string[] = [];
  for (const name of ['v1', 'v2', 'v3', 'v4'])
    if ((await scene.lackAt(guest, ROOT, name)) === undefined) ready.push(name);
  return ready.join(' ');
}

/** Holds up the guest's copies. @returns what lets them go on */
function holdCopies({ cache }: FleetPeer): () => void {
  const { promise: held, resolve } = Promise.withResolvers<void>();
  const reserve = cache.reserve.bind(cache);
  cache.reserveNow = () => undefined;
  cache.reserve = (...asked) => held.then(() => reserve(...asked));
  return resolve;
}

test.serial(
  'placed tags: guests follow a tag, and keep the snapshot that it has left',
  async (t) => {
    const scene = await open(t);
    const [first, other] = [await scene.guest(), await scene.guest(['pool=b'])];
    for (const fill of [1, 2, 3]) await load(scene, fill);
    t.regex((await scene.lackAt(first, ROOT, 'prod')) ?? '', /it has no snapshot prod/);
    await tag(scene, 'v1', { on: POOL });
    t.deepEqual([await readyAt(scene, first), await readyAt(scene, other)], ['v1', '']);
    t.is(await scene.lackAt(first, `${ROOT}/0`, 'prod'), undefined);
    t.regex((await scene.lackAt(first)) ?? '', /does not have all/);

    await tag(scene, 'v2', { move: true });
    t.is(await readyAt(scene, await scene.guest()), 'v1 v2');
    await tag(scene, 'v3', { move: true });
    t.is(await readyAt(scene, await scene.guest()), 'v2 v3');
    t.is(Math.round(first.cache.usage().leasedBytes / VERSION_BYTES), 2);

    const { path } = scene.ring.http.snapshots.named(ROOT, 'v2')!.snapshot;
    await tag(scene, 'v3', { on: [] });
    await scene.pass(1000);
    t.is(first.cache.usage().leasedBytes, 0);
    await tag(scene, 'v3', { on: POOL });
    await scene.pass(1000);
    for (const member of scene.peers.slice(0, 3)) member.powerOff();
    await scene.pass(20_000);
    t.is(await scene.read(first, `${path}/0`), 2);
    t.is(await scene.lackAt(first, ROOT, 'prod'), undefined);
  },
);

test.serial('placed tags: a guest stays ready while it copies the next snapshot', async (t) => {
  const scene = await open(t);
  const guest = await scene.guest();
  for (const fill of [1, 2, 3]) await load(scene, fill);
  await tag(scene, 'v1', { on: POOL });
  await scene.pass(1000);
  t.is(await scene.lackAt(guest, ROOT, 'prod'), undefined);
  const goOn = holdCopies(guest);
  await tag(scene, 'v2', { move: true });
  t.deepEqual(
    [await scene.lackAt(guest, ROOT, 'prod'), await readyAt(scene, guest)],
    [undefined, 'v1'],
  );
  t.is(await scene.lackAt(guest, ROOT, 'prod'), undefined);
  goOn();
  t.is(await readyAt(scene, guest), 'v1 v2');

  guest.cache.reserve = () => Promise.reject(new Error('it is stuck'));
  await tag(scene, 'v3', { move: true });
  await scene.pass(6000);
  t.regex((await scene.lackAt(guest, ROOT, 'prod')) ?? '', /does not have all/);
});

test.serial(
  'placed tags: a staged load fills its guests with its own snapshot alone',
  async (t) => {
    const scene = await open(t);
    const guest = await scene.guest();
    const staged = { stage: true, on: POOL } as const;
    t.like(await load(scene, 1, staged), { guests: { completeCount: 1 } });
    t.is(await scene.lackAt(guest, ROOT, 'v1'), undefined);
    await load(scene, 2);
    t.like(await load(scene, 3, staged), { guests: { completeCount: 1 } });
    t.is(await scene.lackAt(guest, ROOT, 'v3'), undefined);
    t.is(await readyAt(scene, await scene.guest()), 'v1 v3');
    t.is(await scene.readAll(guest), '222222');

    // Its guests follow the directory from its promotion on.
    await scene.settle('a promotion', scene.ring.http.snapshots.promote({ root: ROOT, id: 'v3' }));
    t.is(await scene.readAll(guest), '333333');
    await load(scene, 4);
    t.is(await readyAt(scene, await scene.guest()), 'v1 v3 v4');
  },
);

test.serial(
  'placed tags: on a small guest, no other version pushes out the one in use',
  async (t) => {
    const scene = await open(t);
    const guest = scene.add();
    // Half of so small a cache is for selected files.
    guest.cache = new MemorySegmentCache({
      capacityBytes: 2.2 * VERSION_BYTES,
      crc32c: nativeCrc32c,
    });
    guest.guestLabels = POOL;
    await scene.restart(guest);
    await load(scene, 1);
    await tag(scene, 'v1', { on: POOL });
    t.regex((await load(scene, 2, { stage: true, on: POOL })).warning ?? '', /it has no room/);
    scene.put(3);
    t.regex((await scene.load({ snapshot: true, on: POOL })).warning ?? '', /it has no room/);
    t.is(await readyAt(scene, guest), 'v1');
    await tag(scene, 'v2', { move: true });
    await load(scene, 4, { on: POOL });
    await scene.pass(3000);
    const leased = new Set<string>();
    for await (const { key } of guest.cache.segments())
      if (guest.cache.leasesOf(key).length > 0) leased.add(key.version);
    const { snapshot } = scene.ring.http.snapshots.named(ROOT, 'v2')!;
    const listing = scene.ring.reader.list({ root: snapshot.path, limit: FILE_COUNT });
    const { files } = await scene.settle('a listing', listing);
    t.deepEqual([...leased].sort(), files.map(({ version }) => version).sort());
    t.is(await scene.lackAt(guest, ROOT, 'prod'), undefined);
  },
);
