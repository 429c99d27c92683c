/** How readers reach the other peers. The node implements it over links and data endpoints. */
import { LATE, type HungMembers } from '../../../base/calls/source-choice.ts';
import { homesOf } from '../../../base/model/copies.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { ReadPlacement } from '../../../base/model/placement.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import type { SegmentKey } from '../../../cache/segment-cache.ts';
import type { BodyWatch } from '../../../transfer/peers/peer-segments.ts';
import type { Piece } from '../../../transfer/pieces.ts';
import type { SegmentRequest } from '../../../transfer/peers/segment-request.ts';
import type { LevelScan } from '../records/level-scan.ts';
import { peersNearFile } from '../../../versions/loads/records-near.ts';

export interface ReadNetwork extends SegmentNetwork {
  readonly hung: HungMembers;
  /** The record of a file at one of its homes. @throws peer_unreachable, deadline_exceeded */
  recordAt(peer: PeerId, path: string): Promise<FileRecord | undefined>;
  listAt(peer: PeerId, request: LevelScan): Promise<readonly FileRecord[]>;
}

export interface SegmentNetwork {
  /** Whether the peer is filling that segment. @throws peer_unreachable, deadline_exceeded */
  isLoading(peer: PeerId, key: SegmentKey): Promise<boolean>;
  /** For each of the segments, whether the peer holds it. */
  holds(peer: PeerId, keys: readonly SegmentKey[]): Promise<readonly boolean[]>;
  /**
   * Bytes `[offset, offset + length)` of a segment from that peer. With `fill` the peer first fills
   * a missing segment from the under store. Resolves when the peer has begun to respond.
   * @throws not_found, peer_unreachable, ufs_*
   */
  openSegment(
    peer: PeerId,
    request: SegmentRequest & { readonly length: number },
    signal: AbortSignal,
    watch?: BodyWatch,
  ): Promise<Piece>;
}

/** As `holds`, with one question to each peer for all calls that come together. */
export function holdsTogether(network: Pick<SegmentNetwork, 'holds'>): SegmentNetwork['holds'] {
  const questions = new Map<PeerId, { keys: SegmentKey[]; answer: Promise<readonly boolean[]> }>();
  return async (peer, keys) => {
    let question = questions.get(peer);
    if (!question) {
      const all: SegmentKey[] = [];
      const answer = Promise.resolve().then(() => {
        questions.delete(peer);
        return network.holds(peer, all);
      });
      questions.set(peer, (question = { keys: all, answer }));
    }
    const end = question.keys.push(...keys);
    return (await question.answer).slice(end - keys.length, end);
  };
}

interface HomeSearch {
  readonly network: Pick<ReadNetwork, 'recordAt' | 'hung'>;
  readonly placement: ReadPlacement;
  readonly isFreed: (record: FileRecord) => boolean;
  /**
   * No home knew the file a moment ago. All homes are then asked at once, so that another "unknown"
   * comes quickly.
   */
  readonly isUnlikely?: boolean;
  /** Whether slow members have to be asked if no other member knows the file. */
  readonly needsSlow: () => boolean | Promise<boolean>;
  /** Gets the peers that are unreachable or fail to respond. */
  readonly away?: Set<PeerId>;
}

const LABEL_GROUP_MAX_COUNT = 16;

/**
 * The record from the first reachable other home that knows the file. Only the record names the labels of
 * further homes, so without the first home one peer of each set of labels is asked too. Slow members are asked
 * last, and only for a record that they alone may have. A late peer is waited for unless another home
 * has the record, because a former home may have an outdated one.
 * @param name of the record in their catalogues
 */
export async function recordAtHomes(
  { network, placement, isFreed, needsSlow, isUnlikely = false, away = new Set() }: HomeSearch,
  path: string,
  name = path,
): Promise<FileRecord | undefined> {
  const near = peersNearFile(placement, path);
  for (const peer of near) if (!placement.isReachable(peer)) away.add(peer);
  const ask = (peer: PeerId): Promise<FileRecord | undefined> =>
    network.recordAt(peer, name).catch(() => void away.add(peer));
  const others = near.filter((peer) => peer !== placement.self && !away.has(peer));
  const slow = others.filter((peer) => placement.isSlow?.(peer));
  const reachable = others.filter((peer) => !slow.includes(peer));
  const responses = isUnlikely ? reachable.map(ask) : [];
  const firstCount = reachable.length;
  const late: Promise<FileRecord | undefined>[] = [];
  for (const [position, peer] of reachable.entries()) {
    const response = responses[position] ?? ask(peer);
    const found = await network.hung.unlessLate(peer, response);
    if (found === LATE) {
      late.push(response);
      continue;
    }
    if (found && !isFreed(found))
      return late.length === 0 || isHome(placement, found, peer)
        ? found
        : ((await firstOf(late, isFreed)) ?? found);
    // A later peer may hand its record to this one, and delete it, before it is asked.
    if (found?.isDoubted && position < firstCount) reachable.push(peer);
  }
  const lateFound = await firstOf(late, isFreed);
  if (lateFound) return lateFound;
  const isSure = away.size + late.length === 0 && reachable.length === firstCount;
  const needed = slow.filter((peer) => !(isSure && placement.isDispensable?.(peer, path, near)));
  const slowFound =
    needed.length > 0 && (await needsSlow()) && (await firstOf(needed.map(ask), isFreed));
  if (slowFound) return slowFound;
  if (!near[0] || !away.has(near[0])) return undefined;
  const isNew = (peer: PeerId): boolean => !near.includes(peer) && placement.isReachable(peer);
  const labelled = (placement.labelGroups?.() ?? []).flatMap((group) => group.find(isNew) ?? []);
  const records = await Promise.all(labelled.slice(0, LABEL_GROUP_MAX_COUNT).map(ask));
  return records.find((record) => record && !isFreed(record));
}

async function firstOf(
  responses: readonly Promise<FileRecord | undefined>[],
  isFreed: HomeSearch['isFreed'],
): Promise<FileRecord | undefined> {
  for (const response of responses) {
    const found = await response;
    if (found && !isFreed(found)) return found;
  }
  return undefined;
}

/** Whether `peer` is a home of the file. Homes learn of every change of its record. */
export function isHome(placement: ReadPlacement, record: FileRecord, peer: PeerId): boolean {
  return homesOf(placement, record.path, record).includes(peer);
}
