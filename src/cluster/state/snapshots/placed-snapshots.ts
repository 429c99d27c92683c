/**
 * The snapshots that a peer keeps for its labels, beside the current ones that loads have selected for it. Pure.
 *
 * A snapshot is *placed* where its tags are, and a staged one also where its load has put it. If the room does not
 * suffice, its purpose decides: a version that is only being tried must not push out the one that servers run on.
 */
import { isSelected } from '../../../base/model/copies.ts';
import type { SnapshotState } from './snapshot-record.ts';
import type { SnapshotRecord, SnapshotSet } from './snapshot-set.ts';

type State = Pick<SnapshotState, 'snapshots'>;

const PURPOSES = ['followed', 'use', 'trial', 'former'] as const;

export interface PlacedSnapshot {
  readonly root: string;
  readonly snapshot: SnapshotRecord;
  /**
   * - `followed`: a tag of these peers has moved to it. Such a tag is what servers name.
   * - `trial`: it is staged, and none has.
   * - `former`: only a tag that has left it places it.
   * - `use`: any other.
   */
  readonly purpose: (typeof PURPOSES)[number];
}

/** In the order of their purposes, and then the newest first. */
export function placedSnapshotsOf(
  { snapshots }: State,
  labels: readonly string[],
): PlacedSnapshot[] {
  const rankOf = ({ purpose }: PlacedSnapshot): number => PURPOSES.indexOf(purpose);
  return snapshots
    .placed()
    .flatMap((set) => placedIn(set, labels))
    .sort((a, b) => rankOf(a) - rankOf(b) || b.snapshot.number - a.snapshot.number);
}

export function placedIn(
  set: SnapshotSet | undefined,
  labels: readonly string[],
): PlacedSnapshot[] {
  if (!set) return [];
  const { root, snapshots } = set;
  const formers = snapshots.flatMap(({ tags = [] }) => tags).filter(({ isFormer }) => isFormer);
  const moved = new Set(formers.map(({ name }) => name));
  return snapshots.flatMap((snapshot): PlacedSnapshot | [] => {
    const { tags = [], isStaged, on: own = [] } = snapshot;
    const here = tags.filter(({ on = [] }) => isSelected(labels, on));
    const naming = here.filter(({ isFormer }) => !isFormer);
    if (naming.some(({ name }) => moved.has(name))) return { root, snapshot, purpose: 'followed' };
    if (naming.length > 0 && !isStaged) return { root, snapshot, purpose: 'use' };
    if (naming.length > 0 || (isStaged && isSelected(labels, own)))
      return { root, snapshot, purpose: 'trial' };
    return here.length > 0 ? { root, snapshot, purpose: 'former' } : [];
  });
}

export function havePlacesChanged(before: State, next: State, labels: readonly string[]): boolean {
  const textOf = (set: SnapshotSet | undefined): string =>
    placedIn(set, labels)
      .map(({ snapshot, purpose }) => snapshot.space + purpose)
      .join();
  return next.snapshots
    .changesSince(before.snapshots)
    .some((it) => textOf(it.before) !== textOf(it.after));
}
