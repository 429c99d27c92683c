/** Files that are replaced: the old version is whole until the new one is, and then takes no room. */
import { mkdir } from 'node:fs/promises';
import { get, type IncomingMessage } from 'node:http';
import test from 'ava';
import { MIB } from '../../../src/base/units.ts';
import type { CacheUsage } from '../../../src/cache/segment-cache.ts';
import type { JobStatus } from '../../../src/load/job/report/job-status.ts';
import type { LoadPlan } from '../../../src/load/job/report/load-plan.ts';
import { runInside } from '../../cli/support/run-inside.ts';
import type { Peer } from '../../support/peer-process.ts';
import { SUITE_HEADERS } from '../../support/suite-token.ts';
import { tempFolder, type TempFolder } from '../../support/temp-folder.ts';
import { sharedByTests } from '../../support/shared.ts';
import { expectBytesFromCache, pathOf } from '../expect.ts';
import { SEGMENT_BYTES, Stage, type FileSet } from '../stage.ts';

let stage: Stage;
let folder: TempFolder;

sharedByTests(
  async () => {
    folder = await tempFolder('reload');
    await mkdir(`${folder.path}/share`);
    stage = await Stage.open({
      cacheCapacity: '32MiB',
      env: { RINGLOAD_CACHE_REGION_SIZE_BYTES: '1MiB', RINGLOAD_RAFT_ELECTION_TICKS: 20 },
      mountsAt: () => [`file://${folder.path}/share,writes=through,bucket=share`],
    });
  },
  async () => {
    await stage[Symbol.asyncDispose]();
    await folder[Symbol.asyncDispose]();
  },
);
test.serial.beforeEach(async () => {
  await stage.restore();
  for (const path of ['s3://origin', `file://${folder.path}/share`])
    await cli('cache', 'free', path, '--even-pinned');
});

const somePeer = (): Peer => stage.cluster.runningPeers[0] as Peer;
const cli = (...args: string[]) =>
  runInside(args, { env: { RINGLOAD_PEER: new URL(somePeer().restUrl).host } });
const pin = (path: string) =>
  somePeer().api.json('POST', '/v1/cache/rules', { path, pinned: true });

function put(name: string, count: number, sizeBytes: number): FileSet {
  const keys = Array.from({ length: count }, (_, number) => `${name}/${String(number)}`);
  for (const key of keys) stage.origin.objects.put(key, sizeBytes);
  return { path: pathOf(name), prefix: `${name}/`, keys };
}

async function segmentCount(): Promise<number> {
  let count = 0;
  for (const { api } of stage.cluster.runningPeers)
    count += (await api.json<{ usage: CacheUsage }>('GET', '/v1/self')).usage.segmentCount;
  return count;
}

const comesTo = (count: number): Promise<unknown> =>
  stage.cluster.waitFor(async () => (await segmentCount()) === count, `${String(count)} segments`);

const readAll = ({ keys }: FileSet, { api }: Peer): Promise<Buffer[]> =>
  Promise.all(keys.map((key) => api.readFile(pathOf(key))));

test.serial('a reload that fails, stops or crashes leaves the old version whole', async (t) => {
  const files = put('cut', 6, 3 * SEGMENT_BYTES);
  await (await stage.load(files)).succeeds();
  const old = await readAll(files, somePeer());
  const expectOld = async (): Promise<void> => {
    for (const peer of stage.cluster.peers) t.deepEqual(await readAll(files, peer), old);
  };
  put('cut', 6, 3 * SEGMENT_BYTES);
  const isLast = ({ headers }: { headers: { range?: string | undefined } }): boolean =>
    headers.range?.startsWith(`bytes=${String(2 * SEGMENT_BYTES)}-`) === true;
  const refusal = { kind: 'status', status: 403, code: 'AccessDenied' } as const;
  const never = new Promise<void>(() => undefined);

  // The second home of each file has no old record.
  stage.script({ operation: 'get', when: isLast, action: { kind: 'hold', until: never } });
  const load = await stage.load(files, { replicas: 2 });
  await comesTo(6 * 3 + 6 * 2 * 2);
  await expectOld();
  await somePeer().api.stop(load.id);
  await Promise.all(stage.cluster.peers.map((peer) => peer.kill()));
  await stage.restore();
  stage.script({ operation: 'get', action: refusal });
  await expectOld();
  await (await stage.load(files, { replicas: 2 })).fails();
  await expectOld();

  stage.calm();
  const last = await stage.load(files, { replicas: 2 });
  await last.succeeds();
  await expectBytesFromCache(t, stage, files.keys);
  await comesTo(6 * 3 * 2);
  t.is((await cli('job', 'verify', last.id)).exitCode, 0);
});

test.serial(
  'a pinned path is replaced again and again in a cache that has room for few versions',
  async (t) => {
    await pin(pathOf('often'));
    for (let round = 0; round < 5; round += 1) {
      const files = put('often', 8, MIB);
      await (await stage.load(files, { replicas: 3, segmentSize: '512KiB' })).succeeds();
      await expectBytesFromCache(t, stage, files.keys);
    }
    await comesTo(8 * 2 * 3);
    t.pass();
  },
);

