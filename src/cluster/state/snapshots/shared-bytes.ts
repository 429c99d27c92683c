/**
 * Counts the bytes that snapshots of one directory share once. Pure.
 *
 * The state has no names of files. It has what the leader has measured in the caches: for each snapshot, the bytes
 * that it shares with a few earlier ones (`retention/snapshots/share-meter.ts`). The snapshots are joined along their
 * largest shares, and each adds what it does not share with its neighbour. That sum is never too low. It is exact
 * unless a file has left the directory and has come back in the same version.
 */
import type { SnapshotRecord } from './snapshot-set.ts';

export interface Sized extends Pick<SnapshotRecord, 'id' | 'digest' | 'shared'> {
  /** With all copies. */
  readonly bytes: number;
}

/** What each snapshot adds. The first counts in full, so that the others show what their removal would save. */
export function addedBytesOf<Each extends Sized>(snapshots: readonly Each[]): Map<Each, number> {
  const added = new Map<Each, number>();
  const open = new Map(snapshots.map((each) => [each, 0]));
  for (let next = snapshots[0]; next;) {
    const joined = next;
    added.set(joined, joined.bytes - (open.get(joined) ?? 0));
    open.delete(joined);
    next = undefined;
    let most = -1;
    for (const [each, known] of open) {
      const shared = Math.max(known, sharedBy(each, joined));
      open.set(each, shared);
      if (shared > most) [next, most] = [each, shared];
    }
  }
  return added;
}

function sharedBy(a: Sized, b: Sized): number {
  const measured = (of: Sized, { id }: Sized): number =>
    of.shared?.find(([other]) => other === id)?.[1] ?? 0;
  const bytes = a.digest === b.digest ? Infinity : Math.max(measured(a, b), measured(b, a));
  return Math.min(bytes, a.bytes, b.bytes);
}
