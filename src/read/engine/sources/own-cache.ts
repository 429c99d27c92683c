/** This peer's cache as a source of segments. */
import type { StopSignal } from '../../../base/stop-signal.ts';
import type { SegmentCache, SegmentKey } from '../../../cache/segment-cache.ts';
import type { LoadRequest } from '../../../transfer/load-request.ts';
import type { Piece } from '../../../transfer/pieces.ts';
import type { SegmentLoader } from '../../../transfer/segment-loader.ts';
import type { FillRequest } from './shared-fills.ts';
import type { SegmentSlice } from './segment-slice.ts';

export interface OwnCache {
  /**
   * A range of a segment; undefined when the segment is not there.
   * @param isNew it was filled for this read
   */
  open(key: SegmentKey, offset: number, length: number, isNew: boolean): Promise<Piece | undefined>;
  has(key: SegmentKey): Promise<boolean>;
  /** Fills the segment from the under store. @throws as {@link SegmentLoader} */
  fill(request: FillRequest & Pick<LoadRequest, 'beforeCommit'>, signal: StopSignal): Promise<void>;
  /** Only for a guest: brings the whole segment from other peers, and tells where its bytes came from. */
  readonly copy?:
    | ((slice: SegmentSlice, signal: AbortSignal) => Promise<'peer' | 'ufs'>)
    | undefined;
}

/** For the main thread. */
export function ownCacheOf(
  cache: Pick<SegmentCache, 'open' | 'lookup'>,
  loader: Pick<SegmentLoader, 'load'>,
): OwnCache {
  return {
    open: async (key, offset, length) => {
      const reader = await cache.open(key);
      const chunks = reader && (() => reader.read(offset, length));
      return chunks && { length, chunks, close: () => reader.close() };
    },
    has: async (key) => (await cache.lookup(key)) !== undefined,
    fill: async (request, signal) => {
      await loader.load({ ...request, peerEndpoints: [], allowUfs: true }, signal);
    },
  };
}
