/** What counts toward the bytes that a principal keeps from eviction. */
import { isSelected, type Copies } from '../../base/model/copies.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import type { ClusterState } from './cluster-state.ts';
import { isActiveState, rootsOf, type JobRecord } from './records/job-record.ts';
import { isOnRing } from './records/member.ts';
import type { PinRecord } from './records/pin-record.ts';
import { knowsDataSets, skipsRepeats } from './cluster-format.ts';
import {
  countsFor,
  importsPushedOut,
  inOrderOfKeeping,
  type SnapshotRecord,
} from './records/snapshot-record.ts';
import { SnapshotSets } from './records/snapshot-sets.ts';

export interface KeptItem {
  /** `load`: what a load has listed, and the other items do not contain yet. */
  readonly kind: 'pin' | 'snapshot' | 'held snapshot' | 'load';
  readonly path: string;
  readonly bytes: number;
  /** The principal's tag that keeps the snapshot. For a pin, that is the pinned path. */
  readonly tag?: string;
}

export function keptItems(state: ClusterState, owner: string): KeptItem[] {
  const pins = state.pins
    .filter((pin) => pin.owner === owner)
    .map(({ path, bytes }): KeptItem => ({ kind: 'pin', path, bytes }));
  const loads = state.claims.flatMap(({ jobId, bytes: claimed, ...claim }): KeptItem[] => {
    const job = claim.owner === owner && state.jobs.get(jobId);
    if (!job) return [];
    const bytes = beyondPins(state, job, claimed) + beyondSnapshots(state, job, claimed);
    return bytes > 0 ? [{ kind: 'load', path: job.spec.path, bytes }] : [];
  });
  return [...pins, ...snapshotItems(state, owner), ...loads];
}

export function sumOfBytes(items: readonly { readonly bytes: number }[]): number {
  return items.reduce((sum, { bytes }) => sum + bytes, 0);
}

/**
 * Each snapshot counts in full, but snapshots of the same files count once. A hold costs nothing while the current
 * snapshot or a tagged one has its files, because somebody else keeps them. A tag always counts.
 */
export function snapshotItems(state: ClusterState, owner: string): KeptItem[] {
  return state.snapshots.usedBy(owner).flatMap(({ root, current, snapshots }) => {
    const byContent = new Map<string, KeptItem>();
    const shown = knowsDataSets(state) && snapshots.find(({ id }) => id === current);
    const kept = new Set(snapshots.filter((it) => it === shown || it.tags).map((it) => it.digest));
    for (const each of snapshots) {
      const isOwn = each.madeBy === owner && !each.isSurplus;
      const tag = tagOf(each, owner);
      if (!isOwn && !tag && (!isHeldBy(each, owner) || kept.has(each.digest))) continue;
      const bytes = each.bytes * copyCountOf(state, each);
      if (bytes < (byContent.get(each.digest)?.bytes ?? 0)) continue;
      const kind = isOwn ? 'snapshot' : 'held snapshot';
      byContent.set(each.digest, { kind, path: root, bytes, ...(tag && { tag }) });
    }
    return [...byContent.values()];
  });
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

/** The new snapshot takes the place of those that it will push out, and of those that have its files. */
function beyondSnapshots(state: ClusterState, job: JobRecord, claimedBytes: number): number {
  const { snapshot, path, owner = '', keepSnapshots = 1 } = job.spec;
  if (!snapshot || !isActiveState(job.state)) return 0;
  const before = state.snapshots.get(path) ?? { current: '', snapshots: [] };
  const all = skipsRepeats(state) ? inOrderOfKeeping(before) : before.snapshots.toReversed();
  const own = all.filter((it) => countsFor(job.spec, it) && !it.isSurplus);
  const old = job.spec.from ? importsPushedOut(before, job.spec) : own.slice(keepSnapshots - 1);
  const snapshots = all.flatMap((each): SnapshotRecord[] => {
    if (each.digest === job.spec.from?.digest) return [];
    if (!old.includes(each)) return [each];
    if (each.tags) return [{ ...each, isSurplus: true }];
    return isHeldBy(each, owner) ? [each] : [];
  });
  const bytesOf = (kept: readonly SnapshotRecord[]): number => {
    const set = { root: path, current: '', snapshots: kept };
    return sumOfBytes(snapshotItems({ ...state, snapshots: SnapshotSets.of([set]) }, owner));
  };
  return Math.max(0, claimedBytes - bytesOf(all) + bytesOf(snapshots));
}

function isHeldBy({ holders }: SnapshotRecord, owner: string): boolean {
  return holders.some(({ by }) => by === owner);
}

function tagOf({ tags }: SnapshotRecord, owner: string): string | undefined {
  return tags?.find(({ by }) => by === owner)?.name;
}
