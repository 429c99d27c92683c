/** A cluster whose peers have an access file: roles, paths, and a token that is withdrawn in use. */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { CONSOLE_ROUTES } from '../../../../src/http/console.ts';
import { tableOf } from '../../../unit/http/rest/route-table.ts';
import type { AuditView, ScheduleStatus } from '../../../../src/contract/values.ts';
import type { JobStatus } from '../../../../src/load/job/report/job-status.ts';
import { signed } from '../../../unit/http/s3/support.ts';
import { sha256 } from '../../../support/faulty-origin.ts';
import { PeerApi } from '../../../support/peer-api.ts';
import type { Peer } from '../../../support/peer-process.ts';
import { expectLoaded } from '../../fault/expect.ts';
import { as, statusOf } from '../../fault/callers.ts';
import { folder, S3_KEY, stage, doors, ops, trainer, viewer } from './cluster.ts';
import { SEGMENT_BYTES } from '../../fault/stage.ts';
import { inCampaign } from '../../../support/campaign.ts';

test.serial(
  'access: every peer lets in the same callers, also what it asks of the leader',
  async (t) => {
    const own = stage.addFiles({ count: 3, below: 'train/' });
    const other = stage.addFiles({ count: 3 });
    const list = join(folder.path, 'lists', 'paths.txt');
    const audited: string[] = [];
    for (const peer of stage.cluster.peers) {
      t.is((await fetch(`${peer.restUrl}/readyz`)).status, 200);
      t.is((await fetch(`${peer.restUrl}/metrics`)).status, 200);
      t.is(await statusOf(new PeerApi(peer.restUrl).cluster()), 401);
      t.is(await statusOf(as('stranger', peer).cluster()), 401);
      t.is(await statusOf(as('viewer', peer).cluster()), 200);
      t.is(await statusOf(as('viewer', peer).submit({ path: own.path })), 403);
      t.is(await statusOf(as('trainer', peer).submit({ path: other.path })), 403);
      t.is(await statusOf(as('trainer', peer).submit({ paths: [own.path, other.path] })), 403);
      await writeFile(list, `${own.path}\n${other.path}\n`);
      t.is(await statusOf(as('trainer', peer).submit({ index: `file://${list}` })), 403);
      t.is(await statusOf(as('trainer', peer).removeMember((await peer.api.self()).id)), 403);

      await writeFile(list, `${own.path}/dir\n`);
      const { jobId } = await as('trainer', peer).submit({
        index: `file://${list}`,
        alias: `by-${peer.index}`,
      });
      audited.push(jobId);
      await stage.cluster.waitForState(jobId, 'SUCCEEDED');
    }
    const theirs = await stage.load(other, { replicas: 2, segmentSize: SEGMENT_BYTES });
    await theirs.succeeds();
    await expectLoaded(t, theirs);
    for (const peer of stage.cluster.peers) {
      const { jobs } = await as('trainer', peer).json<{ jobs: JobStatus[] }>('GET', '/v1/jobs');
      t.deepEqual(jobs.map(({ id }) => id as string).sort(), [...audited].sort());
      t.is(await statusOf(as('trainer', peer).job(theirs.id)), 404);
      t.is(await statusOf(as('trainer', peer).readFile(`s3://origin/${other.keys[0] ?? ''}`)), 403);
      t.is(await statusOf(as('viewer', peer).readFile(`s3://origin/${other.keys[0] ?? ''}`)), 200);
      t.is(await statusOf(as('trainer', peer).json('GET', '/v1/cluster/audit')), 403);
      const audit = await peer.api.json<AuditView>('GET', '/v1/cluster/audit');
      const byTrainer = audit.entries.filter(({ who }) => who === 'trainer');
      t.deepEqual(
        byTrainer.map(({ details }) => details),
        audited,
      );
      t.is(new Set(byTrainer.map((entry) => entry.peer)).size, stage.cluster.peers.length);
      t.deepEqual(audit.unanswered, []);
    }
  },
);

inCampaign('access: a schedule has the rights of a load, also in its later runs', async (t) => {
  const own = stage.addFiles({ count: 1, below: 'train/' });
  const other = stage.addFiles({ count: 1 });
  const [peer] = stage.cluster.peers;
  const set = (name: string, load: object): Promise<{ schedule: ScheduleStatus }> =>
    as(name, peer).json('POST', '/v1/schedules', { every: '1s', ...load });
  const seen = async (): Promise<ScheduleStatus[]> =>
    (await as('trainer', peer).json<{ schedules: ScheduleStatus[] }>('GET', '/v1/schedules'))
      .schedules;
  const end = (name: string, { id }: ScheduleStatus): Promise<number> =>
    statusOf(as(name, peer).json('DELETE', `/v1/schedules/${id}`));
  t.is(await statusOf(set('viewer', { path: own.path })), 403);
  t.is(await statusOf(set('trainer', { path: other.path })), 403);
  t.is(await statusOf(as('trainer', peer).json('POST', '/v1/cluster/setup', { rules: [] })), 403);

  const list = join(folder.path, 'lists', 'scheduled.txt');
  await writeFile(list, `${own.path}\n`);
  const mine = (await set('trainer', { index: `file://${list}` })).schedule;
  const theirs = (await set('ops', { path: stage.addFiles({ count: 1 }).path })).schedule;
  t.deepEqual(
    (await seen()).map(({ id }) => id),
    [mine.id],
  );
  await stage.cluster.waitForState(mine.jobId ?? '', 'SUCCEEDED');
  await writeFile(list, `${own.path}\n${other.path}\n`);
  await stage.cluster.waitFor(
    async () => (await seen())[0]?.failure?.code === 'forbidden',
    'a run to be refused',
  );
  t.deepEqual(stage.origin.getsBelow(other.prefix), []);
  t.deepEqual([await end('trainer', theirs), await end('viewer', mine)], [404, 403]);
  t.deepEqual([await end('trainer', mine), await end('ops', theirs)], [200, 200]);
});

