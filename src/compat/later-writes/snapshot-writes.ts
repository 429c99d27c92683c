/**
 * The later writes of a snapshot (`later-write.ts`), as the log of changes has them.
 */
import type { ScanRequest } from '../../cache/file-catalog.ts';
import {
  fileAfter,
  isWrite,
  type Change,
  type ChangeLog,
} from '../../cluster/state/records/changes.ts';
import { isLaterThan, keptIn, writeOf, type LaterWrite, type SnapshotTime } from './later-write.ts';
import type { UfsObject } from '../../stores/under-store.ts';
import type { LaterWrites, WrittenRun } from '../../read/snapshots/later-writes.ts';
import { comparePaths, isAtOrBelow } from '../../stores/path.ts';
import type { ChangesInForce } from '../../versions/changes-in-force.ts';
import type { Logger } from '../../base/logger.ts';
import { changesAt, changesWithin } from '../../cluster/state/records/change-search.ts';
import { countWhile } from '../../base/collections/sorted-map.ts';

export interface LoggedWrites extends Omit<LaterWrites, 'readerOf'> {
  /** What the store has confirmed to the last write of a file. Null: it is deleted. Undefined: nobody knows. */
  leftAt(path: string): UfsObject | null | undefined;
}

export class SnapshotWrites implements LoggedWrites {
  readonly #changes: ChangesInForce;

  constructor(changes: ChangesInForce, logger: Logger) {
    this.#changes = changes;
    let known = keptIn(changes.log).laterTrees;
    changes.onChange(() => {
      const [before, now] = [known, keptIn(changes.log).laterTrees];
      if (now === before) return;
      known = now;
      for (const [path] of now.filter(([each]) => !before.some(([other]) => other === each)))
        logger.warn('too many writes for a snapshot: readers get this path from the store', {
          path,
        });
      // No change names the files for which a directory now stands.
      const roots = [...onlyIn(before, now), ...onlyIn(now, before)];
      if (roots.length > 0) changes.notice({ roots });
    });
  }

  has(snapshot: SnapshotTime, path: string): boolean {
    const { log } = this.#changes;
    const isLater = (change: Change): boolean => isLaterThan(snapshot, change);
    return (
      changesAt(log, path).some(isLater) ||
      isKept(log, snapshot, path) ||
      isInTree(log, snapshot, path)
    );
  }

  hasAny(snapshot: SnapshotTime, root: string): boolean {
    const { items, trees } = this.list(snapshot, { root, limit: 1 });
    return items.length + trees.length > 0;
  }

  leftAt(path: string): UfsObject | null | undefined {
    const changes = this.#changes;
    const { log } = changes;
    const kept = keptAt(log, path);
    const writes = [...(kept ? [writeOf(kept)] : []), ...changesAt(log, path).filter(isWrite)];
    const { number = 0 } = writes.at(-1) ?? {};
    const isOvertaken = keptIn(log).laterTrees.some(
      (tree) => isAtOrBelow(tree[0], path) && writeOf(tree).number >= number,
    );
    const file = isOvertaken ? undefined : fileAfter(writes);
    if (!file) return file;
    // A load may have found since that the store has deleted it.
    return changes.numberOf(path) > number ? undefined : { path, ...file };
  }

  list(snapshot: SnapshotTime, { root, after = '', limit }: ScanRequest): WrittenRun {
    const { log } = this.#changes;
    const isMeant = (path: string): boolean =>
      isAtOrBelow(root, path) && comparePaths(path, after) > 0;
    const newest = [
      ...changesWithin(log, [root], snapshot.afterChange).flatMap((change) =>
        isLaterThan(snapshot, change) ? change.path : [],
      ),
      ...(isKept(log, snapshot, root) ? [root] : []),
    ];
    const paths = new Set(newest.filter(isMeant));
    const from = comparePaths(after, `${root}/`) > 0 ? after : `${root}/`;
    for (let at = placeOf(keptIn(log).laterFiles, from), count = 0; count <= limit; at++) {
      const write = keptIn(log).laterFiles[at];
      if (!write?.[0].startsWith(`${root}/`)) break;
      if (!isLaterThan(snapshot, writeOf(write)) || !isMeant(write[0])) continue;
      paths.add(write[0]);
      count += 1;
    }
    const sorted = [...paths].sort(comparePaths);
    const trees = [
      ...keptIn(log).laterTrees.flatMap((tree) =>
        isLaterThan(snapshot, writeOf(tree)) ? tree[0] : [],
      ),
    ];
    return {
      items: sorted.slice(0, limit).map((path) => ({ path })),
      end: sorted.length > limit ? sorted[limit - 1] : undefined,
      trees: trees.filter((tree) => isAtOrBelow(root, tree) || isAtOrBelow(tree, root)),
    };
  }
}

function keptAt(log: ChangeLog, path: string): LaterWrite | undefined {
  const { laterFiles } = keptIn(log);
  const write = laterFiles[placeOf(laterFiles, path)];
  return write?.[0] === path ? write : undefined;
}

function isKept(log: ChangeLog, snapshot: SnapshotTime, path: string): boolean {
  const write = keptAt(log, path);
  return write !== undefined && isLaterThan(snapshot, writeOf(write));
}

function isInTree(log: ChangeLog, snapshot: SnapshotTime, path: string): boolean {
  return keptIn(log).laterTrees.some(
    (it) => isLaterThan(snapshot, writeOf(it)) && isAtOrBelow(it[0], path),
  );
}

/** Of the first write whose path is not less than this one. */
function placeOf(writes: readonly LaterWrite[], path: string): number {
  return countWhile(writes, ([other]) => comparePaths(other, path) < 0);
}

/** The paths of the entries that the other list lacks. */
function onlyIn(trees: readonly LaterWrite[], others: readonly LaterWrite[]): string[] {
  const known = new Set(others.map((tree) => tree.join()));
  return trees.flatMap((tree) => (known.has(tree.join()) ? [] : tree[0]));
}
