/**
 * The data plane for what lanes cannot receive: it reads asynchronous streams and writes to region
 * files. A peer runs it in the store threads.
 *
 * Each running fill writes one buffer of 1 MiB while it fills the next, so nothing is received faster than
 * it is written. A store may read straight into these buffers, and into several at once.
 */
import { asAbortSignal, cancellation, type StopSignal } from '../../base/stop-signal.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { ObjectAttributes } from '../../base/model/object-attributes.ts';
import type { UnderStores } from '../../stores/under-store.ts';
import {
  partReceived,
  type ExtentWriter,
  type FillCommand,
  type FillResult,
  type StreamFiller,
} from '../data-plane.ts';
import { givesWay } from '../urgency.ts';
import type { LendMemory } from '../../stores/range-reads.ts';
import type { PeerSegments } from '../peers/peer-segments.ts';
import { Checksummer } from '../../cache/io/checksums/checksummer.ts';
import { ExtraSum } from '../../base/io/running-sum.ts';

const WRITE_BUFFER_BYTES = 1024 * 1024;

interface WriteBuffers {
  take(neededBytes: number): Buffer;
  giveBack(buffer: Buffer): void;
}

const NEW_BUFFERS: WriteBuffers = {
  take: (neededBytes) => Buffer.allocUnsafeSlow(neededBytes),
  giveBack: () => undefined,
};

/** The write buffers that one fill has lent to its store. */
class Loans {
  readonly #buffers: WriteBuffers;
  readonly #maxCount: number;
  readonly #byChunk = new Map<Uint8Array, Buffer>();
  #filling: Promise<void> | undefined;

  constructor(buffers: WriteBuffers, maxCount: number) {
    this.#buffers = buffers;
    this.#maxCount = maxCount;
  }

