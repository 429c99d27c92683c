/** What each owner is asked about one range, and which files all their replies prove unchanged. Pure. */
import { groupBy } from '../../../../base/collections/group-by.ts';
import type { PeerId } from '../../../../base/ids.ts';
import { DigestSum } from '../../../../cache/digest.ts';
import { hashSegmentKey } from '../../../../cache/index/key-hash.ts';
import { segmentLengthOf } from '../../../../cache/segment-cache.ts';
import {
  type ItemizedRange,
  type RangeReply,
  type SummedRange,
  UNCOMPARABLE,
} from '../../comparison.ts';
import { InventorySum, sumOf } from '../progress/counters.ts';
import type { ListedFile, ListedRange } from './listed-ranges.ts';
import type { JobSpec } from '../../spec/spec.ts';
import { type FileRecord, withLinkTarget } from '../../../../cache/file-catalog.ts';
import { copiesOf } from '../../../../base/model/copies.ts';

/** Files that all their owners have. No other file of the load lies between them. */
export interface EqualFiles {
  readonly files: readonly ListedFile[];
  readonly held: Map<PeerId, InventorySum>;
  /** One copy. */
  readonly whole: InventorySum;
}

export interface Question {
  readonly range: ListedRange;
  readonly asked: ReadonlyMap<PeerId, SummedRange | ItemizedRange>;
  readonly judge: (replies: ReadonlyMap<PeerId, RangeReply>) => EqualFiles[];
}

export function questionOf(range: ListedRange, spec: JobSpec): Question {
  return range.isSummed ? bySums(range) : byItems(range, spec);
}

function bySums(range: ListedRange): Question {
  const { root, from, to, files } = range;
  const asked = new Map<PeerId, SummedRange>();
  const records = new Map<PeerId, InventorySum>();
  const firstRecords = new InventorySum();
  for (const [peer, own] of groupBy(files, ({ homes }) => homes)) {
    const [digest, sum] = [new DigestSum(), sumOf(records, peer)];
    const bits = Buffer.alloc(Math.ceil(own.length / 8));
    let at = 0;
    for (const { homes, listedDigest, recordDigest, segments } of own) {
      const isFirst = homes[0] === peer;
      digest.add(listedDigest);
      sum.addRecord(recordDigest);
      if (isFirst) firstRecords.addRecord(recordDigest);
      if (isFirst && segments.length > 0) bits[at >> 3] = (bits[at >> 3] ?? 0) | (1 << (at & 7));
      at += segments.length;
    }
    const firsts = bits.toString('base64');
    asked.set(peer, { root, from, to, recordCount: own.length, digest: String(digest), firsts });
  }
  const judge: Question['judge'] = (replies) => {
    const equal: EqualFiles = { files, held: new Map(), whole: new InventorySum() };
    for (const [peer, sum] of records) {
      const reply = replies.get(peer);
      if (typeof reply !== 'object' || !('all' in reply)) return [];
      equal.held.set(peer, new InventorySum(reply.all));
      sumOf(equal.held, peer).addAll(sum);
      equal.whole.addAll(new InventorySum(reply.firsts));
    }
    equal.whole.addAll(firstRecords);
    return [equal];
  };
  return { range, asked, judge };
}

type Asked = ItemizedRange & { digests: string[]; keys: number[]; notes?: string[] };

function byItems(range: ListedRange, { segmentSizeBytes, snapshot }: JobSpec): Question {
  const { root, from, to, files } = range;
  const asked = new Map<PeerId, Asked>();
  const askedAt = (peer: PeerId): Asked => {
    return asked.getOrInsertComputed(peer, () => ({ root, from, to, digests: [], keys: [] }));
  };
  for (const { object, homes, listedDigest, recordDigest, segments } of files) {
    const { path, version } = object;
    for (const home of homes) askedAt(home).digests.push(listedDigest);
    for (const { index, owners } of segments) {
      const hash = hashSegmentKey({ path, version, segmentSizeBytes, index });
      for (const owner of owners) askedAt(owner).keys.push(...hash);
    }
    for (const owner of snapshot ? new Set(segments.flatMap(({ owners }) => owners)) : [])
      if (!homes.includes(owner)) (askedAt(owner).notes ??= []).push(recordDigest);
  }
  const judge: Question['judge'] = (replies) => {
    const items = new Map<PeerId, Items>();
    for (const [peer, reply] of replies)
      if (typeof reply === 'object' && 'records' in reply)
        items.set(peer, { records: reply.records.values(), segments: reply.segments.values() });
    return files.flatMap((file) => takeFile(file, items, segmentSizeBytes) ?? []);
  };
  return { range, asked, judge };
}

/** What is left of a reply. */
type Items = Record<'records' | 'segments', Iterator<string | null, undefined>>;

/** Undefined if anything is lacking, if copies differ, or if no record says that these bytes were compared. */
function takeFile(
  file: ListedFile,
  items: ReadonlyMap<PeerId, Items>,
  segmentSizeBytes: number,
): EqualFiles | undefined {
  const { object, homes, recordDigest, segments } = file;
  const equal: EqualFiles = { files: [file], held: new Map(), whole: new InventorySum() };
  const sumsAt = (peers: readonly PeerId[]): InventorySum[] => [
    equal.whole,
    ...peers.map((peer) => sumOf(equal.held, peer)),
  ];
  const comparisons = homes.map((home) => items.get(home)?.records.next().value ?? null);
  let isEqual = !comparisons.includes(null);
  for (const sum of sumsAt(homes)) sum.addRecord(recordDigest);
  for (const { index, owners } of segments) {
    const [digest, ...others] = owners.map((owner) => items.get(owner)?.segments.next().value);
    const length = segmentLengthOf({ sizeBytes: object.sizeBytes, segmentSizeBytes }, index);
    isEqual &&= !!digest && others.every((other) => other === digest);
    if (digest) for (const sum of sumsAt(owners)) sum.add(length, digest);
  }
  if (isHashed(file)) isEqual &&= comparisons.includes(equal.whole.toJSON().digest);
  else if (object.mayHaveChecksum && segments.length > 1 && file.partBytes === undefined)
    isEqual &&= [equal.whole.toJSON().digest, UNCOMPARABLE].some((it) => comparisons.includes(it));
  return isEqual ? equal : undefined;
}

/** Whether a load compares the file with a hash of its listing. */
export function isHashed({ object, segments, partBytes }: ListedFile): boolean {
  return object.hash !== undefined && segments.length > 0 && partBytes === undefined;
}

/** What an owner notes of a file. */
export function noteOf({ object }: ListedFile, spec: JobSpec): FileRecord {
  const { path, version, sizeBytes, mtimeMs, linkTarget } = object;
  const { segmentSizeBytes, segmented } = spec;
  const file = { path, version, sizeBytes, mtimeMs, segmentSizeBytes, segmented };
  return withLinkTarget({ ...file, ...copiesOf(spec) }, linkTarget);
}
