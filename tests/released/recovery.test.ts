/** A recovery beside members of a release. */
import { presentIds } from '../../src/cluster/state/records/member.ts';
import { pass } from '../node/support/fakes.ts';
import { requires } from '../support/requires.ts';
import { CURRENT, MixedCluster } from './mixed-cluster.ts';
import { EARLY_RELEASES, missingFor, nameOf, releasedParts, RELEASES } from './releases.ts';

for (const release of EARLY_RELEASES) {
  requires(missingFor(release))(
    `recovery beside ${nameOf(release)}: its members cannot take part, and end when they come back`,
    async (t) => {
      const released = await releasedParts(release);
      const world = new MixedCluster();
      const survivor = await world.add('a', CURRENT);
      const old = [];
      for (const name of ['b', 'c', 'd']) old.push(await world.add(name, released));
      const recover = () =>
        world.settle(survivor.cluster.recovery.run(world.peers.slice(1).map(({ id }) => id)));
      for (const peer of old.slice(1)) await peer.stop();
      await pass(world.clock, 10_000);
      await t.throwsAsync(recover, { message: /peer b .* too old/ });
      await old[0]?.stop();
      await recover();

      for (const peer of old) await peer.start(released);
      for (const { cluster } of old) {
        // The first release has another name for it.
        const { twins = cluster.duplicateId } = cluster as { twins?: typeof cluster.duplicateId };
        await world.settle(twins.left);
      }
      await pass(world.clock, 10_000);
      t.true(survivor.isLeading);
      t.deepEqual(survivor.cluster.network.links(), []);
      t.deepEqual(presentIds(survivor.state.members), [survivor.id]);
      // A peer of the release reads the recovered state, and can join.
      for (const peer of world.peers.splice(1)) await peer.stop();
      await world.add('e', released);
      for (const peer of world.peers) await peer.stop();
    },
  );
}

for (const release of RELEASES.slice(EARLY_RELEASES.length)) {
  requires(missingFor(release))(
    `recovery beside ${nameOf(release)}: its members take part, whichever version runs it`,
    async (t) => {
      const released = await releasedParts(release);
      for (const [runs, helps] of [
        [CURRENT, released],
        [released, CURRENT],
      ] as const) {
        const world = new MixedCluster();
        const survivors = [await world.add('a', runs), await world.add('b', helps)] as const;
        for (const name of ['c', 'd', 'e']) await world.add(name, released);
        const lost = world.peers.splice(2);
        for (const peer of lost) await peer.stop();
        await pass(world.clock, 10_000);
        await world.settle(survivors[0].cluster.recovery.run(lost.map(({ id }) => id)));
        await world.leader();
        await pass(world.clock, 10_000);
        const ids = survivors.map(({ id }) => id);
        for (const { state } of survivors) t.deepEqual(presentIds(state.members), ids);
        for (const peer of survivors) await peer.stop();
      }
    },
  );
}
