/** Pages of the records of the whole cluster, merged from the catalogues of the members. */
import type { PeerId } from '../../../base/ids.ts';
import type { FileCatalog, FileRecord } from '../../../cache/file-catalog.ts';
import { comparePaths } from '../../../stores/path.ts';
import type { FilePage } from '../door.ts';
import type { ReadNetwork } from '../sources/read-network.ts';
import type { ReadPlacement } from '../../../base/model/placement.ts';
import { LevelFilter, scanLevel, type LevelScan } from './level-scan.ts';
import type { Standing } from '../../../cluster/state/records/changes.ts';
import { isSameCopies } from '../../../base/model/copies.ts';
import type { GuestNames } from './record-search.ts';
import { isInForce } from '../../../versions/decide.ts';

/** Most files of one page. A peer sends no more than these, so a larger page would have gaps. */
const LIST_MAX_COUNT = 1000;

export interface ListParts {
  /** Present on a guest. */
  readonly guestNames?: GuestNames | undefined;
  readonly catalog: Pick<FileCatalog, 'scan'>;
  readonly network: ReadNetwork;
  readonly placement: () => ReadPlacement;
  readonly changes?: { standingOf(record: FileRecord): Standing };
  /** The record in force among those of several peers. Absent: any. */
  readonly newestOf?: (records: readonly FileRecord[]) => FileRecord | undefined;
}

/** Members that a listing leaves out, as it does unreachable ones. */
export interface LeftOut {
  has(peer: PeerId): boolean;
  /** The member has not responded. The page fails, when all members have responded or failed. */
  add(peer: PeerId, thrown: unknown): void;
}

/**
 * Cached files of the cluster at or below `root`, in order of UTF-8 bytes, 1,000 at most.
 * @param disputed gets the paths of which members have different versions or times
 */
export async function listFiles(
  { network, catalog, changes, newestOf, guestNames, placement: placementNow }: ListParts,
  asked: LevelScan,
  leftOut?: LeftOut,
  disputed?: Set<string>,
): Promise<FilePage> {
  const placement = placementNow();
  const { members, self } = placement;
  const limit = Math.min(LIST_MAX_COUNT, asked.limit);
  const request = { ...asked, limit };
  const asks = (peer: PeerId): boolean =>
    peer === self || (placement.isReachable(peer) && leftOut?.has(peer) !== true);
  const whole = guestNames && !asked.asksRing ? await guestNames.wholeAt(asked.root) : undefined;
  const unanswered = members.filter((peer) => whole?.unanswered.includes(peer) ?? !asks(peer));
  const scanAt = (peer: PeerId): Promise<readonly FileRecord[]> =>
    network.listAt(peer, request).catch((thrown: unknown) => {
      leftOut?.add(peer, thrown);
      throw thrown;
    });
  const hasFailures = unanswered.some(placement.isReachable);
  const isNeeded = (peer: PeerId): boolean =>
    asks(peer) && (hasFailures || !placement.isDispensable?.(peer, asked.root, members));
  const scans = [...(guestNames ? [self] : []), ...(whole ? [] : members.filter(isNeeded))].map(
    (peer) => (peer === self ? scanLevel(catalog, request) : scanAt(peer)),
  );
  if (leftOut) await Promise.allSettled(scans);
  const pages = await Promise.all(scans);
  const byPath = new Map<string, FileRecord>();
  for (const record of pages.flat()) {
    if (!isInForce(record, changes)) continue;
    const known = byPath.get(record.path);
    if (known && guestNames?.isChecked(known)) continue;
    const differs =
      known !== undefined && (known.version !== record.version || known.mtimeMs !== record.mtimeMs);
    if (differs) disputed?.add(record.path);
    const hasRival = known && !known.isGuestCopy && (differs || !isSameCopies(known, record));
    const newest = hasRival ? newestOf?.([known, record]) : record;
    byPath.set(record.path, newest ?? record);
  }
  // A full page may have freed records. What its peer has behind it is not known yet.
  const [end] = pages.flatMap((page) => page[limit - 1]?.path ?? []).sort(comparePaths);
  const sorted = [...byPath.values()]
    .filter(({ path }) => end === undefined || comparePaths(path, end) <= 0)
    .sort((a, b) => comparePaths(a.path, b.path));
  const merged = asked.level ? sorted.filter(new LevelFilter(asked.level).keeps) : sorted;
  const files = merged.slice(0, limit);
  const next = merged.length > limit ? files.at(-1)?.path : end;
  return {
    files,
    ...(next !== undefined && { next }),
    ...(unanswered.length > 0 && { unanswered }),
  };
}
