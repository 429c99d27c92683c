/** What a guest and a probe cost follows the change, and skipped ranges hide nothing. */
import test, { type ExecutionContext } from 'ava';
import type { PeerId } from '../../../src/base/ids.ts';
import type { JobSpec } from '../../../src/load/job/spec/spec.ts';
import { costsOf } from '../../unit/versions/support/costs.ts';
import { sampled } from '../../support/depth.ts';
import { MOUNT } from '../cluster/sim-ufs.ts';
import { CONFIG, type FleetPeer } from './fleet-peer.ts';
import { FILE, FILE_COUNT, open, POOL, ROOT, type Scene } from './guest-scene.ts';

const path = `${MOUNT}/many`;
const SNAPSHOT = { snapshot: true, keepSnapshots: 2 } as const;
const fileAt = (at: number): string => `${path}/${at % 2 ? 'odd' : 'even'}/${10_000 + at}`;

async function openMany(t: ExecutionContext, count: number) {
  // The counts are those of loads, so no round of checks may add to them.
  const scene = await open(t, { ...CONFIG, ufs: { ...CONFIG.ufs, checkIntervalMs: 0 } });
  const put = (at: number, fill: number) => scene.world.ufs.put(fileAt(at), Buffer.alloc(1, fill));
  for (let at = 0; at < count; at++) put(at, 1);
  return { scene, put, guest: await scene.guest() };
}

/** With the files of {@link path} whose records have reached the guest. */
async function costsAt(scene: Scene, guest: FleetPeer, work: () => Promise<unknown>) {
  const got = new Set<string>();
  const costs = await costsOf(scene, work, [guest], (links, text) => {
    if (scene.peers.slice(0, 3).some((it) => it.services?.cluster.network === links)) return;
    for (const [, file = ''] of text.matchAll(/"path":"([^"]*\/many\/[^"]*)"[^}]*"mtimeMs"/g))
      got.add(file);
  });
  return { ...costs, got: [...got].sort() };
}

const KINDS: Record<string, Partial<JobSpec>> = {
  'a load': { on: POOL },
  'a snapshot': { on: POOL, ...SNAPSHOT },
  'a subset': {},
};

for (const [kind, fields] of Object.entries(KINDS)) {
  for (const count of kind === 'a load' ? [200, 2000] : sampled([200], [2000])) {
    test.serial(
      `guest sums: of ${kind} of ${count} files, only changed ones reach it`,
      async (t) => {
        const { scene, guest, put } = await openMany(t, count);
        const load = () => scene.load({ path, replicaCount: 2, ...fields });
        await load();
        if (!fields.on) await scene.load({ path, replicaCount: 2, on: POOL, include: ['even/*'] });
        await scene.pass(5000);
        const changed = Array.from({ length: 10 }, (_, at) => 100 + 4 * at);
        for (const fill of [2, 3]) {
          for (const at of changed) put(at, fill);
          const { got, written, read } = await costsAt(scene, guest, load);
          t.deepEqual(got, changed.map(fileAt));
          t.true(written <= 35, `${written} records are written`);
          // The first comparison cuts the shelves where the members do.
          t.true(fill === 2 || read < 3000, `${read} records are read`);
          t.is(await scene.read(guest, fileAt(100)), fill);
          const numbers = (await guest.catalog.scan({ root: path, limit: count })).map(
            (it) => it.loadNumber,
          );
          t.is(new Set(numbers).size, 1, 'all have the number of this pass');
        }
        const beside = await costsAt(scene, guest, () => scene.load({ on: POOL }));
        t.like(beside, { got: { length: 0 }, written: FILE_COUNT });
        // The changed files of a subset name no selector, so both walks read their shelf of 256.
        t.true(beside.read < 100 + (fields.on ? 0 : 2 * 256), `${beside.read} records are read`);
        guest.powerOff();
        t.like(await costsAt(scene, guest, () => scene.restart(guest)), {
          got: { length: 0 },
          written: 0,
        });
        t.is(guest.services!.guest!.usage().keptBytes, (fields.on ? count : count / 2) + 18_000);

        // The log names no removal of a file whose records the ring has lost.
        if (!fields.snapshot)
          for (const { catalog } of scene.peers.slice(0, 3)) await catalog.delete(fileAt(0));
        scene.world.ufs.delete(fileAt(0));
        put(count, 4);
        t.deepEqual((await costsAt(scene, guest, load)).got, [fileAt(count)]);
        for (const member of scene.peers.slice(0, 3)) member.powerOff();
        await scene.pass(6000);
        const listAt = (root: string) =>
          scene.settle('a listing', guest.services!.reader.list({ root, limit: 1 }));
        t.like(await listAt(`${path}/even`), {
          files: [{ path: fileAt(2) }],
          unanswered: undefined,
        });
        t.is((await listAt(path)).unanswered === undefined, fields.on !== undefined);
        t.is(await scene.lackAt(guest, `${path}/even`), undefined);
      },
    );
  }
}

