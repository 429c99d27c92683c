/**
 * Hashes of whole files in the store thread, so that no byte passes a main thread.
 *
 * A segment of this peer is read from its region file, while the main thread keeps it in its place. The
 * read bypasses the page cache where the write did: filling that cache costs more than the hash. Any other
 * segment comes from the data endpoint of a holder. Both ways use the same few buffers again and again.
 */
import { constants } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { crc32c } from '@node-rs/crc32';
import { BoundedMap } from '../../../../base/collections/bounded-map.ts';
import { combineCrc32c } from '../../../../base/checksums/crc-combine.ts';
import { RingloadError, toRingloadError } from '../../../../base/errors.ts';
import { ExtraSum } from '../../../../base/io/running-sum.ts';
import { ReadBudget } from '../../../../cache/read-budget.ts';
import { CHECKSUM_BLOCK_BYTES, type SegmentCache } from '../../../../cache/segment-cache.ts';
import type { HashedBytes, HashOrder } from '../../peers/peer-segments.ts';
import { WriteTurns } from '../../limits/write-turns.ts';
import { crc32cOf } from '../../../../cache/io/checksums/folding-memory.ts';
import { OpenFiles, readSome, type Descriptor } from '../open-files.ts';
import { PAGE_BYTES, PageBuffers } from '../lanes/page-buffers.ts';
import { isRefusal } from '../lanes/target-files.ts';
import { PeerConnections, type PeerConnectionsOptions } from '../peer-connections.ts';
import type { CallName, ThreadCalls } from './thread-calls.ts';

/** A segment in a region file of this peer. */
interface OwnSegment {
  readonly path: string;
  readonly offset: number;
  readonly lengthBytes: number;
  /** Whether direct I/O may read it. */
  readonly isDirect: boolean;
}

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
/** Of all hashes on one disk, as for the copies that a data endpoint sends. */
const READ_MAX_COUNT = 2;

export interface ThreadHashesOptions {
  readonly thread: ThreadCalls;
  readonly cache: Pick<SegmentCache, 'open'>;
  readonly token: () => string | undefined;
  /** Whether a file is written with direct I/O. */
  readonly isDirect: (filePath: string) => boolean;
}

/**
 * The half of the main thread, a `HashSegment`. An own copy that is damaged or cannot be read is dropped,
 * as by any other read.
 * @param isOwn whether the order's endpoint is that of this peer
 */
export async function hashInThread(
  { thread, cache, token, isDirect }: ThreadHashesOptions,
  order: HashOrder,
  isOwn: boolean,
): Promise<HashedBytes> {
  if (!isOwn) return thread.call(HASH, { ...order, token: token() }).result;
  const segment = (await cache.open(order.key))?.placed;
  if (!segment) {
    throw new RingloadError('not_found', `segment ${String(order.key.index)} is not resident`);
  }
  try {
    const { path, offset } = segment.place();
    const own = { path, offset, lengthBytes: segment.lengthBytes, isDirect: isDirect(path) };
    const hashed = await thread.call(HASH, { ...order, own }).result;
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

/** The half of the store thread. @param readersWait whether a reader of this peer waits for a fill */
export function handleHashes(
  main: ThreadCalls,
  peers: PeerConnectionsOptions,
  readersWait: () => boolean,
): void {
  const buffers = new PageBuffers();
  const regions = new RegionReads(buffers, new WriteTurns(readersWait, READ_MAX_COUNT));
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

class RegionReads {
  /** No file stays open: a region that is not in use may be removed. */
  readonly #files = new OpenFiles(0);
  readonly #buffers: PageBuffers;
  readonly #turns: WriteTurns;
  #isDirectRefused = false;

  constructor(buffers: PageBuffers, turns: WriteTurns) {
    this.#buffers = buffers;
    this.#turns = turns;
  }

  /**
   * The disk reads the next piece while one is taken. A file that ends early gives fewer bytes, and so
   * another CRC32C. @throws cache_io
   */
  async read(segment: OwnSegment, take: TakeBytes): Promise<void> {
    const { path, offset, lengthBytes } = segment;
    const isDirect = segment.isDirect && !this.#isDirectRefused && offset % PAGE_BYTES === 0;
    const file = this.#files.use(path, constants.O_RDONLY | (isDirect ? constants.O_DIRECT : 0));
    let [buffer, other] = [this.#buffers.take(lengthBytes), this.#buffers.take(lengthBytes)];
    let from = 0;
    try {
      const fd = await file.opened;
      let piece = buffer.subarray(0, 0);
      for (; from < lengthBytes; from += buffer.length) {
        [buffer, other] = [other, buffer];
        const reading = this.#piece(fd, buffer, offset + from, lengthBytes - from);
        [piece] = await Promise.all([reading, nextTurn(piece).then(take)]);
      }
      take(piece);
    } catch (thrown) {
      const { code = '', message } = thrown as NodeJS.ErrnoException;
      if (!isDirect || from > 0 || !isRefusal(thrown))
        throw new RingloadError('cache_io', message, { details: { readCode: code } });
      this.#isDirectRefused = true;
      await this.read(segment, take);
    } finally {
      this.#buffers.giveBack(buffer);
      this.#buffers.giveBack(other);
      this.#files.release(file);
    }
  }

  async #piece(
    fd: Descriptor,
    buffer: Buffer,
    position: number,
    maxBytes: number,
  ): Promise<Buffer> {
    const pagesBytes = Math.min(buffer.length, Math.ceil(maxBytes / PAGE_BYTES) * PAGE_BYTES);
    const bytesRead = await this.#turns.of(fd.queue).run(
      () => readSome(fd, buffer.subarray(0, pagesBytes), position),
      () => true,
    );
    return buffer.subarray(0, Math.min(maxBytes, bytesRead));
  }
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
    const next = key.index + 1;
    if (next * key.segmentSizeBytes >= fileSizeBytes) return { crc32c: crc, value: sum.result() };
    this.#sums.set(`${id} ${String(next)}`, sum);
    return { crc32c: crc };
  }
}
