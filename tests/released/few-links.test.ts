/** Peers of 0.1.0 expect a link to every member, also where the others keep few. */
import { expectLoaded, metricOf } from '../fault/expect.ts';
import { FEW_LINKS, PATIENT } from '../fault/members.ts';
import { Stage } from '../fault/stage.ts';
import { requires } from '../support/requires.ts';
import { EARLY_RELEASES, missingFor, releasedProgram } from './releases.ts';

const NEW_COUNT = 5;

requires(EARLY_RELEASES.map(missingFor).find((missing) => missing !== undefined))(
  'few links: released peers keep theirs to all members, and take part in a load',
  async (t) => {
    await using stage = await Stage.open({
      peers: NEW_COUNT + EARLY_RELEASES.length,
      env: { ...PATIENT, RINGLOAD_RAFT_MAX_VOTERS: 1 },
      envOf: (index) => (index < NEW_COUNT ? FEW_LINKS : {}),
    });
    const { cluster } = stage;
    const [learners, released] = [
      cluster.peers.slice(1, NEW_COUNT),
      cluster.peers.slice(NEW_COUNT),
    ];
    for (const [at, peer] of released.entries()) {
      await peer.stop();
      peer.program = releasedProgram(EARLY_RELEASES[at]!);
      await peer.start();
    }
    await stage.restore();
    const load = await stage.load(stage.addFiles({ count: 6 }), { replicas: 2 });
    await load.succeeds();
    await expectLoaded(t, load);

    const otherCount = cluster.peers.length - 1;
    await cluster.waitFor(async () => {
      const links = await Promise.all(
        learners.map((peer) => metricOf(peer, 'ringload_peer_links')),
      );
      return links.every((count) => count < otherCount);
    }, 'idle links between new peers to close');
    for (const peer of released) {
      t.is(await metricOf(peer, 'ringload_peer_links'), otherCount);
      t.notRegex(peer.logs().split('--- started again ---').at(-1)!, /link closed .*drained/);
    }
  },
);
