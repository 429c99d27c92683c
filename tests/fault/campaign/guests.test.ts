/** Guests as real processes. Their races are in `sim/fleet/guests.test.ts`. */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { MIB } from '../../../src/base/units.ts';
import { DEFAULT_PROGRAM } from '../../support/cluster.ts';
import type { Peer } from '../../support/peer-process.ts';
import { inSteps, sharedByTests } from '../../support/shared.ts';
import { SUITE_CLIENT } from '../../support/suite-token.ts';
import { tempFolder, type TempFolder } from '../../support/temp-folder.ts';
import { TestHub } from '../../support/test-hub.ts';
import { expectBytes, expectBytesFromCache, pathOf } from '../expect.ts';
import { type FileSet, Stage } from '../stage.ts';

let stage: Stage;
let hub: TestHub;
let share: TempFolder;
let model: FileSet;
let first: Peer;
let epoch: number;

sharedByTests(
  async () => {
    [hub, share] = [await TestHub.start(), await tempFolder('share')];
    stage = await Stage.open({
      peers: 2,
      mountsAt: () => [
        `hf://,endpoint=${hub.url}`,
        `file://${share.path},writes=through,bucket=share`,
      ],
      args: ['--guest-label', 'pool=a'],
      env: { RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: '1MiB' },
    });
    ({ epoch } = await member().api.cluster());
  },
  async () => {
    for (const each of [stage, hub, share]) await each?.[Symbol.asyncDispose]();
  },
);

const member = (): Peer => stage.cluster.peers[0]!;

function ringload(peer: Peer, ...args: string[]): Promise<{ code: unknown; text: string }> {
  const env = { ...SUITE_CLIENT, RINGLOAD_PEER: peer.restUrl };
  return new Promise((resolve) => {
    execFile(process.execPath, [DEFAULT_PROGRAM, ...args], { env }, (error, out, err) => {
      resolve({ code: error?.code ?? 0, text: out + err });
    });
  });
}

const probe = (peer: Peer, { path }: FileSet) => peer.api.json('GET', `/readyz?path=${path}`);

function untilHas(peer: Peer, files: FileSet): Promise<unknown> {
  return stage.cluster.waitFor(() => probe(peer, files), `${files.path} at peer ${peer.index}`);
}

async function copiedBytesOf({ api }: Peer): Promise<number> {
  const line = /^ringload_load_bytes_total\{source="peer"\} (\S+)/m.exec(await api.metrics());
  return Number(line?.[1] ?? 0);
}

const step = inSteps('guests: they fill themselves, serve, restart and leave');

step(
  'guests: a load for a declared label succeeds, and guests that come later copy it',
  async (t) => {
    model = stage.addFiles({ count: 3, sizeBytes: 3 * MIB });
    await t.throwsAsync(probe(member(), model), { message: /503.*no file of .* is loaded/ });
    const { text } = await ringload(member(), 'load', model.path, '--on', 'pool=a', '--keep', '7d');
    t.regex(text, /guests +none yet/);
    t.regex(text, /1 copy on the ring, for guests with pool=a/);
    const readCount = stage.origin.getsBelow(model.prefix).length;
    first = await stage.cluster.addGuest('--label', 'pool=a');
    await untilHas(first, model);
    await expectBytesFromCache(t, stage, model.keys, [first]);
    t.is(stage.origin.getsBelow(model.prefix).length, readCount);
    await t.throwsAsync(probe(member(), model), { message: /503.*does not have all of/ });
    const verified = await ringload(first, 'job', 'verify', model.path);
    t.is(verified.code, 0, verified.text);
  },
);

step('guests: a load tells how many have its files, and the status names them', async (t) => {
  const second = await stage.cluster.addGuest('--label', 'pool=b');
  const files = stage.addFiles({ count: 2, sizeBytes: 2 * MIB });
  const { text } = await ringload(second, 'load', files.path, '--replicas', 'all');
  t.regex(text, /guests +2 of 2 have all files/);
  for (const guest of [first, second]) await t.notThrowsAsync(probe(guest, files));
  const status = await ringload(member(), 'cluster', 'status');
  t.regex(status.text, /^members +2: [^]*^guests +2$[^]*^GUEST [^]* pool=b$/m);
  t.regex(status.text, /^GUEST +UPSTREAM .*\n\S+ +127\.0\.0\.1:\d+ /m);
  t.regex(second.logs(), /follows an upstream member.*127\.0\.0\.1:\d+/);
  const doctor = await ringload(first, 'doctor');
  t.regex(doctor.text, /2 guests/);
});

