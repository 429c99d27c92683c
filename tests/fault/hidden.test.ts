/** What real peers know of the reads of a hidden version's older one, and what they do where they cannot know. */
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import { Cluster } from '../support/cluster.ts';
import type { Peer } from '../support/peer-process.ts';
import { tempFolder } from '../support/temp-folder.ts';
import { waitFor } from '../support/wait-for.ts';

/** File systems take their times from a clock that lags by some milliseconds. */
const FILE_TICK_MS = 50;

test('hidden versions: a delete is refused just where the older one may have been handed out', async (t) => {
  await using folder = await tempFolder('hidden');
  const store = `file://${folder.path}`;
  const mounts = [
    `${store}/disk,writes=through,bucket=disk`,
    `${store}/loose,writes=through,bucket=loose,protectHidden=false`,
  ];
  for (const name of ['disk', 'loose']) await mkdir(join(folder.path, name));
  await using cluster = await Cluster.start({ mounts, args: ['--guest-label', 'pool=a'] });
  const [a, b, c] = cluster.peers as [Peer, Peer, Peer];
  const guest = await cluster.addGuest('--label', 'pool=a');

  const send = async (peer: Peer, method: string, key: string, headers = {}) =>
    (await fetch(`${peer.s3Url}/${key}`, { method, headers })).text();
  const load = async (directory: string, more = {}) => {
    const request = { path: `${store}/${directory}`, replicas: 2, ...more };
    await cluster.waitForState(await cluster.submit(request), 'SUCCEEDED');
  };
  const put = (key: string, text: string) => writeFile(join(folder.path, key), text);
  /** A loaded directory with the files `f`, `g` and `h`. */
  const loaded = async (directory: string, more = {}) => {
    await mkdir(join(folder.path, directory));
    for (const name of ['f', 'g', 'h']) await put(`${directory}/${name}`, 'old');
    await load(directory, more);
  };
  const hide = async (...keys: string[]) => {
    await delay(FILE_TICK_MS);
    for (const key of keys) await put(key, 'newer');
  };
  const expectDeleted = async (key: string, peer = b) => {
    t.is(await send(peer, 'DELETE', key), '', key);
    t.false(existsSync(join(folder.path, key)), key);
  };
  const expectRefused = async (key: string, cause: RegExp, peer = b) => {
    const response = await send(peer, 'DELETE', key);
    t.regex(response, /InvalidRequest.*is not deleted.*ringload load/, key);
    t.regex(response, cause, key);
    t.true(existsSync(join(folder.path, key)), key);
  };

  await Promise.all(
    ['disk/unread', 'disk/read', 'disk/at-guest', 'disk/written', 'disk/rule'].map((name) =>
      loaded(name),
    ),
  );
  await put('disk/beside', 'never loaded');
  await hide('disk/unread/f', 'disk/read/f', 'disk/at-guest/f', 'disk/written/f');
  // Listings, lookups and the reads of other paths do not count.
  for (const key of ['disk?prefix=unread/', 'disk/beside']) await send(a, 'GET', key);
  await send(a, 'HEAD', 'disk/unread/f');
  t.is(await send(a, 'GET', 'disk/read/f'), 'old');
  await expectRefused('disk/read/f', /was read/);
  await expectRefused('disk/read/f', /was read/, guest);
  t.is(await send(c, 'GET', 'disk/read/f'), 'old', 'a refusal changes nothing for readers');
  await expectRefused('disk/read/f', /was read/, c);
  await expectDeleted('disk/unread/f');
  await hide('disk/read/g');
  await expectDeleted('disk/read/g', guest);
  t.is(await send(guest, 'GET', 'disk/at-guest/f'), 'old');
  await expectRefused('disk/at-guest/f', /was read/);

  // A client that is told to use its own copy has read it.
  await loaded('disk/cached');
  await hide('disk/cached/f');
  const etag = (await fetch(`${a.s3Url}/disk/cached/f`, { method: 'HEAD' })).headers.get('etag');
  t.is(await send(a, 'GET', 'disk/cached/f', { 'if-none-match': etag }), '');
  await expectRefused('disk/cached/f', /was read/);

  // A copy of the hidden version permits its delete at any peer, and not that of a later one.
  await hide('disk/read/h');
  for (const name of ['f', 'h'])
    await send(guest, 'PUT', `disk/saved-${name}`, { 'x-amz-copy-source': `/disk/read/${name}` });
  await expectDeleted('disk/read/f', c);
  await put('disk/read/h', 'the newest');
  await send(a, 'GET', 'disk/read/h');
  await expectRefused('disk/read/h', /was read/);
  await load('disk/read/h');
  await expectDeleted('disk/read/h');

  // The end of an acknowledged write may not be in the log yet.
  await send(a, 'GET', 'disk/written/f');
  await send(a, 'PUT', 'disk/written/f');
  await expectDeleted('disk/written/f');

  await a.api.json('POST', '/v1/cache/rules', { path: `${store}/disk/rule`, freshness: '1h' });
  await waitFor(
    async () => JSON.stringify(await c.api.json('GET', '/v1/cache/rules')).includes('disk/rule'),
    {
      what: 'the rule',
    },
  );
  await send(c, 'GET', 'disk/rule/f');
  await hide('disk/rule/f', 'disk/rule/g');
  t.is(await send(c, 'GET', 'disk/rule/f'), 'old');
  await expectRefused('disk/rule/f', /was read/);
  await expectDeleted('disk/rule/g');

  await Promise.all([loaded('disk/faults'), loaded('disk/selected', { on: ['pool=a'] })]);
  await hide('disk/faults/f');
  await c.kill();
  await expectRefused('disk/faults/f', /does not respond/);
  await c.start();
  await c.waitReady();
  await waitFor(async () => /restarted/.test(await send(b, 'DELETE', 'disk/faults/f')), {
    what: 'the restarted peer to respond',
  });
  await guest.kill();
  await hide('disk/selected/f');
  await expectRefused('disk/selected/f', /does not respond/);

  await loaded('loose/d');
  await hide('loose/d/f');
  t.is(await send(a, 'GET', 'loose/d/f'), 'old');
  await expectDeleted('loose/d/f');
});
