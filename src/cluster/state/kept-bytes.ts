/**
 * What counts toward the bytes that a principal keeps from eviction.
 *
 * - All that is cached below its pins, whoever has cached it, as long as that fits.
 * - Its snapshots, and those that it has tagged or holds. Bytes that these share count once, unless a file
 *   has left the directory and has come back in the same version.
 * - What its running loads have listed for a snapshot or below a pin.
 */
import { isSelected, withCopiesOf, type Copies } from '../../base/model/copies.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import type { ClusterState } from './cluster-state.ts';
import { isActiveState, rootsOf, type JobRecord } from './records/job-record.ts';
import { isOnRing } from './records/member.ts';
import type { ClaimRecord, PinRecord } from './records/pin-record.ts';
import { knowsDataSets, skipsRepeats, TEAMS_FORMAT } from './cluster-format.ts';
import {
  countsFor,
  importsPushedOut,
  inOrderOfKeeping,
  type SnapshotRecord,
} from './snapshots/snapshot-record.ts';
import type { SnapshotSet } from './snapshots/snapshot-set.ts';
import { addedBytesOf, type Sized } from './snapshots/shared-bytes.ts';

export interface KeptItem {
  /** `load`: what a load has listed, and the other items do not contain yet. */
  readonly kind: 'pin' | 'snapshot' | 'held snapshot' | 'load';
  readonly path: string;
  readonly bytes: number;
  /** The principal's tag that keeps the snapshot. For a pin, that is the pinned path. */
  readonly tag?: string;
  /** Of the snapshot, from `TEAMS_FORMAT` on. */
  readonly id?: string;
}

export function keptItems(state: ClusterState, owner: string): KeptItem[] {
  const pins = state.pins
    .filter((pin) => pin.owner === owner)
    .map(({ path, bytes }): KeptItem => ({ kind: 'pin', path, bytes }));
  const loads = state.claims.flatMap((claim): KeptItem[] => {
    const job = claim.owner === owner && state.jobs.get(claim.jobId);
    if (!job) return [];
    const bytes = beyondPins(state, job, claim.bytes) + beyondSnapshots(state, job, claim);
    return bytes > 0 ? [{ kind: 'load', path: job.spec.path, bytes }] : [];
  });
  return [...pins, ...snapshotItems(state, owner), ...loads];
}

export function sumOfBytes(items: readonly { readonly bytes: number }[]): number {
  return items.reduce((sum, { bytes }) => sum + bytes, 0);
}

export function snapshotItems(state: ClusterState, owner: string): KeptItem[] {
  return state.snapshots
    .usedBy(owner)
    .flatMap((set) => itemsOf(state, set.root, countedOf(state, set, owner)));
}

type Counted = Sized & Pick<KeptItem, 'kind' | 'tag'>;

/**
 * The snapshots on the principal's account. A hold costs nothing while the current snapshot or a tagged one has its
 * files, because somebody else keeps them. A tag always counts.
 */
function countedOf(
  state: ClusterState,
  { current, snapshots }: Pick<SnapshotSet, 'current' | 'snapshots'>,
  owner: string,
): Counted[] {
  const shown = knowsDataSets(state) && snapshots.find(({ id }) => id === current);
  const kept = new Set(snapshots.filter((it) => it === shown || it.tags).map((it) => it.digest));
  return snapshots.flatMap((each) => {
    const isOwn = each.madeBy === owner && !each.isSurplus;
    const tag = tagOf(each, owner);
    if (!isOwn && !tag && (!isHeldBy(each, owner) || kept.has(each.digest))) return [];
    const { id, digest, shared } = each;
    const on = each.tags?.flatMap((it) => (it.by === owner && it.on) || []) ?? [];
    const copies = on.length > 0 ? withCopiesOf(each, { replicaCount: 1, on }) : each;
    const bytes = each.bytes * copyCountOf(state, copies);
    const kind = isOwn ? 'snapshot' : 'held snapshot';
    return { id, digest, bytes, kind, ...(shared && { shared }), ...(tag && { tag }) };
  });
}

