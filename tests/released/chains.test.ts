/** Released peers in a chain of copies: they follow peers of this build, and pass nothing on. */
import { Chain } from '../fault/chain.ts';
import { PATIENT } from '../fault/members.ts';
import { Stage } from '../fault/stage.ts';
import { DEFAULT_PROGRAM } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { missingFor, releasedProgram, RELEASES } from './releases.ts';
import { leadByThisBuild } from './upgraded-leader.ts';

requires(RELEASES.map(missingFor).find(Boolean))(
  'chain beside released peers: all get the segment from one read of the store',
  async (t) => {
    const [oldest = '', ...newer] = RELEASES.map(releasedProgram);
    await using stage = await Stage.open({
      peers: RELEASES.length + 2,
      proxied: true,
      program: oldest,
      env: PATIENT,
    });
    const { cluster } = stage;
    for (const [index, program] of [DEFAULT_PROGRAM, ...newer].entries()) {
      const peer = cluster.peers[index + 1]!;
      peer.program = program;
      await peer.restart('stop');
      await peer.waitReady();
    }
    await leadByThisBuild(cluster);
    await stage.restore();
    const chain = await Chain.begin(stage, 'mixed');
    const followers = (): Set<unknown> =>
      new Set(cluster.peers.flatMap((peer) => cluster.dataClientsOf(peer)));
    await cluster.waitFor(() => followers().size === cluster.peers.length - 1, 'all to ask a peer');
    chain.release();
    await chain.expectLoadedOnce(t);
  },
);
