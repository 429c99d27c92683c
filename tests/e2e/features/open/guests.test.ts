/** Guests as real processes. Their races are in `sim/fleet/guests.test.ts`. */
import { randomUUID } from 'node:crypto';
import type { Usage } from '../../../../src/contract/schemas/usage.ts';
import type { Peer } from '../../../support/peer-process.ts';
import { inSteps } from '../../../support/shared.ts';
import { expectBytes, expectBytesFromCache } from '../../fault/expect.ts';
import { type FileSet, SEGMENT_BYTES } from '../../fault/stage.ts';
import { member, ringload, probe, untilHas, copiedBytesOf } from '../../fault/guest-probes.ts';
import { untilReadInThreads } from '../../fault/first-reads.ts';
import { SUITE_HEADERS } from '../../../support/suite-token.ts';
import { hub, stage, world, writable } from './cluster.ts';

let model: FileSet;
let first: Peer;

const step = inSteps('guests: they fill themselves, serve and leave');

step(
  'guests: a load for a declared label succeeds, and guests that come later copy it',
  async (t) => {
    model = stage.addFiles({ count: 3, sizeBytes: 3 * SEGMENT_BYTES });
    await t.throwsAsync(probe(member(stage), model), { message: /503.*no file of .* is loaded/ });
    const { text } = await ringload(
      member(stage),
      'load',
      model.path,
      '--on',
      'pool=a',
      '--keep',
      '7d',
    );
    t.regex(text, /guests +none yet/);
    t.regex(text, /1 copy on the ring, for guests with pool=a/);
    const readCount = stage.origin.getsBelow(model.prefix).length;
    first = await stage.cluster.addGuest('--label', 'pool=a');
    await untilHas(stage, first, model);
    await expectBytesFromCache(t, stage, model.keys, [first]);
    t.is(stage.origin.getsBelow(model.prefix).length, readCount);
    await t.throwsAsync(probe(member(stage), model), { message: /503.*does not have all of/ });
    const verified = await ringload(first, 'job', 'verify', model.path);
    t.is(verified.code, 0, verified.text);
  },
);

step('guests: a load tells how many have its files, and the status names them', async (t) => {
  const second = await stage.cluster.addGuest('--label', 'pool=b');
  const files = stage.addFiles({ count: 2, sizeBytes: 2 * SEGMENT_BYTES });
  const { text } = await ringload(second, 'load', files.path, '--replicas', 'all');
  t.regex(text, /guests +2 of 2 have all files/);
  for (const guest of [first, second]) await t.notThrowsAsync(probe(guest, files));
  const status = await ringload(member(stage), 'cluster', 'status');
  t.regex(status.text, /^GUEST [^]* pool=b$[^]*^members +3: [^]*^guests +2$/m);
  t.regex(status.text, /^GUEST +UPSTREAM .*\n\S+ +127\.0\.0\.1:\d+ /m);
  t.regex(second.logs(), /follows an upstream member.*127\.0\.0\.1:\d+/);
  const doctor = await ringload(first, 'doctor');
  t.regex(doctor.text, /2 guests/);
});

step(
  'guests: one keeps what its readers read, which the ring reads from the store once',
  async (t) => {
    const files = stage.addFiles({ count: 1, sizeBytes: 3 * SEGMENT_BYTES });
    const key = files.keys[0]!;
    const before = await copiedBytesOf(first);
    await expectBytes(t, stage, [key], [first]);
    const response = await fetch(`${first.s3Url}/origin/${key}`);
    t.true(Buffer.from(await response.arrayBuffer()).equals(stage.origin.expectedBytes(key)));
    await expectBytes(t, stage, [key], [member(stage)]);
    t.is((await copiedBytesOf(first)) - before, 3 * SEGMENT_BYTES);
    t.is(stage.origin.sentBytesOf(key), 3 * SEGMENT_BYTES);
    const used = await stage.cluster.waitFor(async () => {
      const { paths } = await member(stage).api.json<Usage>('GET', '/v1/cache/usage');
      const row = paths.find(({ path }) => path === files.path);
      return row && row.hitBytes + row.storeBytes >= 9 * SEGMENT_BYTES && row;
    }, 'the reads at the guest in the usage');
    t.is(used.hitBytes + used.storeBytes, 9 * SEGMENT_BYTES);
    // What was read ahead in time is a hit.
    t.true(used.storeBytes >= SEGMENT_BYTES);
  },
);

