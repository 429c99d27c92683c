/** Reads a segment from the store once more, for a copy that no peer can confirm. */
import { RingloadError } from '../../base/errors.ts';
import type { Crc32c, ResidentSegment } from '../../cache/segment-cache.ts';
import type { RangeRequest } from '../../stores/range-reads.ts';
import { isUnreachable, type StoreReach } from '../../stores/reach.ts';
import type { UfsObject, UnderStore, UnderStores } from '../../stores/under-store.ts';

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
    const range = { path, version, sizeBytes, offset, length };
    return { sum: await sumOfRange(store, range, crc32c, signal) };
  };
  const found = await reach.ifReachable(path, read).catch((thrown: unknown) => {
    signal.throwIfAborted();
    return isUnreachable(thrown) ? undefined : { sum: undefined };
  });
  if (!found) throw new RingloadError('ufs_unavailable', `the store of ${path} does not answer`);
  return found.sum;
}

/** @throws ufs_* */
export async function sumOfRange(
  store: Pick<UnderStore, 'readRange'>,
  range: RangeRequest,
  crc32c: Crc32c,
  signal: AbortSignal,
): Promise<number> {
  let [sum, length] = [0, 0];
  for await (const chunk of store.readRange(range, signal)) {
    sum = crc32c(chunk, sum);
    length += chunk.length;
  }
  if (length === range.length) return sum;
  const message = `the store has sent ${length} of ${range.length} bytes of ${range.path}`;
  throw new RingloadError('ufs_bad_response', message);
}
