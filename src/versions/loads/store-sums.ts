/** Reads a segment from the store once more, for a copy that no peer can confirm. */
import { RingloadError } from '../../base/errors.ts';
import type { Crc32c, ResidentSegment } from '../../cache/segment-cache.ts';
import { isUnreachable, type StoreReach } from '../../stores/reach.ts';
import type { UfsObject, UnderStores } from '../../stores/under-store.ts';

export interface StoreSumOptions {
  readonly stores: Pick<UnderStores, 'storeOf'>;
  readonly reach: Pick<StoreReach, 'ifReachable'>;
  readonly crc32c: Crc32c;
  /** Aborted when this peer shuts down. */
  readonly signal: AbortSignal;
}

/**
 * @returns undefined if the store does not give that version of the file, or the file is not wanted
 * @throws ufs_unavailable while the store is away
 */
export async function sumAtStore(
  { stores, reach, crc32c, signal }: StoreSumOptions,
  { key: { path, version, segmentSizeBytes, index }, lengthBytes: length }: ResidentSegment,
  isWanted: (file: UfsObject) => boolean,
): Promise<number | undefined> {
  const read = async (): Promise<{ readonly sum?: number }> => {
    const store = stores.storeOf(path);
    const file = await store.stat(path, signal);
    const [{ sizeBytes }, offset] = [file, index * segmentSizeBytes];
    if (file.version !== version || offset + length > sizeBytes || !isWanted(file)) return {};
    let sum = 0;
    for await (const chunk of store.readRange({ path, version, sizeBytes, offset, length }, signal))
      sum = crc32c(chunk, sum);
    return { sum };
  };
  const found = await reach.ifReachable(path, read).catch((thrown: unknown) => {
    signal.throwIfAborted();
    return isUnreachable(thrown) ? undefined : { sum: undefined };
  });
  if (!found) throw new RingloadError('ufs_unavailable', `the store of ${path} does not answer`);
  return found.sum;
}
