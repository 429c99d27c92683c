/** Data that is larger than the caches: loads that cannot fit, and loads of a part. */
import test from 'ava';
import type { LoadPlan } from '../../../src/load/job/report/load-plan.ts';
import type { JobStatus } from '../../../src/load/job/report/job-status.ts';
import { runInside } from '../../cli/support/run-inside.ts';
import { sharedByTests } from '../../support/shared.ts';
import { expectBytes, expectBytesFromCache, metricOf, pathOf } from '../expect.ts';
import { expectResident } from '../held.ts';
import { followerOf, memberIdOf, waitUntilInOrder } from '../members.ts';
import { SEGMENT_BYTES, Stage, type FileSet } from '../stage.ts';

const MIB = 1024 * 1024;
/** Three peers, each of which keeps one of its 33 regions free. */
const CAPACITY_BYTES = 48 * MIB;

let stage: Stage;
let other: FileSet;
let big: typeof other;
sharedByTests(
  async () => {
    stage = await Stage.open({
      cacheCapacity: '16896KiB',
      env: { RINGLOAD_CACHE_REGION_SIZE_BYTES: '512KiB' },
    });
    other = filesOf(12, MIB / 4);
    big = filesOf(64, MIB);
    await (await stage.load(other)).succeeds();
  },
  async () => {
    await stage[Symbol.asyncDispose]();
  },
);

let setCount = 0;

/** Files of one size, so that the sums of bytes have no padding. */
function filesOf(count: number, sizeBytes: number, name = `fit-${++setCount}`): FileSet {
  const keys = Array.from({ length: count }, (_, number) => `${name}/${number}`);
  for (const key of keys) stage.origin.objects.put(key, sizeBytes);
  return { path: pathOf(name), prefix: `${name}/`, keys };
}

async function post<T>(target: string, body: object): Promise<T> {
  return (await stage.cluster.waitForLeader()).api.json<T>('POST', target, body);
}

async function load(
  request: object,
  end: 'SUCCEEDED' | 'FAILED' = 'SUCCEEDED',
): Promise<JobStatus> {
  const { jobId } = await post<{ jobId: string }>('/v1/jobs', request);
  return stage.cluster.waitForState(jobId, end);
}

async function cli(...args: string[]) {
  const { restUrl } = await stage.cluster.waitForLeader();
  return runInside(args, { env: { RINGLOAD_PEER: new URL(restUrl).host } });
}

async function sumOf(metric: string): Promise<number> {
  const values = await Promise.all(stage.cluster.peers.map((peer) => metricOf(peer, metric)));
  return values.reduce((sum, value) => sum + value, 0);
}

test.serial('fit: a load that cannot fit evicts and pins nothing, and names --fit', async (t) => {
  const pinned = filesOf(20, MIB);
  const { path } = filesOf(32, MIB);
  await load({ path: pinned.path, keep: '1h' });
  const { failure, counters } = await load({ path }, 'FAILED');
  t.regex(
    `${failure?.code} ${failure?.message}`,
    /^cache_full .*least [\d.]+ MiB .*room for [\d.]+ MiB.*rules pin [\d.]+ MiB.*--fit/,
  );
  t.is(counters.ufsBytes, 0);
  const refused = await cli('load', path, '--keep', '1h');
  t.regex(refused.stderr, /--fit/);
  t.false((await cli('cache', 'rules')).stdout.includes(path));
  await expectResident(t, stage, other, 1);
  await post('/v1/cache/rules', { path: pinned.path, pinned: null });
  t.is((await cli('cache', 'free', pinned.path)).exitCode, 0);
});

test.serial('fit: a part is planned, loaded, read, verified and explained', async (t) => {
  const request = { path: big.path, fit: true };
  await expectBytes(t, stage, big.keys.slice(0, 4));
  const plan = await post<LoadPlan>('/v1/plan', request);
  const { id, fit, counters, warning } = await load(request);
  t.like(plan, { fits: true, fit });
  const bytes = fit?.bytes ?? 0;
  t.true(bytes > 0.7 * (CAPACITY_BYTES - 3 * MIB) && bytes <= CAPACITY_BYTES - 3 * MIB, `${bytes}`);
  t.is(counters.loadedBytes + counters.skippedBytes, bytes);
  t.regex(warning ?? '', /^\d\d % cached, as asked; each epoch reads [\d.]+ MiB from the store/);
  const used = await sumOf('ringload_cache_bytes');
  await expectBytes(t, stage, big.keys);
  t.is(await sumOf('ringload_cache_bytes'), used, 'the rest is read past the caches');
  t.is(used, bytes + 3 * MIB);
  await expectResident(t, stage, other, 1);
  t.is((await cli('job', 'verify', id)).exitCode, 0);
  t.regex(
    (await cli('explain', pathOf(big.keys[0] ?? ''))).stdout,
    /--fit: \d+ of its \d+ segments are outside/,
  );
  t.like(await load(request), { counters: { skippedBytes: bytes } }, 'another load keeps the part');
});

test.serial('fit: a size bounds all copies, and more room only adds', async (t) => {
  t.is((await cli('cache', 'free', big.path)).exitCode, 0);
  const small = await load({ path: big.path, fit: '4MiB', replicas: 2 });
  t.true(
    (small.fit?.bytes ?? 0) <= 2 * MIB && (small.fit?.bytes ?? 0) >= 2 * MIB - 2 * SEGMENT_BYTES,
  );
  t.is(await sumOf('ringload_cache_bytes'), 2 * (small.fit?.bytes ?? 0) + 3 * MIB);
  const larger = await cli('load', big.path, '--fit=8MiB', '--replicas', '2', '--json');
  t.is(larger.exitCode, 0, larger.stderr);
  t.is((JSON.parse(larger.stdout) as JobStatus).counters.skippedBytes, small.fit?.bytes ?? 0);
  t.regex((await cli('load', big.path, '--fit', '--snapshot')).stderr, /fit and snapshot exclude/);
  t.is((await cli('cache', 'free', big.path)).exitCode, 0);
});

