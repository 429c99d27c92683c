/** Who may give a tag to which snapshot, and what a move leaves behind. Pure. `apply-tag.ts` has the commands. */
import { shell } from '../../../base/text/shell.ts';
import type { RecordedSpec } from '../records/job-record.ts';
import { filesOf } from './snapshot-ids.ts';
import { namedTagsOf } from './snapshot-record.ts';
import type { SnapshotRecord, SnapshotSet, SnapshotTag } from './snapshot-set.ts';

export interface Tagged {
  readonly snapshot: SnapshotRecord;
  readonly tag: SnapshotTag;
}

export function taggedAs(set: SnapshotSet | undefined, name: string): Tagged | undefined {
  for (const snapshot of set?.snapshots ?? []) {
    const tag = namedTagsOf(snapshot).find((each) => each.name === name);
    if (tag) return { snapshot, tag };
  }
  return undefined;
}

/** @param moveFlag the flag with which the command moves the tag */
export function takenText(root: string, known: Tagged, by: string, moveFlag: string): string {
  const { name, by: maker } = known.tag;
  const text = `${root} has the tag ${name} already: it names snapshot ${known.snapshot.id}`;
  return maker === by
    ? `${text}; choose another name, or move the tag with ${moveFlag}`
    : `${text}, and ${maker} has made it; choose another name, because only its maker or an admin moves it with ${moveFlag}, or runs: ${shell`ringload snapshot untag ${root} ${name}`}`;
}

/**
 * Why the load cannot have its tag. Undefined: it can, or it has none.
 * @param found the files of the load. Absent: they are not known yet.
 */
export function whyNotTagged(
  set: SnapshotSet | undefined,
  { path, tag, moveTag, movesAnyTag, owner = '' }: RecordedSpec,
  found?: Parameters<typeof filesOf>[0],
): string | undefined {
  const known = tag === undefined ? undefined : taggedAs(set, tag);
  if (!known || movesAnyTag) return undefined;
  const staysOrMoves = moveTag ?? (!found || filesOf(found) === filesOf(known.snapshot));
  return known.tag.by === owner && staysOrMoves
    ? undefined
    : takenText(path, known, owner, '--move-tag');
}

/** A tag that has ended with its snapshot keeps no earlier one. */
export function withoutLoneFormerTags(set: SnapshotSet): SnapshotSet {
  if (!set.snapshots.some(({ tags }) => tags?.some(({ isFormer }) => isFormer))) return set;
  const names = new Set(set.snapshots.flatMap(namedTagsOf).map(({ name }) => name));
  return withTags(set, ({ tags = [] }) => tags.filter((it) => !it.isFormer || names.has(it.name)));
}

/** The same set if no tag changes. */
export function withTags(
  set: SnapshotSet,
  tagsOf: (snapshot: SnapshotRecord) => readonly SnapshotTag[],
): SnapshotSet {
  const snapshots = set.snapshots.map((snapshot) => {
    const { tags: had = [], ...rest } = snapshot;
    const tags = tagsOf(snapshot);
    if (JSON.stringify(tags) === JSON.stringify(had)) return snapshot;
    return { ...rest, ...(tags.length > 0 && { tags }) };
  });
  return snapshots.every((each, at) => each === set.snapshots[at]) ? set : { ...set, snapshots };
}
