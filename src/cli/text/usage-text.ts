/** The cells that `cache usage` and the console have in common. */
import {
  TIGHT_SHARE,
  UNREAD_DAYS,
  type UnreadSnapshots,
} from '../../base/model/reports/cache-room.ts';
import type { OwnerUsage, PathUsage, Usage } from '../../contract/schemas/usage.ts';
import { formatCount, formatPercent, formatSize } from './format.ts';

/** Whole sentences about the room that is left, and about what the caches have saved. */
export function summaryOf({ room, sparedBytes, readsOf }: Usage): string[] {
  const taken = room?.protectedBytes
    ? ` Snapshots and pins take ${formatSize(room.protectedBytes)}, and fill ${String(room.fullestPercent)}% of the fullest peer.`
    : '';
  const ofRoom =
    room &&
    `${formatSize(room.freeBytes)} of ${formatSize(room.capacityBytes)} is free for new data.${taken}`;
  const ofSaving =
    sparedBytes !== undefined &&
    `The peers that run have spared the store ${formatSize(sparedBytes)} of ${readsOf === undefined ? '' : 'your '}reads since they started.`;
  const ofReads =
    readsOf !== undefined &&
    "Hits and bytes from the store count only your own reads. A path's last read is anybody's.";
  return [ofRoom, ofSaving, ofReads].filter((line) => typeof line === 'string');
}

export function nothingCachedText({ isPartial }: Usage): string {
  return isPartial
    ? 'No loaded path lies within your own. Your files may be cached as part of a directory above them.'
    : 'Nothing is cached.';
}

/** A directory that was just published may be waiting for its first job, so it is named only if room is short. */
export function removableOf({ room, unread = [] }: Usage, nowMs: number): UnreadSnapshots[] {
  const isTight = (room?.fullestPercent ?? 0) >= 100 * TIGHT_SHARE;
  return unread.filter(
    ({ loadedAtMs, lastReadAtMs }) =>
      isTight || nowMs - (lastReadAtMs ?? loadedAtMs) > UNREAD_DAYS * 86_400_000,
  );
}

/** Hits, and bytes from the store. */
export function figuresOf({ hits, misses, storeBytes }: PathUsage | OwnerUsage): string[] {
  if (hits + misses === 0) return ['-', '-'];
  return [`${formatCount(hits)} (${formatPercent(hits, hits + misses)})`, formatSize(storeBytes)];
}

export function pinnedText({ pinnedBytes, pins }: PathUsage): string {
  return pinnedBytes === 0 && pins.some(({ lifted }) => lifted)
    ? 'suspended'
    : formatSize(pinnedBytes);
}

/** Kept bytes, jobs and schedules, each with its limit. */
export function limitsOf(owner: OwnerUsage): string[] {
  const { keptBytes = 0, maxKept } = owner;
  const counted = (count: number, most: number | undefined): string =>
    most === undefined ? formatCount(count) : `${formatCount(count)} of ${formatCount(most)}`;
  return [
    maxKept === undefined ? 'no limit' : `${formatSize(keptBytes)} of ${formatSize(maxKept)}`,
    counted(owner.jobs, owner.maxJobs),
    counted(owner.schedules, owner.maxSchedules),
  ];
}