for (const [count, fields] of [
  [60, {}],
  [600, {}],
  [40, SNAPSHOT],
] as const) {
  test.serial(
    `guest sums: a probe of ${count} files lists few, and sees an eviction`,
    async (t) => {
      const { scene, guest } = await openMany(t, count);
      await scene.load({ path, on: ['*'], ...fields });
      await scene.pass(5000);
      const file = fileAt(count - 3);
      for (const peer of [guest, scene.leader!]) {
        const probe = () =>
          costsOf(scene, async () => t.is(await scene.lackAt(peer, path), undefined));
        const [first, next] = [await probe(), await probe()];
        t.true(first.sent <= 8 && next.sent <= 8 && next.read <= 12, JSON.stringify([first, next]));
        for await (const { key } of peer.cache.segments())
          if (key.path === file) await peer.cache.drop(key);
        t.is(await scene.lackAt(peer, path), `this peer does not have all of ${file}`);
      }
    },
  );
}

test.serial(
  'guest sums: a probe sees one new file, and one of a load that has failed',
  async (t) => {
    const { scene, guest, put } = await openMany(t, 40);
    await scene.load({ path, on: ['*'] });
    put(30, 2);
    put(31, 2);
    scene.world.ufs.refusals.set(fileAt(31), 'ufs_forbidden');
    await scene.load({ path, on: ['*'] });
    await scene.pass(2000);
    for (const peer of [guest, scene.leader!])
      t.regex((await scene.lackAt(peer, path)) ?? '', /mixture/);
    scene.world.ufs.refusals.clear();
    await scene.load({ path, on: ['*'], modifiedBeforeMs: 1 });
    await scene.pass(2000);
    t.is(await scene.lackAt(guest, path), undefined);
    await scene.load({ path, on: ['*'] });
    await scene.pass(5000);
    const record = (await scene.leader!.catalog.get(fileAt(1)))!;
    const other = scene.peers.find((peer) => peer !== scene.leader)!;
    await other.catalog.putAll([{ ...record, path: fileAt(41) }]);
    t.is(await scene.lackAt(scene.leader!, path), `this peer does not have all of ${fileAt(41)}`);
  },
);

test.serial('guest sums: members that refuse them are asked by name', async (t) => {
  const scene = await open(t);
  const guest = await scene.guest();
  await scene.load({ on: POOL });
  const { calls } = guest.services!.cluster;
  for (const [at, call] of [calls.copyItems, calls.copySums].entries()) {
    const askAll = call.askAll as (to: readonly PeerId[], request: unknown) => Promise<object>;
    const { id } = scene.home;
    Object.assign(call, {
      askAll: async (to: readonly PeerId[], request: unknown) => ({
        ...(await askAll(
          to.filter((peer) => peer !== id),
          request,
        )),
        failed: [id],
      }),
    });
    for (let name = 0; name < 12; name++)
      scene.world.ufs.put(`${ROOT}/3-${at}-${name}`, Buffer.alloc(1));
    scene.world.ufs.put(FILE, Buffer.alloc(1, 2 + at));
    await scene.load({ on: POOL });
    t.deepEqual([await scene.read(guest), await guest.catalog.count()], [2 + at, 18 + 12 * at]);
  }
});

test.serial(
  'guest sums: a snapshot shares only its own files, and gets reloaded bytes',
  async (t) => {
    const scene = await open(t);
    const guest = await scene.guest();
    const fields = { on: POOL, ...SNAPSHOT };
    await scene.load(fields);
    const first = `${ROOT}/.snapshot/${scene.ring.cluster.state.current.snapshots.get(ROOT)!.current}`;
    scene.put(2);
    await scene.load({ ...fields, exclude: ['3'], reset: true });
    await t.throwsAsync(scene.read(guest, `${ROOT}/3`), { code: 'ufs_not_found' });
    t.deepEqual([await scene.read(guest), await scene.read(guest, `${first}/0`)], [2, 1]);
    scene.world.ufs.current(FILE)!.bytes.fill(3);
    await scene.load({ ...fields, reset: true, reload: true, skipIfExists: false });
    t.is(await scene.readAll(guest), '322222');
  },
);
