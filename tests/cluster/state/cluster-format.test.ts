import test from 'ava';
import { RingloadError } from '../../../src/base/errors.ts';
import { peerId } from '../../../src/base/ids.ts';
import {
  CLUSTER_FORMAT,
  mayUseFormat,
  membersWithout,
  startsOf,
} from '../../../src/cluster/state/cluster-format.ts';
import { parseState, serializeState } from '../../../src/cluster/state/cluster-state.ts';
import type { Command } from '../../../src/cluster/state/commands.ts';
import type { Announcement } from '../../../src/cluster/state/records/member.ts';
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

const lacking = (w: World): string[] => membersWithout(w.state, 2).map(({ id }) => id);

test('format: may be used when every member has announced it, also one that is down', (t) => {
  const w = new World().found('a', 'b', 'c');
  t.true(mayUseFormat(w.state, 1));
  t.deepEqual(lacking(w), ['a', 'b', 'c']);
  w.announce('a', current(2));
  w.announce('b', current(2));
  w.value(w.judge('c', 'down'));
  t.deepEqual(lacking(w), ['c']);
  t.false(mayUseFormat(w.state, 2));
  w.value({ kind: 'member.remove', id: peerId('c'), atMs: 0 });
  t.true(mayUseFormat(w.state, 2));
});

test('format: a member that goes back to an older version closes it, and opens it again', (t) => {
  const w = new World().found('a', 'b');
  w.announce('a', current(2));
  w.announce('b', current(2));
  t.true(mayUseFormat(w.state, 2));
  t.true(w.announce('b', { generation: 3 }).ok);
  t.false(mayUseFormat(w.state, 2));
  t.true(w.announce('b', current(4)).ok);
  t.true(mayUseFormat(w.state, 2));
});

test('format: what an older version keeps of an earlier start does not count', (t) => {
  const w = new World().found('a');
  w.announce('a', current(2));
  // As the first release writes it: it copies fields that it does not know, and never drops them.
  const written = serializeState(w.state).replace(
    '"generation":2,"reads"',
    '"generation":3,"reads"',
  );
  t.deepEqual(parseState(written).members.get(peerId('a'))?.reads, { format: 2, generation: 2 });
  t.false(mayUseFormat(parseState(written), 2));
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
