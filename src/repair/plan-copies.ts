/** Finds the segments of a file that owners lack, and the peers that can give them. */
import type { PeerId } from '../base/ids.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import { segmentKeyOf, segmentLengthOf } from '../cache/segment-store.ts';
import type { CopyOrder, RepairNetwork, RepairPlacement } from './repair-network.ts';

/** Maximum number of segments in one order. Small orders end soon, so the next one can start. */
const ORDER_MAX_COUNT = 8;
/** Peers after the owners that are also asked: after two ring changes they may hold the data. */
const NEIGHBOUR_COUNT = 2;

export interface CopyPlan {
  readonly orders: readonly (CopyOrder & { readonly to: PeerId })[];
  /** Number of segments that no answering peer holds. */
  readonly missingCount: number;
  /** True when a peer that may matter did not answer: the file has to be checked again. */
  readonly isWaiting: boolean;
}

interface WantedSegment {
  readonly index: number;
  readonly owners: readonly PeerId[];
  /** All peers that may hold the segment, owners first. */
  readonly candidates: readonly PeerId[];
}

/** What each peer holds of the segments it was asked about. No entry: it did not answer. */
type Answers = Map<PeerId, ReadonlySet<number>>;

export function segmentCountOf(record: FileRecord): number {
  return Math.ceil(record.sizeBytes / record.segmentSizeBytes);
}

/** Bytes of all segments of an order. */
export function bytesOf({ record, indexes }: CopyOrder): number {
  return indexes.reduce((sum, index) => sum + segmentLengthOf(record, index), 0);
}

/**
 * The files of one segment that all their owners hold. Each owner is asked once for all of them: a
 * request for each small file would cost as much as its load did.
 */
export async function placedAmong(
  records: readonly FileRecord[],
  placement: RepairPlacement,
  network: RepairNetwork,
): Promise<ReadonlySet<FileRecord>> {
  const placed = new Set(records.filter((record) => segmentCountOf(record) === 1));
  const byOwner = new Map<PeerId, FileRecord[]>();
  for (const record of placed) {
    const { path, segmented, replicaCount } = record;
    for (const owner of placement.ownersOf({ path, index: 0, segmented }, replicaCount)) {
      const owned = byOwner.get(owner);
      if (owned) owned.push(record);
      else byOwner.set(owner, [record]);
    }
  }
  await Promise.all(
    [...byOwner].map(async ([owner, owned]) => {
      const keys = owned.map((record) => segmentKeyOf(record, 0));
      const held = placement.isReachable(owner)
        ? await network.holds(owner, keys).catch(() => [])
        : [];
      for (const [position, record] of owned.entries())
        if (held[position] !== true) placed.delete(record);
    }),
  );
  return placed;
}

export async function planCopies(
  record: FileRecord,
  indexes: readonly number[],
  placement: RepairPlacement,
  network: RepairNetwork,
): Promise<CopyPlan> {
  const segments = indexes.map((index) => wantedSegment(record, index, placement));
  const answers = await askAll(record, segments, placement, network);
  await askOthers(record, segments, answers, placement, network);
  const grouped = new Map<string, { to: PeerId; sources: readonly PeerId[]; indexes: number[] }>();
  let missingCount = 0;
  let isWaiting = false;
  for (const { index, owners, candidates } of segments) {
    const holders = [...new Set([...candidates, ...answers.keys()])].filter((peer) =>
      answers.get(peer)?.has(index),
    );
    const asked = holders.length === 0 ? candidates : owners;
    isWaiting ||= asked.some((peer) => !answers.has(peer));
    if (holders.length === 0) {
      missingCount += 1;
      continue;
    }
    for (const to of owners) {
      if (holders.includes(to) || !answers.has(to)) continue;
      const name = `${to} ${holders.join(' ')}`;
      const group = grouped.get(name) ?? { to, sources: holders, indexes: [] };
      group.indexes.push(index);
      grouped.set(name, group);
    }
  }
  const orders = [...grouped.values()].flatMap(({ to, sources, indexes: all }) =>
    chunks(all, ORDER_MAX_COUNT).map((part) => ({ to, record, sources, indexes: part })),
  );
  return { orders, missingCount, isWaiting };
}

function wantedSegment(
  record: FileRecord,
  index: number,
  placement: RepairPlacement,
): WantedSegment {
  const { path, segmented, replicaCount } = record;
  const segment = { path, index, segmented };
  const near = placement.ownersOf(segment, replicaCount + NEIGHBOUR_COUNT);
  const former = placement.formerOwnersOf(segment, replicaCount);
  return {
    index,
    owners: near.slice(0, replicaCount),
    candidates: [...new Set([...near, ...former])],
  };
}

/**
 * Asks all other members about segments that no candidate holds. After several ring changes in a
 * short time data may be far from its owners, and the under store must not be read for it.
 */
async function askOthers(
  record: FileRecord,
  segments: readonly WantedSegment[],
  answers: Answers,
  placement: RepairPlacement,
  network: RepairNetwork,
): Promise<void> {
  const lost = segments.filter(
    ({ index, candidates }) => !candidates.some((peer) => answers.get(peer)?.has(index)),
  );
  if (lost.length === 0) return;
  const wider = lost.map(({ candidates, ...segment }) => ({
    ...segment,
    candidates: placement.members.filter((peer) => !candidates.includes(peer)),
  }));
  for (const [peer, held] of await askAll(record, wider, placement, network)) {
    answers.set(peer, new Set([...(answers.get(peer) ?? []), ...held]));
  }
}

/** Asks every reachable candidate once, about all of its segments. */
async function askAll(
  record: FileRecord,
  segments: readonly WantedSegment[],
  placement: RepairPlacement,
  network: RepairNetwork,
): Promise<Answers> {
  const asked = new Map<PeerId, number[]>();
  for (const { index, candidates } of segments) {
    for (const peer of candidates) {
      const indexes = asked.get(peer) ?? [];
      indexes.push(index);
      asked.set(peer, indexes);
    }
  }
  const answers = new Map<PeerId, ReadonlySet<number>>();
  await Promise.all(
    [...asked].map(async ([peer, indexes]) => {
      if (!placement.isReachable(peer)) return;
      const keys = indexes.map((index) => segmentKeyOf(record, index));
      // A peer that fails to answer must not stop the others.
      const held = await network.holds(peer, keys).catch(() => undefined);
      if (held) answers.set(peer, new Set(indexes.filter((_index, position) => held[position])));
    }),
  );
  return answers;
}

function chunks<T>(items: readonly T[], size: number): T[][] {
  const parts: T[][] = [];
  for (let at = 0; at < items.length; at += size) parts.push(items.slice(at, at + size));
  return parts;
}
