import test from 'ava';
import { clusterId, epoch, peerId, term } from '../../../src/base/ids.ts';
import { NO_ROOM } from '../../../src/base/model/reports/path-state.ts';
import type { NextSnapshot } from '../../../src/base/model/snapshots/snapshot-risk.ts';
import type { ClusterView, MemberView } from '../../../src/contract/values.ts';
import { checkCluster, leastOffset } from '../../../src/findings/cluster-checks.ts';
import { checkQuorum } from '../../../src/findings/quorum-check.ts';

const idOf = (name: string) => peerId(`${name.repeat(8)}-0000-4000-8000-000000000000`);

function member(name: string, change: Partial<MemberView> = {}): MemberView {
  return {
    ...{ id: idOf(name), address: `${name}:19999`, dataEndpoint: `http://${name}:1`, zone: '' },
    ...{ state: 'up', role: 'voter', weight: 1, share: 0.3, self: false, version: '1.0.0' },
    ...change,
  };
}

function view(change: Partial<ClusterView> = {}): ClusterView {
  return {
    ...{ clusterId: clusterId('c'), term: term(1), epoch: epoch(1), leaderId: idOf('a') },
    ...{ commitIndex: 1, appliedIndex: 1, repair: [], differences: [], stale: false },
    members: [member('a', { role: 'leader' }), member('b'), member('c')],
    ...change,
  };
}

const clocks = (offsets: Readonly<Record<string, number>>) => new Map(Object.entries(offsets));

test('cluster checks: a sound cluster has nothing but good news', (t) => {
  const checks = checkCluster(view(), clocks({ 'a:19999': 0, 'b:19999': 900, 'c:19999': -1500 }));
  t.deepEqual(new Set(checks.map(({ level }) => level)), new Set(['ok']));
  t.deepEqual(
    checks.map(({ subject }) => subject),
    ['cluster', 'clock', 'version', 'config'],
  );
});

test('cluster checks: a machine is named if the other voters are no quorum', (t) => {
  /** A letter for the machine of each peer, and a blank for none. */
  const found = (voters: string, learners = ''): string => {
    const places = (voters + learners).split('');
    const members = places.map((_, at) =>
      member(String(at), { role: at < voters.length ? 'voter' : 'learner' }),
    );
    const machines = new Map(members.map(({ address }, at) => [address, places[at]!.trim()]));
    return checkQuorum(view({ members }), machines)
      .map(({ level, text }) => `${level} ${text}`)
      .join();
  };
  t.regex(found('xyx'), /^note 2 of 3 voters run on x \(0:19999, 2:19999\)/);
  t.regex(found('xyyyz'), /^note 3 of 5 voters run on y/);
  for (const voters of ['x', 'xyz', 'xxyyz', '   ', 'x  ']) t.is(found(voters, 'xx'), '', voters);
});

test('cluster checks: each trouble names the peers and what mends it', (t) => {
  const lost = member('c', { state: 'down', reachable: false, version: '1.1.0' });
  const checks = checkCluster(
    view({
      members: [member('a', { role: 'leader' }), member('b', { reachable: false }), lost],
      stale: true,
      differences: [
        { setting: 'load.segmentSizeBytes', values: [{ value: '1MiB', peers: [idOf('a')] }] },
        { setting: 'mount s3://b', values: [{ value: 'not mounted', peers: [idOf('b')] }] },
      ],
    }),
    clocks({ 'a:19999': 0, 'b:19999': 70_000, 'c:19999': -3000 }),
  );
  const told = checks.map(({ level, text, remedy = '' }) => `${level}: ${text} -> ${remedy}`);
  const expected = [
    /^wrong: no quorum: 1 of 3 voters are reachable.*start peers b:19999, c:19999.*ringload cluster recover/,
    /^wrong: peer c:19999 is down -> start it$/,
    /^wrong: the clock of peer b:19999 is 70\.0 s ahead/,
    /^note: the clock of peer c:19999 is 3\.0 s behind/,
    /^note: the versions differ: 1\.0\.0 on a:19999, b:19999; 1\.1\.0 on c:19999/,
    /^note: load\.segmentSizeBytes differs: 1MiB on a:19999 -> give load\.segmentSizeBytes one/,
    /^note: mount s3:\/\/b differs: not mounted on b:19999 -> ringload mount add s3:\/\/b/,
  ];
  t.is(told.length, expected.length, told.join('\n'));
  for (const [index, pattern] of expected.entries()) t.regex(told[index] ?? '', pattern);
  t.is(checks.at(-1)?.path, 's3://b', 'so that callers with paths see only theirs');
});

test('cluster checks: a guest without a member claims nothing about them', (t) => {
  const members = view().members.map(({ version: _, ...rest }) => ({ ...rest, reachable: false }));
  t.deepEqual(
    checkCluster(view({ members, stale: true }), clocks({})).map(({ text }) => text),
    ['no quorum: 0 of 3 voters are reachable; reads of cached files go on'],
  );
});