test.serial('replaced versions make room before the live data of another path', async (t) => {
  const request = { replicas: 3, segmentSize: '512KiB' };
  const other = put('bystander', 8, MIB);
  await (await stage.load(other, request)).succeeds();
  for (let round = 0; round < 4; round += 1)
    await (await stage.load(put('busy', 8, MIB), request)).succeeds();
  await expectBytesFromCache(t, stage, other.keys);
  await comesTo(2 * 8 * 2 * 3);
});

test.serial(
  'where both versions do not fit, the plan says so and the load goes file by file',
  async (t) => {
    await pin(pathOf('tight'));
    const request = { replicas: 3, segmentSize: '512KiB' };
    // The second size leaves no room for even one more file.
    for (const [count, sizeBytes] of [
      [10, 2 * MIB],
      [1, 20 * MIB],
    ] as const) {
      await cli('cache', 'free', pathOf('tight'), '--even-pinned');
      const name = `tight/${String(count)}`;
      await (await stage.load(put(name, count, sizeBytes), request)).succeeds();
      const files = put(name, count, sizeBytes);
      const body = { path: files.path, ...request };
      const plan = await somePeer().api.json<LoadPlan>('POST', '/v1/plan', body);
      t.true(plan.fits, plan.warnings.join('\n'));
      t.regex(
        plan.warnings[0] ?? '',
        /beside 20(\.0)? MiB of old ones: the load replaces file by file/,
      );
      const load = await stage.load(files, request);
      await load.succeeds();
      await expectBytesFromCache(t, stage, files.keys);
      t.is((await cli('job', 'verify', load.id)).exitCode, 0);
    }
    await pin(pathOf('beside'));
    await (await stage.load(put('beside', 1, 4 * MIB), request)).succeeds();
    const tooLarge = put('tight/1', 1, 30 * MIB);
    const { failedFiles } = await (await stage.load(tooLarge, request)).fails();
    t.is(failedFiles[0]?.code, 'cache_full');
  },
);

/** Stops a load of a new version when every peer has all its segments but the one at `heldAt`. */
async function loadInPart(name: string, sizeBytes: number, heldAt: number, expectedCount: number) {
  stage.script({
    operation: 'get',
    when: ({ headers }) => headers.range?.startsWith(`bytes=${String(heldAt)}-`) === true,
    action: { kind: 'hold', until: new Promise<void>(() => undefined) },
  });
  const load = await stage.load(put(name, 1, sizeBytes), { replicas: 3 });
  await load.reaches(
    ({ counters }) => counters.loadedBytes === sizeBytes - SEGMENT_BYTES,
    'all segments but one',
  );
  await comesTo(expectedCount);
  await somePeer().api.stop(load.id);
  await load.ends('STOPPED');
  stage.calm();
}

test.serial('the part of a version that never got the record goes with the next one', async (t) => {
  await pin(pathOf('part'));
  // Without its first segment the file has no record at all.
  await loadInPart('part', 5 * SEGMENT_BYTES, 0, 3 * 4);
  const files = put('part', 1, 2 * SEGMENT_BYTES);
  await (await stage.load(files, { replicas: 3 })).succeeds();
  await comesTo(3 * 2);
  const old = await readAll(files, somePeer());

  await loadInPart('part', 4 * SEGMENT_BYTES, 3 * SEGMENT_BYTES, 3 * (2 + 3));
  await loadInPart('part', 3 * SEGMENT_BYTES, 2 * SEGMENT_BYTES, 3 * (2 + 2));
  t.deepEqual(await readAll(files, somePeer()), old);

  await (await stage.load(put('part', 1, 100), { replicas: 3 })).succeeds();
  await comesTo(3);
});

test.serial('a response that has begun gets its version to the end', async (t) => {
  const request = { segmentSize: '512KiB' };
  const files = put('read', 1, 24 * MIB);
  const small = put('read-beside', 1, 100);
  await (await stage.load(files, request)).succeeds();
  await (await stage.load(small)).succeeds();
  const [old] = await readAll(files, somePeer());
  const target = `/v1/files/content?path=${encodeURIComponent(pathOf('read/0'))}`;
  const responses = await Promise.all(
    stage.cluster.peers.map(
      ({ restUrl }) =>
        new Promise<IncomingMessage>((resolve) =>
          get(restUrl + target, { headers: SUITE_HEADERS }, resolve),
        ),
    ),
  );
  await (await stage.load(put('read', 1, 100), request)).succeeds();
  // A version that is replaced later and has no reader goes first.
  await (await stage.load(put('read-beside', 1, 100))).succeeds();
  await comesTo(48 + 2);
  for (const response of responses)
    t.true(old?.equals(Buffer.concat((await response.toArray()) as Buffer[])));
  await comesTo(2);
});

