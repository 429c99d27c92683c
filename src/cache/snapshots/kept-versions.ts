/** Plans the changes of the kept versions: one entry for each file, however many snapshots need it. */
import { copiesOf } from '../../base/model/copies.ts';
import type { FileRecord } from '../file-catalog.ts';
import type { StoredFile } from './freezes.ts';
import { spacesOf } from './shared-spaces.ts';
import type { SnapshotView } from './snapshot-view.ts';
import { frozenFileOf, keptEntryOf, type KeptVersion, type StoredRecord } from './stored-forms.ts';

/**
 * The entries to store.
 * @param leaving plain records that no snapshot can share after this
 * @param handed records of snapshots. A snapshot that has the file already stays as it is.
 */
export async function entriesKeeping(
  view: SnapshotView,
  leaving: readonly StoredRecord[],
  handed: readonly FileRecord[],
): Promise<StoredRecord[]> {
  const { freezes, isLive } = view;
  const shared = leaving
    .map((plain) => ({ plain, by: freezes.sharing(plain).filter(({ space }) => isLive(space)) }))
    .filter(({ by }) => by.length > 0);
  const paths = [...shared.map(({ plain }) => plain), ...handed].map(({ path }) => path);
  if (paths.length === 0) return [];
  const files = await view.filesAt(paths);
  const entries = new Map<string, StoredRecord>();
  const fileAt = (path: string): StoredFile => files.get(path) ?? { path };
  const add = (file: StoredFile, version: KeptVersion): void => {
    const kept = [...(file.kept ?? []), version];
    files.set(file.path, { ...file, kept });
    entries.set(file.path, keptEntryOf(file.path, kept));
  };
  for (const { plain, by } of shared) {
    const file = fileAt(plain.path);
    const done = file.kept?.flatMap((version) => freezes.keeping(version));
    const counters = by.filter((freeze) => !done?.includes(freeze)).map(({ counter }) => counter);
    if (counters.length > 0) add(file, { file: frozenFileOf(plain), counters });
  }
  for (const record of handed) {
    const file = fileAt(record.path);
    const done = freezes.jointsOf(file, isLive).flatMap(spacesOf);
    const spaces = spacesOf(record).filter((space) => isLive(space) && !done.includes(space));
    if (spaces.length > 0)
      add(file, { file: frozenFileOf(record), spaces, copies: copiesOf(record) });
  }
  return [...entries.values()];
}

/** The entry without the versions that no snapshot needs. Undefined: it has none of these. */
export function withoutDead(
  view: SnapshotView,
  { path, kept = [] }: StoredRecord,
): StoredRecord | undefined {
  const live = kept.filter((it) =>
    view.freezes.membersOf(it).some(({ space }) => view.isLive(space)),
  );
  return live.length < kept.length ? keptEntryOf(path, live) : undefined;
}
