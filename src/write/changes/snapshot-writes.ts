/**
 * The files that clients have written or deleted through a peer since the load of a snapshot began, as the
 * changes have them. A write that has no number yet is later than every snapshot.
 */
import type { ScanRequest } from '../../cache/file-catalog.ts';
import type { ChangeLog, LaterWrite } from '../../cluster/state/records/changes.ts';
import type { SnapshotRecord } from '../../cluster/state/records/snapshot-record.ts';
import type { LaterWrites, WrittenRun } from '../../read/snapshots/written-files.ts';
import { comparePaths, isAtOrBelow } from '../../stores/path.ts';
import type { ChangesInForce } from '../../versions/changes-in-force.ts';
import type { Logger } from '../../base/logger.ts';

type Numbered = Pick<SnapshotRecord, 'number'>;

export class SnapshotWrites implements LaterWrites {
  readonly #changes: ChangesInForce;

  constructor(changes: ChangesInForce, logger: Logger) {
    this.#changes = changes;
    let known = changes.log.laterTrees;
    changes.onChange(() => {
      const { laterTrees } = changes.log;
      for (const [path] of laterTrees === known ? [] : laterTrees) {
        if (known.some(([other]) => other === path)) continue;
        logger.warn('too many writes for a snapshot: readers get this path from the store', {
          path,
        });
      }
      known = laterTrees;
    });
  }

  has({ number }: Numbered, path: string): boolean {
    const changes = this.#changes;
    if (changes.isOpen(path) || changes.isUnordered(path)) return true;
    return this.names({ number }, path) || isInTree(changes.log, number, path);
  }

  names({ number }: Numbered, path: string): boolean {
    const changes = this.#changes;
    if (changes.unordered.changed.has(path)) return true;
    if (changes.numberOf(path) === 0) return isKept(changes.log, number, path);
    const { recent } = changes.log;
    // The numbers of snapshots only grow, so the search ends at the first older write.
    const found = recent.findLast(
      ({ path: other, afterSnapshot }) =>
        afterSnapshot !== undefined && (other === path || afterSnapshot < number),
    );
    return (found?.afterSnapshot ?? 0) >= number || isKept(changes.log, number, path);
  }

  list({ number }: Numbered, { root, after = '', limit }: ScanRequest): WrittenRun {
    const { log, unordered } = this.#changes;
    const drafts = [...unordered.changed.values()];
    const isMeant = (path: string): boolean =>
      isAtOrBelow(root, path) && comparePaths(path, after) > 0;
    const newest = [
      ...log.recent.flatMap(({ path, afterSnapshot = 0 }) => (afterSnapshot >= number ? path : [])),
      ...drafts.flatMap(({ path, isDeep }) => (isDeep ? [] : path)),
      ...this.#changes.changingPaths(),
      ...(isKept(log, number, root) ? [root] : []),
    ];
    const paths = new Set(newest.filter(isMeant));
    const from = comparePaths(after, `${root}/`) > 0 ? after : `${root}/`;
    for (let at = placeOf(log.laterFiles, from), count = 0; count <= limit; at++) {
      const [path, afterSnapshot = 0] = log.laterFiles[at] ?? [];
      if (!path?.startsWith(`${root}/`)) break;
      if (afterSnapshot < number || !isMeant(path)) continue;
      paths.add(path);
      count += 1;
    }
    const sorted = [...paths].sort(comparePaths);
    const trees = [
      ...log.laterTrees.flatMap(([path, afterSnapshot]) => (afterSnapshot >= number ? path : [])),
      ...drafts.flatMap(({ path, isDeep }) => (isDeep ? path : [])),
    ];
    return {
      items: sorted.slice(0, limit).map((path) => ({ path })),
      end: sorted.length > limit ? sorted[limit - 1] : undefined,
      trees: trees.filter((tree) => isAtOrBelow(root, tree) || isAtOrBelow(tree, root)),
    };
  }
}

function isKept({ laterFiles }: ChangeLog, number: number, path: string): boolean {
  const [found, afterSnapshot = 0] = laterFiles[placeOf(laterFiles, path)] ?? [];
  return found === path && afterSnapshot >= number;
}

function isInTree({ laterTrees }: ChangeLog, number: number, path: string): boolean {
  return laterTrees.some(([tree, after]) => after >= number && isAtOrBelow(tree, path));
}

/** Of the first write whose path is not less than this one. */
function placeOf(writes: readonly LaterWrite[], path: string): number {
  let [low, high] = [0, writes.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (comparePaths(writes[middle]?.[0] ?? '', path) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
