/**
 * Adds imports to the steps of a run, by a chance of their own: one after a snapshot and one some versions later, and
 * others in any directory, which mostly has no snapshot.
 */
import type { Chance } from '../raft/chance.ts';
import { publications } from './draw-tags.ts';
import { DIRECTORIES, NAMES, overlaps, type Step } from './manual/steps.ts';

const IMPORTING_SHARE = 0.3;
/** Above those of the other steps. */
const FIRST_CONTENT = 6000;

export function withImports(steps: readonly Step[], chance: Chance): Step[] {
  const all = withExported(steps, chance);
  if (!chance.hit(IMPORTING_SHARE)) return all;
  return all.flatMap((step): Step[] => {
    if (step.kind !== 'load' || !chance.hit(IMPORTING_SHARE)) return [step];
    const near = DIRECTORIES.filter((it) => overlaps(it, step.path));
    const path = chance.pick(near.length > 0 ? near : DIRECTORIES)!;
    return [{ kind: 'rebuild', path, by: 'admin', at: chance.whole(0, 4) }, step];
  });
}

function withExported(steps: readonly Step[], chance: Chance): Step[] {
  const [place, load] = chance.pick(publications(steps)) ?? [];
  if (!load || !chance.hit(IMPORTING_SHARE)) return [...steps];
  const { path, by } = load;
  const imported = (): Step => ({
    kind: 'import',
    path,
    by: chance.pick([by, 'admin'])!,
    at: chance.whole(0, 4),
  });
  // The steps that name a job by its path mean that of a load.
  const versions = Array.from({ length: chance.whole(1, 3) }, (_, at): Step[] => [
    {
      kind: 'change',
      contents: { [`${path}/${chance.pick(NAMES.slice(0, 5))!}`]: FIRST_CONTENT + at },
    },
    load,
  ]).flat();
  const read: Step = { kind: 'read', path, by: 'admin', at: chance.whole(0, 4) };
  return steps.toSpliced(place!, 0, imported(), ...versions, imported(), read, load);
}
