/**
 * What a member remembers of one shelf of the files of snapshots: 24 bytes for each segment, however many
 * snapshots have it. Neither a new snapshot nor an absent member makes it read a record again. Pure.
 *
 * The *keepers* of a record or a segment are its owners that take part, or else the next member that does. If that
 * is one, and the snapshot should have more, the next member is its *stand-in*. The first keeper of a record adds
 * all copies that the file calls for to the balance, and each keeper subtracts those that it has.
 */
import type { JobId } from '../../base/ids.ts';
import type { FileSegment } from '../../base/model/placement.ts';
import { type KeyHash, hashSegmentKey } from '../../cache/index/key-hash.ts';
import type { HashedSegments } from '../../cache/segment-cache.ts';
import type { FrozenFile } from '../../cache/sharing/stored-forms.ts';
import { type RingSum, type SnapshotCounts, emptyCounts, emptySum } from './ring-sums.ts';

/** The snapshots that have a version. */
export interface SnapshotsOfVersion {
  readonly spaces: readonly string[];
  /** Those too that this member has frozen with a higher counter. */
  readonly afterFreeze?: number;
  /** This member has segments of it, without the record. */
  readonly isNote?: boolean;
}

export interface SnapshotFile {
  readonly path: string;
  /** The first one that a snapshot has counts for it. */
  readonly versions: { readonly file: FrozenFile; readonly of: SnapshotsOfVersion }[];
}

/** What a member is to a record or a segment. */
export interface KeeperRole {
  readonly is: 'first' | 'keeper' | 'stand-in' | 'none';
  readonly keeperCount: number;
  readonly needsStandIn: boolean;
}

/** A *place* is a number for the first peers on the ring from a segment on. */
export interface ShelfQuery {
  /** Queries with the same name have the same result. */
  readonly name: string;
  readonly snapshots: readonly {
    readonly space: string;
    readonly counter: number;
    readonly roleAt: (place: number) => KeeperRole;
  }[];
  /** Absent: only records count. */
  readonly segments: Pick<HashedSegments, 'has'> | undefined;
}

/** An entry has a key hash, a place, and a word with the number of its membership and these flags. */
const [PLACE, FLAGS, ENTRY_WORDS] = [4, 5, 6];
const [BEGINS_FILE, BEGINS_VERSION, IS_EMPTY, FLAG_BITS] = [1, 2, 4, 3];

export class SnapshotShelf {
  readonly recordCount: number;
  readonly #words: Uint32Array;
  readonly #memberships: SnapshotsOfVersion[] = [];
  #last: { readonly name: string; readonly sum: RingSum } | undefined;

  constructor(files: readonly SnapshotFile[], placeOf: (segment: FileSegment) => number) {
    const words: number[] = [];
    const numbers = new Map<string, number>();
    for (const { path, versions } of files) {
      for (const [at, { file, of }] of versions.entries()) {
        const { version, sizeBytes, segmentSizeBytes, segmented } = file;
        const name = `${of.spaces.join()} ${of.afterFreeze} ${of.isNote}`;
        const number = numbers.get(name) ?? this.#memberships.push(of) - 1;
        numbers.set(name, number);
        const flags = BEGINS_VERSION | (at === 0 ? BEGINS_FILE : 0) | (sizeBytes ? 0 : IS_EMPTY);
        for (let index = 0; index === 0 || index * segmentSizeBytes < sizeBytes; index++) {
          for (const word of hashSegmentKey({ path, version, segmentSizeBytes, index }))
            words.push(word);
          words.push(
            placeOf({ path, index, segmented }),
            index ? 0 : (number << FLAG_BITS) | flags,
          );
        }
      }
    }
    this.recordCount = files.length;
    this.#words = Uint32Array.from(words);
  }

  shareOf({ name, snapshots, segments }: ShelfQuery): Readonly<RingSum> {
    if (this.#last?.name === name) return this.#last.sum;
    const sum = emptySum();
    for (const snapshot of snapshots) this.#add(sum, snapshot, segments);
    this.#last = { name, sum };
    return sum;
  }

  #add(
    sum: RingSum,
    { space, counter, roleAt }: ShelfQuery['snapshots'][number],
    segments: ShelfQuery['segments'],
  ): void {
    const words = this.#words;
    const counts = emptyCounts();
    // So a copy that one snapshot lacks is not made up for by another.
    const factor = 2 * sum.snapshots.push(counts) - 1;
    const hash = new Uint32Array(PLACE);
    let [isSeen, isMeant, isFirstKeeper] = [false, false, false];
    for (let at = 0; at < words.length; at += ENTRY_WORDS) {
      const flags = words[at + FLAGS] ?? 0;
      const of = flags ? this.#memberships[flags >>> FLAG_BITS] : undefined;
      if (flags & BEGINS_FILE) isSeen = false;
      if (of) isMeant = !isSeen && isIn(of, space, counter);
      if (!isMeant) continue;
      isSeen = true;
      const role = roleAt(words[at + PLACE] ?? 0);
      const isRecord = of !== undefined && !of.isNote;
      if (of) isFirstKeeper = isRecord && role.is === 'first';
      for (let word = 0; word < PLACE; word++) hash[word] = words[at + word] ?? 0;
      const isProtected = segments?.has(hash, space as JobId) === true;
      if (isProtected && role.is === 'none') counts.spareCount += 1;
      let weight = 0;
      if (isRecord)
        weight = countRecord(counts, role, isProtected || !segments || (flags & IS_EMPTY) > 0);
      else if (!of && segments)
        weight = countSegment(counts, role, isFirstKeeper, isProtected && hash);
      sum.isOdd ||= Number.isNaN(weight);
      for (const word of [0, 1] as const)
        sum.balance[word] = (sum.balance[word] + Math.imul(factor * weight, hash[word] ?? 0)) | 0;
    }
    sum.fileCount += counts.fileCount;
  }
}

function isIn(
  { spaces, afterFreeze = Infinity }: SnapshotsOfVersion,
  space: string,
  counter: number,
): boolean {
  return counter > afterFreeze || spaces.includes(space);
}

/** A record, with its first segment. Returns its weight in the balance; NaN if no other member can even it out. */
function countRecord(counts: SnapshotCounts, role: KeeperRole, isHeld: boolean): number {
  const { is, keeperCount, needsStandIn } = role;
  if (is === 'stand-in' || is === 'none') {
    counts.strayCount += 1;
    if (is === 'stand-in' && isHeld) counts.singleCount -= 1;
    return 0;
  }
  if (is === 'first') counts.fileCount += 1;
  if (keeperCount === 1) counts.soleCount += 1;
  if (needsStandIn) counts.singleCount += 1;
  if (!isHeld) return NaN;
  return is === 'first' ? keeperCount - 1 : -1;
}

/** The same for a later segment. @param held its hash, if this member protects it for the snapshot */
function countSegment(
  counts: SnapshotCounts,
  role: KeeperRole,
  isFirstKeeper: boolean,
  held: KeyHash | false,
): number {
  const { is, keeperCount, needsStandIn } = role;
  const wantedCount = isFirstKeeper ? keeperCount || NaN : 0;
  if (!held || is === 'none') return wantedCount;
  const sign = is === 'stand-in' ? -1 : 1;
  if (needsStandIn) counts.laterBalance = (counts.laterBalance + sign * (held[2] ?? 0)) | 0;
  if (is === 'stand-in') return wantedCount;
  if (keeperCount === 1) counts.soleCount += 1;
  return wantedCount - 1;
}
