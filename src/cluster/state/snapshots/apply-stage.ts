/**
 * Loads with a tag, staged snapshots, and their promotion. From cluster format 13 on.
 *
 * A *staged* snapshot is made like any other, but readers of its directory do not get it. It is no part of the line of
 * publications: it pushes out no snapshot, no rollback rejects it, and only its tags and holders keep it. The store has
 * its files, so the next load would publish them. A load that finds exactly these therefore succeeds without a snapshot.
 *
 * A directory may have staged snapshots and no current one. It is then an ordinary path for its readers, but has an
 * owner, and no other directory with snapshots lies above or below it.
 */
import { copiesOf } from '../../../base/model/copies.ts';
import { shell } from '../../../base/text/shell.ts';
import { done, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import type { JobRecord, RecordedSpec } from '../records/job-record.ts';
import {
  madeBy,
  publish,
  withNewestCurrent,
  withScheduleAfter,
  type Verdict,
} from './apply-publication.ts';
import { withSet } from './apply-snapshot.ts';
import { tagLimitText, withTag } from './apply-tag.ts';
import { ownerAfter, whyNotOwner } from './directory-owners.ts';
import { barringRejectionOf } from './rejected-files.ts';
import { filesOf, resolveSnapshot, stagedWith } from './snapshot-ids.ts';
import { countsFor, type SnapshotRecord, type SnapshotSet } from './snapshot-record.ts';
import { departureOf } from './snapshot-settings.ts';
import { taggedAs, whyNotTagged } from './tag-rules.ts';

/** Why a load that has found these files cannot have its tag, and so has to fail. Undefined: it can, or has none. */
export function tagObstacle(
  state: ClusterState,
  spec: RecordedSpec,
  found: Verdict['listed'],
): string | undefined {
  const set = state.snapshots.get(spec.path);
  if (!set || spec.tag === undefined) return undefined;
  return taggedAs(set, spec.tag)
    ? whyNotTagged(set, spec, found)
    : tagLimitText(state, set, spec.owner ?? '');
}

/** Publishes or stages the files of a load that has SUCCEEDED, and tags them. If it does neither, it tags nothing. */
export function withFoundFiles(
  state: ClusterState,
  job: JobRecord,
  verdict: Verdict,
): ClusterState {
  const { path: root, from, stage, tag } = job.spec;
  const before = state.snapshots.get(root);
  const staged = from ? undefined : stagedWith(before, verdict.listed);
  if (!stage && !staged) {
    const next = publish(state, job, verdict);
    const set = tag === undefined ? undefined : next.snapshots.get(root);
    return set?.current ? withSet(next, withTagOf(job, set, set.current)) : next;
  }
  if (staged && !stage) return withStagedId(state, job, staged.id);
  const { set, id } = withStaged(state, job, verdict, staged);
  const next = withSet(state, withTagOf(job, set, id));
  // If the tag names a publication with these files, it stays there, and nothing keeps the new snapshot.
  return stagedWith(next.snapshots.get(root), verdict.listed) ? withStagedId(next, job, id) : next;
}

function withStagedId(state: ClusterState, job: JobRecord, stagedId: string): ClusterState {
  const { departure, ...ended } = state.jobs.get(job.id) ?? job;
  const noted = { ...ended, ...(job.spec.stage && departure && { departure }), stagedId };
  return { ...state, jobs: new Map(state.jobs).set(job.id, noted) };
}

/** @param renewed the staged snapshot with the same files */
function withStaged(
  state: ClusterState,
  job: JobRecord,
  verdict: Verdict,
  renewed: SnapshotRecord | undefined,
): { readonly set: SnapshotSet; readonly id: string } {
  const { path: root, owner: by = '' } = job.spec;
  const before = state.snapshots.get(root);
  const { snapshot, series } = madeBy(state, job, verdict, renewed);
  const snapshots = [
    ...(before?.snapshots.filter((each) => each !== renewed) ?? []),
    { ...snapshot, isStaged: true, isSurplus: true } as const,
  ];
  const owner = ownerAfter(state, before, by);
  return { set: { ...before, root, owner, snapshots, series }, id: snapshot.id };
}

/**
 * A tag that names the same files stays where it is, so a repeated load does not cost it its way back. The tag gets the
 * selectors that the request has named, and not those that the load has inherited.
 */
function withTagOf({ spec, ownCopies }: JobRecord, set: SnapshotSet, id: string): SnapshotSet {
  const { tag: name, owner: by = '' } = spec;
  const made = resolveSnapshot(set, id)?.snapshot;
  if (name === undefined || !made) return set;
  const known = taggedAs(set, name)?.snapshot;
  const { on } = ownCopies ?? spec;
  const tagged = known && filesOf(known) === filesOf(made) ? known : made;
  return withTag(set, tagged.id, { name, by, ...(on && { on }) });
}

/**
 * Publishes a snapshot that the directory has, as the end of its load would do now. To promote the current one changes
 * nothing.
 */
export function promote(state: ClusterState, command: CommandOf<'snapshot.promote'>): Applied {
  const { root, id, asOwner: by, republish } = command;
  const set = state.snapshots.get(root);
  const found = resolveSnapshot(set, id)?.snapshot;
  if (!set || !found) return refuse(state, 'not_found', `${root} has no snapshot ${id}`);
  const spec = publicationOf(set, found);
  const foreign = by === undefined ? undefined : whyNotOwner(state, { ...spec, owner: by });
  if (foreign) return refuse(state, 'forbidden', foreign);
  if (found.id === set.current) return done(state, null);
  const subject = `promote snapshot ${found.id} of ${root}`;
  if (found.imported !== undefined) {
    const remedy = set.current
      ? shell`ringload snapshot rollback ${root} ${found.id}`
      : shell`ringload load ${root} --from FILE --snapshot`;
    return refuse(state, 'conflict', `${subject}: it is an import; to publish it, run: ${remedy}`);
  }
  const rejected = barringRejectionOf(set, found, republish);
  if (rejected) {
    const remedy = shell`ringload snapshot promote ${root} ${found.id} --republish ${rejected.id}`;
    const message = `${subject}: a rollback has rejected its files; to publish them again, run: ${remedy}`;
    return refuse(state, 'files_rejected', message);
  }
  const { isStaged: _, isSurplus: _surplus, ...plain } = found;
  const { keepSnapshots } = spec;
  const settings = found.settings && { settings: { ...found.settings, keepSnapshots } };
  const made = { snapshot: { ...plain, ...settings }, series: set.series ?? [] };
  const followed = withScheduleAfter(state, spec, departureOf(state, spec));
  return done(withNewestCurrent(followed, spec, made), null);
}

/** The load that a promotion stands for. It lowers no number of snapshots that a later load has asked for. */
export function publicationOf(
  { root: path, snapshots }: SnapshotSet,
  snapshot: SnapshotRecord,
): RecordedSpec & { readonly keepSnapshots: number } {
  const { settings, madeBy: owner, number } = snapshot;
  const later = snapshots.filter((it) => countsFor({ owner }, it) && it.number > number);
  const counts = [snapshot, ...later].map((it) => it.settings?.keepSnapshots ?? snapshots.length);
  const keepSnapshots = Math.max(...counts);
  return { ...settings, ...copiesOf(snapshot), path, snapshot: true, owner, keepSnapshots };
}
