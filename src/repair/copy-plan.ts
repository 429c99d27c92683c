/** Finds the segments that owners lack and the peers that have them, for many files at once. */
import { ownersOfCopies } from '../base/model/copies.ts';
import type { PeerId } from '../base/ids.ts';
import { holdersOf, STAND_IN_MAX_COUNT } from '../base/model/stand-ins.ts';
import { isInPart } from '../base/model/part.ts';
import { crossesZones, type FileSegment } from '../base/model/placement.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import type { FileSegments, RecordSegment, RepairNetwork } from './repair-network.ts';
import type { RepairPlacement } from '../base/model/repair-placement.ts';
import { askHolders, holdersIn, isHeldAt, type AskedSegment } from './holders.ts';

/** Segments that are asked about in one request. */
const BATCH_MAX_COUNT = 1000;
/** Peers after the owners that are also asked: after two ring changes they may hold the data. */
const NEIGHBOUR_COUNT = 2;
/** Further sources of a selected peer, in case its first one fails. */
const SPARE_SOURCE_COUNT = 2;

/** One copy of a segment. */
interface Step {
  readonly to: PeerId;
  readonly sources: readonly PeerId[];
  /** It begins when the steps of all earlier waves have ended. */
  readonly wave: number;
  readonly isFurther?: boolean;
}

export interface SegmentPlan extends RecordSegment {
  readonly steps: readonly Step[];
  /** With the peers that stand in for full disks. */
  readonly owners: readonly PeerId[];
  /** No responding peer holds it. */
  readonly isMissing: boolean;
  /** A peer that may matter did not respond: the file has to be checked again. */
  readonly isWaiting: boolean;
}

interface Search extends AskedSegment {
  readonly place: FileSegment;
  readonly owners: readonly PeerId[];
  /** The peers that are likely to hold the segment, owners first. */
  candidates: readonly PeerId[];
}

export function segmentCountOf(record: FileRecord): number {
  return Math.ceil(record.sizeBytes / record.segmentSizeBytes);
}

/** All segments of the files. */
export function* batchesOf(records: readonly FileRecord[]): Generator<RecordSegment[]> {
  const batch: RecordSegment[] = [];
  for (const record of records) {
    for (let index = 0; index < segmentCountOf(record); index++)
      if (batch.push({ record, index }) === BATCH_MAX_COUNT) yield batch.splice(0);
  }
  if (batch.length > 0) yield batch;
}

export function byFile(segments: readonly RecordSegment[]): FileSegments<FileRecord>[] {
  return [...Map.groupBy(segments, ({ record }) => record)].map(([record, ofFile]) => ({
    record,
    indexes: ofFile.map(({ index }) => index),
  }));
}

/**
 * Asks the owners, then the peers near what an owner lacks, then all members for what none of these has:
 * after several ring changes in a short time, data may be far from its owners.
 * @param fullPeers their disks are full, so others stand in for them where they lack a segment
 */
export async function planCopies(
  segments: readonly RecordSegment[],
  placement: RepairPlacement,
  network: Pick<RepairNetwork, 'holds'>,
  fullPeers: ReadonlySet<PeerId> = new Set(),
): Promise<SegmentPlan[]> {
  const silent = new Set<PeerId>();
  const ask = (open: readonly Search[], peersOf: (search: Search) => readonly PeerId[]) =>
    askHolders(open, (it) => peersOf(it).filter(placement.isReachable), isHeldAt(network), silent);
  const searches = segments.map(({ record, index }): Search => {
    const place = { path: record.path, index, segmented: record.segmented };
    const owners = ownersOfCopies(placement, place, record);
    return { record, index, place, owners, candidates: owners, copies: new Map() };
  });
  await ask(searches, ({ owners }) => owners);
  const open = searches.filter(({ owners, copies }) => !owners.every((it) => copies.get(it)));
  const nearCount = fullPeers.size > 0 ? STAND_IN_MAX_COUNT : NEIGHBOUR_COUNT;
  for (const search of open) {
    const { place, record, owners } = search;
    const near = placement.ownersOf(place, record.replicaCount + nearCount);
    const former = placement.formerOwnersOf(place, record.replicaCount);
    search.candidates = [...new Set([...owners, ...near, ...former])];
  }
  await ask(open, ({ candidates }) => candidates);
  const lost = open.filter((it) => isInPart(it.record, it.index) && foundAt(it).length === 0);
  await ask(lost, () => placement.members);
  return searches.map((search) => planOf(search, placement, fullPeers));
}

