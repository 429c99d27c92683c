/**
 * Decides which of two records of a file is in force when homes disagree.
 *
 * The record of the later load wins. The order of loads is the order of their jobs in the
 * replicated state, so it does not depend on any clock. The modification time is only used if the
 * jobs do not decide, because an object may be replaced by an older one, or twice within a second.
 * The order is total: all homes choose the same record, whichever peer offers first.
 */
import { isSameCopies, withCopiesOf } from '../base/model/copies.ts';
import type { JobId } from '../base/ids.ts';
import { withAttributes } from '../base/model/object-attributes.ts';
import { WHOLE_PART, withPart } from '../base/model/part.ts';
import {
  isCorrupt,
  isSameContent,
  nameOf,
  withLinkTarget,
  type FileRecord,
  type FileCatalog,
} from '../cache/file-catalog.ts';

/** Position of a job among all jobs that the cluster remembers. Undefined for a forgotten job. */
export type JobOrder = (job: JobId) => number | undefined;

/** Lower than the position of every remembered job. */
const FORGOTTEN = -1;
/** For files that were read through without a job. */
const NO_JOB = -2;

/** The record that a home keeps when it knows `known` and is offered `offered`. */
export function mergeRecords(
  known: FileRecord,
  offered: FileRecord,
  orderOf: JobOrder,
): FileRecord {
  if (known.version === offered.version && isCorrupt(known) !== isCorrupt(offered)) {
    const [marked, other] = isCorrupt(known) ? [known, offered] : [offered, known];
    // The load that has marked a file takes that back if its second fetch is sound.
    const lead = ageOf(other, orderOf) - ageOf(marked, orderOf);
    return lead > 0 || (lead === 0 && other.comparison !== undefined) ? other : marked;
  }
  if (isSameContent(known, offered)) {
    const isWider = offered.replicaCount > known.replicaCount;
    const [wider, other] = isWider ? [offered, known] : [known, offered];
    // If the homes disagree on a link, a target wins over none: it grants fewer rights.
    const linkTarget = [known, offered]
      .flatMap((each) => each.linkTarget ?? [])
      .sort()
      .at(-1);
    const part = Math.max(known.part ?? WHOLE_PART, offered.part ?? WHOLE_PART);
    const both = withPart(withCopiesOf(wider, other), part);
    const reported = withLinkTarget(withAttributesOf(both, other), linkTarget);
    const afterFree = Math.max(known.afterFree ?? 0, offered.afterFree ?? 0);
    return (reported.afterFree ?? 0) < afterFree ? { ...reported, afterFree } : reported;
  }
  return compareAge(known, offered, orderOf) < 0 ? offered : known;
}

/** The record that is in force among those of several homes. */
export function newestRecord(
  records: Iterable<FileRecord>,
  orderOf: JobOrder,
): FileRecord | undefined {
  let newest: FileRecord | undefined;
  for (const record of records) newest = newest ? mergeRecords(newest, record, orderOf) : record;
  return newest;
}

/** `known`, with the other record's attributes if it has none. The same object if unchanged. */
function withAttributesOf(known: FileRecord, { attributes }: FileRecord): FileRecord {
  return known.attributes || !attributes ? known : withAttributes(known, attributes);
}

/** Negative when `a` is older. 0 only for records with the same content. */
function compareAge(a: FileRecord, b: FileRecord, orderOf: JobOrder): number {
  return (
    ageOf(a, orderOf) - ageOf(b, orderOf) ||
    a.mtimeMs - b.mtimeMs ||
    compareTexts(a.version, b.version) ||
    a.sizeBytes - b.sizeBytes ||
    a.segmentSizeBytes - b.segmentSizeBytes ||
    Number(a.segmented) - Number(b.segmented)
  );
}

function ageOf({ loadedBy }: FileRecord, orderOf: JobOrder): number {
  if (loadedBy === undefined) return NO_JOB;
  return orderOf(loadedBy) ?? FORGOTTEN;
}

function compareTexts(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

export interface OfferOutcome {
  /** Stored records that changed because of the offer. */
  readonly taken: readonly FileRecord[];
  /** Records that are newer than the offered ones: the offering peer is outdated. */
  readonly kept: readonly FileRecord[];
}

/**
 * Stores the offered records that are newer than those in the catalogue, durably.
 * @param isFreed whether a free covers the record. Such a record is neither stored nor compared
 * with others.
 */
export async function storeOffered(
  catalog: FileCatalog,
  records: readonly FileRecord[],
  orderOf: JobOrder,
  isFreed: (record: FileRecord) => boolean = () => false,
): Promise<OfferOutcome> {
  const taken: FileRecord[] = [];
  const kept: FileRecord[] = [];
  const stored = await catalog.getAll(records.map(nameOf));
  for (const [at, offered] of records.entries()) {
    if (isFreed(offered)) continue;
    const found = stored[at];
    const known = found && isFreed(found) ? undefined : found;
    const merged = known ? mergeRecords(known, offered, orderOf) : offered;
    if (merged !== known) taken.push(merged);
    const isStale =
      !isSameContent(merged, offered) ||
      !isSameCopies(merged, offered) ||
      isCorrupt(merged) !== isCorrupt(offered) ||
      merged.part !== offered.part ||
      merged.afterFree !== offered.afterFree;
    if (isStale) kept.push(merged);
  }
  if (taken.length > 0) await catalog.putAll(taken);
  // A free may have come in the meantime and searched for records before these were stored.
  const late = taken.filter(isFreed).map(nameOf);
  if (late.length > 0) await catalog.deleteAll(late);
  return { taken, kept };
}
