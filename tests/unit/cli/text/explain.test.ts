import test from 'ava';
import { explainFile } from '../../../../src/cli/text/explain.ts';
import { formatTime } from '../../../../src/cli/text/format.ts';
import { clusterId, epoch, jobId, term } from '../../../../src/base/ids.ts';
import type {
  ClusterView,
  FilePlacement,
  SegmentPlacement,
} from '../../../../src/contract/values.ts';
import type { JobStatus } from '../../../../src/load/job/report/job-status.ts';
import type { LoadFilters } from '../../../../src/base/model/load-filters.ts';
import { refusingFilterOf } from '../../../../src/cli/commands/data/refusing-filter.ts';
import { runInside } from '../support/run-inside.ts';
import { TestPeer } from '../support/test-peer.ts';
import { memberOf, PEER_A, PEER_B, PEER_C, specOf, statusOf, World } from '../support/world.ts';

const PATH = 's3://b/d/f';

const CLUSTER: ClusterView = {
  clusterId: clusterId('x'),
  term: term(1),
  epoch: epoch(1),
  commitIndex: 1,
  appliedIndex: 1,
  repair: [],
  members: [memberOf(PEER_A, 'a:1'), memberOf(PEER_B, 'b:1', { state: 'suspect' })],
  stale: false,
};

function placementOf(
  ...segments: Omit<SegmentPlacement, 'index' | 'lengthBytes'>[]
): FilePlacement {
  const record = {
    path: PATH,
    sizeBytes: segments.length,
    version: 'v',
    mtimeMs: 0,
    segmentSizeBytes: 1,
    segmented: true,
    replicaCount: 2,
    loadedBy: jobId('00000000-0000-4000-8000-000000000001'),
  };
  return {
    record,
    segments: segments.map((segment, index) => ({ ...segment, index, lengthBytes: 1 })),
    unanswered: [],
  };
}

const explain = (placement?: FilePlacement, jobs: readonly JobStatus[] = []) =>
  explainFile(PATH, placement, { cluster: CLUSTER, jobs });

test('explain: a file with every copy in place needs no reasons', (t) => {
  const owners = [PEER_A, PEER_B];
  t.like(explain(placementOf({ owners, residentOn: owners })), { cached: 'fully', reasons: [] });
});

test('explain: a file that nobody loaded is not loaded, and no peer should hold it', (t) => {
  const reasonsWith = (residentOn: SegmentPlacement['residentOn']): string => {
    const placement = placementOf({ owners: [PEER_A], residentOn });
    const { loadedBy: _, ...record } = placement.record;
    return explain({ ...placement, record }).reasons.join('\n');
  };
  t.regex(reasonsWith([PEER_A]), /^it is not loaded: .*$/);
  t.regex(reasonsWith([]), /^it is not loaded: .*\na:1 would cache 1 segment at the next read\n/);
});

test('explain: names the selected peers, and a label that no peer has', (t) => {
  const placement = placementOf({ owners: [PEER_A], residentOn: [PEER_A] });
  const record = { ...placement.record, replicaCount: 1, on: ['team=a'] };
  t.deepEqual(explain({ ...placement, record }).reasons, [
    'it was loaded with a copy on every peer with team=a',
    'on team=a: no live peer has this label; set peer.labels',
  ]);
});

test('explain: says no yes of segments that were not looked at', (t) => {
  const owners = [PEER_A, PEER_B];
  const known = placementOf({ owners, residentOn: owners });
  const large = { ...known, record: { ...known.record, sizeBytes: 12_000 } };
  const reasons = ['only 1 segment of 12,000 could be checked'];
  for (const placement of [large, { ...large, segmentCount: 12_000, next: 1 }]) {
    const { cached, segmentCount, reasons: told } = explain(placement);
    t.deepEqual([cached, segmentCount, told.slice(0, 1)], ['partly', 12_000, reasons]);
  }
});

test('explain: asks for all pages', async (t) => {
  const world = new World();
  world.addFile(PATH, 'abc');
  await using peer = await TestPeer.start(world);
  const owners = [PEER_A];
  const all = placementOf({ owners, residentOn: owners }, { owners, residentOn: [] });
  peer.fault = ({ url = '' }, response) => {
    if (!url.startsWith('/v1/files/placement')) return false;
    const from = Number(new URL(url, 'http://peer').searchParams.get('from'));
    const segments = all.segments.slice(from, from + 1);
    const page = { ...all, segmentCount: 2, segments, ...(from === 0 && { next: 1 }) };
    response.setHeader('content-type', 'application/json').end(JSON.stringify(page));
    return true;
  };
  const { stdout, stderr } = await runInside(['explain', PATH, '--json', '--peer', peer.address]);
  t.like(
    JSON.parse(stdout),
    { cached: 'partly', segmentCount: 2, residentSegmentCount: 1 },
    stderr,
  );
});

test('explain: the extent follows from what is held, not from what is wanted', (t) => {
  const owners = [PEER_A, PEER_B];
  const held = { owners, residentOn: [PEER_C] };
  const nowhere = { owners, residentOn: [] };
  t.is(explain(placementOf(held, held)).cached, 'readable');
  t.is(explain(placementOf(held, nowhere)).cached, 'partly');
  t.is(explain(placementOf(nowhere)).cached, 'not');
  t.is(explain(undefined).cached, 'not');
});

