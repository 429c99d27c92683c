import test from 'ava';
import { RingloadError } from '../../../../src/base/errors.ts';
import { peerId } from '../../../../src/base/ids.ts';
import {
  CLUSTER_FORMAT,
  membersWithout,
  PREVIOUS_RELEASE,
  startsOf,
} from '../../../../src/cluster/state/cluster-format.ts';
import { parseState, serializeState } from '../../../../src/cluster/state/cluster-state.ts';
import type { Command } from '../../../../src/cluster/state/commands.ts';
import type { Announcement } from '../../../../src/cluster/state/records/member.ts';
import { ReplicatedState } from '../../../../src/cluster/membership/consensus/replicated-state.ts';
import { World } from './support.ts';

/** A start of a version that reads format 2; without: of the first release. */
const current = (generation: number): Partial<Announcement> => ({
  generation,
  reads: { format: 2, generation },
});

const useFormat = (w: World, format = 2): Command => ({
  kind: 'cluster.useFormat',
  format,
  starts: startsOf(w.state),
  advice: '',
});

test('format: what members once announced keeps no format of the previous release from use', (t) => {
  const w = new World().found('a', 'b');
  w.announce('a', current(2));
  w.value(w.judge('b', 'down'));
  t.deepEqual(membersWithout(w.state, PREVIOUS_RELEASE.format), []);
});

test('format: who lacks a later one is judged by its latest start, also if it is down', (t) => {
  const w = new World().found('a', 'b', 'c');
  const format = PREVIOUS_RELEASE.format + 1;
  const lacking = (): string[] => membersWithout(w.state, format).map(({ id }) => id);
  for (const name of ['a', 'b'])
    w.announce(name, { generation: 2, reads: { format, generation: 2 } });
  w.value(w.judge('c', 'down'));
  t.deepEqual(lacking(), ['c']);
  w.value({ kind: 'member.remove', id: peerId('c'), atMs: 0 });
  t.deepEqual(lacking(), []);
  w.announce('b', { generation: 3, reads: { format: PREVIOUS_RELEASE.format, generation: 3 } });
  t.deepEqual(lacking(), ['b']);
});

test('format: from its first use on, older versions are refused', (t) => {
  const w = new World().found('a', 'b');
  w.announce('a', current(2));
  w.announce('b', current(2));
  w.value(useFormat(w));
  t.is(w.state.format, 2);
  t.is(parseState(serializeState(w.state)).format, 2);

  const member = { ...w.state.members.get(peerId('b')), id: peerId('c') } as Announcement;
  const { reads: _reads, ...older } = member;
  const joined = w.give({ kind: 'member.admit', member: older, atMs: 0 });
  t.like(joined, { ok: false, error: { code: 'peer_refused' } });
  t.regex(JSON.stringify(joined), /install the version that the other peers run/);
  t.like(w.announce('b', { generation: 3 }), { ok: false, error: { code: 'peer_refused' } });
  t.true(w.give({ kind: 'member.admit', member, atMs: 0 }).ok);
});

test('format: is not used when the members changed since they were looked at', (t) => {
  const w = new World().found('a', 'b');
  const early = useFormat(w);
  w.announce('b', { generation: 2 });
  t.is(w.code(early), 'conflict');
  t.is(w.state.format, 1);
});

test('format: a peer stops where the cluster begins to use a format that it does not read', (t) => {
  const w = new World().found('a');
  const newer = CLUSTER_FORMAT + 1;
  const written = serializeState({ ...w.state, format: newer });
  for (const read of [() => parseState(written), () => w.give(useFormat(w, newer))]) {
    const error = t.throws(read, { instanceOf: RingloadError });
    t.is(error.code, 'data_dir_foreign');
    t.regex(error.message, /install the version that the other peers run/);
  }
});

test('format: the log is compacted at its switch, and at no path that looks like one', (t) => {
  const state = new ReplicatedState();
  const text = JSON.stringify(useFormat(new World().found('a')));
  t.true(state.isMilestone(text));
  t.false(state.isMilestone(JSON.stringify({ kind: 'cache.free', path: `s3://b/${text}` })));
});
