/**
 * The names of snapshots that share their records (`sharing-catalog.ts`).
 *
 * A *joint* record stands for one version of a file in several snapshots. Whoever goes through the whole
 * catalogue finds these in place of the records of each snapshot, and so deals with a file once.
 */
import type { JobId } from '../../base/ids.ts';
import { JOINT_END, JOINT_SPACE, type FileRecord, type FileCatalog } from '../file-catalog.ts';
import { SHARED_END } from '../../base/model/snapshots/snapshot-path.ts';

export interface SharedName {
  readonly space: string;
  readonly path: string;
  /** Present in the name of a joint record. */
  readonly spaces?: readonly string[];
}

/** False for the notes of segments, `@PASS+`. */
export function isSharedSpace(space: string | undefined): boolean {
  return space === JOINT_SPACE || space?.endsWith(SHARED_END) === true;
}

/** The space in which the tasks of a pass store a second record of each file. Undefined: they store none. */
export function secondSpaceOf({
  space,
}: {
  readonly space?: string | undefined;
}): string | undefined {
  return isSharedSpace(space) ? undefined : space;
}

/** The spaces for which the record stands. */
export function spacesOf({
  space,
  spaces,
}: Pick<FileRecord, 'space' | 'spaces'>): readonly string[] {
  return spaces ?? (space === undefined ? [] : [space]);
}

/** The record of a snapshot, as that snapshot alone has it. */
export function recordIn(space: string, { spaces: _, ...record }: FileRecord): FileRecord {
  return Object.assign(record, { loadedBy: space.split('.', 2)[1] as JobId, space });
}

/** Undefined unless the name, or the root, is in a shared space. */
export function parseSharedName(name: string): SharedName | undefined {
  if (!name.startsWith(JOINT_SPACE)) return undefined;
  const [space = ''] = name.split('/', 1);
  if (!isSharedSpace(space)) return undefined;
  const path = name.slice(space.length + 1);
  const end = space === JOINT_SPACE ? path.lastIndexOf(JOINT_END) : -1;
  if (end < 0) return { space, path };
  return { space, path: path.slice(0, end), spaces: path.slice(end + 1).split(',') };
}

/** The lease of the copies that a member keeps of a snapshot for a tag's place. */
export function placeLeaseOf(space: string): JobId {
  return `${space}+` as JobId;
}

/** `@PASS` for both spaces of a pass, and for the lease of its places. */
export function passSpaceOf(space: string): string {
  return space.replace(/\+$/, '');
}

/** The spaces of passes that have a record of their own here, with its path. It costs one look-up for each. */
export async function* spacesIn(catalog: Pick<FileCatalog, 'scan'>): AsyncGenerator<SharedName> {
  for (let after = '@0'; ;) {
    const [first] = await catalog.scan({ root: '', after, limit: 1 });
    if (first?.space === undefined) return;
    const { space, path } = first;
    yield { space, path };
    after = `${space}/\u{10ffff}`;
  }
}
