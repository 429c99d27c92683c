/** Snapshots between peers of this version and of the previous release. */
import { snapshotIdOf, snapshotPathOf } from '../../src/base/model/snapshot-path.ts';
import { TAGS_FORMAT } from '../../src/cluster/state/cluster-format.ts';
import { requires } from '../support/requires.ts';
import { CURRENT, MixedCluster } from './mixed-cluster.ts';
import { missingFor, PREVIOUS, previousParts } from './releases.ts';

for (const leads of ['this version', 'the release']) {
  requires(missingFor(PREVIOUS))(
    `snapshots beside the previous release: where ${leads} leads, peers of both versions join`,
    async (t) => {
      const released = await previousParts();
      const world = new MixedCluster();
      const leader = await world.add('a', leads === 'the release' ? released : CURRENT);
      for (let count = 0; count < 20; count++) {
        const path = `s3://b/${count}`;
        const rule = { kind: 'rule.set', path, changes: { pinned: true } } as const;
        await world.settle(leader.cluster.proposer.commit(rule, 10_000));
      }
      for (const [name, parts] of [
        ['b', released],
        ['c', CURRENT],
      ] as const) {
        const joiner = await world.add(name, parts);
        t.is(joiner.state.rules.size, 20, name);
      }
      for (const peer of world.peers) await peer.stop();
    },
  );

  requires(missingFor(PREVIOUS))(
    `snapshots beside the previous release: where ${leads} leads, a tag is refused and a pin accepted`,
    async (t) => {
      const builds = [CURRENT, await previousParts()];
      if (leads === 'the release') builds.reverse();
      const world = new MixedCluster();
      for (const [at, parts] of builds.entries()) await world.add(`p${at}`, parts);
      const { proposer } = world.peers[builds.indexOf(CURRENT)]!.cluster;
      const root = 's3://b/d';
      const tag = { kind: 'snapshot.tag', root, id: 'current', name: 'paper', by: 'me' } as const;
      await t.throwsAsync(world.settle(proposer.commit(tag, 10_000)), {
        message: /needs a newer version of Ringload/,
      });
      const path = snapshotPathOf(root, snapshotIdOf(root, 1, 'job'));
      await world.settle(
        proposer.commit({ kind: 'rule.set', path, changes: { pinned: true } }, 10_000),
      );
      await world.until('the pin', () => world.peers.every(({ state }) => state.rules.has(path)));
      t.true(world.peers.every(({ state }) => state.format < TAGS_FORMAT));
      for (const peer of world.peers) await peer.stop();
    },
  );
}
