/** How a verifying peer reaches the disks of all peers, including its own. */
import type { Epoch, PeerId } from '../../base/ids.ts';
import type { Owners } from '../../base/model/placement.ts';
import type { FileRecord, ScanRequest } from '../../cache/file-catalog.ts';
import type { SegmentCheck } from '../../cache/segment-cache.ts';
import type { CopyOrder, FileSegments, Results } from '../repair-network.ts';

export type Restored =
  | { readonly from: 'peer' | 'ufs'; readonly lengthBytes: number; readonly crc32c: number }
  | { readonly error: string };

export interface VerifyNetwork {
  /** Records at `root` and below it that come after `after`. @throws peer_unreachable, … */
  scan(peer: PeerId, request: ScanRequest): Promise<readonly FileRecord[]>;
  /** Reads and checks the segments. Responses are in the order of the request. @throws as above */
  check(peer: PeerId, lists: readonly FileSegments[]): Promise<readonly SegmentCheck[]>;
  /** The under store comes after the sources of an order. @throws as above */
  restore(peer: PeerId, orders: readonly CopyOrder[]): Promise<Results<Restored>>;
  /** The peers whose disks are full, or were during the job. Never rejects. */
  readonly fullPeers: () => Promise<readonly PeerId[]>;
  /** Stores the records on `peer`. False where the peer has a newer one, or a free covers it. @throws as above */
  restoreRecords(peer: PeerId, records: readonly FileRecord[]): Promise<Results<boolean>>;
}

export interface VerifyPlacement extends Owners {
  readonly epoch: Epoch;
  readonly isOnRing: (peer: PeerId) => boolean;
}
