/**
 * The snapshots that a reader has chosen. It gets their files under the ordinary paths, whatever is current.
 *
 * A *choice* is a text of fixed length. It names a path by its length and a hash, and the snapshot that this path
 * shows. So it fits into a token however long the path is, and any thread resolves it without the cluster's state.
 * Several choices are simply joined. The one for the innermost path counts, and among equals the first.
 *
 * A choice gives no right, because a file in a snapshot has the rights of its ordinary path. It keeps nothing
 * either: the reader holds the snapshot.
 */
import { hash } from 'node:crypto';
import { BoundedMap } from '../../collections/bounded-map.ts';
import { isAmongOwnPaths, partsOfId, snapshotIdFrom, snapshotPathOf } from './snapshot-path.ts';

/** So many fit into a header line that proxies accept. */
export const CHOICE_MAX_COUNT = 256;

const HASH_LENGTH = 12;
/** The lengths of the path and of the root, the number and the digits of the id, and the hash of the path. */
const CHOICE = /([0-9a-z]{3})([0-9a-z]{3})([0-9a-z]{7})([0-9a-f]{4})([0-9a-f]{12})/gy;
/** For a regular expression: any number of choices. */
export const CHOICES = '(?:[0-9a-z]{13}[0-9a-f]{16})*';

interface Choice {
  readonly rootLength: number;
  readonly number: number;
  readonly digits: string;
}

/** By the length of the path, the longest first, and then by its hash. */
type Choices = readonly (readonly [number, ReadonlyMap<string, Choice>])[];

const parsed = new BoundedMap<string, Choices>(1024);

/** @param path at or below the root */
export function choiceOf(
  { root, id }: { readonly root: string; readonly id: string },
  path = root,
): string {
  const { number, digits } = partsOfId(id);
  const field = (value: number, width: number): string => value.toString(36).padStart(width, '0');
  return field(path.length, 3) + field(root.length, 3) + field(number, 7) + digits + hashOf(path);
}

/** The path in the chosen snapshot. Any other path, and one that names a snapshot itself, stays as it is. */
export function chosenPath(choices: string | undefined, path: string): string {
  if (choices === undefined || isAmongOwnPaths(path)) return path;
  const endsPart = (length: number): boolean => path.length === length || path[length] === '/';
  for (const [length, byHash] of parsed.getOrInsertComputed(choices, parse)) {
    const choice = endsPart(length) ? byHash.get(hashOf(path.slice(0, length))) : undefined;
    if (!choice || !endsPart(choice.rootLength)) continue;
    const root = path.slice(0, choice.rootLength);
    const id = snapshotIdFrom(root, choice.number, choice.digits);
    return snapshotPathOf(root, id) + path.slice(root.length);
  }
  return path;
}

function parse(text: string): Choices {
  const byLength = new Map<number, Map<string, Choice>>();
  const found = text.matchAll(CHOICE).take(2 * CHOICE_MAX_COUNT);
  for (const [, path = '', root = '', number = '', digits = '', pathHash = ''] of found) {
    const choice = { rootLength: parseInt(root, 36), number: parseInt(number, 36), digits };
    byLength.getOrInsertComputed(parseInt(path, 36), () => new Map()).getOrInsert(pathHash, choice);
  }
  return [...byLength].sort(([one], [other]) => other - one);
}

function hashOf(path: string): string {
  return hash('sha256', path).slice(0, HASH_LENGTH);
}
