/** The ways in which a peer avoids work on what has not changed. A new one gets a row here. */
import { Differences } from '../../../src/load/job/leader/unchanged/differences.ts';
import { WholePass } from '../../../src/load/job/snapshots/whole-pass.ts';
import { RangeMemory } from '../../../src/versions/ranges/range-memory.ts';
import { summaryOf } from '../../../src/versions/ranges/range-summary.ts';
import { replaced } from '../cluster/planted-bugs.ts';

/** Changes the product, and returns what undoes that. */
export type Patch = () => () => void;

export interface Shortcut {
  readonly name: string;
  /** The product takes the full way. */
  readonly off: Patch;
  /** Tells when the shortcut is taken. */
  readonly watch: (onUse: () => void) => Patch;
  /** A mistake in the shortcut, which the test has to find. */
  readonly defect: Patch;
}

/** Tells when a method gives a result that passes the test. */
export function watching<
  Part extends Record<Name, (...given: never[]) => unknown>,
  Name extends keyof Part,
>(
  part: Part,
  name: Name,
  isUse: (result: Awaited<ReturnType<Part[Name]>>, self: Part) => boolean,
): Shortcut['watch'] {
  return (onUse) =>
    replaced(part, name, (original) => {
      return function (this: Part, ...given: never[]) {
        const result = original.apply(this, given);
        const note = (value: unknown): void => {
          if (isUse(value as never, this)) onUse();
        };
        if (result instanceof Promise) result.then(note, () => undefined);
        else note(result);
        return result;
      } as Part[Name];
    });
}

/** So that a few files make many ranges. */
export const SMALL_RANGES = replaced(RangeMemory.prototype, 'cutter', (original) => {
  return function (this: RangeMemory, rules, after) {
    return original.call(this, rules, after, 2);
  };
});

export const SHORTCUTS: readonly Shortcut[] = [
  {
    name: 'unchanged files get no tasks',
    off: replaced(Differences.prototype, 'holdEqual', () => async () => []),
    watch: watching(Differences.prototype, 'holdEqual', (equal) => equal.some((it) => !it.file)),
    defect: replaced(Differences.prototype, 'holdEqual', (original) => {
      return async function (this: Differences, ...given) {
        const equal = await original.apply(this, given);
        return equal.map((it) => ({ ...it, bytes: it.objects[0]!.sizeBytes }));
      };
    }),
  },
  {
    name: 'the leader remembers the sums of ranges',
    off: replaced(RangeMemory.prototype, 'summaryOf', () => (range, rules) => {
      return summaryOf(range.objects, rules);
    }),
    watch: (onUse) => {
      const keys = new Set<string>();
      return watching(
        RangeMemory.prototype,
        'keyOf',
        (key) => keys.size === keys.add(key).size,
      )(onUse);
    },
    defect: replaced(RangeMemory.prototype, 'keyOf', (original) => {
      return function (this: RangeMemory, range, rules) {
        const objects = range.objects.map((object) => ({ ...object, version: '' }));
        return original.call(this, { ...range, objects }, rules);
      };
    }),
  },
  {
    name: 'a snapshot without a change lists once',
    off: replaced(WholePass.prototype, 'sameAs', () => () => undefined),
    watch: watching(WholePass.prototype, 'sameAs', (same) => same !== undefined),
    defect: replaced(WholePass.prototype, 'sameAs', (original) => {
      return function (this: WholePass, snapshot, stored) {
        return original.call(this, { ...snapshot, digest: stored.recordDigest! }, stored);
      };
    }),
  },
];
