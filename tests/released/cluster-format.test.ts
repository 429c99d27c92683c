/** What is new waits until no peer of the release is left, and the release may come back until then. */
import { RingloadError } from '../../src/base/errors.ts';
import { peerId } from '../../src/base/ids.ts';
import { mayUseFormat, membersWithout } from '../../src/cluster/cluster-format.ts';
import { parseState, serializeState } from '../../src/cluster/cluster-state.ts';
import type { Command } from '../../src/cluster/commands.ts';
import { announcement, World } from '../cluster/support.ts';
import { errorOf } from '../node/support/fakes.ts';
import { requires } from '../support/requires.ts';
import { CURRENT, MixedCluster, type MixedPeer } from './mixed-cluster.ts';
import { missingFor, releasedParts, RELEASES } from './releases.ts';

/** The only release that neither announces a format nor reads format 2. */
const FIRST = RELEASES[0]!;

/** A command that the release does not know. */
const NEW: Command = { kind: 'cluster.useFormat', format: 2, starts: [], advice: '' };

requires(missingFor(FIRST))(
  'cluster format: a new command waits for the last peer of the release, which may come back until then',
  async (t) => {
    const released = await releasedParts(FIRST);
    const world = new MixedCluster();
    const a = await world.add('a', released);
    const b = await world.add('b', released);
    const c = await world.add('c', released);
    const propose = (peer: MixedPeer): Promise<unknown> =>
      world.settle(peer.cluster.proposer.commit(NEW, 10_000));
    const isOpenFor = (...peers: MixedPeer[]): boolean =>
      peers.every(({ state }) => mayUseFormat(state, 2));

    for (const peer of [a, b]) {
      await peer.restart(CURRENT);
      await world.leader();
      t.is((await errorOf(propose(peer))).code, 'conflict');
    }
    // The snapshot that c writes now lacks what a and b announced: c has to ask for it.
    const leader = await world.leader();
    for (let count = 0; count < 10; count++) {
      const path = `s3://b/${count}`;
      const rule = { kind: 'rule.set', path, changes: { pinned: true } } as const;
      await world.settle(leader.cluster.proposer.commit(rule, 10_000));
    }
    await world.until('c to have applied them', () => c.state.rules.size === 10);
    await c.restart(CURRENT);
    await world.until('every peer to know what all read', () => isOpenFor(a, b, c));

    await b.restart(released);
    await world.until('b to be known as old', () => !isOpenFor(a) && !isOpenFor(c));
    t.regex((await errorOf(propose(a))).message, /newer version of Ringload on /);
    await b.restart(CURRENT);
    await world.until('every peer to know what all read', () => isOpenFor(a, b, c));
    t.deepEqual(
      [a, b, c].map(({ state }) => state.format),
      [1, 1, 1],
    );

    const follower = [a, b, c].find((peer) => !peer.isLeading) ?? a;
    await propose(follower);
    await world.until('the use to be known', () =>
      [a, b, c].every(({ state }) => state.format === 2),
    );
    const refused = await t.throwsAsync(world.add('d', released), { instanceOf: RingloadError });
    t.is(refused.code, 'peer_refused');
    t.regex(refused.message, /install the version that the other peers run/);

    // Now the release stops, wherever it finds what it does not know, and the others go on.
    const failure = await b.restart(released).then(
      async () => {
        await world.until('b to stop', () => b.failure !== undefined);
        return b.failure;
      },
      (error: unknown) => error,
    );
    t.log(String(failure));
    t.regex(String(failure), /too old|format 2 is not 1/);
    await propose(await world.leader());
    await b.restart(CURRENT);
    await world.until('b to be back', () => b.state.format === 2);
    for (const peer of [a, b, c]) await peer.stop();
  },
);

requires(missingFor(FIRST))(
  'cluster format: a snapshot of the release does not open what a member has closed',
  async (t) => {
    const { ReplicatedState: ReleasedState } = await releasedParts(FIRST);
    const w = new World().found('a', 'b');
    const current = { generation: 2, reads: { format: 2, generation: 2 } };
    for (const name of ['a', 'b']) w.announce(name, current);
    t.true(mayUseFormat(w.state, 2));
    const released = new ReleasedState();
    released.restore(serializeState(w.state));
    const back = { kind: 'member.announce', member: announcement('b', { generation: 3 }), atMs: 0 };
    released.apply(JSON.stringify(back));
    const read = parseState(released.serialize());
    t.truthy(
      read.members.get(peerId('b'))?.reads,
      'the release keeps fields that it does not know',
    );
    t.deepEqual(
      membersWithout(read, 2).map(({ id }) => id),
      [peerId('b')],
    );
  },
);
