/**
 * Which snapshot directories a round of a duty checks. After a cause, such as a lost member, it is all of them.
 * A round that only the time has brought takes the next few in turn, and those that are not in order yet. So a
 * cluster at rest works no more with 10,000 directories than with a few hundred.
 */
import type { SnapshotSet } from '../../cluster/state/snapshots/snapshot-record.ts';
import type { SnapshotSets } from '../../cluster/state/snapshots/snapshot-sets.ts';
import { HIGHEST } from '../../stores/browse.ts';

/** With a routine round every ten minutes, each of 10,000 directories has its turn in seven hours. */
export const TURN_MAX_COUNT = 256;

export class Turns {
  /** Roots that were due, and have not been found in order since. */
  readonly #open = new Set<string>();
  /** Kept apart, because the round that is running may have checked them too early. */
  readonly #added = new Set<string>();
  /** The next turn begins behind this path. */
  #after = '';

  /** They stay due until {@link settle} has found them in order. */
  due(sets: SnapshotSets, hasCause: boolean): SnapshotSet[] {
    const isAll = hasCause || sets.size <= TURN_MAX_COUNT;
    for (const { root } of isAll ? sets.values() : this.next(sets)) this.#open.add(root);
    for (const root of this.#added) this.#open.add(root);
    this.#added.clear();
    for (const root of this.#open) if (!sets.has(root)) this.#open.delete(root);
    return [...this.#open].flatMap((root) => sets.get(root) ?? []);
  }

  /** They are due in the next round. */
  add(sets: readonly SnapshotSet[]): void {
    for (const { root } of sets) this.#added.add(root);
  }

  /** @param faulty the roots among them that are not in order */
  settle(checked: readonly SnapshotSet[], faulty: readonly string[]): void {
    for (const { root } of checked) this.#open.delete(root);
    for (const root of faulty) this.#open.add(root);
  }

  /** Those whose turn it is. */
  next(sets: SnapshotSets): SnapshotSet[] {
    const turn = new Set<SnapshotSet>();
    for (const after of [this.#after, '']) {
      for (const set of sets.named('', after)) {
        if (turn.size === TURN_MAX_COUNT) break;
        if (after.startsWith(`${set.root}/`)) continue;
        turn.add(set);
        this.#after = `${set.root}/${HIGHEST}`;
      }
    }
    return [...turn];
  }
}
