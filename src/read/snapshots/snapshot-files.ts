/**
 * The files of a snapshot in the order of their paths, for exports and comparisons. They come from the catalogues,
 * so no store is asked. A principal gets the files that it may list, and all of them or an error.
 */
import { RingloadError } from '../../base/errors.ts';
import { asSeenFrom, livePathOf } from '../../base/model/snapshots/snapshot-path.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import { comparePaths } from '../../stores/path.ts';
import type { PermittedNames } from '../engine/permitted-files.ts';
import { mayUse, partsOf, requireUse } from '../rights/principal.ts';

/** As `GET /v1/snapshots` describes it. */
export interface ListedSnapshot {
  readonly id: string;
  readonly root: string;
  /** Its versioned path. */
  readonly path: string;
  readonly fileCount: number;
}

export type CallerNames = Pick<PermittedNames, 'list' | 'principal' | 'links'>;

const PAGE_MAX_COUNT = 1000;

/**
 * Pages of records, none empty. Their paths are the ordinary ones, so those of two snapshots can be compared.
 * @param within the snapshot directory, or a path below it
 * @throws forbidden; snapshot_lost, peer_unreachable if names are missing, or the snapshot is removed meanwhile
 */
export async function* snapshotFiles(
  names: CallerNames,
  snapshot: ListedSnapshot,
  within = snapshot.root,
): AsyncGenerator<readonly FileRecord[], undefined> {
  const { id, root, path, fileCount } = snapshot;
  const parts = partsOf(names.principal, within);
  if (parts.length === 0) requireUse(names.principal, within);
  let count = 0;
  for (const { part, isBelow } of inOrder(parts)) {
    const own = part === root ? path : asSeenFrom(path, part);
    for await (const page of isBelow ? filesBelow(names, own) : fileAt(names, own)) {
      count += page.length;
      if (page.length > 0) yield page.map((file) => ({ ...file, path: livePathOf(file.path) }));
    }
  }
  const seesAll = within === root && mayUse(names.principal, root) && !names.links.concern(root);
  if (seesAll && count !== fileCount) {
    const message = `snapshot ${id} of ${root} has ${fileCount} files, but the peers list ${count}`;
    throw new RingloadError('snapshot_lost', message);
  }
}

/** The file `a` sorts before `a-b/`, and the files below `a/` after it. */
function inOrder(parts: readonly string[]): { readonly part: string; readonly isBelow: boolean }[] {
  return parts
    .flatMap((part) => [
      { part, isBelow: false, start: part },
      { part, isBelow: true, start: `${part}/` },
    ])
    .sort((left, right) => comparePaths(left.start, right.start));
}

async function* fileAt(names: CallerNames, path: string): AsyncGenerator<readonly FileRecord[]> {
  const { files } = await names.list({ root: path, limit: 1 });
  yield files.filter((file) => file.path === path);
}

async function* filesBelow(
  names: CallerNames,
  root: string,
): AsyncGenerator<readonly FileRecord[]> {
  for (let after: string | undefined = root; after !== undefined;) {
    const page = await names.list({ root, after, limit: PAGE_MAX_COUNT });
    yield page.files;
    after = page.next;
  }
}
