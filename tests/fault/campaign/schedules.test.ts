/** Paths that stay loaded, and the setup as a file: with real peers that are killed and restarted. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import type { ScheduleStatus } from '../../../src/http/contract/setup-services.ts';
import { runInside } from '../../cli/support/run-inside.ts';
import type { Peer } from '../../support/peer-process.ts';
import { tempFolder, type TempFolder } from '../../support/temp-folder.ts';
import { sharedByTests } from '../../support/shared.ts';
import { SEGMENT_BYTES, Stage } from '../stage.ts';

let stage: Stage;
let folder: TempFolder;

sharedByTests(
  async () => {
    folder = await tempFolder('schedules');
    stage = await Stage.open({ env: { RINGLOAD_RAFT_ELECTION_TICKS: 20 } });
  },
  async () => {
    await stage[Symbol.asyncDispose]();
    await folder[Symbol.asyncDispose]();
  },
);
test.serial.beforeEach(async () => {
  await stage.restore();
});

const somePeer = (): Peer => stage.cluster.runningPeers[0] as Peer;
const cli = (...args: string[]) =>
  runInside(args, { env: { RINGLOAD_PEER: new URL(somePeer().restUrl).host } });

async function scheduleOf(path: string): Promise<ScheduleStatus | undefined> {
  const { schedules } = await somePeer().api.json<{ schedules: ScheduleStatus[] }>(
    'GET',
    '/v1/schedules',
  );
  return schedules.find(({ spec }) => spec.path === path);
}

/** Waits for a run that began after this call, and so has seen all that was done before. */
async function afterFreshSuccess(path: string): Promise<ScheduleStatus> {
  const sinceMs = Date.now();
  return stage.cluster.waitFor(
    async () => {
      const schedule = await scheduleOf(path);
      const { lastSuccessAtMs = 0, lastSuccessElapsedMs = 0, running } = schedule ?? {};
      const isFresh = lastSuccessAtMs - lastSuccessElapsedMs > sinceMs + 1000;
      return isFresh && !running ? schedule : undefined;
    },
    `a run of ${path} to succeed`,
    90_000,
  );
}

async function cached(root: string): Promise<Record<string, number>> {
  const { files } = await somePeer().api.json<{ files: { path: string; sizeBytes: number }[] }>(
    'GET',
    `/v1/files/list?root=${encodeURIComponent(root)}&limit=1000`,
  );
  return Object.fromEntries(
    files.map(({ path, sizeBytes }) => [path.slice(root.length + 1), sizeBytes]),
  );
}

async function restartAll(): Promise<void> {
  await Promise.all(stage.cluster.runningPeers.map((peer) => peer.kill()));
  await stage.restore();
}

test.serial('a schedule follows the store, and a run without a change needs no job', async (t) => {
  const { objects } = stage.origin;
  const path = 's3://origin/live';
  for (const name of ['same', 'changed', 'deleted']) objects.put(`live/${name}`, SEGMENT_BYTES + 1);
  const first = await cli('load', path, '--every', '1s', '--replicas', '2', '--json');
  t.is(first.exitCode, 0, first.stderr);
  const { id: jobId } = JSON.parse(first.stdout) as { id: string };
  const getCount = stage.origin.countOf('get');
  t.like(await afterFreshSuccess(path), { jobId, behind: false });
  t.is(stage.origin.countOf('get'), getCount);

  objects.put('live/changed', 7);
  objects.put('live/new', 8);
  objects.delete('live/deleted');
  const changed = await afterFreshSuccess(path);
  t.not(changed.jobId, jobId);
  t.deepEqual(await cached(path), { changed: 7, new: 8, same: SEGMENT_BYTES + 1 });
  t.is(stage.origin.countOf('get'), getCount + 2);

  // The store is the same, but the caches are not.
  t.is((await cli('cache', 'free', `${path}/same`)).exitCode, 0);
  const restored = await afterFreshSuccess(path);
  t.is((await cli('job', 'verify', restored.jobId ?? '')).exitCode, 0);
  t.is(stage.origin.countOf('get'), getCount + 4);
  t.true((await somePeer().api.jobsOf(path)).length <= 2);

  stage.script({
    operation: 'list',
    action: { kind: 'status', status: 403, code: 'AccessDenied' },
  });
  await stage.cluster.waitFor(async () => {
    const { behind, failure } = (await scheduleOf(path)) ?? {};
    return behind === true && failure !== undefined;
  }, 'the path to be behind');
  const listed = (await cli('job', 'list')).stdout;
  t.regex(
    listed,
    /BEHIND +1s +\d{4}-\S+Z +(suite +)?s3:\/\/origin\/live\nthe last run of .* failed/,
  );
  t.regex((await cli('doctor')).stdout, /WRONG .*s3:\/\/origin\/live is behind: its last run/);
  const aged = await cli('load', path, '--every', '1s', '--modified-before', '5m');
  t.regex(aged.stderr, /with --every --modified-before must be a date, not '5m'/);
  const metrics = await (await fetch(`${somePeer().restUrl}/metrics`)).text();
  t.regex(metrics, /^ringload_schedule_behind\{.*path="s3:\/\/origin\/live"\} 1$/m);
  stage.calm();
  t.like(await afterFreshSuccess(path), { failure: undefined, jobId: restored.jobId });

  t.is((await cli('job', 'unschedule', `${path}/`)).exitCode, 0);
  t.is(await scheduleOf(path), undefined);
  t.regex((await cli('job', 'unschedule', path)).stderr, /no schedule has/);
});

