/** What is new waits until no peer of the release is left, and the release may come back until then. */
import { RingloadError } from '../../src/base/errors.ts';
import { jobId, peerId } from '../../src/base/ids.ts';
import { mayUseFormat, membersWithout } from '../../src/cluster/state/cluster-format.ts';
import { parseState, serializeState } from '../../src/cluster/state/cluster-state.ts';
import type { Command } from '../../src/cluster/state/commands.ts';
import { announcement, World } from '../cluster/state/support.ts';
import { errorOf } from '../node/support/fakes.ts';
import { requires } from '../support/requires.ts';
import { CURRENT, MixedCluster, type MixedPeer } from './mixed-cluster.ts';
import { EARLY_RELEASES, missingFor, releasedParts, RELEASES } from './releases.ts';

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

const SECOND = RELEASES[1]!;

requires(missingFor(SECOND))(
  'cluster format: a mount that the release cannot store or use waits for its last peer',
  async (t) => {
    const released = await releasedParts(SECOND);
    const world = new MixedCluster();
    const old = await world.add('old', released);
    const a = await world.add('a', CURRENT);
    const b = await world.add('b', CURRENT);
    const propose = (command: Command): Promise<unknown> =>
      world.settle(a.cluster.proposer.commit(command, 10_000));
    const stored = ({ state }: MixedPeer): string => JSON.stringify([...state.mounts]);
    const credentials = { kind: 'env-token', tokenName: 'TOKEN' } as const;
    for (const mount of [
      { path: 's3://b', writes: 'through', region: 'eu-1', endpoint: 'http://store:9000' },
      { path: 'hf://org', freshness: '30s', credentials },
    ] as const) {
      await propose({ kind: 'mount.add', mount });
    }
    await propose({ kind: 'mount.set', path: 's3://b', changes: { region: null, bucket: null } });
    await world.until('the change', () =>
      [old, a].every((peer) => !stored(peer).includes('eu-1') && peer.state.mounts.size === 2),
    );
    t.is(stored(a), stored(old));

    const later: Command[] = [
      { kind: 'mount.add', mount: { path: 'az://account/container' } },
      { kind: 'mount.add', mount: { path: 's3://c', bucket: 'other' } },
      { kind: 'mount.add', mount: { path: 'hf://two', endpoint: 'http://mirror/hf' } },
      { kind: 'mount.set', path: 's3://b', changes: { bucket: 'another' } },
    ];
    for (const leader of [old, b]) {
      const { consensus } = (await world.leader()).cluster;
      const { raftId } = leader.cluster.membership;
      if (!leader.isLeading) await world.settle(consensus.transferLeadership(raftId, 10_000));
      for (const command of later) {
        const { code, message } = await errorOf(propose(command));
        t.deepEqual([code, message], ['conflict', 'this needs a newer version of Ringload on old']);
      }
    }
    t.is(a.state.format, 2);

    await old.restart(CURRENT);
    await world.until('all to read format 3', () =>
      [old, a, b].every(({ state }) => mayUseFormat(state, 3)),
    );
    for (const command of later) await propose(command);
    await world.until('the mounts', () => old.state.mounts.get('s3://b')?.bucket === 'another');
    t.deepEqual([old.state.format, old.state.mounts.size], [3, 5]);
    const refused = await t.throwsAsync(world.add('d', released), { instanceOf: RingloadError });
    t.regex(refused.message, /install the version that the other peers run/);
    for (const peer of [old, a, b]) await peer.stop();
  },
);

