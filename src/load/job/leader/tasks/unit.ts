/**
 * The unit of scheduling: one segment, or the metadata of a file alone, that R owners must hold.
 * Its lists are arrays because they mostly contain one or two peers, and thousands of units are
 * created and dropped every second.
 */
import type { PeerId } from '../../../../base/ids.ts';
import { segmentLengthOf } from '../../../../cache/segment-cache.ts';
import { isInPart, WHOLE_PART } from '../../../../base/model/part.ts';
import type { UfsObject } from '../../../../stores/under-store.ts';
import type { PartialFile, PassFile } from '../pass/file-window.ts';
import { METADATA_ONLY_INDEX } from '../../protocol.ts';

export interface Unit {
  readonly file: PassFile;
  /** 0-based index of the segment, or METADATA_ONLY_INDEX. */
  readonly index: number;
  readonly length: number;
  /** The peers that are to hold the unit, in ring order: its owners, or those that stand in. */
  owners: readonly PeerId[];
  /** Peers that have refused the unit because their disks are full. */
  fullPeers: readonly PeerId[];
  /** Those of `owners` that stand in for these. They are no homes of the record. */
  standIns: readonly PeerId[];
  /** Owners that have acknowledged the unit, present and former ones. */
  copyCount: number;
  /** Peers that acknowledged the unit and can still be a source of copies. */
  holders: readonly PeerId[];
  /** Peers whose acknowledgement is included in the sums of this pass. */
  acknowledged: readonly PeerId[];
  /** Peers that got a task for the unit and never responded. They may hold the unit. */
  tried: readonly PeerId[];
  /** Waiting and outstanding tasks: at most one for each peer. */
  tasks: readonly PassTask[];
  attempts: number;
  /** How often, and since when, the under store asked to wait. This does not use up attempts. */
  throttledCount: number;
  throttledSinceMs: number | undefined;
  /** Since when the under store refuses the credentials. */
  refusedSinceMs: number | undefined;
  /** No attempt before this time. 0: it may continue now. Infinity: it is parked. */
  dueMs: number;
  /** Position in `owners` where the choice of a fetcher starts. The owners before it failed. */
  fetcherOffset: number;
  /** The slow owner for which another peer fetches the unit. The slow owner copies it then. */
  helpedOwner: PeerId | undefined;
  /** False once a non-owner has tried to fetch the unit and failed. */
  mayHaveHelper: boolean;
  /** The unit is settled or given up. Its waiting tasks are dropped. */
  closed: boolean;
  /** The fetched bytes did not match their checksum once. */
  refetched: boolean;
  /** The unit's checksum is included in the checksum of the file. */
  summed: boolean;
  /**
   * An owner followed the fetch. The checksum that only the fetching owner computes may be missing.
   */
  followed: boolean;
  /**
   * The unit's bytes are included in the job's counters. A second fetch, after an owner was lost,
   * is not counted again.
   */
  counted: boolean;
}

/**
 * `fetch`: an owner fetches the first copy. `relay`: a non-owner fetches the first copy for a slow
 * owner, which then copies it. `copy`: a copy from a holder. `follow`: a copy from an owner
 * that still receives the unit. `record`: metadata only.
 */
export type TaskKind = 'fetch' | 'relay' | 'copy' | 'follow' | 'record';

/** One task: one unit for one peer. */
export interface PassTask {
  readonly id: number;
  readonly kind: TaskKind;
  readonly unit: Unit;
  readonly owner: PeerId;
  readonly sources: readonly PeerId[];
  readonly attempt: number;
  /** When the task was sent. Undefined while it waits. */
  sentMs: number | undefined;
  /** When the owner was last asked to give the task back. Undefined if it was not asked. */
  recalledMs: number | undefined;
}

/** Whether the task brings the first copy, from the under store. */
export function isFirstCopy({ kind }: PassTask): boolean {
  return kind === 'fetch' || kind === 'relay';
}

/** Whether copies may come from other copies. Two owners need no choice of sources. */
export function hasChain({ owners }: Unit): boolean {
  return owners.length > 2;
}

/** Shared empty list: most lists of most units are empty. */
const NONE: readonly never[] = [];

