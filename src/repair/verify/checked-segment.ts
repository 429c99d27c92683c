/**
 * Segments under verification: their owners check them, and missing or damaged copies are restored.
 */
import { toRingloadError } from '../../base/errors.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import type { PeerId } from '../../base/ids.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import {
  segmentKeyOf,
  segmentLengthOf,
  type SegmentCheck,
  type SegmentKey,
} from '../../cache/segment-cache.ts';
import type { DifferenceLog } from './difference-log.ts';
import type { Difference } from './verify-report.ts';
import type { Restored, VerifyNetwork, VerifyPlacement } from './verify-network.ts';
import { sendOrders } from '../copy-orders.ts';
import { byFile } from '../copy-plan.ts';
import { askHolders } from '../holders.ts';

/** A group of files with common results. */
export interface FileGroup {
  readonly findings: DifferenceLog;
  fileCount: number;
}

export type CopyCheck = SegmentCheck | { readonly state: 'unreachable' };

export interface Repair {
  readonly repaired: NonNullable<Difference['repaired']>;
  readonly message?: string;
}

export class CheckedSegment {
  readonly record: FileRecord;
  readonly index: number;
  /** With the peers that stand in for full disks, once the owners have been asked. */
  owners: readonly PeerId[];
  readonly copies = new Map<PeerId, CopyCheck>();
  readonly repairs = new Map<PeerId, Repair>();
  readonly #scope: FileGroup;
  readonly #sound: { readonly lengthBytes: number; readonly crc32c: number }[] = [];

  constructor(record: FileRecord, index: number, owners: readonly PeerId[], scope: FileGroup) {
    this.record = record;
    this.index = index;
    this.owners = owners;
    this.#scope = scope;
  }

  get key(): SegmentKey {
    return segmentKeyOf(this.record, this.index);
  }

  get lengthBytes(): number {
    return segmentLengthOf(this.record, this.index);
  }

  get soundCount(): number {
    return this.owners.filter((owner) => this.copies.get(owner)?.state === 'sound').length;
  }

  /** The CRC32C that all copies should have: that of the first sound copy, in ring order. */
  get expectedCrc32c(): number | undefined {
    for (const owner of this.owners) {
      const check = this.copies.get(owner);
      if (check?.state === 'sound' && check.lengthBytes === this.lengthBytes) return check.crc32c;
    }
    return undefined;
  }

  /** Owners with a correct copy, including restored copies. */
  soundOwners(): PeerId[] {
    return this.owners.filter((owner) => this.#isAsExpected(owner) || this.isRestored(owner));
  }

  isRestored(owner: PeerId): boolean {
    const repaired = this.repairs.get(owner)?.repaired;
    return repaired === 'from-peer' || repaired === 'from-ufs';
  }

  /** Whether the owner's copy is missing or damaged. Only such a copy can be restored safely. */
  isLacking(owner: PeerId): boolean {
    const state = this.copies.get(owner)?.state;
    return state === 'missing' || state === 'damaged';
  }

  /**
   * Adds the result of every copy to the findings.
   * @param summed how many of the sound copies count in the sums
   */
  settle(summed: (soundCount: number) => number): void {
    for (const owner of this.owners) this.#settleCopy(owner);
    for (const { lengthBytes, crc32c } of this.#sound.slice(0, summed(this.#sound.length))) {
      this.#scope.findings.addSegment(this.key, lengthBytes, crc32c);
    }
  }

  #settleCopy(owner: PeerId): void {
    const { findings } = this.#scope;
    const check = this.copies.get(owner) ?? { state: 'unreachable' };
    if (check.state === 'sound' && this.#isAsExpected(owner)) {
      this.#sound.push(check);
      return;
    }
    const repair = this.repairs.get(owner);
    findings.differ({
      path: this.record.path,
      segment: this.index,
      peerId: owner,
      kind: check.state === 'sound' ? 'other-version' : check.state,
      ...(check.state === 'sound' && {
        message: 'checksum is right, but other owners hold different bytes',
      }),
      ...repair,
    });
  }

