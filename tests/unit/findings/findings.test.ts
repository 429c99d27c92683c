import test from 'ava';
import { FAKE_READERS } from '../http/rest/fake-readers.ts';
import { peerId } from '../../../src/base/ids.ts';
import type { ClusterView, MemberView } from '../../../src/contract/values.ts';
import { ZERO_COUNTERS } from '../../../src/load/job/report/job-status.ts';
import type { PathLoad } from '../../../src/load/job/report/path-load.ts';
import { JOB_DEFAULTS } from '../../../src/load/job/spec/spec.ts';
import { isLeading } from '../../../web/words/standing.ts';
import { findingsOf, isUrgent } from '../../../src/findings/findings.ts';
import { wrong } from '../../../src/findings/check.ts';

function view(
  members: readonly Partial<MemberView>[],
  more: Partial<ClusterView> = {},
): ClusterView {
  return {
    clusterId: 'c',
    leaderId: 'p1',
    ...{ term: 1, epoch: 1, commitIndex: 1, appliedIndex: 1, repair: [], stale: false },
    members: members.map((member, place) => ({
      id: `p${place + 1}`,
      address: `host-${place + 1}:19999`,
      ...{ dataEndpoint: '', state: 'up', role: 'voter', weight: 1, zone: '', share: 1 / 3 },
      ...{ self: place === 0, reachable: true, version: '1.0.0' },
      ...member,
    })),
    ...more,
  } as ClusterView;
}

test('findings: a cluster in order has none that is urgent, however small it is', (t) => {
  for (const members of [[{}], [{}, {}, { version: '1.1.0' }]])
    t.deepEqual(findingsOf({ view: view(members) }).filter(isUrgent), []);
});

test('findings: all kinds of facts are in one list, the worst first', async (t) => {
  const { readers } = await FAKE_READERS.view();
  const job = (path: string, failedFiles: number) => ({
    spec: { ...JOB_DEFAULTS, path },
    counters: { ...ZERO_COUNTERS, failedFiles },
  });
  const fullDisks = [{ id: peerId('p2'), path: '/cache', freeBytes: 1024, neededBytes: 2048 }];
  const found = findingsOf({
    view: view([{}, {}, { state: 'down', reachable: false }], { fullDisks }),
    probed: [wrong('clock', 'a clock is ahead'), wrong('cluster', 'there was no leader')],
    readers: [...readers, ...readers],
    jobs: [job('s3://b/good', 0), job('s3://b/bad', 2)],
  });
  t.like(found, [
    { level: 'wrong', text: 'peer host-3:19999 is down' },
    { level: 'wrong', text: 'a clock is ahead' },
    {
      text: 'gpu7:/mnt/data waits 92% of the time: s3://data/val is not loaded (2 mounts and peers have this cause)',
      remedy: 'ringload load s3://data/val',
    },
    { subject: 'disk', at: ['host-2:19999'] },
    { text: 'the load of s3://b/bad runs: 2 of its files have failed so far' },
    { level: 'ok' },
  ]);
});

test('findings: a fault of a store is one, whatever the ids of the requests', (t) => {
  const troubles = [403, 403, 401].map((status, at) => ({
    id: peerId(`p${at + 1}`),
    text: `cannot list it: Refused (HTTP ${status}, request id-${at}); why`,
  }));
  t.deepEqual(
    findingsOf({ view: view([{}, {}, {}], { troubles }) })
      .filter(isUrgent)
      .map(({ at }) => at),
    [['host-1:19999', 'host-2:19999'], ['host-3:19999']],
  );
});

test('console: a leader that is dead, or that nobody confirms, is not shown as leading', (t) => {
  const leads = (member: Partial<MemberView>, more: Partial<ClusterView> = {}): boolean => {
    const seen = view([{ role: 'leader', ...member }, {}, {}], more);
    return seen.members.some((each) => isLeading(each, seen));
  };
  t.true(leads({}));
  t.false(leads({ reachable: false }) || leads({ state: 'down' }) || leads({}, { stale: true }));
});

test('a mount that has fallen silent is a finding', (t) => {
  const readers = [{ kind: 'fuse', name: 'gpu7:/mnt', cause: 'unknown', sentence: '' }] as const;
  t.like(findingsOf({ readers }), [{ level: 'note', text: 'gpu7:/mnt has fallen silent' }]);
});

test('findings: lost segments come with the paths that lack files', (t) => {
  const repair = [
    { missingSegments: 7, idle: true, leftBytes: 0 },
  ] as unknown as ClusterView['repair'];
  const loadOf = (path: string, pathState: string) =>
    ({ paths: [path], pathState }) as unknown as PathLoad;
  const loads = [loadOf('s3://b/whole', 'whole'), loadOf('s3://b/short', 'short')];
  t.regex(
    findingsOf({ view: view([{}], { repair }), loads }).find(({ text }) => text.startsWith('7 '))
      ?.text ?? '',
    /; files are missing in s3:\/\/b\/short$/,
  );
});
