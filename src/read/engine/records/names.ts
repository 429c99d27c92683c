/**
 * Pages of the records of the whole cluster, merged from the catalogues of the members. Each member is asked
 * for its share of a page, and for more only if the page needs that.
 */
import type { PeerId } from '../../../base/ids.ts';
import { nameOf, type FileCatalog, type FileRecord } from '../../../cache/file-catalog.ts';
import { comparePaths } from '../../../stores/path.ts';
import type { FilePage } from '../door.ts';
import type { ReadNetwork } from '../sources/read-network.ts';
import { type ReadPlacement, withoutSlow } from '../../../base/model/placement.ts';
import { groupShownBy, LevelFilter, scanLevel, type LevelScan } from './level-scan.ts';
import type { Standing } from '../../../cluster/state/records/changes.ts';
import { isSameCopies } from '../../../base/model/copies.ts';
import type { GuestNames } from './record-search.ts';
import { isInForce } from '../../../versions/decide.ts';
import { LATE } from '../../../base/calls/source-choice.ts';

/** Most files of one page. A peer sends no more than these, so a larger page would have gaps. */
const LIST_MAX_COUNT = 1000;
/** With these, one request is nearly always enough for files with two copies. */
const SHARE = { factor: 2.5, marginCount: 12 };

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
export interface SkippedMembers {
  has(peer: PeerId): boolean;
  /** The member has not responded. The page fails, when all members have responded or failed. */
  add(peer: PeerId, thrown: unknown): void;
}

/** By path: that members have different versions or times, or else a record that is not in force. */
export type Disputed = Map<string, 'differs' | FileRecord>;

/** What one peer has sent for a page. */
interface Share {
  readonly peer: PeerId;
  readonly records: FileRecord[];
  /** Present if the peer may have records behind this one. */
  last?: FileRecord | undefined;
}

/**
 * Cached files of the cluster at or below `root`, in order of UTF-8 bytes, 1,000 at most.
 * @param disputed is added to
 */
export async function listFiles(
  parts: ListParts,
  asked: LevelScan,
  leftOut?: SkippedMembers,
  disputed?: Disputed,
): Promise<FilePage> {
  const { network, catalog, guestNames } = parts;
  const placement = parts.placement();
  const { members, self } = placement;
  const limit = Math.min(LIST_MAX_COUNT, asked.limit);
  const asks = (peer: PeerId): boolean =>
    peer === self || (placement.isReachable(peer) && leftOut?.has(peer) !== true);
  const whole = guestNames && !asked.asksRing ? await guestNames.wholeAt(asked.root) : undefined;
  const unanswered = members.filter((peer) => whole?.unanswered.includes(peer) ?? !asks(peer));
  const scanAt = (peer: PeerId, request: LevelScan): Promise<readonly FileRecord[]> =>
    network.listAt(peer, request).catch((thrown: unknown) => {
      leftOut?.add(peer, thrown);
      throw thrown;
    });
  const hasFailures = unanswered.some(placement.isReachable);
  const isNeeded = (peer: PeerId): boolean =>
    asks(peer) && (hasFailures || !placement.isDispensable?.(peer, asked.root, members));
  const peers = [...(guestNames ? [self] : []), ...(whole ? [] : members.filter(isNeeded))];
  const shares = peers.map((peer): Share => ({ peer, records: [] }));
  let count = Math.ceil((SHARE.factor * limit) / peers.length) + SHARE.marginCount;
  let all: FileRecord[] = [];
  for (let due = shares; due.length > 0; count *= 4) {
    const scans = due.map(async (share) => {
      const { peer, records, last } = share;
      const after = last ? nameOf(last) : asked.after;
      const request = { ...asked, after, limit: Math.min(count, limit - records.length) };
      const page = await (peer === self ? scanLevel(catalog, request) : scanAt(peer, request));
      records.push(...page);
      share.last = page[request.limit - 1];
    });
    if (leftOut) await Promise.allSettled(scans);
    await Promise.all(scans);
    if (asked.needsEachGroup && shares.some((share) => hidesGroup(parts, share, asked)))
      return listFiles(parts, { ...asked, level: undefined }, leftOut, disputed);
    all = mergedRecords(parts, shares, disputed);
    if (asked.level) all = all.filter(new LevelFilter(asked.level).keeps);
    const needed = all[limit - 1];
    due = shares.filter(
      ({ records, last }) =>
        last && records.length < limit && (!needed || comparePaths(last.path, needed.path) < 0),
    );
  }
  // A full page may have freed records. What its peer has behind it is not known yet.
  const [end] = shares.flatMap(({ last }) => last?.path ?? []).sort(comparePaths);
  const merged = all.filter(({ path }) => end === undefined || comparePaths(path, end) <= 0);
  const files = merged.slice(0, limit);
  const next = merged.length > limit ? files.at(-1)?.path : end;
  return {
    files,
    ...(next !== undefined && { next }),
    ...(unanswered.length > 0 && { unanswered }),
  };
}

/** Whether a catalogue has a file at or below `root`. One that a write is about to change still counts. */
export async function hasRecords(parts: ListParts, root: string): Promise<boolean> {
  const standingOf = (record: FileRecord): Standing =>
    parts.changes?.standingOf(record) === 'freed' ? 'freed' : 'holds';
  const { files, next } = await listFiles(
    { ...parts, changes: { standingOf } },
    { root, limit: LIST_MAX_COUNT },
  );
  return files.length > 0 || next !== undefined;
}

/** Whether the first record below a directory is such a one, at this peer or at a member that is not late. */
export async function hasFileBelow(
  parts: ListParts,
  directory: string,
  counts: (record: FileRecord) => boolean,
): Promise<boolean> {
  const { catalog, network } = parts;
  const request = { root: `${directory}/`, limit: 1 };
  const hasOne = (records: readonly FileRecord[] | typeof LATE): boolean =>
    records !== LATE &&
    records.some((record) => record.path.startsWith(request.root) && counts(record));
  if (hasOne(await catalog.scan(request))) return true;
  const { members, self, isReachable } = withoutSlow(parts.placement());
  const asked = members
    .filter((peer) => peer !== self && isReachable(peer))
    .map((peer) => {
      const response = network.listAt(peer, request).catch(() => []);
      return network.hung.unlessLate(peer, response);
    });
  return (await Promise.all(asked)).some(hasOne);
}

function hidesGroup({ changes }: ListParts, { records }: Share, { level }: LevelScan): boolean {
  return !!level && records.some((it) => !isInForce(it, changes) && groupShownBy(it, level));
}

/** The record in force of each file, in order. */
function mergedRecords(
  { changes, newestOf, guestNames }: ListParts,
  shares: readonly Share[],
  disputed?: Disputed,
): FileRecord[] {
  const byPath = new Map<string, FileRecord>();
  for (const record of shares.flatMap(({ records }) => records)) {
    if (!isInForce(record, changes)) {
      if (!disputed?.has(record.path)) disputed?.set(record.path, record);
      continue;
    }
    const known = byPath.get(record.path);
    if (known && guestNames?.isChecked(known)) continue;
    const differs =
      known !== undefined && (known.version !== record.version || known.mtimeMs !== record.mtimeMs);
    if (differs) disputed?.set(record.path, 'differs');
    const isAlike = !differs && known?.loadNumber === record.loadNumber;
    const hasRival = known && !known.isGuestCopy && !(isAlike && isSameCopies(known, record));
    const newest = hasRival ? newestOf?.([known, record]) : record;
    byPath.set(record.path, newest ?? record);
  }
  return [...byPath.values()].sort((a, b) => comparePaths(a.path, b.path));
}
