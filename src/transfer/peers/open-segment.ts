/** Serves requests at the data endpoint of this peer. */
import type { SegmentKey } from '../../cache/segment-cache.ts';
import type { SegmentLoader } from '../segment-loader.ts';
import type { SegmentRequest } from './segment-request.ts';

/**
 * Opens a segment that is in the cache. If it is missing and the request says how to load it, loads
 * it from the under store first.
 */
export async function openSegment<Opened>(
  cache: { open(key: SegmentKey): Promise<Opened | undefined> },
  loader: SegmentLoader,
  { key, fill, mayDecline, offset, length }: SegmentRequest,
  signal: AbortSignal,
): Promise<Opened | undefined> {
  const resident = await cache.open(key);
  if (resident || !fill) return resident;
  const range = mayDecline && length !== undefined ? { offset, length } : undefined;
  await loader.load({ key, ...fill, range, peerEndpoints: [], allowUfs: true }, signal);
  return cache.open(key);
}
