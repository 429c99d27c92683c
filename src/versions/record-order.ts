/**
 * Decides which of two records of a file is valid when its homes disagree.
 *
 * The record from the pass with the higher number wins, so no clock is involved. Records without a number
 * count as the oldest, and are ordered by their jobs. The modification time decides last, because an object
 * may be replaced by an older one, or twice within a second.
 *
 * The order is total, so all homes choose the same record, whichever peer sends its record first.
 */
import { isSameCopies, withCopiesOf } from '../base/model/copies.ts';
import type { JobId } from '../base/ids.ts';
import { isOtherTime } from '../base/model/file-time.ts';
import { withAttributes } from '../base/model/object-attributes.ts';
import { WHOLE_PART, withPart } from '../base/model/part.ts';
import {
  isCorrupt,
  isSameContent,
  nameOf,
  rewrittenAt,
  withLinkTarget,
  type FileRecord,
  type FileCatalog,
} from '../cache/file-catalog.ts';
import { isSharedSpace } from '../cache/snapshots/shared-spaces.ts';

/**
 * Gives the number of a job's newest pass, or a value between -1 and 0 if its passes have no numbers.
 * Undefined: the cluster has forgotten the job.
 */
export type JobOrder = (job: JobId) => number | undefined;

/** The age of a record whose job is forgotten. It is lower than that of every known job. */
const FORGOTTEN = -1;
/** The age of a record that a read-through has made. */
const NO_JOB = -2;

/** The record that a home keeps when it knows `known` and is offered `offered`. */
export function mergeRecords(
  known: FileRecord,
  offered: FileRecord,
  orderOf: JobOrder,
): FileRecord {
  if (known.version === offered.version && isCorrupt(known) !== isCorrupt(offered)) {
    const [marked, other] = isCorrupt(known) ? [known, offered] : [offered, known];
    // A load that has marked a version as corrupt takes the mark back if its second fetch is intact.
    const lead = compareLoads(other, marked, orderOf);
    return lead > 0 || (lead === 0 && other.comparison !== undefined) ? other : marked;
  }
  if (isSameContent(known, offered)) {
    const isWider = offered.replicaCount > known.replicaCount;
    const [wider, other] = isWider ? [offered, known] : [known, offered];
    // If the homes disagree on whether the file is a symbolic link, the link wins, because it grants fewer
    // rights.
    const linkTarget = [known, offered]
      .flatMap((each) => each.linkTarget ?? [])
      .sort()
      .at(-1);
    const part = Math.max(known.part ?? WHOLE_PART, offered.part ?? WHOLE_PART);
    const both = withPart(withCopiesOf(wider, other), part);
    // If the store has had this version twice, keep the modification time that the later pass has seen.
    const { mtimeMs, loadNumber = 0 } = other;
    const lead = loadNumber - (wider.loadNumber ?? 0) || mtimeMs - wider.mtimeMs;
    const isRetimed = lead > 0 && mtimeMs !== wider.mtimeMs;
    const timed = isRetimed ? rewrittenAt(both, mtimeMs) : both;
    const described = withAttributesOf(withAttributesOf(timed, other), wider);
    return withNumbersOf(withLinkTarget(described, linkTarget), other);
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

/** `known`, with the other record's attributes if it has none and both are of one upload. The same object if unchanged. */
function withAttributesOf(known: FileRecord, { attributes, mtimeMs }: FileRecord): FileRecord {
  return known.attributes || !attributes || isOtherTime(mtimeMs, known.mtimeMs)
    ? known
    : withAttributes(known, attributes);
}

/** `known`, with the higher numbers of the other record. The same object if unchanged. */
function withNumbersOf(known: FileRecord, other: FileRecord): FileRecord {
  let record = known;
  for (const name of ['afterFree', 'afterChange', 'loadNumber'] as const)
    if ((other[name] ?? 0) > (known[name] ?? 0)) record = { ...record, [name]: other[name] };
  return withFirstNumber(record, Math.min(firstNumberOf(known), firstNumberOf(other)));
}

/** The number of the pass that has brought the version; 0 if it had none. */
export function firstNumberOf({ firstNumber, loadNumber = 0 }: FileRecord): number {
  return firstNumber ?? loadNumber;
}

/** The record with this first number. Returns the same object if nothing changes. */
export function withFirstNumber(record: FileRecord, firstNumber: number): FileRecord {
  return firstNumberOf(record) === firstNumber ? record : { ...record, firstNumber };
}

function compareLoads(a: FileRecord, b: FileRecord, orderOf: JobOrder): number {
  if ((a.loadNumber ?? b.loadNumber) === undefined) return ageOf(a, orderOf) - ageOf(b, orderOf);
  return (a.loadNumber ?? 0) - (b.loadNumber ?? 0);
}

/** Negative when `a` is older. 0 only for records with the same content. */
function compareAge(a: FileRecord, b: FileRecord, orderOf: JobOrder): number {
  return (
    compareLoads(a, b, orderOf) ||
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
  /** This peer's records that are newer than the offered ones, so the offering peer is outdated. */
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
  const news = new Map<string, FileRecord>();
  const kept: FileRecord[] = [];
  const stored = await catalog.getAll(records.map(nameOf));
  for (const [at, offered] of records.entries()) {
    if (isFreed(offered)) continue;
    const found = news.get(nameOf(offered)) ?? stored[at];
    const known = found && isFreed(found) ? undefined : found;
    // The record of a file in a shared snapshot never changes.
    if (known && isSharedSpace(known.space)) continue;
    const merged = known ? mergeRecords(known, offered, orderOf) : offered;
    if (merged !== known) news.set(nameOf(merged), merged);
    const isStale =
      !isSameContent(merged, offered) ||
      !isSameCopies(merged, offered) ||
      isCorrupt(merged) !== isCorrupt(offered) ||
      merged.mtimeMs !== offered.mtimeMs ||
      merged.part !== offered.part ||
      merged.loadNumber !== offered.loadNumber ||
      (merged.afterFree ?? 0) !== (offered.afterFree ?? 0);
    if (isStale) kept.push(merged);
  }
  const taken = [...news.values()];
  if (taken.length > 0) await catalog.putAll(taken);
  // A free may have run meanwhile, and searched the catalogue before these records were stored.
  const late = taken.filter(isFreed).map(nameOf);
  if (late.length > 0) await catalog.deleteAll(late);
  return { taken, kept };
}
