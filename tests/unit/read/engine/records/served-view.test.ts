import test from 'ava';
import type { PeerId } from '../../../../../src/base/ids.ts';
import type { PathRule } from '../../../../../src/base/model/path-rule.ts';
import { EMPTY_STATE, type ClusterState } from '../../../../../src/cluster/state/cluster-state.ts';
import type { SnapshotSet } from '../../../../../src/cluster/state/snapshots/snapshot-record.ts';
import { ServedView } from '../../../../../src/read/engine/records/served-view.ts';
import { SnapshotSets } from '../../../../../src/cluster/state/snapshots/snapshot-sets.ts';

const ROOT = 's3://b/root';

function rules(...all: PathRule[]): Partial<ClusterState> {
  return { rules: new Map(all.map((rule) => [rule.path, rule])) };
}

function snapshots(current: string, ...ids: string[]): Partial<ClusterState> {
  const set = {
    root: ROOT,
    current,
    snapshots: ids.map((id) => ({ id, space: `@${id}`, holders: [] })),
  };
  return { snapshots: SnapshotSets.of([set as unknown as SnapshotSet]) };
}

test('served view: a change takes out the records that it concerns, before the next view begins', (t) => {
  const told: string[] = [];
  const views = new Set<string>();
  const view = new ServedView({
    self: 'a' as PeerId,
    served: {
      changed: () => told.push('all'),
      changedBelow: (root) => told.push(root),
      othersJoined: () => told.push('join'),
      followRoot: (root) => void told.push(root),
    },
    enterView: (text) => told.push(views.has(text) ? 'same' : (views.add(text), 'next')),
    onFreshness: () => undefined,
  });
  let state = EMPTY_STATE;
  let mounts = [{ path: 's3://b' }];
  const after = (change: Partial<ClusterState>, hasGap = false): string[] => {
    view.follow((state = { ...state, ...change }), mounts, hasGap);
    return told.splice(0);
  };
  const pin = { path: 's3://b/pinned', pinned: true };
  const own = (id: string): string => `${ROOT}/.snapshot/${id}`;
  t.deepEqual(after({}), ['all', 'next']);
  t.deepEqual(after({}), []);
  t.deepEqual(after({ lastFree: 1 }), ['next']);
  t.deepEqual(after(rules(pin)), ['next']);
  t.deepEqual(after(rules({ ...pin, freshness: 'skip' })), [pin.path, 'next']);
  t.deepEqual(after(rules()), [pin.path, 'same']);
  t.deepEqual(after(snapshots('1', '1')), [own('1'), ROOT, 'next']);
  t.deepEqual(after(snapshots('2', '1', '2')), [own('2'), ROOT, 'next']);
  t.deepEqual(after(snapshots('2', '2')), [own('1'), ROOT, 'next']);
  const [set] = state.snapshots.values();
  const repeated = (...removed: number[]): Partial<ClusterState> => {
    const series = [{ files: 'f', digits: '0000', first: 0, numbers: [], removed }];
    return { snapshots: SnapshotSets.of([{ ...set!, series }]) };
  };
  t.deepEqual(after(repeated()), [ROOT, 'same']);
  t.deepEqual(
    after(repeated(1)),
    [`${ROOT}/.snapshot`, ROOT, 'same'],
    'an id that is not listed ends',
  );
  t.deepEqual(after({ snapshots: SnapshotSets.of() }), [
    `${ROOT}/.snapshot`,
    own('2'),
    ROOT,
    'same',
  ]);
  t.deepEqual(after({}, true), ['all', 'same']);
  mounts = [];
  t.deepEqual(after({}), ['all', 'next']);
  const ring = (...ids: string[]): Partial<ClusterState> => ({
    epoch: (state.epoch + 1) as ClusterState['epoch'],
    members: new Map(
      ids.map((id) => [id, { id, state: 'up' }]),
    ) as unknown as ClusterState['members'],
  });
  t.deepEqual(after(ring('b')), ['all', 'next']);
  t.deepEqual(after(ring('a', 'b')), ['all', 'next'], 'it may have become a home');
  t.deepEqual(after(ring('a', 'b', 'c')), ['join', 'next']);
  t.deepEqual(after(ring('a', 'b', 'd', 'e')), ['all', 'next']);
});
