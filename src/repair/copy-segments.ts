/** Carries out a copy order on this peer: copies segments from other peers, one after the other. */
import { withTimeout, type Clock } from '../base/clock.ts';
import { toRingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import type { SegmentLoader } from '../data/segment-loader.ts';
import { segmentKeyOf } from '../cache/segment-store.ts';
import type { CopyOrder } from './repair-network.ts';

export interface CopyOptions {
  readonly loader: SegmentLoader;
  readonly endpointOf: (peer: PeerId) => string | undefined;
  /** Deadline of the whole order, divided equally among its segments. */
  readonly deadlineMs: number;
  /** Whether this peer may store segments of the file now. */
  readonly mayStore: (record: FileRecord) => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called for each segment that was not on this peer before. */
  readonly onCopied: () => void;
}

/** Resolves with the number of segments that are on this peer at the end. Never rejects. */
export async function copySegments(options: CopyOptions, order: CopyOrder): Promise<number> {
  const { loader, endpointOf, deadlineMs, clock, logger, onCopied, mayStore } = options;
  const { record, indexes, sources } = order;
  const peerEndpoints = sources.flatMap((peer) => endpointOf(peer) ?? []);
  const shareMs = Math.max(1, Math.floor(deadlineMs / indexes.length));
  let copiedCount = 0;
  for (const index of indexes) {
    // Why the check is repeated: the file may be freed while its segments are being copied.
    if (!mayStore(record)) break;
    const start = index * record.segmentSizeBytes;
    const request = {
      key: segmentKeyOf(record, index),
      lengthBytes: Math.min(record.segmentSizeBytes, record.sizeBytes - start),
      fileSizeBytes: record.sizeBytes,
      peerEndpoints,
      isRepair: true,
      allowUfs: false,
    };
    try {
      const load = (signal: AbortSignal) => loader.load(request, signal);
      const { filled } = await withTimeout(clock, shareMs, load);
      if (filled) onCopied();
      copiedCount += 1;
    } catch (thrown) {
      // Why the loop continues: one failed segment must not stop the others; the next round of repair
      // finds what is still missing.
      const { code, message } = toRingloadError(thrown);
      logger.debug('copy not made', { path: record.path, segment: index, code, reason: message });
    }
  }
  return copiedCount;
}