/** Returns the list without `item`. The lists of a unit are never changed in place. */
export function without<T>(list: readonly T[], item: T): readonly T[] {
  if (!list.includes(item)) return list;
  return list.length === 1 ? NONE : list.filter((other) => other !== item);
}

function openUnit(file: PassFile, index: number, length: number): Unit {
  return {
    file,
    index,
    length,
    owners: NONE,
    fullPeers: NONE,
    standIns: NONE,
    copyCount: 0,
    holders: NONE,
    acknowledged: NONE,
    tried: NONE,
    tasks: NONE,
    attempts: 0,
    throttledCount: 0,
    throttledSinceMs: undefined,
    refusedSinceMs: undefined,
    dueMs: 0,
    fetcherOffset: 0,
    helpedOwner: undefined,
    mayHaveHelper: true,
    closed: false,
    refetched: false,
    summed: false,
    followed: false,
    counted: false,
  };
}

/** The unit's task for this peer. */
export function taskFor(unit: Unit, peer: PeerId): PassTask | undefined {
  return unit.tasks.find(({ owner }) => owner === peer);
}

export function addOnce(unit: Unit, list: 'holders' | 'tried' | 'fullPeers', peer: PeerId): void {
  if (!unit[list].includes(peer)) unit[list] = [...unit[list], peer];
}

/**
 * The peer that fetched the unit failed before it sent the unit's checksum, while the followers got
 * the data without one.
 */
export function lacksSum({ file, followed, summed, tasks }: Unit): boolean {
  return followed && !summed && file.check !== undefined && !tasks.some(isFirstCopy);
}

/** Number of units of a file. Empty files and metadata-only loads have one. */
export function unitCountOf(
  sizeBytes: number,
  segmentSizeBytes: number,
  metadataOnly: boolean,
): number {
  return metadataOnly || sizeBytes === 0 ? 1 : Math.ceil(sizeBytes / segmentSizeBytes);
}

/** The unit at `position` in the file, 0-based. */
export function cutUnit(
  file: PassFile,
  position: number,
  segmentSizeBytes: number,
  metadataOnly: boolean,
): Unit {
  const { sizeBytes } = file.object;
  const index = file.partial?.indexes[position] ?? position;
  if (metadataOnly || sizeBytes === 0 || index === METADATA_ONLY_INDEX) return recordUnit(file);
  return openUnit(file, index, segmentLengthOf({ sizeBytes, segmentSizeBytes }, index));
}

/** Undefined if all of the file is in the part. */
export function partOf(
  { path, sizeBytes }: UfsObject,
  segmentSizeBytes: number,
  part = WHOLE_PART,
): PartialFile | undefined {
  if (part >= WHOLE_PART) return undefined;
  const indexes: number[] = [];
  let bytes = 0;
  for (let index = 0; index * segmentSizeBytes < sizeBytes; index += 1) {
    const isCached = isInPart({ path, part }, index);
    if (isCached) bytes += segmentLengthOf({ sizeBytes, segmentSizeBytes }, index);
    if (isCached || index === 0) indexes.push(isCached ? index : METADATA_ONLY_INDEX);
  }
  return bytes < sizeBytes ? { part, indexes, bytes } : undefined;
}

/** These units of a file, of which the load caches `part`. */
export function someUnitsOf(
  { sizeBytes }: UfsObject,
  segmentSizeBytes: number,
  indexes: readonly number[],
  part = WHOLE_PART,
): PartialFile {
  const lengthOf = (index: number): number =>
    index < 0 ? 0 : segmentLengthOf({ sizeBytes, segmentSizeBytes }, index);
  return { part, indexes, bytes: indexes.reduce((sum, index) => sum + lengthOf(index), 0) };
}

/** A unit that only stores the record of the file. */
export function recordUnit(file: PassFile): Unit {
  return openUnit(file, METADATA_ONLY_INDEX, 0);
}

/** Whether the owner is also a home of the file's metadata. */
export function carriesRecord(unit: Unit, owner: PeerId): boolean {
  return unit.index <= 0 && !unit.standIns.includes(owner);
}
