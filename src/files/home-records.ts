/** Finds the record of a file at its homes, the owners of its first segment. */
import type { PeerId } from '../base/ids.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import type { ReadNetwork, ReadPlacement } from './read-network.ts';

export interface HomeSearch {
  readonly network: Pick<ReadNetwork, 'recordAt'>;
  readonly placement: ReadPlacement;
  readonly isFreed: (record: FileRecord) => boolean;
  /**
   * No home knew the file a moment ago. All homes are then asked at once, so that another "unknown"
   * comes quickly.
   */
  readonly isUnlikely?: boolean;
}

/** Homes that are asked: enough for the usual number of replicas and former owners. */
const HOME_MAX_COUNT = 5;

/** The record from the first reachable other home that knows the file. */
export async function recordAtHomes(
  { network, placement, isFreed, isUnlikely = false }: HomeSearch,
  path: string,
): Promise<FileRecord | undefined> {
  const homes = placement
    .ownersOf({ path, index: 0, segmented: true }, HOME_MAX_COUNT)
    .filter((peer) => peer !== placement.self);
  const ask = (peer: PeerId): Promise<FileRecord | undefined> =>
    network.recordAt(peer, path).catch(() => undefined);
  const reachable = homes.filter((peer) => placement.isReachable(peer));
  const answers = isUnlikely ? reachable.map(ask) : [];
  for (const [position, peer] of reachable.entries()) {
    const found = await (answers[position] ?? ask(peer));
    if (found && !isFreed(found)) return found;
  }
  return undefined;
}

/** Whether `peer` is a home of the file. Homes learn of every change of its record. */
export function isHome(
  placement: ReadPlacement,
  { path, replicaCount }: FileRecord,
  peer: PeerId,
): boolean {
  return placement.ownersOf({ path, index: 0, segmented: true }, replicaCount).includes(peer);
}