/** Whether a plain file lacks a further copy, or the copy of a peer that its load selects. */
export function lacksCopies({ record, steps }: SegmentPlan): boolean {
  return steps.some(({ isFurther }) => isFurther ?? !record.space);
}

function foundAt(search: Search): PeerId[] {
  const near = search.candidates.filter((peer) => search.copies.get(peer));
  return near.length > 0 ? near : holdersIn(search);
}

function planOf(
  search: Search,
  placement: RepairPlacement,
  fullPeers: ReadonlySet<PeerId>,
): SegmentPlan {
  const { record, index, place, candidates, copies } = search;
  const holders = foundAt(search);
  const isSilent = (peer: PeerId): boolean => !copies.has(peer);
  const lacksRoom = (peer: PeerId): boolean => fullPeers.has(peer) && !copies.get(peer);
  const owners = search.owners.some(lacksRoom)
    ? holdersOf(placement, place, record, lacksRoom)
    : search.owners;
  if (holders.length === 0) {
    // An earlier load may have left segments outside the part. They are kept, but not missed.
    const isMissing = isInPart(record, index);
    const isWaiting = isMissing && candidates.some(isSilent);
    return { record, index, steps: [], owners, isMissing, isWaiting };
  }
  const lacking = owners.filter((owner) => copies.get(owner) === false);
  const first = owners.find((owner) => copies.get(owner)) ?? lacking[0];
  const steps = record.on
    ? doublingSteps(holders, lacking, placement)
    : lacking.map((to) => {
        const sources = sourcesFor(to, holders, lacking, placement);
        const wave = sources.every((source) => copies.get(source)) ? 0 : 1;
        return { to, sources, wave, isFurther: to !== first && !record.space };
      });
  return { record, index, steps, owners, isMissing: false, isWaiting: owners.some(isSilent) };
}

/**
 * Spreads a segment over many peers. In each wave every holder serves one of them, which is a holder from
 * the next wave on. The segment crosses into a zone once.
 */
function doublingSteps(
  first: readonly PeerId[],
  lacking: readonly PeerId[],
  { zoneOf }: RepairPlacement,
): Step[] {
  const steps: Step[] = [];
  let holders = first;
  for (let wave = 0, waiting = lacking; waiting.length > 0; wave += 1) {
    const idle = new Set(holders);
    const served: PeerId[] = [];
    for (const to of waiting) {
      if (idle.size === 0) break;
      const isNear = (peer: PeerId): boolean => !crossesZones(zoneOf?.(to), zoneOf?.(peer));
      const near = holders.filter(isNear);
      if (near.length === 0 && served.some(isNear)) continue;
      const source = (near.length > 0 ? near : holders).find((peer) => idle.has(peer));
      if (source === undefined) continue;
      idle.delete(source);
      served.push(to);
      // The last one has held the segment from the start, so it does not depend on an earlier step.
      const sources = new Set([source, ...near.slice(0, SPARE_SOURCE_COUNT), ...first.slice(0, 1)]);
      steps.push({ to, sources: [...sources], wave });
    }
    holders = [...holders, ...served];
    waiting = waiting.filter((peer) => !served.includes(peer));
  }
  return steps;
}

/**
 * The holders, those in the zone of `to` first. A segment crosses into a zone without a holder once:
 * the first owner there is the source of the others.
 */
function sourcesFor(
  to: PeerId,
  holders: readonly PeerId[],
  lacking: readonly PeerId[],
  { zoneOf }: RepairPlacement,
): readonly PeerId[] {
  const isNear = (peer: PeerId): boolean => !crossesZones(zoneOf?.(to), zoneOf?.(peer));
  const near = holders.filter(isNear);
  const first = near.length > 0 ? near : lacking.filter(isNear).slice(0, 1);
  return [...new Set([...first, ...holders])].filter((peer) => peer !== to);
}
