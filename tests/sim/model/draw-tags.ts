/**
 * Adds tags to the steps of a run. They have a chance of their own, so a seed has the same other steps with and without
 * them. A tag is mostly followed by enough versions to push its snapshot out, and is removed at a later step.
 */
import type { Chance } from '../raft/chance.ts';
import { DIRECTORIES, NAMES, PEOPLE, type Person, type Step } from './manual/steps.ts';

const TAGGED_SHARE = 0.35;
/** Above those of the other steps. */
const FIRST_CONTENT = 5000;

/** The loads that may make a snapshot, each with the place after it. */
export function publications(steps: readonly Step[]) {
  return steps.flatMap((step, at) =>
    step.kind === 'load' &&
    step.load['snapshot'] &&
    !step.isDetached &&
    DIRECTORIES.includes(step.path)
      ? [[at + 1, step] as const]
      : [],
  );
}

export function withTags(steps: readonly Step[], chance: Chance): Step[] {
  const [place, load] = chance.pick(publications(steps)) ?? [];
  if (!load || !chance.hit(TAGGED_SHARE)) return [...steps];
  const { path, by } = load;
  const somebody = (): Person =>
    chance.pick([by, by, 'admin', ...(Object.keys(PEOPLE) as Person[])])!;
  const named = () => ({ path, name: 'paper', by: somebody(), at: chance.whole(0, 4) });
  const tag = (): Step => ({
    ...named(),
    kind: 'tag',
    which: chance.pick(['oldest', 'newest', 'newest'])!,
  });
  const untag = (): Step => ({ ...named(), kind: 'untag' });
  const versions = Array.from({ length: chance.pick([0, 1, 2, 2])! }, (_, at): Step[] => [
    {
      kind: 'change',
      contents: { [`${path}/${chance.pick(NAMES.slice(0, 5))!}`]: FIRST_CONTENT + at },
    },
    load,
  ]).flat();
  const added = [tag(), ...versions, ...(chance.hit(0.5) ? [tag()] : [])];
  const end = chance.whole(place!, steps.length);
  return [
    ...steps.slice(0, place),
    ...added,
    ...steps.slice(place, end),
    untag(),
    ...steps.slice(end),
  ];
}
