/** Listings of a directory in a chosen snapshot: those of its own path, with the ordinary paths in them. */
import { chosenPath } from '../../base/model/snapshots/chosen-snapshots.ts';
import { livePathOf } from '../../base/model/snapshots/snapshot-path.ts';
import { comparePaths } from '../../stores/path.ts';
import { HIGHEST } from '../../stores/browse.ts';
import {
  type FilePage,
  type FilesRequest,
  type LevelRequest,
  type NameLevel,
  parsedLevel,
} from '../engine/door.ts';

/** Undefined: no snapshot is chosen for the root. */
export function listChosen(
  { snapshots, ...request }: FilesRequest,
  list: (request: FilesRequest) => Promise<FilePage>,
): Promise<FilePage> | undefined {
  const own = chosenPath(snapshots, request.root);
  if (own === request.root) return undefined;
  const after = cursorAt(own, request.root, request.after);
  return list({ ...request, root: own, after }).then(({ files, next, ...page }) => ({
    ...page,
    files: files.map(atOrdinaryPath),
    ...(next !== undefined && { next: livePathOf(next) }),
  }));
}

/** Undefined: no snapshot is chosen for the directory. */
export function browseChosen(
  { snapshots, ...request }: LevelRequest,
  directory: string,
  browse: (request: LevelRequest) => Promise<NameLevel | string>,
): Promise<NameLevel> | undefined {
  const own = chosenPath(snapshots, directory);
  if (own === directory) return undefined;
  const prefix = own + request.prefix.slice(directory.length);
  const after = cursorAt(own, directory, request.after);
  return browse({ ...request, prefix, after })
    .then(parsedLevel)
    .then(({ objects, groups, walkRoot, ...page }) => ({
      ...page,
      objects: objects.map(atOrdinaryPath),
      groups: groups.map(livePathOf),
      ...(walkRoot !== undefined && { walkRoot: livePathOf(walkRoot) }),
    }));
}

/** A client may name any cursor, also one before or behind the directory. */
function cursorAt(own: string, directory: string, after: string | undefined): string | undefined {
  if (after === undefined || comparePaths(after, directory) < 0) return undefined;
  return own + (after.startsWith(directory) ? after.slice(directory.length) : HIGHEST);
}

function atOrdinaryPath<Named extends { readonly path: string }>(named: Named): Named {
  return { ...named, path: livePathOf(named.path) };
}
