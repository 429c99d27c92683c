/**
 * Hashes of whole files in the store threads. A hash cannot be split, so each file keeps to one thread.
 *
 * A segment of this peer is read from its region file, while the main thread keeps it in its place. The
 * read bypasses the page cache where the write did: filling that cache costs more than the hash. Any other
 * segment comes from the data endpoint of a holder. Both ways use the same few buffers again and again.
 */
import { crc32c } from '@node-rs/crc32';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { combineCrc32c } from '../../../base/checksums/crc-combine.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { ExtraSum } from '../../../base/io/running-sum.ts';
import { ReadBudget } from '../../../cache/read-budget.ts';
import { CHECKSUM_BLOCK_BYTES, type SegmentCache } from '../../../cache/segment-cache.ts';
import type { HashedBytes, HashOrder } from '../../peers/peer-segments.ts';
import { crc32cOf } from '../../../cache/io/checksums/folding-memory.ts';
import type { PageBuffers } from '../lanes/page-buffers.ts';
import { PeerConnections, type PeerConnectionsOptions } from '../peer-connections.ts';
import type { OwnSegment, RegionReads } from './region-reads.ts';
import type { CallName, ThreadCalls } from './thread-calls.ts';

interface ThreadOrder extends HashOrder {
  /** Absent: the segment comes from `endpoint`. */
  readonly own?: OwnSegment;
  readonly token?: string | undefined;
}

/** The memory of the bytes is used again after the call. */
type TakeBytes = (bytes: Buffer) => void;

const HASH: CallName<ThreadOrder, HashedBytes> = 'hash';
/** More than the files that loads have open. Sessions that a leader has given up are dropped in turn. */
const SESSION_MAX_COUNT = 16_384;
/** So long a thread is kept for the next segment of a file. */
const SESSION_KEPT_MS = 3_600_000;
/** Smaller files end soon, so the next ones reach the threads that a busy pool adds. */
const OWN_THREAD_MIN_BYTES = 32 * 1024 * 1024;

export interface ThreadHashesOptions {
  readonly thread: ThreadCalls;
  readonly cache: Pick<SegmentCache, 'open'>;
  readonly token: () => string | undefined;
  /** Whether a file is written with direct I/O. */
  readonly isDirect: (filePath: string) => boolean;
}

/**
 * Runs in the main thread, and has a store thread add one segment to the hash of its file. A copy in this
 * cache that is damaged or cannot be read is dropped, as by any other read.
 * @param isOwn whether the order's endpoint is that of this peer
 */
export async function hashInThread(
  { thread, cache, token, isDirect }: ThreadHashesOptions,
  order: HashOrder,
  isOwn: boolean,
): Promise<HashedBytes> {
  const spread = {
    key: `hash ${order.id}`,
    keepMs: isLast(order) ? 0 : SESSION_KEPT_MS,
    isLong: order.fileSizeBytes >= OWN_THREAD_MIN_BYTES,
  };
  if (!isOwn) return thread.call(HASH, { ...order, token: token() }, { spread }).result;
  const segment = (await cache.open(order.key))?.placed;
  if (!segment) {
    throw new RingloadError('not_found', `segment ${String(order.key.index)} is not resident`);
  }
  try {
    const { path, offset } = segment.place();
    const own = { path, offset, lengthBytes: segment.lengthBytes, isDirect: isDirect(path) };
    const hashed = await thread.call(HASH, { ...order, own }, { spread }).result;
    if (hashed.crc32c !== segment.crc32c) throw segment.damaged();
    return hashed;
  } catch (thrown) {
    const { message, details } = toRingloadError(thrown);
    const code = details['readCode'];
    throw code === undefined ? thrown : segment.unread(String(code), message);
  } finally {
    segment.close();
  }
}

function isLast({ key, fileSizeBytes }: Pick<HashOrder, 'key' | 'fileSizeBytes'>): boolean {
  return (key.index + 1) * key.segmentSizeBytes >= fileSizeBytes;
}

/** Runs in a store thread: reads each segment from this cache or a peer, and adds it to its file's hash. */
export function handleHashes(
  main: ThreadCalls,
  peers: PeerConnectionsOptions,
  regions: RegionReads,
  buffers: PageBuffers,
): void {
  const nowMs = (): number => performance.now();
  const connections = new PeerConnections(peers, { buffers, room: new ReadBudget(), nowMs });
  const hashes = new RunningHashes();
  main.handle(HASH, ({ own, token, ...order }, { signal }) =>
    hashes.add(order, async (take) => {
      if (own) return regions.read(own, take);
      const { endpoint, key } = order;
      const request = { key, offset: 0 };
      const body = await connections.open({ endpoint, request, token, isAhead: true }, signal);
      const write = (bytes: Buffer, done: () => void): void => {
        take(bytes);
        done();
      };
      const failure = await new Promise<Error | undefined>((resolve) => {
        body.sendTo({ write }, resolve);
      });
      if (failure) throw failure;
    }),
  );
}

export class RunningHashes {
  /** By the id of the session and the index of the segment that comes next. */
  readonly #sums = new BoundedMap<string, ExtraSum>(SESSION_MAX_COUNT);

  /** See `HashSegment`. @param readSegment passes on the bytes of the segment, in their order */
  async add(
    { id, algorithm, key, fileSizeBytes }: HashOrder,
    readSegment: (take: TakeBytes) => Promise<void>,
  ): Promise<HashedBytes> {
    const name = `${id} ${String(key.index)}`;
    const sum = key.index === 0 ? new ExtraSum(algorithm, fileSizeBytes) : this.#sums.get(name);
    if (!sum) throw new RingloadError('conflict', 'the hasher has lost the first part of the hash');
    this.#sums.delete(name);
    let crc = 0;
    await readSegment((bytes) => {
      // The hash finds each block in the processor's cache.
      for (let at = 0; at < bytes.length; at += CHECKSUM_BLOCK_BYTES) {
        const block = bytes.subarray(at, at + CHECKSUM_BLOCK_BYTES);
        const isWhole = block.length === CHECKSUM_BLOCK_BYTES;
        crc = isWhole ? combineCrc32c(crc, crc32cOf(block), block.length) : crc32c(block, crc);
        sum.update(block);
      }
    });
    if (isLast({ key, fileSizeBytes })) return { crc32c: crc, value: sum.result() };
    this.#sums.set(`${id} ${String(key.index + 1)}`, sum);
    return { crc32c: crc };
  }
}
