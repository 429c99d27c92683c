/**
 * Searches the log of changes by path and by number. A search costs as much as it finds, however full the log is.
 *
 * Between two folds the log only grows, so all its states share one index, which takes each change once.
 */
import { countWhile } from '../../../base/collections/sorted-map.ts';
import type { Change, ChangeLog, ChangeMark } from './changes.ts';
import { PathIndex, union } from './path-index.ts';

type Recent = Pick<ChangeLog, 'recent'>;

/** By the oldest change. An index may have further changes than the state that asks. */
const recentIndexes = new WeakMap<Change, { of: readonly Change[]; readonly index: PathIndex }>();
const markIndexes = new WeakMap<ChangeLog['marks'], PathIndex>();

/** The recent changes with higher numbers. */
export function changesAfter({ recent }: Recent, after: number): readonly Change[] {
  return recent.slice(countUpTo(recent, after));
}

/** The recent changes of this very path, by number. */
export function changesAt({ recent }: Recent, path: string): Change[] {
  return itemsAt(recent, indexOf(recent).at(path));
}

/** The recent changes at or below the roots, by number. @param after leaves out those up to this number */
export function changesWithin({ recent }: Recent, roots: readonly string[], after = 0): Change[] {
  const first = countUpTo(recent, after);
  if (first === recent.length) return [];
  const later = placesWithin(recent, roots).map((places) =>
    places.slice(countWhile(places, (place) => place < first)),
  );
  return itemsAt(recent, union(later));
}

/** The marks at, above or below the paths. */
export function marksAround(
  { marks }: Pick<ChangeLog, 'marks'>,
  paths: readonly string[],
): ChangeMark[] {
  if (marks.length === 0) return [];
  const index = markIndexes.get(marks) ?? new PathIndex();
  if (!markIndexes.has(marks)) marks.forEach(({ path }, place) => index.add(place, path));
  markIndexes.set(marks, index);
  return itemsAt(marks, union(paths.map((path) => index.around(path))));
}

function placesWithin(recent: readonly Change[], roots: readonly string[]): (readonly number[])[] {
  const index = indexOf(recent);
  return roots.flatMap((root) => [index.at(root), index.below(root)]);
}

function countUpTo(recent: readonly Change[], number: number): number {
  return countWhile(recent, (change) => change.number <= number);
}

function itemsAt<Item>(items: readonly Item[], places: readonly number[]): Item[] {
  return places.filter((place) => place < items.length).map((place) => items[place] as Item);
}

function indexOf(recent: readonly Change[]): PathIndex {
  const [oldest] = recent;
  if (!oldest) return new PathIndex();
  let known = recentIndexes.get(oldest);
  const last = Math.min(recent.length, known?.of.length ?? 0) - 1;
  // The leader tries some commands on its state, which may never enter the log.
  if (!known || known.of[last] !== recent[last])
    recentIndexes.set(oldest, (known = { of: [], index: new PathIndex() }));
  for (let place = known.of.length; place < recent.length; place++)
    known.index.add(place, (recent[place] as Change).path);
  if (recent.length > known.of.length) known.of = recent;
  return known.index;
}