test('explain: names each peer that misses segments, with its state', (t) => {
  const segment = { owners: [PEER_A, PEER_B, PEER_C], residentOn: [] };
  t.deepEqual(explain(placementOf(segment, segment)).reasons.slice(0, 3), [
    'a:1 should hold 2 segments, but does not',
    'b:1 should hold 2 segments, but is suspect',
    `${PEER_C} should hold 2 segments, but is not a member any more`,
  ]);
});

test('explain: what was not asked is not said to be missing', (t) => {
  const segment = { owners: [PEER_A], residentOn: [] };
  const silent = { ...placementOf(segment), unanswered: [PEER_A, PEER_B] };
  const told = explain(silent);
  t.is(told.cached, 'unknown');
  t.deepEqual(told.unanswered, [PEER_A, PEER_B]);
  t.is(told.reasons[0], 'a:1 should hold 1 segment, but could not be asked');
  t.is(told.reasons.at(-1), 'b:1 could not be asked: it may hold copies');
  const held = { ...placementOf({ owners: [PEER_A], residentOn: [PEER_A] }), unanswered: [PEER_B] };
  t.like(explain(held), { cached: 'fully', reasons: [] });
});

test('explain: tells what the newest load that covers the file did', (t) => {
  const missing = placementOf({ owners: [PEER_A], residentOn: [] });
  const reasonsWith = (job: Partial<JobStatus>): readonly string[] =>
    explain(missing, [statusOf(9, 's3://b/d', job)]).reasons.slice(1);
  const name = 'load 00000000-0000-4000-8000-000000000009 of s3://b/d';
  t.deepEqual(reasonsWith({ state: 'RUNNING' }), [
    `${name} is RUNNING: the file may still be loaded`,
  ]);
  t.deepEqual(reasonsWith({ state: 'STOPPED' }), [
    `${name} was stopped: submit it again to resume it`,
  ]);
  t.deepEqual(
    reasonsWith({
      state: 'FAILED',
      failedFiles: [{ path: PATH, code: 'ufs_forbidden', message: 'denied' }],
    }),
    [`${name} could not load it: ufs_forbidden: denied`],
  );
  t.deepEqual(
    reasonsWith({
      state: 'SUCCEEDED',
      endedAtMs: 1,
      spec: specOf('s3://b/d', { metadataOnly: true, fileFilterRegex: 'x.*' }),
    }),
    [
      `${name} succeeded at 1970-01-01T00:00:00.001Z: missing segments were evicted later or lost with members, or the file or the ring changed`,
      'that load requested metadata only',
      "that load took only the files that pass the regex 'x.*' (it has to match a whole name)",
    ],
  );
});

test('explain: a load of a path that only begins alike does not count', (t) => {
  const jobs = [statusOf(1, 's3://b/d/fo'), statusOf(2, 's3://b/')];
  t.deepEqual(explain(undefined, [jobs[0] ?? statusOf(1, 'x')]).reasons, [
    'no peer has the metadata of this file',
    'there was no load of this path or of a directory above it',
  ]);
});

test('explain: tells the rules that say something about the file, the longest path first', (t) => {
  const owners = [PEER_A];
  const told = explainFile(PATH, placementOf({ owners, residentOn: owners }), {
    cluster: CLUSTER,
    jobs: [],
    rules: [
      { path: 's3://b', freshness: 'skip', ttlMs: 3_600_000, quotaBytes: 1024 ** 3 },
      { path: 's3://b/d', freshness: '30s', pinned: true, priority: 'high', quotaBytes: 1024 ** 2 },
    ],
  });
  t.deepEqual(told.reasons, [
    'by the rule of s3://b/d, the store is asked for its version when the last answer is older than 30s',
    'it is pinned by the rule of s3://b/d, so it is never evicted',
    'its priority is high, by the rule of s3://b/d',
    'the rule of s3://b evicts it after 1h00m',
    'all files below s3://b/d together may use 1.00 MiB of the caches, including copies',
    'all files below s3://b together may use 1.00 GiB of the caches, including copies',
  ]);
});

test('explain: an owner that remembers its evictions names their cause', (t) => {
  const evicted = (cause: 'load' | 'ttl', atMs: number) => ({
    owners: [PEER_A],
    residentOn: [],
    evictions: [{ peer: PEER_A, cause, atMs }],
  });
  const { reasons } = explain(
    placementOf(evicted('load', 0), evicted('ttl', 0), evicted('load', 9e7)),
  );
  t.deepEqual(
    reasons.filter((it) => it.includes(' evicted ')),
    [
      `a:1 evicted 2 segments at ${formatTime(9e7)}: a load needed the room`,
      `a:1 evicted 1 segment at ${formatTime(0)}: its time to live had ended`,
    ],
  );
});

test('explain: the filter that has left a file out is named, and no eviction is blamed', (t) => {
  const filters = { include: ['d/*'], exclude: ['*.tmp', 'f'], maxSizeBytes: 10 };
  const job = statusOf(1, 's3://b/d', { state: 'SUCCEEDED', spec: specOf('s3://b/d', filters) });
  const filterOf = (spec: LoadFilters) => refusingFilterOf(spec, PATH, undefined);
  t.deepEqual(
    explainFile(PATH, undefined, { cluster: CLUSTER, jobs: [job], filterOf }).reasons.slice(1),
    [`load ${job.id} of s3://b/d has left it out, by exclude 'f'`],
  );
  t.deepEqual(refusingFilterOf(filters, 's3://b/d/g', { sizeBytes: 11, mtimeMs: 0 }), {
    maxSizeBytes: 10,
  });
  t.is(refusingFilterOf({ minSizeBytes: 1 }, PATH, undefined), undefined);
});
