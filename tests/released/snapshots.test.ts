/** Snapshots between peers of this version and of a release; the first release reads only whole ones. */
import { requires } from '../support/requires.ts';
import { CURRENT, MixedCluster } from './mixed-cluster.ts';
import { missingFor, nameOf, releasedParts, RELEASES } from './releases.ts';

const CASES = RELEASES.flatMap((release) =>
  ['this version', 'the release'].map((leads) => ({ release, leads })),
);

for (const { release, leads } of CASES) {
  requires(missingFor(release))(
    `snapshots beside ${nameOf(release)}: where ${leads} leads, peers of both versions join`,
    async (t) => {
      const released = await releasedParts(release);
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
}
