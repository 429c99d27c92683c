/** Finds by the sums of the members which names of this peer repair has to read. */
import type { PeerId } from '../base/ids.ts';
import type { RepairPlacement } from '../base/model/repair-placement.ts';
import {
  type FileCatalog,
  JOINT_END,
  JOINT_SPACE,
  type Span,
  nameOf,
} from '../cache/file-catalog.ts';
import { isSharedSpace } from '../cache/snapshots/shared-spaces.ts';
import { isUnder } from '../cache/snapshots/snapshot-view.ts';
import { nameAfter, spansOf } from '../cache/sums/spans.ts';
import { comparedInBatches } from '../versions/sums/batched-sums.ts';
import type { OwnSums } from '../versions/sums/own-sums.ts';
import type { RangeQuery, RingRange, RingRanges } from '../versions/sums/ring-sums.ts';
import type { ReplicatedState } from '../cluster/membership/consensus/replicated-state.ts';
import type { SnapshotSet } from '../cluster/state/snapshots/snapshot-record.ts';

export interface KeptSnapshot {
  readonly root: string;
  readonly id: string;
  /** Of its records in the catalogues. */
  readonly space: string;
  readonly fileCount: number;
}

/** Snapshots that one walk covers: it finds their records in `space`. */
export interface SnapshotGroup extends Pick<KeptSnapshot, 'root' | 'space'> {
  readonly spaces: readonly string[];
  readonly snapshots: readonly KeptSnapshot[];
}

export interface Difference extends Span {
  /** What the sums leave open. Each includes the later ones. */
  readonly doubt: 'records' | 'segments' | 'later segments';
}

export interface DifferenceParts {
  readonly catalog: Pick<FileCatalog, 'scan'>;
  readonly ranges: RingRanges;
  readonly state: ReplicatedState;
}

export interface DifferenceQuery extends Pick<RangeQuery, 'root' | 'peers'> {
  /** Without the records of snapshots. Default false. */
  readonly isPlainOnly?: boolean;
}

/** With fewer records for each member beyond a few, it costs less to send them than to ask all members. */
const RECORDS_PER_REQUEST = 2;
const FEW_MEMBERS_COUNT = 8;

/** Those of one root that share their records are one group. */
export function groupsOf(all: readonly KeptSnapshot[]): SnapshotGroup[] {
  return [...Map.groupBy(all, ({ root }) => root)].flatMap(([root, ofRoot]) => {
    const bySpace = Map.groupBy(ofRoot, ({ space }) =>
      isSharedSpace(space) ? JOINT_SPACE : space,
    );
    return Array.from(bySpace, ([space, snapshots]) => ({
      root,
      space,
      snapshots,
      spaces: snapshots.map((it) => it.space),
    }));
  });
}

/** The names of these paths in a space. That of a joint record goes on after its path, with a zero. */
export function spanIn(space: string, { from, to }: Span): Span {
  const named = (path: string): string =>
    nameOf({ space, path: path.endsWith(JOINT_END) ? `${path.slice(0, -1)}\x01` : path });
  return { from: named(from), to: named(to) };
}

export async function hasFewRecords(
  catalog: DifferenceParts['catalog'],
  root: string,
  peers: readonly PeerId[],
): Promise<boolean> {
  const limit = RECORDS_PER_REQUEST * (peers.length - FEW_MEMBERS_COUNT);
  return limit > 0 && (await catalog.scan({ root, limit })).length < limit;
}

/**
 * Compares among the reachable members. One that goes meanwhile leaves all further ranges open, as in a rolling
 * restart. So the others then compare again, which costs far less than the names.
 */
export async function amongReachable<Found>(
  { members, isReachable }: Pick<RepairPlacement, 'members' | 'isReachable'>,
  compare: (peers: readonly PeerId[]) => Promise<Found>,
): Promise<{ readonly peers: readonly PeerId[]; readonly found: Found }> {
  const peers = members.filter(isReachable);
  const found = await compare(peers);
  return peers.every(isReachable)
    ? { peers, found }
    : amongReachable({ members: peers, isReachable }, compare);
}

/** With their segments. @param files plain ones below a root, or those of snapshots */
export async function* rangesOf(
  { catalog, ranges }: DifferenceParts,
  { root, space, spaces }: Partial<SnapshotGroup> & { readonly root: string },
  { peers }: Pick<RangeQuery, 'peers'>,
): AsyncGenerator<RingRange> {
  const hasFew = await hasFewRecords(catalog, space ? nameOf({ space, path: root }) : root, peers);
  yield* hasFew
    ? spansOf(root)
    : ranges({ root, peers, needsSegments: true, ...(spaces && { spaces }) });
}

/** Of plain files and snapshots at and below the root. Members know later segments only of snapshots. */
export async function differencesOf(
  parts: DifferenceParts & Pick<OwnSums, 'shelves'>,
  query: DifferenceQuery,
): Promise<Difference[]> {
  const { root } = query;
  const found: Difference[] = [];
  const { snapshots } = parts.state.current;
  const sets = query.isPlainOnly ? [] : root === '' ? snapshots.values() : snapshots.touching(root);
  const groups = groupsOf(keptSnapshots(sets.filter((it) => isUnder(root, it.root))));
  const compare = (group: SnapshotGroup) => Array.fromAsync(rangesOf(parts, group, query));
  for await (const [group, ranges] of comparedInBatches(groups, compare))
    for (const range of ranges)
      if (!range.sum) found.push({ ...spanIn(group.space, range), doubt: 'records' });
  for await (const { sum, hasEqualRecords, ...span } of rangesOf(parts, { root }, query)) {
    if (!sum) found.push({ ...span, doubt: hasEqualRecords ? 'segments' : 'records' });
    else if (span.to === nameAfter(root)) found.push({ ...span, doubt: 'later segments' });
    else
      for await (const { sum: own, ...shelf } of parts.shelves.within(root, span)) {
        if (own.hasLaterSegments) found.push({ ...shelf, doubt: 'later segments' });
      }
  }
  return found;
}

/** Those that their roots show come first. */
export function keptSnapshots(sets: readonly SnapshotSet[]): KeptSnapshot[] {
  const all = sets.flatMap(({ root, current, snapshots }) =>
    snapshots.map(({ id, space, fileCount }) => ({
      root,
      id,
      space,
      fileCount,
      isShown: id === current,
    })),
  );
  return all.sort((a, b) => Number(b.isShown) - Number(a.isShown));
}