  #isAsExpected(owner: PeerId): boolean {
    const check = this.copies.get(owner);
    if (check?.state !== 'sound' || check.lengthBytes !== this.lengthBytes) return false;
    return check.crc32c === this.expectedCrc32c;
  }

  noteRestored(owner: PeerId, result: Restored): void {
    if ('error' in result) {
      this.repairs.set(owner, { repaired: 'no', message: result.error });
      return;
    }
    this.repairs.set(owner, { repaired: `from-${result.from}` });
    this.#sound.push(result);
  }
}

/** Limits of one request. Its response comes after all its segments were read, so it must be short. */
const REQUEST_MAX_COUNT = 64;
const REQUEST_MAX_BYTES = 64 * 1024 * 1024;

/**
 * Asks the owners of a group of segments that have not responded yet, in parallel, to read and check them.
 * @param peers are asked in place of the owners
 */
export async function checkSegments(
  segments: readonly CheckedSegment[],
  network: VerifyNetwork,
  placement: VerifyPlacement,
  peers?: readonly PeerId[],
): Promise<void> {
  const ask = async (peer: PeerId, asked: readonly CheckedSegment[]) => {
    const found: (CopyCheck | undefined)[] = [];
    for (const part of partsOf(asked)) {
      if (!placement.isReachable(peer)) break;
      // A copy without a response counts as unreachable.
      const checks = await network.check(peer, byFile(part)).catch(() => []);
      found.push(...part.map((_, at) => checks[at]));
    }
    return found;
  };
  await askHolders(segments, ({ owners }) => peers ?? owners, ask);
}

function* partsOf(segments: readonly CheckedSegment[]): Generator<readonly CheckedSegment[]> {
  let part: CheckedSegment[] = [];
  let bytes = 0;
  for (const segment of segments) {
    part.push(segment);
    bytes += segment.lengthBytes;
    if (part.length < REQUEST_MAX_COUNT && bytes < REQUEST_MAX_BYTES) continue;
    yield part;
    part = [];
    bytes = 0;
  }
  if (part.length > 0) yield part;
}

/**
 * Restores the missing and damaged copies of a group of segments: from other owners, else from any
 * other peer, else from the under store. First the first owners of all segments get their copies,
 * then the second owners, and so on. So the under store is read only once for all copies of a
 * segment.
 */
export async function restoreSegments(
  segments: readonly CheckedSegment[],
  network: VerifyNetwork,
  placement: VerifyPlacement,
  signal: AbortSignal,
): Promise<void> {
  for (const segment of segments) giveUpOnTheRest(segment);
  // After a ring change a segment may be on a peer that is not an owner.
  const lost = segments.filter(({ soundCount }) => soundCount === 0);
  await checkSegments(lost, network, placement, placement.members);
  const rankCount = Math.max(0, ...segments.map(({ owners }) => owners.length));
  for (let rank = 0; rank < rankCount; rank += 1) {
    const byOwner = groupBy(segments, (segment) =>
      segment.owners.slice(rank, rank + 1).filter((owner) => segment.isLacking(owner)),
    );
    const restoring = [...byOwner].map(([owner, lacking]) => {
      const ask = (open: readonly CheckedSegment[]) => {
        signal.throwIfAborted();
        const orders = open.map((it) => ({
          record: it.record,
          index: it.index,
          sources: sourcesFor(it, placement),
        }));
        return network
          .restore(owner, orders)
          .catch((thrown: unknown) => open.map(() => ({ error: toRingloadError(thrown).message })));
      };
      return sendOrders<CheckedSegment, Restored>(lacking, ask, (it, result) =>
        it.noteRestored(owner, result),
      );
    });
    await Promise.all(restoring);
  }
}

/** Only a missing or damaged copy can be restored. Marks all others as not repaired. */
function giveUpOnTheRest(segment: CheckedSegment): void {
  const sound = new Set(segment.soundOwners());
  for (const owner of segment.owners) {
    if (!sound.has(owner) && !segment.isLacking(owner))
      segment.repairs.set(owner, { repaired: 'no' });
  }
}

function sourcesFor(segment: CheckedSegment, placement: VerifyPlacement): readonly PeerId[] {
  const sound = segment.soundOwners();
  if (sound.length > 0) return sound;
  return placement.members.filter(
    (peer) => !segment.isLacking(peer) && placement.isReachable(peer),
  );
}