test.serial(
  'a schedule and its run survive the leader, and the restart of all peers',
  async (t) => {
    const data = stage.addFiles({ count: 6, sizeBytes: SEGMENT_BYTES });
    const release = stage.holdReadsAfter(2);
    const { stdout } = await cli('load', data.path, '--every', '1s', '--replicas', '2', '-d');
    const leader = await stage.cluster.waitForLeader();
    await leader.kill();
    // The election takes several intervals.
    await stage.cluster.waitForLeader({ other: leader });
    t.like(await scheduleOf(data.path), { running: true, jobId: stdout.trim() });
    t.is((await somePeer().api.jobsOf(data.path)).length, 1);
    release();

    await restartAll();
    stage.origin.objects.put(`${data.prefix}late`, 5);
    const { jobId = '' } = await afterFreshSuccess(data.path);
    t.is(Object.keys(await cached(data.path)).length, data.keys.length + 1);
    t.is((await cli('job', 'verify', jobId)).exitCode, 0);
    t.is((await cli('job', 'unschedule', data.path)).exitCode, 0);
  },
);

test.serial(
  'a setup is applied without the first leader, and is the same after a restart of all',
  async (t) => {
    const data = stage.addFiles({ count: 2, sizeBytes: 10 });
    const file = join(folder.path, 'cluster.yaml');
    const text = (await readFile('tests/cli/setup.yaml', 'utf8'))
      .replace('http://store:9000', stage.origin.endpoint)
      .replaceAll('s3://data/train', data.path);
    const exported = async (): Promise<string> => (await cli('cluster', 'export')).stdout;
    const empty = await exported();

    await writeFile(file, text.replace('ttl: 7d', 'ttl: soon'));
    const refused = await cli('cluster', 'apply', file);
    t.is(refused.exitCode, 2);
    t.regex(refused.stderr, /cluster\.yaml line 13: rules\[1\]\.ttl: ttl 'soon' is not a duration/);
    await writeFile(file, text);
    t.regex((await cli('cluster', 'apply', file, '--dry-run')).stdout, /4 changes not made/);
    t.is(await exported(), empty);

    await (await stage.cluster.waitForLeader()).kill();
    const applied = await cli('cluster', 'apply', file, '--timeout', '1m');
    t.regex(applied.stdout, /4 changes made/, applied.stderr);
    const backup = await exported();
    t.regex(backup, /every: 10m/);

    await restartAll();
    await stage.cluster.waitFor(
      async () => (await scheduleOf(data.path))?.lastSuccessAtMs,
      'the first run',
      90_000,
    );
    t.is(await exported(), backup);
    await writeFile(file, backup);
    t.is((await cli('cluster', 'apply', file, '--prune')).stdout, 'nothing to change\n');
    await writeFile(file, empty);
    t.is((await cli('cluster', 'apply', file)).stdout, 'nothing to change\n');
    t.regex((await cli('cluster', 'apply', file, '--prune')).stdout, /4 changes made/);
    t.is(await exported(), empty);
    t.regex((await cli('cluster', 'audit')).stdout, /apply: remove/);
  },
);