test.serial(
  'fit: loaded data outside the part goes only as far as its room is needed',
  async (t) => {
    const files = filesOf(32, MIB);
    await load({ path: files.path });
    const { warning } = await load({ path: files.path, fit: '2MiB' });
    t.regex(warning ?? '', /^100 % cached/);
    await expectResident(t, stage, files, 1);
    const { fit } = await load({ path: files.path, fit: '24MiB', replicas: 2 });
    t.false(fit?.evictsLoaded);
    t.true((await sumOf('ringload_cache_bytes')) > 30 * MIB);
    await expectResident(t, stage, other, 1);
    t.is((await cli('cache', 'free', files.path)).exitCode, 0);
  },
);

test.serial('fit: what a pin keeps outside the part is reported as cached', async (t) => {
  const { path, keys } = filesOf(8, MIB, 'fit-pinned');
  await post('/v1/cache/rules', { path, pinned: true });
  await load({ paths: keys.slice(0, 6).map((key) => pathOf(key)), replicas: 2 });
  const request = { path, fit: 1, replicas: 2 };
  const plan = await post<LoadPlan>('/v1/plan', request);
  const { fit, warning } = await load(request);
  t.like(fit, { bytes: 0, extraBytes: 6 * MIB });
  t.deepEqual(plan.fit, fit);
  t.regex(warning ?? '', /^75 % cached, as asked; each epoch reads 2\.00 MiB/);
  await post('/v1/cache/rules', { path, pinned: null });
  t.is((await cli('cache', 'free', path)).exitCode, 0);
});

test.serial('fit: a changed file outside the part is read past the caches', async (t) => {
  const { path, keys } = filesOf(20, 1000);
  await load({ path, fit: 5000 });
  const leader = await stage.cluster.waitForLeader();
  const held = async (): Promise<string[]> => {
    const files = await Promise.all(keys.map((key) => leader.api.placement(pathOf(key))));
    return keys.filter((_, at) => files[at]?.segments[0]?.residentOn.length);
  };
  const part = await held();
  const rest = keys.filter((key) => !part.includes(key));
  for (const key of rest) stage.origin.objects.put(key, 2000);
  await expectBytes(t, stage, rest, [leader]);
  await expectBytes(t, stage, rest, [leader]);
  t.deepEqual(await held(), part);
  t.is((await cli('cache', 'free', path)).exitCode, 0);
});

test.serial('fit: small files are whole or absent, also in a schedule', async (t) => {
  const { path, keys } = filesOf(40, 1000);
  const { jobId } = await post<{ jobId: string }>('/v1/schedules', {
    path,
    fit: 10_000,
    every: '1h',
  });
  const { counters } = await stage.cluster.waitForState(jobId, 'SUCCEEDED');
  t.like(counters, { listedFiles: 40, loadedFiles: 10, filteredFiles: 30, loadedBytes: 10_000 });
  await expectBytes(t, stage, keys);
});

test.serial('fit: after the loss of a peer, repair restores the part and no more', async (t) => {
  const { path, keys } = filesOf(8, MIB);
  const { fit } = await load({ path, fit: '6MiB', replicas: 2 });
  const leader = await stage.cluster.waitForLeader();
  const lost = await followerOf(stage);
  const lostId = await memberIdOf(lost);
  const holders = async (): Promise<string[][]> => {
    const files = await Promise.all(keys.map((key) => leader.api.placement(pathOf(key))));
    return files.flatMap(({ segments }) => segments.map(({ residentOn }) => [...residentOn]));
  };
  const before = await holders();
  const counts = before.map(({ length }) => length);
  t.is(counts.filter((count) => count === 2).length * SEGMENT_BYTES, fit?.bytes ?? 0);
  t.true(counts.includes(0) && before.flat().includes(lostId));
  await lost.kill();
  const left = async (): Promise<number[]> =>
    (await holders()).map((ids) => ids.filter((id) => id !== lostId).length);
  const isRestored = async (): Promise<boolean> =>
    (await left()).every((count, at) => count >= (counts[at] ?? 0));
  await stage.cluster.waitFor(isRestored, 'two copies of the part', 60_000);
  await waitUntilInOrder(stage);
  t.deepEqual(await left(), counts);
});

test.serial('fit: a drain of full caches keeps a copy of everything', async (t) => {
  await stage[Symbol.asyncDispose]();
  stage = await Stage.open({
    cacheCapacity: '16MiB',
    env: { RINGLOAD_CACHE_REGION_SIZE_BYTES: '512KiB' },
  });
  const whole = filesOf(32, MIB / 4);
  await load({ path: whole.path, replicas: 2 });
  await load({ path: filesOf(32, MIB).path, fit: true, replicas: 2 });
  const leaving = await followerOf(stage);
  const { stdout } = await cli('cluster', 'remove', await memberIdOf(leaving));
  await stage.cluster.waitFor(() => !leaving.running, 'the drained peer to end', 90_000);
  await waitUntilInOrder(stage);
  await expectBytesFromCache(t, stage, whole.keys);
  t.regex(stdout, /the other members have room for [\d.]+ MiB of the [\d.]+ MiB/);
  t.regex((await cli('cluster', 'status')).stdout, /ended, .*\d+ copies left out for lack of room/);
  t.regex((await cli('doctor')).stdout, /repair has left out \d+ copies for lack of room/);
});