step(
  'guests: one keeps what its readers read, which the ring reads from the store once',
  async (t) => {
    const files = stage.addFiles({ count: 1, sizeBytes: 3 * MIB });
    const key = files.keys[0]!;
    const before = await copiedBytesOf(first);
    await expectBytes(t, stage, [key], [first]);
    const response = await fetch(`${first.s3Url}/origin/${key}`);
    t.true(Buffer.from(await response.arrayBuffer()).equals(stage.origin.expectedBytes(key)));
    await expectBytes(t, stage, [key], [member()]);
    t.is((await copiedBytesOf(first)) - before, 3 * MIB);
    t.is(stage.origin.sentBytesOf(key), 3 * MIB);
  },
);

step('guests: one serves a loaded model by the protocol of the hub, which is away', async (t) => {
  const weights = Buffer.alloc(2 * MIB, 'w');
  const sha = hub.commit('org/model', { 'config.json': '{}', weights });
  const { text } = await ringload(first, 'load', 'hf://org/model', '--on', 'pool=a');
  t.regex(text, /guests +1 of 1 ha/);
  hub.failure = 500;
  await t.notThrowsAsync(first.api.json('GET', '/readyz?path=hf://org/model'));
  t.like(await first.api.json('GET', '/hf/api/models/org/model'), { sha });
  for (const revision of ['main', sha]) {
    const response = await fetch(`${first.restUrl}/hf/org/model/resolve/${revision}/weights`);
    t.true(Buffer.from(await response.arrayBuffer()).equals(weights));
  }
});

step('guests: writes and renames at any peer are read at once at every other', async (t) => {
  const peers = [first, member(), stage.cluster.guests[1]!];
  const readAll = (name: string) =>
    Promise.all(
      peers.map(async ({ s3Url }) => {
        const response = await fetch(`${s3Url}/share/${name}`);
        const text = await response.text();
        return response.ok ? text : response.status;
      }),
    );
  for (const { s3Url } of peers) {
    t.true((await fetch(`${s3Url}/share/old`, { method: 'PUT', body: s3Url })).ok);
    t.deepEqual(await readAll('old'), [s3Url, s3Url, s3Url]);
  }
  t.deepEqual(await readAll('new'), [404, 404, 404]);
  const before = await readAll('old');
  const [source, path] = [`file://${share.path}/old`, `file://${share.path}/new`];
  const { version } = (await first.api.placement(source)).record;
  const query = String(new URLSearchParams({ source, path, version, id: randomUUID() }));
  t.like(await first.api.json('POST', `/v1/writes/rename?${query}`), { isDone: true });
  t.deepEqual([await readAll('old'), await readAll('new')], [[404, 404, 404], before]);
});

step('guests: one that stands still during a free serves no freed file afterwards', async (t) => {
  const files = stage.addFiles({ count: 1, sizeBytes: 100 });
  const key = files.keys[0]!;
  await stage.cluster.waitForState(
    await stage.cluster.submit({ path: files.path, on: 'pool=a' }),
    'SUCCEEDED',
  );
  await expectBytes(t, stage, [key, key], [first]);
  first.pause();
  stage.origin.objects.put(key, 200);
  t.is((await ringload(member(), 'cache', 'free', files.path)).code, 0);
  const read = first.api.readFile(pathOf(key));
  first.resume();
  t.is((await read).length, 200);
});

step('guests: one keeps its cache under a new id, without its data directory', async (t) => {
  const { id } = await first.api.self();
  t.like(await first.stop(), { code: 0 });
  t.is((await member().api.cluster()).guests?.length, 1);
  for (const name of await readdir(first.dataDir))
    if (name !== 'cache') await rm(join(first.dataDir, name), { recursive: true });
  await first.start();
  await untilHas(first, model);
  await expectBytesFromCache(t, stage, model.keys, [first]);
  t.not((await first.api.self()).id, id);
  t.is(await copiedBytesOf(first), 0);
  t.like(await member().api.cluster(), { epoch });
});

step('guests: the data directory of a member is refused', async (t) => {
  const peer = stage.cluster.peers[1]!;
  await peer.stop();
  peer.settings = { RINGLOAD_PEER_GUEST: 'true' };
  await peer.start();
  await t.throwsAsync(peer.waitReady(), { message: /is the data directory of a member/ });
});