step('guests: one serves a loaded model by the protocol of the hub, which is away', async (t) => {
  const weights = Buffer.alloc(2 * SEGMENT_BYTES, 'w');
  const sha = hub.commit('team/model', { 'config.json': '{}', weights });
  const { text } = await ringload(first, 'load', 'hf://team/model', '--on', 'pool=a');
  t.regex(text, /guests +1 of 1 ha/);
  hub.failure = 500;
  t.teardown(() => {
    hub.failure = undefined;
  });
  await t.notThrowsAsync(first.api.json('GET', '/readyz?path=hf://team/model'));
  t.like(await first.api.json('GET', '/hf/api/models/team/model'), { sha });
  for (const revision of ['main', sha]) {
    const response = await fetch(`${first.restUrl}/hf/team/model/resolve/${revision}/weights`);
    t.true(Buffer.from(await response.arrayBuffer()).equals(weights));
  }
});

step('guests: their threads answer the first read of a snapshot, at both paths', async (t) => {
  async function* unread() {
    for (;;) {
      const { path, keys } = stage.addFiles({ count: 20, sizeBytes: 100 });
      const { id } = await world.publish(path, { on: ['pool=a'] });
      for (const key of keys.slice(0, 20))
        yield { key, own: key.replace('/', `/.snapshot/${id}/`) };
    }
  }
  const files = unread();
  const doors = [`${first.s3Url}/origin/`, `${first.restUrl}/v1/files/content?path=s3://origin/`];
  for (const door of doors) {
    for (const kind of ['key', 'own'] as const) {
      await untilReadInThreads(`${door} by the ${kind} path`, [first], async () => {
        const file = (await files.next()).value!;
        const response = await fetch(door + file[kind], {
          headers: door.includes('?') ? SUITE_HEADERS : {},
        });
        t.deepEqual(
          Buffer.from(await response.arrayBuffer()),
          stage.origin.expectedBytes(file.key),
        );
      });
    }
  }
});

step('guests: they keep the snapshot of a placed tag, for which the probe asks', async (t) => {
  const { path, keys } = stage.addFiles({ count: 2, sizeBytes: SEGMENT_BYTES });
  const run = async (...words: string[]) =>
    t.like(await ringload(member(stage), ...words), { code: 0 });
  const probeOf = (name: string) => first.api.json('GET', `/readyz?path=${path}&snapshot=${name}`);
  const untilReady = (name: string) => stage.cluster.waitFor(() => probeOf(name), name);
  await run('load', path, '--snapshot', '--tag', 'prod');
  stage.origin.objects.put(keys[0]!, SEGMENT_BYTES);
  await run('load', path, '--snapshot', '--tag', 'v2', '--stage');
  await run('snapshot', 'tag', path, 'prod', '--on', 'pool=a');
  await untilReady('prod');
  await t.throwsAsync(probeOf('v2'), { message: /503.*does not have all of/ });
  await t.throwsAsync(probeOf('v3'), { message: /503.*has no snapshot v3/ });
  await t.throwsAsync(first.api.json('GET', '/readyz?snapshot=prod'), {
    message: /400.*needs a path/,
  });
  await run('snapshot', 'tag', path, 'prod', 'v2', '--move');
  await t.notThrowsAsync(probeOf('prod'));
  await untilReady('v2');
  await run('snapshot', 'remove', path, '--all', '--force');
});

step('guests: writes and renames at any peer are read at once at every other', async (t) => {
  const peers = [first, member(stage), stage.cluster.guests[1]!];
  const readAll = (name: string) =>
    Promise.all(
      peers.map(async ({ s3Url }) => {
        const response = await fetch(`${s3Url}/data/${name}`);
        const text = await response.text();
        return response.ok ? text : response.status;
      }),
    );
  for (const { s3Url } of peers) {
    t.true((await fetch(`${s3Url}/data/old`, { method: 'PUT', body: s3Url })).ok);
    t.deepEqual(await readAll('old'), [s3Url, s3Url, s3Url]);
  }
  t.deepEqual(await readAll('new'), [404, 404, 404]);
  const before = await readAll('old');
  const [source, path] = [`file://${writable}/old`, `file://${writable}/new`];
  const { version } = (await first.api.placement(source)).record;
  const query = String(new URLSearchParams({ source, path, version, id: randomUUID() }));
  // A rename that takes a while responds that it goes on, and the same request gets its outcome.
  for (let isDone = false; !isDone;)
    ({ isDone } = await first.api.json<{ isDone: boolean }>('POST', `/v1/writes/rename?${query}`));
  t.deepEqual([await readAll('old'), await readAll('new')], [[404, 404, 404], before]);
});

step('guests: they end in order, and the members forget them', async (t) => {
  for (const guest of stage.cluster.guests) t.like(await guest.stop(), { code: 0 });
  t.deepEqual((await member(stage).api.cluster()).guests ?? [], []);
});
