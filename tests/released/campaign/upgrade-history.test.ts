/** The checker of histories watches writes, renames, listings and snapshots during a rolling upgrade. */
import { ProcessScene } from '../../history/process-scene.ts';
import { Rounds } from '../../history/rounds.ts';
import { Tally } from '../../history/tally.ts';
import { DEFAULT_PROGRAM } from '../../support/cluster.ts';
import { requires } from '../../support/requires.ts';
import { SEED } from '../../support/seed.ts';
import { missingFor, PREVIOUS, releasedProgram } from '../releases.ts';

requires(missingFor(PREVIOUS))(
  `rolling upgrade: all promises hold while clients write (seed ${SEED})`,
  async (t) => {
    t.timeout(600_000);
    await using scene = await ProcessScene.open('steady', { program: releasedProgram(PREVIOUS) });
    const tally = new Tally(SEED, () => undefined);
    const rounds = new Rounds(scene, tally);
    await rounds.begin();
    for (const peer of scene.cluster.peers) {
      peer.program = DEFAULT_PROGRAM;
      await rounds.play({ faults: [['stop', peer.index]], forMs: 0 });
    }
    t.deepEqual(tally.failures, []);
    for (const kind of ['writes', 'listings', 'snapshots']) t.truthy(tally.counts[kind], kind);
  },
);
