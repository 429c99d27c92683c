/** What to do when snapshots and pins fill the caches. Pure. */
import { shell } from '../base/text/shell.ts';
import {
  TIGHT_SHARE,
  UNREAD_DAYS,
  type UnreadSnapshots,
} from '../base/model/reports/cache-room.ts';
import type { LargestSnapshots, SpareSnapshot } from '../base/model/reports/cache-room.ts';
import { formatSize } from '../base/units.ts';
import type { Usage } from '../contract/schemas/usage.ts';
import type { CheckResult } from '../contract/values.ts';
import { MORE_ROOM, note } from './check.ts';
import { isAtOrBelow } from '../stores/path.ts';

type Room = Pick<Usage, 'room' | 'unread'>;

export const UNREAD_TITLE = `the largest snapshots that nobody has read yet, or for ${String(UNREAD_DAYS)} days`;

/** For a table of unread snapshots. */
export function removalAdviceOf(unread: UnreadSnapshots): string {
  return unread.isOfOthers ? 'ask their owner or an admin' : removalOf(unread);
}

function removalOf({ path }: UnreadSnapshots): string {
  return shell`ringload snapshot remove ${path} --all`;
}

/** Undefined unless snapshots take room. */
function snapshotRemedyOf({ room, unread = [] }: Room): string | undefined {
  const [first] = unread;
  if (first) {
    const taken = `the snapshots of ${first.path} take ${formatSize(first.bytes)} with all copies`;
    if (first.isOfOthers)
      return `${taken}, and nobody has read them lately; ask their owner or an admin to remove them`;
    return first.lastReadAtMs
      ? `${taken}, and nobody has read them for ${String(UNREAD_DAYS)} days; to remove them, run: ${removalOf(first)}`
      : `${taken}, and may be waiting for their first job; ask whoever has loaded them before you run: ${removalOf(first)}`;
  }
  return room && room.snapshotBytes > 0
    ? `find a path that nobody needs with 'ringload cache usage', and remove it with 'ringload snapshot remove PATH --all' (and 'ringload cache unpin PATH', if it is pinned)`
    : undefined;
}

/** A load that has lacked room. */
export interface LackingLoad {
  readonly path: string;
  /** What it has listed, and not stored. 0 if it was refused before its counters began. */
  readonly bytes: number;
  /** What it has listed and not found cached, in all its copies. A load that ends early needs more. */
  readonly neededBytes?: number;
}

/**
 * A removal that frees less than this share of what a load lacks is not worth its loss. If the lack is not known,
 * the largest directory is the measure.
 */
const HELPFUL_SHARE = 0.1;
const UNKNOWN_LACK = 'this may free too little, so first see what the load lacks with --plan: ';

/**
 * Never advises a removal that is known to be too small, or that of all snapshots of the load's own directory.
 * Undefined unless snapshots take room.
 */
export function loadRemedyOf(
  usage: Room,
  {
    largest,
    spare,
  }: { readonly largest: LargestSnapshots | undefined; readonly spare: SpareSnapshot | undefined },
  load: LackingLoad,
): string | undefined {
  const isOwn = ({ path }: { readonly path: string }): boolean => isAtOrBelow(path, load.path);
  const lackBytes = (load.neededBytes ?? 0) - (usage.room?.freeBytes ?? Infinity);
  const leastBytes = HELPFUL_SHARE * (load.bytes > 0 ? load.bytes : (largest?.bytes ?? 0));
  const helps = ({ bytes }: { readonly bytes: number }): boolean =>
    bytes > leastBytes && bytes >= lackBytes;
  const doubt = load.bytes > 0 ? '' : UNKNOWN_LACK;
  const unread = (usage.unread ?? []).filter((it) => !isOwn(it) && helps(it));
  if (unread.length > 0) return doubt + (snapshotRemedyOf({ ...usage, unread }) ?? '');
  if (!largest) return snapshotRemedyOf({ ...usage, unread });
  if (spare && helps(spare))
    return `${doubt}an earlier snapshot of ${spare.path} alone keeps ${formatSize(spare.bytes)}; to remove it, run: ${shell`ringload snapshot remove ${spare.path} ${spare.id}`}`;
  const text = `the snapshots of ${largest.path} take the most room (${formatSize(largest.bytes)})`;
  const remedy = isOwn(largest) ? MORE_ROOM : snapshotRemedyOf({ ...usage, unread: [] });
  const lack =
    lackBytes > largest.bytes
      ? `the load lacks at least ${formatSize(lackBytes)}, which no single removal frees; `
      : '';
  return `${lack}${text}: ${remedy ?? MORE_ROOM}`;
}

export function checkRoom(usage: Room, hasLacked: boolean): CheckResult[] {
  const { room } = usage;
  const remedy = snapshotRemedyOf(usage);
  if (!room || (room.fullestPercent < 100 * TIGHT_SHARE && !(hasLacked && remedy))) return [];
  const sizes = `${formatSize(room.protectedBytes)} of ${formatSize(room.capacityBytes)}`;
  const text = `snapshots and pins protect ${sizes} from eviction, and fill ${String(room.fullestPercent)}% of the fullest peer`;
  return [note('room', hasLacked ? `a load has lacked room: ${text}` : text, remedy ?? MORE_ROOM)];
}