test.serial('writes leave no pinned version behind, loaded or only read', async (t) => {
  const root = `file://${folder.path}/share`;
  const write = async (method: string, name: string, body?: Buffer): Promise<void> => {
    const target = `/v1/writes?path=${encodeURIComponent(`${root}/${name}`)}`;
    const response = await fetch(somePeer().restUrl + target, { method, ...(body && { body }) });
    t.true(response.ok, await response.text());
  };
  await pin(root);
  for (const name of ['loaded', 'deleted', 'kept'])
    await write('PUT', name, Buffer.alloc(3 * SEGMENT_BYTES));
  await stage.cluster.waitForState(
    await stage.cluster.submit({ path: root, replicas: 2 }),
    'SUCCEEDED',
  );
  await write('PUT', 'read', Buffer.alloc(3 * SEGMENT_BYTES));
  await somePeer().api.readFile(`${root}/read`);
  await comesTo(3 * 6 + 3);
  for (const name of ['loaded', 'read']) await write('PUT', name, Buffer.alloc(5));
  await write('DELETE', 'deleted');
  await comesTo(6);
});

test.serial('a peer that was down during a reload drops its pinned old versions', async (t) => {
  await pin(pathOf('away'));
  await (await stage.load(put('away', 8, 4 * SEGMENT_BYTES), { replicas: 2 })).succeeds();
  const leader = await stage.cluster.waitForLeader();
  await stage.cluster.peers.find((peer) => peer !== leader)?.kill();
  const files = put('away', 8, 100);
  await (await stage.load(files, { replicas: 2 })).succeeds();
  await comesTo(8 * 2);
  await Promise.all(stage.cluster.runningPeers.map((peer) => peer.kill()));
  await stage.restore();
  await stage.cluster.waitFor(async () => {
    const usages = stage.cluster.peers.map(({ api }) =>
      api.json<{ usage: CacheUsage }>('GET', '/v1/self'),
    );
    return (await Promise.all(usages)).every(
      ({ usage }) => usage.usedBytes < SEGMENT_BYTES && usage.segmentCount > 0,
    );
  }, 'the old versions to be dropped');
  await expectBytesFromCache(t, stage, files.keys);
});

test.serial(
  'the job of a schedule looks only at what has changed, and its certificate covers all',
  async (t) => {
    const { objects } = stage.origin;
    const { api } = somePeer();
    const { path } = put('many', 600, 100);
    objects.put('many/large', 3 * SEGMENT_BYTES);
    objects.put('many/left-out.tmp', 1);
    const body = { path, every: '1s', replicas: 2, exclude: ['*.tmp'] };
    let { jobId } = await api.json<{ jobId: string }>('POST', '/v1/schedules', body);
    await stage.cluster.waitForState(jobId, 'SUCCEEDED');
    /** The next job, whose certificate is computed again from the disks. */
    const nextJob = async (): Promise<JobStatus> => {
      const { id } = await stage.cluster.waitFor(async () => {
        const job = await api.newestJobOf(path);
        return job?.id === jobId ? undefined : job;
      }, 'the next job of the schedule');
      const job = await stage.cluster.waitForState((jobId = id), 'SUCCEEDED');
      const verified = await cli('job', 'verify', id);
      t.is(verified.exitCode, 0, verified.stdout);
      return job;
    };
    const expectCheap = async (counters: Partial<JobStatus['counters']>): Promise<void> => {
      const job = await nextJob();
      t.like(job, { pass: 1, counters: { filteredFiles: 1, ...counters } });
      t.true(job.counters.taskCount < 200, `${String(job.counters.taskCount)} tasks`);
    };

    objects.put('many/large', 2 * SEGMENT_BYTES);
    const listedBytes = 60_000 + 2 * SEGMENT_BYTES;
    await expectCheap({ listedFiles: 602, loadedFiles: 1, skippedFiles: 600, listedBytes });
    objects.delete('many/300');
    await expectCheap({ listedFiles: 601, loadedFiles: 0, removedFiles: 1 });
    objects.put('many/0', 7);
    await expectCheap({ listedFiles: 601, loadedFiles: 1 });
    objects.put('many/new', 7);
    await expectCheap({ listedFiles: 602, loadedFiles: 1 });
    await comesTo(2 * 602);
    await expectBytesFromCache(t, stage, ['many/large', 'many/0', 'many/new', 'many/599']);

    // An owner loses what it has inherited while the job runs.
    const release = stage.holdReadsAfter(0);
    const getCount = stage.origin.countOf('get');
    objects.put('many/1', 7);
    await stage.cluster.waitFor(() => stage.origin.countOf('get') > getCount, 'the fetch');
    const leader = await stage.cluster.waitForLeader();
    const owner = stage.cluster.peers.find((peer) => peer !== leader) as Peer;
    await owner.restart();
    await owner.waitReady();
    release();
    const job = await nextJob();
    t.true(job.pass > 1);
    t.like(job.counters, { listedFiles: 602, loadedFiles: 1 });
    t.is((await cli('job', 'unschedule', path)).exitCode, 0);
  },
);
