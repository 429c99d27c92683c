/**
 * The summary of one shelf that a peer keeps in memory if it has a copy of a whole path. It takes 16 bytes
 * for each segment. Pure.
 */
import { hashOfText } from '../../base/collections/change-marks.ts';
import { isInPart } from '../../base/model/part.ts';
import { halfOf, listedDigestText } from '../../cache/digest.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import { hashSegmentKey } from '../../cache/index/key-hash.ts';
import { segmentKeysOf, segmentLengthOf } from '../../cache/segment-cache.ts';
import { type NameSum, nameSumOf } from '../loads/whole-names.ts';
import { firstNumberOf } from '../record-order.ts';

/** A digest of 64 bits, as two 32-bit words. */
export type CopyDigest = [number, number];

export type RecordOrigin = Pick<FileRecord, 'on' | 'loadedBy' | 'firstNumber' | 'loadNumber'>;

export class CopyShelf {
  readonly recordCount: number;
  /** The sum of the records that a load has made and that are valid. */
  readonly names: NameSum;
  /** The first digest is compared with the ring's plain records, and the second with the records of a snapshot. */
  readonly plainDigest: CopyDigest = [0, 0];
  readonly frozenDigest: CopyDigest = [0, 0];
  /** The key hashes of all segments that belong in the caches. */
  readonly keys: Uint32Array;
  /** The bytes of these segments: their total, and those of the smallest and the largest file. */
  readonly bytes = { all: 0, min: Infinity, max: 0 };
  /** One record as an example for each combination of job, pass and selectors on the shelf. */
  readonly origins: readonly RecordOrigin[];
  readonly firstPath: string;
  readonly lastPath: string;

  constructor(records: readonly FileRecord[], isSound: (record: FileRecord) => boolean) {
    const { bytes } = this;
    const words: number[] = [];
    const origins = new Map<string, RecordOrigin>();
    for (const record of records) {
      const digest = copyDigestOf(record, true);
      addDigest(this.frozenDigest, digest);
      addDigest(this.plainDigest, asPlain(digest, record));
      origins.set([record.loadedBy, firstNumberOf(record), record.on].join(), record);
      let fileBytes = 0;
      for (const key of segmentKeysOf(record)) {
        if (!isInPart(record, key.index)) continue;
        words.push(...hashSegmentKey(key));
        fileBytes += segmentLengthOf(record, key.index);
      }
      bytes.all += fileBytes;
      [bytes.min, bytes.max] = [Math.min(bytes.min, fileBytes), Math.max(bytes.max, fileBytes)];
    }
    this.recordCount = records.length;
    this.names = nameSumOf(records.filter(isSound));
    this.keys = Uint32Array.from(words);
    this.origins = [...origins.values()];
    this.firstPath = records[0]?.path ?? '';
    this.lastPath = records.at(-1)?.path ?? '';
  }

  get isSound(): boolean {
    return this.names.fileCount === this.recordCount;
  }
}

/** @param isFrozen true: the digest covers only the fields that a snapshot keeps of a record */
export function copyDigestOf(record: FileRecord, isFrozen: boolean): CopyDigest {
  const text = listedDigestText(record);
  const digest: CopyDigest = [halfOf(text, 0), halfOf(text, text.length / 2)];
  return isFrozen ? digest : asPlain(digest, record);
}

export function addDigest(sum: CopyDigest, [high, low]: Readonly<CopyDigest>, weight = 1): void {
  sum[0] = (sum[0] + Math.imul(weight, high)) | 0;
  sum[1] = (sum[1] + Math.imul(weight, low)) | 0;
}

/**
 * Adds the fields that only plain records have. `comparison` changes if a load has found the cached bytes
 * damaged.
 */
function asPlain(
  [high, low]: CopyDigest,
  { replicaCount, on = [], comparison }: FileRecord,
): CopyDigest {
  return [
    high,
    (low + Math.imul(high | 1, hashOfText([comparison, replicaCount, ...on].join(' ')))) | 0,
  ];
}
