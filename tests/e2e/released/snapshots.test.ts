/** Raft snapshots and the cluster format between peers of this version and of the previous release. */
import { PREVIOUS_RELEASE } from '../../../src/cluster/state/cluster-format.ts';
import { requires } from '../../support/requires.ts';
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
    `format beside the previous release: where ${leads} leads, a start of this version raises it to that of the release`,
    async (t) => {
      const builds = [CURRENT, await previousParts()];
      if (leads === 'the release') builds.reverse();
      const world = new MixedCluster();
      const founder = await world.add('a', builds[0]!);
      t.is(founder.state.format, PREVIOUS_RELEASE.format - Number(leads === 'the release'));
      await world.add('b', builds[1]!);
      for (const { state } of world.peers) t.is(state.format, PREVIOUS_RELEASE.format);
      for (const peer of world.peers) await peer.stop();
    },
  );
}
