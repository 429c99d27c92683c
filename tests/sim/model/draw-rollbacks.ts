/** A bad version, its rollback, and the loads after it. The steps have a chance of their own, as tags do. */
import type { Chance } from '../raft/chance.ts';
import { publications } from './draw-tags.ts';
import { LAST_REJECTED, NAMES, type Step } from './manual/steps.ts';

const ROLLBACK_SHARE = 0.3;
/** Above those of the other steps. */
const FIRST_CONTENT = 8000;

/** The publisher's command runs again, perhaps without the rejected snapshot, and often names it in the end. */
export function withRollbacks(steps: readonly Step[], chance: Chance): Step[] {
  const byHand = publications(steps).filter(([, { load }]) => !load.every && !load['ifMissing']);
  const [place, load] = chance.pick(byHand) ?? [];
  if (!load || !chance.hit(ROLLBACK_SHARE)) return [...steps];
  const { path } = load;
  const admin = { path, by: 'admin', at: chance.whole(0, 4) } as const;
  const bad = NAMES.slice(0, 4).map((name, at) => [`${path}/${name}`, FIRST_CONTENT + at] as const);
  const sometimes = (step: Step): Step[] => (chance.hit(0.5) ? [step] : []);
  return steps.toSpliced(
    place!,
    0,
    { kind: 'change', contents: Object.fromEntries(bad) },
    load,
    { ...admin, kind: 'rollback', which: undefined },
    ...sometimes({ ...admin, kind: 'remove', which: 'newest', force: false }),
    load,
    ...sometimes({ ...load, load: { ...load.load, republish: LAST_REJECTED } }),
  );
}