  readonly lend: LendMemory = async (maxBytes, fill) => {
    const chunks: Buffer[] = [];
    for (
      let left = maxBytes;
      left > 0 && chunks.length < this.#maxCount;
      left -= WRITE_BUFFER_BYTES
    ) {
      const buffer = this.#buffers.take(Math.min(left, WRITE_BUFFER_BYTES));
      const chunk = buffer.subarray(0, left);
      this.#byChunk.set(chunk, buffer);
      chunks.push(chunk);
    }
    await (this.#filling = fill(chunks));
    return chunks;
  };

  /** The buffer that begins with the chunk, if it was lent. The caller has to give it back. */
  claim(chunk: Uint8Array): Buffer | undefined {
    const buffer = this.#byChunk.get(chunk);
    this.#byChunk.delete(chunk);
    return buffer;
  }

  /** A read of a cancelled fill may still run. */
  end(): void {
    const giveBack = (): void => this.#byChunk.forEach((buffer) => this.#buffers.giveBack(buffer));
    if (this.#byChunk.size > 0) this.#filling?.then(giveBack, giveBack);
  }
}

interface Progress {
  readonly loans: Loans;
  receivedBytes: number;
  /** See `RangeRequest.onTraffic`. */
  otherBytes: number;
  isChecked: boolean;
  attributes: ObjectAttributes | undefined;
  readonly sum: ExtraSum | undefined;
}

interface OpenSource {
  readonly body: AsyncIterable<Uint8Array>;
  /** CRC32C of the segment as the peer knows it; absent for under stores. */
  readonly crc32c?: number;
}

export class StreamDataPlane implements StreamFiller {
  readonly #stores: UnderStores;
  readonly #peers: PeerSegments;
  readonly #writer: ExtentWriter;
  readonly #buffers: WriteBuffers;
  readonly #lentMaxCount: number;

  /** @param options.lentMaxCount buffers for one read of a store; default 1 */
  constructor(options: {
    stores: UnderStores;
    peers: PeerSegments;
    writer: ExtentWriter;
    lentMaxCount?: number;
    buffers?: WriteBuffers;
  }) {
    this.#stores = options.stores;
    this.#peers = options.peers;
    this.#writer = options.writer;
    this.#lentMaxCount = options.lentMaxCount ?? 1;
    this.#buffers = options.buffers ?? NEW_BUFFERS;
  }

  async fill(command: FillCommand, stop: StopSignal): Promise<FillResult> {
    const signal = asAbortSignal(stop);
    const { lengthBytes } = command.extent;
    const checksummer = new Checksummer(lengthBytes);
    const progress: Progress = {
      loans: new Loans(this.#buffers, this.#lentMaxCount),
      receivedBytes: 0,
      otherBytes: 0,
      isChecked: false,
      attributes: undefined,
      sum: command.sum === undefined ? undefined : new ExtraSum(command.sum),
    };
    try {
      const source = await this.#open(command, progress, signal);
      await this.#receive(command, source.body, checksummer, progress, signal);
      const checksums = checksummer.result();
      if (source.crc32c !== undefined && source.crc32c !== checksums.crc32c) {
        throw new RingloadError(
          'segment_corrupt',
          'a peer sent a segment that does not match its checksum',
        );
      }
      const { sum, isChecked, attributes } = progress;
      return {
        ...checksums,
        lengthBytes,
        receivedBytes: trafficOf(progress),
        isChecked,
        ...(sum && { sum: sum.result() }),
        ...(attributes && { attributes }),
      };
    } catch (thrown) {
      const error = signal.aborted
        ? cancellation(signal, 'the write to the cache was cancelled')
        : toRingloadError(thrown);
      const details = { ...error.details, receivedBytes: trafficOf(progress) };
      throw new RingloadError(error.code, error.message, { details, cause: thrown });
    } finally {
      progress.loans.end();
    }
  }

  close(): Promise<void> {
    this.#peers.close();
    return Promise.resolve();
  }

  async #open(
    { source, urgency }: FillCommand,
    progress: Progress,
    signal: AbortSignal,
  ): Promise<OpenSource> {
    if (source.kind === 'ufs') {
      const onChecked = (): void => {
        progress.isChecked = true;
      };
      const onAttributes = (attributes: ObjectAttributes): void => {
        progress.attributes = attributes;
      };
      const onTraffic = (bytes: number): void => {
        progress.otherBytes += bytes;
      };
      const isFirst = source.range.offset === 0;
      const { lend } = progress.loans;
      const range = {
        ...source.range,
        lend,
        onChecked,
        onTraffic,
        ...(isFirst && { onAttributes }),
      };
      return { body: this.#stores.storeOf(range.path).readRange(range, signal) };
    }
    const { endpoint, key, lengthBytes } = source;
    const isAhead = givesWay(urgency);
    const segment = await this.#peers.open(endpoint, { key, offset: 0 }, signal, { isAhead });
    if (segment.lengthBytes !== lengthBytes) {
      throw new RingloadError(
        'segment_corrupt',
        `${endpoint} holds ${String(segment.lengthBytes)} bytes, not ${String(lengthBytes)}`,
      );
    }
    return segment;
  }

  async #receive(
    command: FillCommand,
    body: AsyncIterable<Uint8Array>,
    checksummer: Checksummer,
    progress: Progress,
    signal: AbortSignal,
  ): Promise<void> {
    const { extent } = command;
    const bufferBytes = Math.min(WRITE_BUFFER_BYTES, extent.lengthBytes);
    // Taken when the first bytes arrive: segments of small files need one buffer only.
    let buffer: Buffer | undefined;
    let used = 0;
    let writing: Promise<void> = Promise.resolve();
    let written = 0;
    const flush = async (full: Buffer): Promise<void> => {
      await writing;
      const bytes = full.subarray(0, used);
      checksummer.update(bytes);
      progress.sum?.update(bytes);
      writing = this.#writer.write(extent, written, bytes).finally(() => {
        this.#buffers.giveBack(full);
      });
      // The next `await writing` throws the failure. Without this handler Node would report it as
      // unhandled before that.
      writing.catch(() => undefined);
      written += used;
      used = 0;
      buffer = undefined;
    };
    try {
      for await (const chunk of body) {
        signal.throwIfAborted();
        progress.receivedBytes += chunk.length;
        if (progress.receivedBytes < extent.lengthBytes) partReceived();
        if (written + used + chunk.length > extent.lengthBytes) {
          throw new RingloadError(
            'ufs_bad_response',
            `received more than the ${String(extent.lengthBytes)} bytes asked for`,
          );
        }
        await command.admission?.pass(chunk.length, signal, command.urgency);
        const lent = buffer ? undefined : progress.loans.claim(chunk);
        if (lent) {
          [buffer, used] = [lent, chunk.length];
          await flush(lent);
          continue;
        }
        for (let at = 0; at < chunk.length;) {
          const part = chunk.subarray(at, at + bufferBytes - used);
          buffer ??= this.#buffers.take(bufferBytes);
          buffer.set(part, used);
          used += part.length;
          at += part.length;
          if (used === bufferBytes) await flush(buffer);
        }
      }
      if (buffer) await flush(buffer);
      await writing;
    } finally {
      if (buffer) this.#buffers.giveBack(buffer);
      await writing.catch(() => undefined);
    }
    if (written !== extent.lengthBytes) {
      throw new RingloadError(
        'ufs_bad_response',
        `received ${String(written)} of ${String(extent.lengthBytes)} bytes`,
      );
    }
  }
}

function trafficOf({ receivedBytes, otherBytes }: Progress): number {
  return Math.max(0, receivedBytes + otherBytes);
}
