/** Short histories on real processes; `npm run trial history` runs long ones. */
import test from 'ava';
import { ProcessScene } from '../../history/process-scene.ts';
import { Rounds } from '../../../support/history/rounds.ts';
import { Tally } from '../../../support/history/tally.ts';
import { playUndo, UNDO_STORIES, type UndoStory } from '../../../support/history/undo-stories.ts';

test.serial(
  'history: every result is within the guarantees while peers and the store fail',
  async (t) => {
    t.timeout(400_000);
    await using scene = await ProcessScene.open('steady');
    const tally = new Tally(1, (line) => t.log(line));
    const rounds = new Rounds(scene, tally);
    await rounds.begin();
    await rounds.play({ faults: [['pause', 'leader']], forMs: 9_000 });
    await rounds.play({ faults: [['cut', 'follower']], forMs: 5_000 });
    await rounds.play({ faults: [['kill', 'follower'], 'store'], forMs: 1_000 });
    t.deepEqual(tally.failures, []);
    for (const kind of ['writes', 'reads', 'listings', 'snapshots'])
      t.true(tally.counts[kind]! > 0, kind);
  },
);

test.serial(
  'history: no late or repeated request and no lost quorum undoes a change',
  async (t) => {
    t.timeout(400_000);
    await using scene = await ProcessScene.open('quick');
    const tally = new Tally(1, (line) => t.log(line));
    for (const story of Object.keys(UNDO_STORIES) as UndoStory[])
      await playUndo(story, scene, tally);
    t.deepEqual(tally.failures, []);
  },
);