const UNREACHABLE = { reachable: false };
const leader = member('a', { role: 'leader', reachable: true });
const differs = (setting: string) => ({ differences: [{ setting, values: [] }] });
const withThird = (change: Partial<MemberView>) => ({
  members: [leader, member('b'), member('c', change)],
});
const ADVICE: Readonly<Record<string, readonly [Partial<ClusterView>, RegExp]>> = {
  'a slow leader': [{ stale: true }, /leads, but did not respond in time: 3 of 3 .*load of its/],
  'an election': [
    { stale: true, members: [member('a', UNREACHABLE), member('b'), member('c')] },
    /^no leader is known: 2 of 3 .*election/,
  ],
  'a peer that is down': [withThird({ state: 'down', ...UNREACHABLE }), /remove c:19999 --force/],
  'a suspect peer': [withThird({ state: 'suspect', ...UNREACHABLE }), /-> if this lasts[^;]*$/],
  'a peer that is back': [withThird({ state: 'down', reachable: true }), /-> it runs/],
  'learners beside one voter': [
    { members: [leader, member('b', { role: 'learner' }), member('c', { role: 'learner' })] },
    /raft\.maxVoters/,
  ],
  'a directory that differs': [differs('mount file:///d'), /-> give it the same entry in ufs/],
  'endpoints that differ': [differs('endpoint of s3://b'), /one endpoint/],
  'access files that differ': [differs('access.file'), /copy of the same access file/],
};
for (const [name, [change, pattern]] of Object.entries(ADVICE)) {
  test(`cluster checks: the advice fits ${name}`, (t) => {
    const found = checkCluster(view(change), clocks({})).filter(({ level }) => level !== 'ok');
    t.is(found.length, 1);
    t.regex(`${found[0]?.text ?? ''} -> ${found[0]?.remedy ?? ''}`, pattern);
  });
}

test('cluster checks: a slow response is not taken for a clock that is behind', (t) => {
  t.is(leastOffset(-5000, 5200), 0);
  t.is(leastOffset(-70_000, 200), -69_800);
  t.is(leastOffset(3000, 5200), 3000);
});

test('cluster checks: zones without effect, peers without a zone and a small zone are noted', (t) => {
  const found = (placement: 'ring' | 'zones', ...zones: string[]): string => {
    const members = zones.map((zone, at) => member('abcdef'.charAt(at), { zone }));
    const checks = checkCluster(view({ placement, members }), clocks({}));
    const ofZones = checks.filter(({ subject }) => subject === 'zones');
    return ofZones.map(({ level, text, remedy = '' }) => `${level} ${text} ${remedy}`).join();
  };
  t.is(found('ring', 'x', 'x'), '');
  t.regex(found('ring', 'x', 'y'), /^note .*no effect.*ringload cluster placement zones$/);
  t.regex(found('zones', 'x', 'y', 'y'), /^ok /);
  t.regex(found('zones', 'x', 'y', ''), /^note peers c:19999 have no zone/);
  t.regex(found('zones', 'x', 'x', 'x', 'y'), /^note .*3\.0 times.*add peers to zone y$/);
});

test('cluster checks: they say how many more voters may fail, and which are away', (t) => {
  const textOf = (...others: MemberView[]) =>
    checkCluster(view({ members: [member('a', { role: 'leader' }), ...others] }), clocks({}))
      .map(({ text }) => text)
      .find((text) => text.includes('leads'));
  const [b, c, d, e] = [member('b'), member('c'), member('d'), member('e')];
  t.regex(textOf(b, c, d, e)!, /5 of 5 voters are reachable; the quorum survives 2 more failures$/);
  const away = member('c', { reachable: false });
  t.regex(textOf(b, away)!, /\(not c:19999\); the quorum survives no further failure$/);
});

const troublesOf = (change: Partial<ClusterView>): string =>
  checkCluster(view(change), clocks({}))
    .filter(({ level }) => level !== 'ok')
    .map(({ level, text, remedy = '' }) => `${level}: ${text} -> ${remedy}`)
    .join('\n');

const repairOf = (name: string, change: Partial<ClusterView['repair'][number]> = {}) => ({
  ...{ id: idOf(name), epoch: epoch(1), idle: true, movedSegments: 0, movedBytes: 0 },
  ...{ leftSegments: 0, leftBytes: 0, leftFiles: 0, bytesPerSecond: 0, missingSegments: 0 },
  ...change,
});

