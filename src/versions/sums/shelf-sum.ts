/** What a peer remembers of one shelf of its catalogue, in about 32 bytes for each record. Pure. */
import type { JobId, PeerId } from '../../base/ids.ts';
import { copiesOf, isSameCopies, type Copies } from '../../base/model/copies.ts';
import { DigestSum, halfOf, listedDigestText } from '../../cache/digest.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import { hashSegmentKey, type KeyHash } from '../../cache/index/key-hash.ts';
import { segmentKeyOf, type HashedSegments } from '../../cache/segment-cache.ts';
import { firstNumberOf } from '../record-order.ts';

/** What counts of a record besides its digest. */
export interface RecordKind extends Copies {
  readonly loadedBy: JobId | undefined;
  /** It is served. */
  readonly isInForce: boolean;
  readonly hasNumber: boolean;
}

/** One member's part in the sum of all members. */
export interface Share {
  /** Records of which it is the first home that takes part. */
  fileCount: number;
  /**
   * Two words. A first home adds a record's digest once for each other home, and these subtract it. So the
   * balances of all members cancel out if each home has the same record.
   */
  readonly balance: [number, number];
  /** It has a record that is not in force, that no load has made, or of which it is no home. */
  isOdd: boolean;
}

export interface RecordJudge {
  readonly kindOf: (record: FileRecord) => RecordKind;
  /** Equal lists have to be one object. */
  readonly homesOf: (record: FileRecord) => readonly PeerId[];
}

const KEY_WORDS = 4;

export class ShelfSum {
  /** Of `listedDigestText`. */
  readonly digest = new DigestSum();
  readonly kinds: RecordKind[] = [];
  /** The key hashes of the first segments, in order. */
  readonly keys: Uint32Array;
  /** The highest ones among the records. */
  readonly firstNumber: number = 0;
  readonly afterFree: number = 0;
  /** Some file has more than one segment. */
  readonly hasLaterSegments: boolean;
  /** Two words for each record. */
  readonly #digests: Uint32Array;
  readonly #homes: readonly (readonly PeerId[])[];
  #last: { readonly peers: ReadonlySet<PeerId>; readonly share: Share } | undefined;

  #lacks = { changeCount: NaN, count: 0 };

  constructor(records: readonly FileRecord[], { kindOf, homesOf }: RecordJudge) {
    const filledCount = records.filter(({ sizeBytes }) => sizeBytes > 0).length;
    const words = new Uint32Array(KEY_WORDS * filledCount + 2 * records.length);
    this.keys = words.subarray(0, KEY_WORDS * filledCount);
    this.#digests = words.subarray(this.keys.length);
    this.hasLaterSegments = records.some((it) => it.sizeBytes > it.segmentSizeBytes);
    this.#homes = records.map(homesOf);
    let [count, keyCount] = [0, 0];
    for (const record of records) {
      const [kind, digest] = [kindOf(record), listedDigestText(record)];
      const [high, low] = [halfOf(digest, 0), halfOf(digest, digest.length / 2)];
      if (!this.kinds.some((known) => isSameKind(known, kind))) this.kinds.push(kind);
      this.digest.addHalves(high, low);
      this.#digests[count++] = high;
      this.#digests[count++] = low;
      this.firstNumber = Math.max(this.firstNumber, firstNumberOf(record));
      this.afterFree = Math.max(this.afterFree, record.afterFree ?? 0);
      if (record.sizeBytes > 0)
        this.keys.set(hashSegmentKey(segmentKeyOf(record, 0)), KEY_WORDS * keyCount++);
    }
  }

  get recordCount(): number {
    return this.#homes.length;
  }

  /** First segments that are not here. */
  lackCountIn(segments: HashedSegments): number {
    const { changeCount } = segments;
    if (this.#lacks.changeCount === changeCount) return this.#lacks.count;
    this.#lacks = { changeCount, count: 0 };
    for (const hash of hashesIn([this.keys])) if (!segments.has(hash)) this.#lacks.count++;
    return this.#lacks.count;
  }

  /** Reads no record, whoever is absent. @param peers those that take part; the same object saves the count */
  shareOf(self: PeerId, peers: ReadonlySet<PeerId>): Readonly<Share> {
    if (this.#last?.peers === peers) return this.#last.share;
    let isOdd = this.kinds.some(({ isInForce, loadedBy }) => !isInForce || loadedBy === undefined);
    let [fileCount, high, low] = [0, 0, 0];
    for (const [at, homes] of this.#homes.entries()) {
      const present = homes.filter((home) => peers.has(home));
      const isFirst = present[0] === self;
      // The second factor makes records differ that disagree on their number of homes.
      const weight = (isFirst ? present.length - 1 : -1) * (2 * homes.length + 1);
      isOdd ||= !present.includes(self);
      fileCount += Number(isFirst);
      high = (high + Math.imul(weight, this.#digests[2 * at] ?? 0)) | 0;
      low = (low + Math.imul(weight, this.#digests[2 * at + 1] ?? 0)) | 0;
    }
    return (this.#last = { peers, share: { fileCount, isOdd, balance: [high, low] } }).share;
  }
}

export function kindOf(record: FileRecord, isInForce: boolean): RecordKind {
  const { loadedBy, loadNumber } = record;
  return Object.assign(copiesOf(record), {
    loadedBy,
    isInForce,
    hasNumber: loadNumber !== undefined,
  });
}

/** The hash is valid until the next one is taken. */
export function* hashesIn(lists: readonly Uint32Array[]): Generator<KeyHash> {
  const hash = new Uint32Array(KEY_WORDS);
  for (const keys of lists) {
    for (let start = 0; start < keys.length; start += KEY_WORDS) {
      for (let word = 0; word < KEY_WORDS; word++) hash[word] = keys[start + word] ?? 0;
      yield hash;
    }
  }
}

function isSameKind(a: RecordKind, b: RecordKind): boolean {
  const isSameLoad = a.loadedBy === b.loadedBy && a.hasNumber === b.hasNumber;
  return isSameLoad && a.isInForce === b.isInForce && isSameCopies(a, b);
}