requires(missingFor(SECOND))(
  'cluster format: a schedule waits for the last peer that reads less than format 4',
  async (t) => {
    const world = new MixedCluster();
    const old = await world.add('old', await releasedParts(SECOND));
    const three = await world.add('three', { ...CURRENT, clusterFormat: 3 });
    const a = await world.add('a', CURRENT);
    const settings = { spec: { path: 's3://b/live', replicaCount: 1 }, everyMs: 60_000 };
    const command: Command = { kind: 'schedule.set', id: 's', settings, atMs: 0 };
    const propose = (): Promise<unknown> =>
      world.settle(a.cluster.proposer.commit(command, 10_000));
    await world.until('a to be known', () => membersWithout(a.state, 4).length === 2);
    for (const [peer, names] of [
      [old, 'old, three'],
      [three, 'three'],
    ] as const) {
      const { code, message } = await errorOf(propose());
      t.deepEqual(
        [code, message],
        ['conflict', `this needs a newer version of Ringload on ${names}`],
      );
      t.is(a.state.format, 1);
      const count = membersWithout(a.state, 4).length;
      await peer.restart(CURRENT);
      await world.until('all to know of the upgrade', () =>
        [old, three, a].every(({ state }) => membersWithout(state, 4).length < count),
      );
    }
    await propose();
    await world.until('the schedule', () => old.state.schedules.size === 1);
    t.is(old.state.format, 4);
    await t.throwsAsync(world.add('d', { ...CURRENT, clusterFormat: 3 }), { message: /too old/ });
    for (const peer of [old, three, a]) await peer.stop();
  },
);

for (const release of EARLY_RELEASES) {
  requires(missingFor(release))(
    `cluster format: zones wait for the last peer of ${release.commit.slice(0, 7)}, and in its clusters for the command`,
    async (t) => {
      const released = await releasedParts(release);
      for (const isNew of [true, false]) {
        const world = new MixedCluster();
        world.zones.set('a', 'east').set('old', 'west').set('b', 'west');
        const first = await (isNew ? world.add('a', CURRENT) : world.add('old', released));
        const second = await (isNew ? world.add('old', released) : world.add('a', CURRENT));
        const [a, old] = isNew ? [first, second] : [second, first];
        const b = await world.add('b', CURRENT);
        const place = (): Promise<unknown> =>
          world.settle(a.cluster.proposer.commit({ kind: 'cluster.place', placement: 'zones' }));
        t.is((await errorOf(place())).code, 'conflict');
        t.deepEqual([a.state.format, a.state.epoch], [1, old.state.epoch]);
        await old.restart(CURRENT);
        await world.until('the upgrade', () =>
          [a, b, old].every(({ state }) => mayUseFormat(state, 5)),
        );
        if (!isNew) {
          await world.settle(a.cluster.proposer.commit({ kind: 'job.prune', jobIds: [] }));
          t.like(a.state, { format: 1, placement: 'ring' });
          await place();
        }
        await world.until('zones', () =>
          [a, b, old].every(({ state }) => state.placement === 'zones'),
        );
        t.is(old.state.epoch, a.state.epoch);
        for (const peer of [a, b, old]) await peer.stop();
      }
    },
  );
}

requires(missingFor(SECOND))(
  'cluster format: labels and copies on all peers wait for the last peer of the release',
  async (t) => {
    const world = new MixedCluster();
    const old = await world.add('old', await releasedParts(SECOND));
    const a = await world.add('a', CURRENT);
    await world.add('b', CURRENT);
    a.labels = ['team=a'];
    await a.restart(CURRENT);
    const memberAt = ({ state }: MixedPeer) => state.members.get(a.id);
    await world.until(
      'a to be announced',
      () => memberAt(old)?.generation === 2 && memberAt(a)?.generation === 2,
    );
    const spec = { path: 's3://b/a', replicaCount: 1, on: ['*'] };
    const command: Command = {
      kind: 'job.submit',
      jobId: jobId('j'),
      spec,
      activeMaxCount: 1,
      atMs: 0,
    };
    const submit = (): Promise<unknown> => world.settle(a.cluster.proposer.commit(command, 10_000));
    const refusal = await errorOf(submit());
    t.is(refusal.code, 'conflict');
    t.regex(refusal.message, /newer version of Ringload on /);
    t.is(memberAt(a)?.labels, undefined);
    t.is(a.state.epoch, old.state.epoch);

    await old.restart(CURRENT);
    await world.until('the label to be known', () => memberAt(old)?.labels?.[0] === 'team=a');
    t.is(old.state.format, 5);
    t.like(await submit(), { outcome: 'created' });
    for (const peer of world.peers) await peer.stop();
  },
);