/** The newest counts in full. Before `TEAMS_FORMAT` so do the others, unless they have the same files. */
function itemsOf(state: ClusterState, path: string, counted: readonly Counted[]): KeptItem[] {
  const itemOf = ({ kind, tag }: Counted, bytes: number): KeptItem => ({
    kind,
    path,
    bytes,
    ...(tag && { tag }),
  });
  if (state.format >= TEAMS_FORMAT) {
    const added = addedBytesOf(counted.toReversed());
    const tags = new Map(counted.flatMap(({ digest, tag }) => (tag ? [[digest, tag]] : [])));
    return counted.flatMap((each) => {
      const bytes = added.get(each) ?? 0;
      // The newest of those with the same files has their bytes, which a tag of any of them keeps.
      const tag = each.tag ?? tags.get(each.digest);
      const isShown = bytes > 0 || each === counted.at(-1);
      return isShown ? { ...itemOf(each, bytes), id: each.id, ...(tag && { tag }) } : [];
    });
  }
  const byContent = new Map<string, KeptItem>();
  for (const each of counted)
    if (each.bytes >= (byContent.get(each.digest)?.bytes ?? 0))
      byContent.set(each.digest, itemOf(each, each.bytes));
  return [...byContent.values()];
}

/** With selected peers, the most that a segment can have. */
export function copyCountOf({ members }: ClusterState, { replicaCount, on }: Copies): number {
  if (!on) return replicaCount;
  const live = [...members.values()].filter(isOnRing);
  const selected = live.filter(({ labels }) => isSelected(labels, on));
  return Math.min(live.length, selected.length + replicaCount);
}

/** Whether what the job loads is kept on the account of its owner. */
export function keepsData(state: ClusterState, job: JobRecord): boolean {
  return job.spec.snapshot === true || isPinnedByOwner(state, job);
}

function isPinnedByOwner({ pins }: ClusterState, { spec }: JobRecord): boolean {
  // The pin of an index file covers that file, and not what it lists.
  if (spec.index !== undefined) return false;
  const own = pins.filter(({ owner }) => owner === spec.owner);
  return own.some((pin) => rootsOf(spec).some((root) => isAtOrBelow(pin.path, root)));
}

/** The pins may hold the same files already. Where they hold others, the next measurement tells. */
function beyondPins(state: ClusterState, job: JobRecord, claimedBytes: number): number {
  if (!isPinnedByOwner(state, job)) return 0;
  const overlaps = ({ owner, path }: PinRecord): boolean =>
    owner === job.spec.owner &&
    rootsOf(job.spec).some((root) => isAtOrBelow(path, root) || isAtOrBelow(root, path));
  return Math.max(0, claimedBytes - sumOfBytes(state.pins.filter(overlaps)));
}

/**
 * The new snapshot takes the place of those that it will push out, and of those that have its files. Until its
 * shares are measured, it counts with the least that it can add.
 */
function beyondSnapshots(state: ClusterState, job: JobRecord, claim: ClaimRecord): number {
  const { snapshot, path, owner = '', keepSnapshots = 1 } = job.spec;
  if (!snapshot || !isActiveState(job.state)) return 0;
  const before = state.snapshots.get(path) ?? { current: '', snapshots: [] };
  const all = skipsRepeats(state) ? inOrderOfKeeping(before) : before.snapshots.toReversed();
  const own = all.filter((it) => countsFor(job.spec, it) && !it.isSurplus);
  const pushed = job.spec.stage ? [] : own.slice(keepSnapshots - 1);
  const old = job.spec.from ? importsPushedOut(before, job.spec) : pushed;
  const snapshots = all.flatMap((each): SnapshotRecord[] => {
    if (each.digest === job.spec.from?.digest) return [];
    if (!old.includes(each)) return [each];
    if (each.tags) return [{ ...each, isSurplus: true }];
    return isHeldBy(each, owner) ? [each] : [];
  });
  const counted = (kept: readonly SnapshotRecord[]): Counted[] =>
    countedOf(state, { current: '', snapshots: kept }, owner);
  const bytesOf = (kept: readonly Counted[]): number => sumOfBytes(itemsOf(state, path, kept));
  const { bytes, newBytes = 0, shared } = claim;
  const staying = counted(snapshots);
  const afterBytes =
    state.format < TEAMS_FORMAT
      ? bytes + bytesOf(staying)
      : shared
        ? bytesOf([...staying, { id: '', digest: '', kind: 'load', bytes, shared }])
        : Math.max(bytes, newBytes + bytesOf(staying));
  return Math.max(0, afterBytes - bytesOf(counted(all)));
}

function isHeldBy({ holders }: SnapshotRecord, owner: string): boolean {
  return holders.some(({ by }) => by === owner);
}

function tagOf({ tags }: SnapshotRecord, owner: string): string | undefined {
  return tags?.find(({ by }) => by === owner)?.name;
}