test('cluster checks: hosts that are gone are one note once their data is repaired', (t) => {
  const gone = { state: 'down', role: 'learner', reachable: false, share: 0 } as const;
  const members = [...view().members, member('d', gone), member('e', gone)];
  const withRepair = (change = {}) => [repairOf('a'), repairOf('b'), repairOf('c', change)];
  t.regex(
    troublesOf({ members, repair: withRepair() }),
    /^note: peers d:19999, e:19999 are down, without a vote, and repair has ended -> .*$/,
  );
  for (const repair of [withRepair({ leftSegments: 1 }), withRepair({ epoch: epoch(0) }), []])
    t.regex(troublesOf({ members, repair }), /^wrong: .* down, and repair has not ended -> .*$/);
  t.regex(
    troublesOf({ members, repair: withRepair(), stale: true }),
    /wrong: peer d:19999 is down/,
  );
});

test('cluster checks: nobody is told to wait for a repair that lacks room', (t) => {
  const repair = [repairOf('a'), repairOf('b'), repairOf('c', { leftSegments: 1 })];
  const stuck = repair.map((it) => ({ ...it, waitsForRoom: true }));
  const withOther = (change: Partial<MemberView>) => [...view().members, member('d', change)];
  const leaving = withOther({ state: 'draining', role: 'learner' });
  t.regex(troublesOf({ members: leaving, repair }), /^note: peer d:19999 is leaving -> let it run/);
  t.regex(
    troublesOf({ members: leaving, repair: stuck }),
    /^wrong: peer d:19999 cannot leave, .* -> add disks .*cluster remove d:19999 --force$/,
  );
  const down = withOther({ state: 'down', role: 'learner', reachable: false, share: 0 });
  t.regex(troublesOf({ members: down, repair: stuck }), /has not ended -> add disks or peers/);
});

test('cluster checks: a drain waits for a voter that is down', (t) => {
  const [a, b, c] = view().members;
  const members = [a!, { ...b!, state: 'draining' }, { ...c!, state: 'down', reachable: false }];
  t.regex(
    troublesOf({ members: members as MemberView[] }),
    /wrong: peer b:19999 cannot leave while the voter c:19999 is down -> .*remove c:19999 --force/,
  );
});

test('cluster checks: a snapshot that lacks room is not advised another load', (t) => {
  const reason = `files such as s3://b/d/0 have too few copies; ${NO_ROOM.inCaches} s3://b/d/0`;
  const keptPaths = [
    { path: 's3://b/d', snapshot: '1', pathState: 'short', reason, hasAllBytes: true },
  ] as const;
  t.regex(troublesOf({ keptPaths }), /^wrong: .* -> add disks or peers, .*it then comes back$/);
});

test('cluster checks: the former member of a host with a new disk is a note', (t) => {
  const former = member('d', { address: 'c:19999', state: 'suspect', role: 'learner' });
  const members = [...view().members, former];
  t.regex(troublesOf({ members }), /^note: peer c:19999 has joined with a new data .* -> wait.*$/);
});

test('cluster checks: the store is not promised for lost segments of a snapshot', (t) => {
  const repair = [repairOf('a', { missingSegments: 6 })];
  t.regex(troublesOf({ repair }), /6 segments .* unless they belong to a snapshot/);
});

test('cluster checks: a cache that is small for its weight is noted, with a weight that fits', (t) => {
  const withCache = (capacityBytes: number, weight: number): string => {
    const members = view().members.map((each) => ({ ...each, capacityBytes: 1000 }));
    return troublesOf({ members: [...members, member('d', { capacityBytes, weight })] });
  };
  t.regex(withCache(100, 1), /^note: peer d:19999 has a cache of 100 B .*peer\.weight to 0\.1,.*$/);
  t.is(withCache(100, 0.1), '');
  t.is(withCache(700, 1), '');
});

test('cluster checks: a small cluster is told one number of voters', (t) => {
  const texts = checkCluster(view({ members: [member('a', { role: 'leader' })] }), clocks({})).map(
    ({ text }) => text,
  );
  t.deepEqual([...(texts.join().match(/\d of \d voters?/g) ?? [])], ['1 of 1 voter']);
  t.regex(texts.join(), /only one peer votes/);
});

test('cluster checks: a lost snapshot is replaced only as its directory allows', (t) => {
  const [path, id] = ['s3://b/d', '1-a'];
  const remediesOf = (next: NextSnapshot) =>
    checkCluster(
      view({
        snapshotsAtRisk: [{ root: path, id, fileCount: 1, lostFiles: 1, singleCopyFiles: 0 }],
        keptPaths: [{ path, snapshot: id, pathState: 'short', hasAllBytes: false }],
        nextSnapshots: [{ path, ...next }],
      }),
      clocks({}),
    ).flatMap((it) => (it.path === path ? [it.remedy?.replace(/.*[:;] /, '')] : []));
  const command = `ringload load ${path} --snapshot --when _SUCCESS`;
  t.deepEqual(remediesOf({ command }), [command, command]);
  t.deepEqual(remediesOf({ obstacle: 'a rollback' }), ['a rollback', 'a rollback']);
});