async function readOverS3(peer: Peer, key: string): Promise<{ status: number; sum: string }> {
  const target = `/origin/${key}`;
  const { host } = new URL(peer.s3Url);
  const headers = signed({ method: 'GET', target, host, ...S3_KEY });
  const response = await fetch(peer.s3Url + target, { headers });
  const body = Buffer.from(await response.arrayBuffer());
  return { status: response.status, sum: sha256(body) };
}

test.serial(
  'access: a token and a key pair are withdrawn while their owner uses them',
  async (t) => {
    const own = stage.addFiles({ count: 24, below: 'train/' });
    const [first] = stage.cluster.peers as [Peer];
    const [key = ''] = own.keys;
    const sum = sha256(await stage.cluster.readFile(`s3://origin/${key}`));
    for (const peer of stage.cluster.peers) {
      t.deepEqual(await readOverS3(peer, key), { status: 200, sum });
      t.is((await readOverS3(peer, stage.addFiles({ count: 1 }).keys[0] ?? '')).status, 403);
      t.is((await fetch(`${peer.s3Url}/origin/${key}`)).status, 403);
    }
    const { promise: until, resolve: release } = Promise.withResolvers<void>();
    stage.script({ operation: 'get', action: { kind: 'hold', until } });
    const { jobId } = await as('trainer', first).submit({ path: own.path });
    const [unread = ''] = stage.addFiles({ count: 1, below: 'train/' }).keys;
    const reading = as('trainer', first).readFile(`s3://origin/${unread}`);
    await stage.cluster.waitFor(
      () =>
        stage.origin.getsBelow(unread).length > 0 && stage.origin.getsBelow(own.prefix).length > 1,
      'the read and the load to wait for the origin',
    );

    await doors.admit([ops, viewer]);
    let viewed = 0;
    for (const peer of stage.cluster.peers) {
      await stage.cluster.waitFor(async () => {
        t.is(await statusOf(as('viewer', peer).cluster()), 200);
        viewed++;
        return (await statusOf(as('trainer', peer).cluster())) === 401;
      }, 'the token to be refused');
      await stage.cluster.waitFor(
        async () => (await readOverS3(peer, key)).status === 403,
        'the key pair to be refused',
      );
    }
    t.true(viewed >= stage.cluster.peers.length);
    release();
    stage.calm();
    t.is(sha256(await reading), stage.origin.expectedSha256(unread));
    t.is((await stage.cluster.waitForState(jobId, 'SUCCEEDED')).counters.failedFiles, 0);

    await doors.admit([ops, viewer, trainer]);
    for (const peer of stage.cluster.peers) {
      await stage.cluster.waitFor(
        async () => (await readOverS3(peer, key)).sum === sum,
        'the key pair to be accepted again',
      );
    }
  },
);

/** Everything in the program that looks like the path of a request, parameters filled in. */
async function pathsInSource(): Promise<Set<string>> {
  const names = await readdir('src', { recursive: true });
  const files = names.filter((name) => name.endsWith('.ts'));
  const texts = await Promise.all(files.map((name) => readFile(join('src', name), 'utf8')));
  const literals = texts.flatMap((text) => [...text.matchAll(/'(?:[A-Z]+ )?(\/[\w.:*/-]*)'/g)]);
  const filled = literals.map(([, path = '']) => path.replace(/[:*]\w+/g, '1'));
  // As a client sends them: without the parts `.` and `..`.
  return new Set(filled.map((path) => new URL(`http://peer${path}`).pathname));
}

/** Whether the table of roles has a route for the path that wants no token. */
function isOpenRoute(path: string): boolean {
  const open = tableOf().filter(({ role }) => role === 'open' || role === 'metrics');
  return [...CONSOLE_ROUTES, ...open.map(({ name }) => name)].some((route) => {
    const pattern = route.replace(/^\w+ /, '').replace(/:\w+/g, '[^/]+');
    return new RegExp(`^${pattern}$`).test(path);
  });
}

test.serial(
  'access: nothing answers without a token but what the table of roles names',
  async (t) => {
    const { restUrl } = stage.cluster.peers[0] as Peer;
    const paths = await pathsInSource();
    const open: string[] = [];
    // Pages that answer name further paths.
    for (const path of paths) {
      for (const method of ['GET', 'POST']) {
        const response = await fetch(restUrl + path, { method, redirect: 'manual' });
        const text = await response.text();
        if (response.status >= 400) continue;
        open.push(path);
        if (!/html/.test(response.headers.get('content-type') ?? '')) continue;
        for (const [, named = ''] of text.matchAll(/(?:src|href)="([^"]*)"/g)) {
          paths.add(new URL(named, restUrl + path).pathname);
        }
      }
    }
    t.true(paths.size > 50, String(paths.size));
    t.true(open.includes('/livez') && open.includes('/'), open.join(' '));
    t.deepEqual(
      open.filter((path) => !isOpenRoute(path)),
      [],
    );
  },
);
