/** Copies what a guest's readers ask for into its cache, unless the cache would decline the segment. */
import { RingloadError } from '../base/errors.ts';
import type { SegmentCache } from '../cache/segment-cache.ts';
import type { SegmentLoader } from '../transfer/segment-loader.ts';
import { type SegmentSlice, fillOf } from '../read/engine/sources/segment-slice.ts';
import type { GuestCopies } from './guest-copies.ts';

interface Parts {
  readonly cache: Pick<SegmentCache, 'declines'>;
  readonly loader: Pick<SegmentLoader, 'isLoading'>;
  readonly copies: Pick<GuestCopies, 'forReader'>;
}

/** @throws not_found if the reader has to go to the ring itself */
export async function copyForReader(
  { cache, loader, copies }: Parts,
  slice: SegmentSlice,
  signal: AbortSignal,
): Promise<'peer' | 'ufs'> {
  const { key, lengthBytes } = fillOf(slice);
  // A loaded file is always copied, because only other guests may still have it.
  const mayPass = slice.record.loadedBy === undefined && !loader.isLoading(key);
  if (mayPass && cache.declines(key, lengthBytes, slice))
    throw new RingloadError('not_found', 'this guest would not keep the segment');
  return copies.forReader(slice, signal);
}
