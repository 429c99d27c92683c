/** In the cluster format of the previous release, both versions make the same state of each command. */
import { isDeepStrictEqual } from 'node:util';
import { ReplicatedState } from '../../../../src/cluster/membership/consensus/replicated-state.ts';
import { PREVIOUS_RELEASE } from '../../../../src/cluster/state/cluster-format.ts';
import { OLD_RULES } from '../../../../src/compat/old-log.ts';
import { Proposer } from '../../../../src/cluster/membership/consensus/proposer.ts';
import { replaced } from '../../../sim/cluster/planted-bugs.ts';
import { drawRun } from '../../../sim/model/draw.ts';
import { play } from '../../../sim/model/play.ts';
import { requires } from '../../../support/requires.ts';
import { seeds } from '../../../support/seed.ts';
import { missingFor, PREVIOUS, previousParts } from '../releases.ts';

requires(missingFor(PREVIOUS))(
  'same state: the previous release agrees on every command of drawn runs of a shared cluster',
  async (t) => {
    t.timeout(1_800_000);
    const parts = await previousParts();
    const released = new parts.ReplicatedState(parts.OLD_RULES);
    const differences: [own: unknown, released: unknown][] = [];
    const twins = new WeakMap<ReplicatedState, ReplicatedState>();
    let comparedCount = 0;
    const undo = replaced(ReplicatedState.prototype, 'apply', (apply) => {
      return function (this: ReplicatedState, text, index) {
        // Simulated peers run without `compat`, so each gets a twin that has it.
        const twin = twins.getOrInsertComputed(this, () => {
          const made = new ReplicatedState(OLD_RULES);
          made.restore(this.serialize());
          return made;
        });
        const result = apply.call(this, text, index);
        if (this.current.format > PREVIOUS_RELEASE.format) return result;
        released.restore(twin.serialize());
        const { ok } = released.apply(text);
        const own = {
          text,
          ok: apply.call(twin, text).ok,
          state: JSON.parse(twin.serialize()) as unknown,
        };
        const theirs = { text, ok, state: JSON.parse(released.serialize()) as unknown };
        if (!isDeepStrictEqual(own, theirs)) differences.push([own, theirs]);
        comparedCount++;
        return result;
      };
    })();
    t.teardown(undo);
    t.teardown(replaced(Proposer.prototype, 'useFormatIfRead', () => () => Promise.resolve())());
    for (const seed of seeds(20)) {
      await play(drawRun(seed));
      for (const [own, theirs] of differences.slice(0, 1)) t.deepEqual(own, theirs, `seed ${seed}`);
    }
    t.true(comparedCount > 1000, `${comparedCount} commands were compared`);
  },
);
