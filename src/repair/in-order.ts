/** Finds the files that a walk of repair may pass over although copies may be lost. */
import { groupBy } from '../base/collections/group-by.ts';
import type { PeerId } from '../base/ids.ts';
import { homesOf } from '../base/model/copies.ts';
import type { RepairPlacement } from '../base/model/repair-placement.ts';
import type { FileRecord, Span } from '../cache/file-catalog.ts';
import { segmentKeyOf } from '../cache/segment-cache.ts';
import { isInSpan, SpanList } from '../cache/sums/spans.ts';
import type { RingRanges } from '../versions/sums/ring-sums.ts';
import { segmentCountOf } from './copy-plan.ts';
import type { RepairNetwork } from './repair-network.ts';

export interface CheckingNetwork extends RepairNetwork {
  /** Has the repair of that peer check these files. */
  check(peer: PeerId, paths: readonly string[]): Promise<void>;
}

export type RecordTest = (record: FileRecord) => boolean;

/** With fewer records for each member, it costs less to send them than to ask all members. */
const RECORDS_PER_REQUEST = 2;

/** Whether the homes of a file are all its owners, so that each of them can tell what it lacks. */
export function liesAtHomes(record: FileRecord): boolean {
  return segmentCountOf(record) <= 1;
}

/** Whether the sums of all members show that each owner has all of a file. */
export async function equalAmong(
  ranges: RingRanges,
  { members, isReachable }: RepairPlacement,
  recordCount: number,
): Promise<RecordTest | undefined> {
  if (recordCount < RECORDS_PER_REQUEST * members.length || !members.every(isReachable))
    return undefined;
  const equal = new SpanList<Span>();
  for await (const range of ranges({ root: '', peers: members, needsSegments: true }))
    if (range.sum) equal.put(range);
  return (record) => {
    const span = !record.space && liesAtHomes(record) && equal.from(record.path);
    return !!span && isInSpan(span, record.path);
  };
}

/**
 * Has the first homes check those of these files whose segment this home lacks. A member that has left may have
 * stood in for it. @throws if one of them fails
 */
export async function reportLacking(
  { self, network }: { readonly self: PeerId; readonly network: CheckingNetwork },
  placement: RepairPlacement,
  records: readonly FileRecord[],
): Promise<void> {
  const filled = records.filter(({ sizeBytes }) => sizeBytes > 0);
  const held = await network.holds(
    self,
    filled.map((record) => segmentKeyOf(record, 0)),
  );
  const byFirst = groupBy(
    filled.filter((_, at) => !held[at]),
    (record) => {
      const homes = homesOf(placement, record.path, record);
      return homes.includes(self) ? homes.filter(placement.isReachable).slice(0, 1) : [];
    },
  );
  for (const [home, lacking] of byFirst)
    await network.check(
      home,
      lacking.map(({ path }) => path),
    );
}
