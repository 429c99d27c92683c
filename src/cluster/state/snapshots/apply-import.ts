/**
 * An *import* is a load that makes a snapshot from a lock file. It changes nothing for other readers:
 *
 * - Its snapshot becomes the current one only if it may publish, and the directory has none. A directory that has
 *   only imports has no owner, and may lie above or below any other. Before format 12 there was no such directory.
 * - It is no part of the line of publications. It has no predecessor until a rollback publishes it, and its id is of
 *   no series. Only its maker's other imports push it out.
 * - It writes no plain record (`isImportSpace`), so its passes take no numbers and leave no marks.
 */
import { TEAMS_FORMAT } from '../cluster-format.ts';
import type { ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import { ownerOf } from './directory-owners.ts';
import { snapshotCopiesOf } from '../inherited-copies.ts';
import { settingsOf } from '../load-fields.ts';
import { whyPlain } from '../presence.ts';
import { lockNameOf, type JobRecord, type RecordedSpec } from '../records/job-record.ts';
import {
  countsFor,
  currentOf,
  importsPushedOut,
  publishedSetOf,
  startsDigestOf,
  type SnapshotHolder,
  type SnapshotRecord,
  type SnapshotSet,
} from './snapshot-record.ts';
import { importId } from './snapshot-ids.ts';

/** A job that dies before it takes its own hold keeps its import for this time. */
export const IMPORT_HOLD_MS = 5 * 60_000;
/** Of one import. The oldest names are forgotten first. */
const HOLDER_MAX_COUNT = 1000;
const UNTIL_UPGRADED = 'until all peers are upgraded';

/** Whether a directory may have imports and no current snapshot. */
export function keepsImportsApart({ format }: Pick<ClusterState, 'format'>): boolean {
  return format >= TEAMS_FORMAT;
}

/** Why the directory takes no import. Undefined: it does, or the load is none. */
export function importObstacle(state: ClusterState, spec: RecordedSpec): string | undefined {
  const { path, from } = spec;
  if (!from || keepsImportsApart(state) || state.snapshots.has(path)) return undefined;
  return from.mayPublish && whyPlain(state, path) === undefined
    ? undefined
    : `${path} has no snapshot, so it takes no import ${UNTIL_UPGRADED}`;
}

/** @param root a directory with snapshots above or below the path */
export function nestedImportText(state: ClusterState, path: string, root: string): string {
  return keepsImportsApart(state)
    ? `an import cannot publish ${path}, because ${root} has snapshots, and one such path must not be below another; leave out --snapshot`
    : `${root} has snapshots, so ${path} takes no import ${UNTIL_UPGRADED}`;
}

/** Why a request cannot join the active import of its lock file. Undefined: it can. */
export function joinObstacle(
  state: ClusterState,
  { spec }: JobRecord,
  asked: RecordedSpec,
): string | undefined {
  const isLess = asked.from?.mayPublish && !spec.from?.mayPublish;
  return isLess && keepsImportsApart(state) && !publishedSetOf(state, spec.path)
    ? 'imports it without publishing'
    : undefined;
}

/** The active import with the holders of a request that joins it. */
export function withHolders(state: ClusterState, job: JobRecord, asked: RecordedSpec): JobRecord {
  const { from } = job.spec;
  if (!from || !asked.from?.holders || !keepsImportsApart(state)) return job;
  const holders = [...new Set([...(from.holders ?? []), ...asked.from.holders])];
  const spec = { ...job.spec, from: { ...from, holders: holders.slice(-HOLDER_MAX_COUNT) } };
  return { ...job, spec };
}

/** The next run of an import searches old versions as far as who has asked for it may. */
export function asRetried(state: ClusterState, job: JobRecord, isAdmin: boolean): JobRecord {
  if (!job.spec.from || !keepsImportsApart(state)) return job;
  const { holders: _, ...from } = job.spec.from;
  return { ...job, spec: { ...job.spec, from: { ...from, role: isAdmin ? 'admin' : 'load' } } };
}

/**
 * The set with the snapshot of an import that has SUCCEEDED. If its maker has imported the same files before, that
 * snapshot gets the new records, and keeps its id and its place among the writes.
 */
export function withImport(
  state: ClusterState,
  job: JobRecord,
  space: string,
  verdict: CommandOf<'job.finish'> & Required<Pick<CommandOf<'job.finish'>, 'listed'>>,
): { readonly set: SnapshotSet; readonly id: string } {
  const { spec, id: jobId, snapshotNumber: number = 0 } = job;
  const { listed, afterChange = 0, atMs } = verdict;
  const { path: root, owner: madeBy = '' } = spec;
  const published = publishedSetOf(state, root);
  const publishes = !published && (spec.from?.mayPublish ?? !keepsImportsApart(state));
  const set = state.snapshots.get(root) ?? { root, snapshots: [] };
  const same = set.snapshots.find((it) => countsFor(spec, it) && it.digest === listed.digest);
  const next = importId(set, { number, jobId });
  const first = { id: next.id, number, afterChange, createdAtMs: atMs, holders: [] };
  const {
    isSurplus: _,
    on: _on,
    links: _links,
    wantedCount: _wanted,
    ...lasting
  }: Partial<SnapshotRecord> = same ?? {};
  const made: SnapshotRecord = {
    ...first,
    ...lasting,
    // Writes are remembered only for a published directory.
    ...(publishes && { number, afterChange }),
    holders: holdersOf(state, spec, same?.holders ?? [], atMs),
    jobId,
    space,
    ...listed,
    ...snapshotCopiesOf(state, job, published && currentOf(published)),
    starts: startsDigestOf(state),
    madeBy,
    settings: settingsOf(spec),
    imported: lockNameOf(spec),
  };
  const stager = published ? undefined : state.snapshots.get(root)?.owner;
  const others = set.snapshots.filter((it) => it !== same);
  const pushed = importsPushedOut({ ...set, snapshots: others }, spec);
  const snapshots = others.map((it) =>
    pushed.includes(it) ? { ...it, isSurplus: true as const } : it,
  );
  return {
    id: made.id,
    set: {
      root,
      ...(published && { current: published.current, owner: ownerOf(state, published) }),
      ...(publishes && { current: made.id, owner: madeBy }),
      ...(stager !== undefined && { owner: stager }),
      snapshots: [...snapshots, made],
      series: next.series,
      ...(published?.rejected && { rejected: published.rejected }),
    },
  };
}

function holdersOf(
  state: ClusterState,
  { from, owner: by = '' }: RecordedSpec,
  known: readonly SnapshotHolder[],
  renewedAtMs: number,
): readonly SnapshotHolder[] {
  const names = keepsImportsApart(state) ? (from?.holders ?? []) : [];
  const added = names
    .filter((name) => !known.some((it) => it.name === name && it.by === by))
    .map((name) => ({ name, by, leaseMs: IMPORT_HOLD_MS, renewedAtMs }));
  return [...known, ...added];
}
