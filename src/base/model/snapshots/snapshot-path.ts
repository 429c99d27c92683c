/**
 * The own path of a snapshot: `ROOT/.snapshot/ID`, with the files of the root below it.
 *
 * An id ends in a checksum of the root and of the rest of the id. So any thread tells such a path from
 * its text alone, and a directory `.snapshot` of a store, with whatever names in it, stays readable.
 */
import { hashOfText } from '../../collections/change-marks.ts';

export const SNAPSHOT_DIRECTORY = '/.snapshot/';

const OWN = /\/\.snapshot\/(\d{1,15}-[0-9a-f]{4})([0-9a-f]{8})(?=\/|$)/g;

export interface SnapshotPlace {
  readonly root: string;
  readonly id: string;
  /** The path of the same file or directory outside the snapshot. */
  readonly livePath: string;
}

function checksumOf(root: string, start: string): string {
  return hashOfText(`${root} ${start}`).toString(16).padStart(8, '0');
}

/** The random digits of a job tell snapshots apart that a recovery has given the same number. */
export function digitsOfJob(job: string): string {
  return checksumOf(job, '').slice(0, 4);
}

export function snapshotIdOf(root: string, number: number, job: string): string {
  return snapshotIdFrom(root, number, digitsOfJob(job));
}

export function snapshotIdFrom(root: string, number: number, digits: string): string {
  const start = `${String(number)}-${digits}`;
  return start + checksumOf(root, start);
}

export function partsOfId(id: string): { readonly number: number; readonly digits: string } {
  const [number, rest = ''] = id.split('-', 2);
  return { number: Number(number), digits: rest.slice(0, 4) };
}

/** The root, at or above an ordinary path, whose snapshot has this id. Undefined: there is none. */
export function rootOfId(id: string, path: string): string | undefined {
  if (snapshotPlaceOf(path)) return undefined;
  const { number, digits } = partsOfId(id);
  for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1)) {
    const root = path.slice(0, end);
    if (snapshotIdFrom(root, number, digits) === id) return root;
  }
  return undefined;
}

export function snapshotPathOf(root: string, id: string): string {
  return root + SNAPSHOT_DIRECTORY + id;
}

/** The directory of all own paths of the root. */
export function snapshotDirectoryOf(root: string): string {
  return root + SNAPSHOT_DIRECTORY.slice(0, -1);
}

/** Undefined unless the path is at or below the own path of a snapshot, which may have been removed. */
export function snapshotPlaceOf(path: string): SnapshotPlace | undefined {
  if (!path.includes(SNAPSHOT_DIRECTORY)) return undefined;
  for (const { 0: whole, 1: start = '', 2: checksum = '', index } of path.matchAll(OWN)) {
    const root = path.slice(0, index);
    if (checksum !== checksumOf(root, start)) continue;
    return { root, id: start + checksum, livePath: root + path.slice(index + whole.length) };
  }
  return undefined;
}

/** Whether the path is at or below an own path, or is the directory of such paths. */
export function isAmongOwnPaths(path: string): boolean {
  return snapshotPlaceOf(path) !== undefined || `${path}/`.endsWith(SNAPSHOT_DIRECTORY);
}

/** The path that decides about the rights, the owners and the segments of a file. */
export function livePathOf(path: string): string {
  return snapshotPlaceOf(path)?.livePath ?? path;
}

/** If `from` is in the own path of a snapshot, and `path` is below its root: `path` in that snapshot. */
export function asSeenFrom(from: string, path: string): string {
  const place = snapshotPlaceOf(from);
  if (!place || !path.startsWith(`${place.root}/`)) return path;
  return snapshotPathOf(place.root, place.id) + path.slice(place.root.length);
}

export const TAG_RULE =
  'must begin with a letter, have at most 64 letters, digits, dots, hyphens and underscores, and not be current';

/** Ids and their numbers begin with a digit, so no tag is taken for one. */
export function isTagName(name: string): boolean {
  return name !== 'current' && /^[A-Za-z][\w.-]{0,63}$/.test(name);
}

/** Ends the space of a snapshot that shares the plain records (`cache/snapshots`). */
export const SHARED_END = '.s';

/** Ends the space of an import. */
export const IMPORT_END = '.i';

/** The tasks of such a pass write only into its space, and leave the plain records alone. */
export function isImportSpace(space: string | undefined): boolean {
  return space?.endsWith(IMPORT_END) === true;
}

/** Whether the holder of a lease, or a name in a catalogue, belongs to a snapshot. */
export function isSpace(holder: string): boolean {
  return holder.startsWith('@');
}
