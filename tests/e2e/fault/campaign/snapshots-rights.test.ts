/** A file in a snapshot has the rights of its live path, and only the owner, the maker or an admin changes snapshots. */
import { symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import type { JobState } from '../../../../src/load/job/report/job-status.ts';
import { signed } from '../../../unit/http/s3/support.ts';
import { PeerAnswerError, PeerApi } from '../../../support/peer-api.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { keyOf, principalOf } from '../doors.ts';
import { SnapshotStage } from '../snapshot-stage.ts';

const statusOf = (response: Promise<unknown>): Promise<number> =>
  response.then(
    () => 200,
    (error: unknown) =>
      error instanceof PeerAnswerError ? error.status : Promise.reject(error as Error),
  );

test('snapshots: rights of files, of links, and of changes', async (t) => {
  await using folder = await tempFolder('access');
  const file = join(folder.path, 'access.yaml');
  const write = (...more: object[]): Promise<void> =>
    writeFile(file, JSON.stringify([principalOf('admin', 'admin'), ...more]), { mode: 0o600 });
  await write();
  await using world = await SnapshotStage.open({
    peers: 1,
    token: 'admin',
    env: { RINGLOAD_ACCESS_FILE: file },
  });
  const [peer] = world.peers;
  const path = world.pathOf('ds');
  await write(
    principalOf('maker', 'load'),
    principalOf('other', 'load'),
    principalOf('part', 'read', [`${path}/open`]),
    principalOf('outsider', 'read', [`${path}/.snapshot`]),
  );
  const as = (name: string): PeerApi => new PeerApi(peer.restUrl, name);
  await world.stage.cluster.waitFor(
    async () => (await statusOf(as('part').cluster())) === 200,
    'the principals',
  );
  await world.put(['ds/open/a', 'ds/secret/b'], 'one');
  await symlink('../secret/b', world.fileOf('ds/open/link'));
  for (let count = 0; count < 2; count++) {
    const { jobId } = await as('maker').json<{ jobId: string }>('POST', '/v1/jobs', {
      path,
      snapshot: true,
    });
    await world.stage.cluster.waitForState(jobId, 'SUCCEEDED');
  }
  const [first] = await world.snapshots(path);
  if (!first) return t.fail('no snapshot');

  for (const root of [first.path, path, first.path]) {
    const read = (who: string, name: string): Promise<number> =>
      statusOf(as(who).readFile(`${root}/${name}`));
    t.is(await read('other', 'open/link'), 200);
    t.is(await read('part', 'open/a'), 200);
    t.deepEqual([await read('part', 'secret/b'), await read('part', 'open/link')], [403, 403]);
    t.is(await read('outsider', 'open/a'), 403);
  }
  const children = (
    who: string,
    directory: string,
  ): Promise<{ directories: string[]; files: { path: string }[] }> =>
    as(who).json('GET', `/v1/files/children?path=${encodeURIComponent(directory)}`);
  t.deepEqual((await children('part', first.path)).directories, [`${first.path}/open`]);
  t.deepEqual(
    (await children('part', `${first.path}/open`)).files.map((each) => each.path),
    [`${first.path}/open/a`],
  );
  const keysOf = async (who: string): Promise<string[]> => {
    const target = `/dir?list-type=2&prefix=${encodeURIComponent(`${world.keyOf(first)}/`)}`;
    const headers = signed({
      method: 'GET',
      target,
      host: new URL(peer.s3Url).host,
      ...keyOf(who),
    });
    const text = await (await fetch(peer.s3Url + target, { headers })).text();
    return [...text.matchAll(/<Key>([^<]+)</g)].map(([, key = '']) => key);
  };
  t.deepEqual(await keysOf('part'), [`${world.keyOf(first)}/open/a`]);
  t.deepEqual(await keysOf('outsider'), []);

  const post = (who: string, target: string, body: object): Promise<number> =>
    statusOf(as(who).json('POST', target, { path, ...body }));
  t.is(await post('part', '/v1/snapshots/hold', { id: 'current', holder: 'host' }), 200);
  t.is(await post('other', '/v1/snapshots/release', { id: 'current', holder: 'host' }), 200);
  t.like((await world.snapshots(path))[1], { madeBy: 'maker', holders: [{ by: 'part' }] });
  t.is(await post('other', '/v1/snapshots/rollback', {}), 403);
  t.is(await post('other', '/v1/snapshots/remove', { id: first.id }), 403);
  t.is(await post('other', '/v1/cache/free', { evenPinned: true }), 403);
  t.is(await post('maker', '/v1/snapshots/rollback', {}), 200);

  const load = async (who: string, fields: object, state: JobState): Promise<string> => {
    const body = { path, snapshot: true, keepSnapshots: 1, ...fields };
    const { jobId } = await as(who).json<{ jobId: string }>('POST', '/v1/jobs', body);
    await world.stage.cluster.waitForState(jobId, state);
    return jobId;
  };
  t.is(await post('other', '/v1/jobs', { snapshot: true }), 403);
  const republishing = async () => ({ republish: (await world.snapshots(path)).at(-1)?.id });
  await load('admin', await republishing(), 'SUCCEEDED');
  const makers = (await world.snapshots(path)).map(({ madeBy }) => madeBy);
  t.deepEqual(makers, ['maker', 'maker', 'admin']);
  t.is(await post('other', '/v1/snapshots/rollback', { id: first.id }), 403);
  t.is(await post('maker', '/v1/snapshots/rollback', {}), 200);
  await load('maker', await republishing(), 'SUCCEEDED');
  t.like((await world.snapshots(path)).at(-2), { madeBy: 'admin', owner: 'maker' });
  const retry = `/v1/jobs/${await load('maker', { include: ['none'], reset: true }, 'FAILED')}/retry`;
  t.is(await statusOf(as('other').json('POST', retry)), 403);
  t.is(await statusOf(as('maker').json('POST', retry)), 200);
  t.is(await post('admin', '/v1/snapshots/remove', { all: true }), 409);
  t.is(await post('admin', '/v1/snapshots/remove', { all: true, force: true }), 200);
  t.deepEqual(await world.snapshots(path), []);
});
