/**
 * Progress of the repair on this peer: the copies that were found missing in checked files, and the copies that
 * were made. The other files of a walk are expected to need as many for their number.
 *
 * Work begins when there is something to do after an idle time. Its figures stay
 * until the next work begins.
 */
import { homesOf, ownersOfCopies } from '../base/model/copies.ts';
import type { PeerId } from '../base/ids.ts';
import { LIVE_SPACES, type FileRecord } from '../cache/file-catalog.ts';
import { segmentLengthOf } from '../cache/segment-cache.ts';
import { isInPart } from '../base/model/part.ts';
import { segmentCountOf } from './copy-plan.ts';
import type { RepairPlacement } from '../base/model/repair-placement.ts';

/** A number of segment copies, and their bytes. */
export interface Amount {
  readonly segments: number;
  readonly bytes: number;
}

const NOTHING: Amount = { segments: 0, bytes: 0 };

function plus(a: Amount, b: Amount): Amount {
  return { segments: a.segments + b.segments, bytes: a.bytes + b.bytes };
}

function times({ segments, bytes }: Amount, factor: number): Amount {
  return { segments: Math.round(segments * factor), bytes: Math.round(bytes * factor) };
}

/** `a` minus `b`, never below zero. */
function without(a: Amount, b: Amount): Amount {
  return {
    segments: Math.max(0, a.segments - b.segments),
    bytes: Math.max(0, a.bytes - b.bytes),
  };
}

export interface RepairWork {
  /** Copies made since the work began. */
  readonly movedSegments: number;
  readonly movedBytes: number;
  /** Copies that are still to be made, as far as known. */
  readonly leftSegments: number;
  readonly leftBytes: number;
  /** Files in this peer's catalogue that are not checked yet. */
  readonly leftFiles: number;
  /** Average since the work began. */
  readonly bytesPerSecond: number;
}

export class RepairProgress {
  #beganMs = 0;
  #endedMs: number | undefined = 0;
  #moved = NOTHING;
  /** Copies that the owners of the checked files lacked. */
  #found = NOTHING;
  /** Copies made before this round. */
  #earlier = NOTHING;
  #checkedFiles = 0;
  /** The page under way, and the share of its segments that were looked for. */
  #page = { fileCount: 0, share: 0 };
  #leftFiles = 0;

  begin(nowMs: number): void {
    this.#beganMs = nowMs;
    this.#endedMs = undefined;
    this.#moved = NOTHING;
    this.startRound(0);
  }

  end(nowMs: number): void {
    this.#endedMs = nowMs;
    this.startRound(0);
  }

  /** All files will be checked again, so the earlier findings do not count any more. */
  startRound(fileCount: number): void {
    this.#found = this.#earlier = this.#moved;
    [this.#checkedFiles, this.#leftFiles] = [0, fileCount];
    this.startPage(0);
  }

  startPage(fileCount: number): void {
    this.#page = { fileCount, share: 0 };
  }

  addShareOfPage(share: number): void {
    this.#page.share += share;
  }

  /** Its files were checked, with any result. */
  endPage(): void {
    this.#checkedFiles += this.#page.fileCount;
    this.#leftFiles = Math.max(0, this.#leftFiles - this.#page.fileCount);
    this.startPage(0);
  }

  addMissing(amount: Amount): void {
    this.#found = plus(this.#found, amount);
  }

  /** Missing copies that will not be made. */
  leaveOut(amount: Amount): void {
    this.#found = without(this.#found, amount);
  }

  addCopied(amount: Amount): void {
    this.#moved = plus(this.#moved, amount);
  }

  work(nowMs: number): RepairWork {
    const inPage = this.#page.fileCount * this.#page.share;
    const factor = Math.max(0, this.#leftFiles - inPage) / (this.#checkedFiles + inPage || 1);
    const left = plus(
      times(without(this.#found, this.#earlier), factor),
      without(this.#found, this.#moved),
    );
    const elapsedMs = (this.#endedMs ?? nowMs) - this.#beganMs;
    return {
      movedSegments: this.#moved.segments,
      movedBytes: this.#moved.bytes,
      leftSegments: left.segments,
      leftBytes: left.bytes,
      leftFiles: this.#leftFiles,
      bytesPerSecond: elapsedMs > 0 ? Math.round((this.#moved.bytes * 1000) / elapsedMs) : 0,
    };
  }
}

/** Number of segments of one file that are examined. For a larger file the result is scaled up. */
const SAMPLE_MAX_COUNT = 256;

/**
 * Estimates the copies that a ring change makes necessary, by comparing the two rings only.
 * Copies for owners of the new ring that were not owners before. Zero unless this peer is the first
 * reachable home of the file.
 */
export function expectedCopies(
  record: FileRecord,
  placement: RepairPlacement,
  self: PeerId,
): Amount {
  if (LIVE_SPACES.includes(record.space ?? '')) return NOTHING;
  const homes = homesOf(placement, record.path, record);
  if (homes.find((home) => home === self || placement.isReachable(home)) !== self) return NOTHING;
  const count = segmentCountOf(record);
  const sampleCount = Math.min(count, SAMPLE_MAX_COUNT);
  let sum = NOTHING;
  for (let index = 0; index < sampleCount; index += 1) {
    const gained = isInPart(record, index) ? gainedCount(record, index, placement) : 0;
    sum = plus(sum, { segments: gained, bytes: gained * segmentLengthOf(record, index) });
  }
  return times(sum, count / (sampleCount || 1));
}

function gainedCount(record: FileRecord, index: number, placement: RepairPlacement): number {
  const { path, segmented } = record;
  const segment = { path, index, segmented };
  const before = placement.ownersBefore(segment, record);
  if (before === undefined) return 0;
  const former = new Set(before);
  return ownersOfCopies(placement, segment, record).filter((owner) => !former.has(owner)).length;
}
