/**
 * Hashes of whole files in the store thread. It reads each segment from the data endpoint of a holder,
 * also from that of its own peer, so no byte passes a main thread.
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import { RingloadError } from '../../../base/errors.ts';
import { ExtraSum } from '../../../base/io/running-sum.ts';
import type { HashedBytes, HashOrder, HashSegment, PeerSegments } from '../../peer-segments.ts';
import { SegmentClient, type SegmentClientOptions } from '../segment-client.ts';
import type { CallName, ThreadCalls } from './thread-calls.ts';

const HASH: CallName<HashOrder & { readonly token: string | undefined }, HashedBytes> = 'hash';
/** More than the files that loads have open. Sessions that a leader has given up are dropped in turn. */
const SESSION_MAX_COUNT = 16_384;

/** The half of the main thread. */
export function hashInThread(thread: ThreadCalls, token: () => string | undefined): HashSegment {
  return (order) => thread.call(HASH, { ...order, token: token() }).result;
}

/** The half of the store thread. */
export function handleHashes(main: ThreadCalls, peers: Omit<SegmentClientOptions, 'token'>): void {
  let token: string | undefined;
  const hashes = new RunningHashes(new SegmentClient({ ...peers, token: () => token }));
  main.handle(HASH, (order, { signal }) => {
    ({ token } = order);
    return hashes.add(order, signal);
  });
}

export class RunningHashes {
  readonly #peers: Pick<PeerSegments, 'open'>;
  /** By the id of the session and the index of the segment that comes next. */
  readonly #sums = new BoundedMap<string, ExtraSum>(SESSION_MAX_COUNT);

  constructor(peers: Pick<PeerSegments, 'open'>) {
    this.#peers = peers;
  }

  /** See {@link HashSegment}. */
  async add(order: HashOrder, signal: AbortSignal): Promise<HashedBytes> {
    const { id, algorithm, key, endpoint, fileSizeBytes } = order;
    const name = `${id} ${String(key.index)}`;
    const sum = key.index === 0 ? new ExtraSum(algorithm, fileSizeBytes) : this.#sums.get(name);
    if (!sum) throw new RingloadError('conflict', 'the hasher has lost the first part of the hash');
    this.#sums.delete(name);
    const crc = new ExtraSum('crc32c');
    const { body } = await this.#peers.open(endpoint, { key, offset: 0 }, signal, {
      isAhead: true,
    });
    for await (const chunk of body) {
      sum.update(chunk);
      crc.update(chunk);
    }
    const crc32c = Number.parseInt(crc.result(), 16);
    const next = key.index + 1;
    if (next * key.segmentSizeBytes >= fileSizeBytes) return { crc32c, value: sum.result() };
    this.#sums.set(`${id} ${String(next)}`, sum);
    return { crc32c };
  }
}
