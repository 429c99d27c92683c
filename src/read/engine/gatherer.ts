/**
 * Reads many files for one client, in the order asked, ahead of the client.
 *
 * Short ranges are read into memory by many reads at once. A longer range is opened, and its bytes
 * are read when its turn comes. So memory has a bound, however slow the client is.
 */
import { ByteRoom } from '../../base/limits/byte-room.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { FoundFile } from './records/store-lookups.ts';
import { ATTEMPT_MAX_COUNT, takesOtherVersion, type WantedPart } from './door.ts';

/** A file, or a part of it. */
export interface WantedRange {
  readonly path: string;
  readonly range?: WantedPart;
}

/** The bytes of one {@link WantedRange}, which belong to one version of the file. */
export interface GatheredRange {
  readonly record: Pick<FoundFile, 'version' | 'mtimeMs'>;
  /** Bytes of the range. */
  readonly length: number;
  /** Exactly `length` bytes. Only a long range can fail here, while it is read. */
  readonly chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
}

export type ReadRange = (wanted: WantedRange) => Promise<GatheredRange>;

export interface GathererOptions {
  /** Limits for one client and for all together, in bytes. Default: 16 MiB and 128 MiB. */
  readonly clientMaxBytes?: number;
  readonly maxBytes?: number;
}

/** Longer ranges are not read ahead. */
export const SHORT_MAX_BYTES = 1024 * 1024;
/** What a range counts until its length is known. */
const EXPECTED_BYTES = 256 * 1024;
const CLIENT_MAX_BYTES = 16 * 1024 * 1024;
const MAX_BYTES = 128 * 1024 * 1024;

export class Gatherer {
  readonly #clientMaxBytes: number;
  readonly #room: ByteRoom;

  constructor({ clientMaxBytes = CLIENT_MAX_BYTES, maxBytes = MAX_BYTES }: GathererOptions = {}) {
    this.#clientMaxBytes = clientMaxBytes;
    this.#room = new ByteRoom(maxBytes);
  }

  /**
   * For each wanted range its bytes, or the error why there are none. An error in place of a range is
   * passed on. The bytes of one are to be used before the next one is taken.
   */
  async *gather(
    wanted: readonly (WantedRange | RingloadError)[],
    read: ReadRange,
  ): AsyncGenerator<GatheredRange | RingloadError, void, undefined> {
    const room = new ByteRoom(this.#clientMaxBytes, this.#room);
    const ahead: EarlyRead[] = [];
    let begun = 0;
    try {
      for (let at = 0; at < wanted.length; at++) {
        // The next range is always read, so that no client waits for the memory of others.
        for (; begun < wanted.length && (begun === at || room.fits(EXPECTED_BYTES)); begun++) {
          ahead.push(new EarlyRead(read, wanted[begun] as WantedRange | RingloadError, room));
        }
        const [first] = ahead as [EarlyRead];
        yield first.result ?? (await first.settled);
        first.close();
        ahead.shift();
      }
    } finally {
      for (const early of ahead) early.close();
    }
  }
}

/** One range that is read before its turn. */
class EarlyRead {
  readonly settled: Promise<GatheredRange | RingloadError>;
  /** Present when the promise has settled. */
  result: GatheredRange | RingloadError | undefined;
  readonly #room: ByteRoom;
  #heldBytes = EXPECTED_BYTES;
  #isClosed = false;
  /** The bytes of a long range. */
  #open: AsyncIterator<Uint8Array> | undefined;

  constructor(read: ReadRange, wanted: WantedRange | RingloadError, room: ByteRoom) {
    this.#room = room;
    room.take(this.#heldBytes);
    const running =
      wanted instanceof RingloadError ? Promise.reject(wanted) : this.#run(() => read(wanted));
    this.settled = running.then(
      (result) => (this.result = result),
      (thrown: unknown) => (this.result = toRingloadError(thrown)),
    );
  }

  /** The bytes were used, or the request has ended. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#room.giveBack(this.#heldBytes);
    // Not awaited: a read under way may wait for the network, and has its own time-out.
    this.#open?.return?.().catch(() => undefined);
  }

  #hold(bytes: number): void {
    this.#room.take(bytes - this.#heldBytes);
    this.#heldBytes = bytes;
  }

  /** No byte of a short range has left when its file turns out to have changed, so it is read anew. */
  async #run(open: () => Promise<GatheredRange>): Promise<GatheredRange> {
    for (let attemptCount = 1; ; attemptCount++) {
      const opened = await open();
      try {
        return await this.#readAhead(opened);
      } catch (thrown) {
        const isLast = this.#isClosed || attemptCount === ATTEMPT_MAX_COUNT;
        if (isLast || !takesOtherVersion(toRingloadError(thrown))) throw thrown;
      }
    }
  }

  async #readAhead(opened: GatheredRange): Promise<GatheredRange> {
    const { length } = opened;
    if (!(Symbol.asyncIterator in opened.chunks)) {
      if (!this.#isClosed) this.#hold(length);
      return opened;
    }
    const iterator = opened.chunks[Symbol.asyncIterator]();
    this.#open = iterator;
    const moreBytes = length - this.#heldBytes;
    const isLong = length > SHORT_MAX_BYTES || (moreBytes > 0 && !this.#room.fits(moreBytes));
    if (this.#isClosed) await iterator.return?.();
    if (isLong) return { ...opened, chunks: { [Symbol.asyncIterator]: () => iterator } };
    if (!this.#isClosed) this.#hold(length);
    const chunks: Uint8Array[] = [];
    let readBytes = 0;
    for (let step = await iterator.next(); !step.done; step = await iterator.next()) {
      chunks.push(step.value);
      readBytes += step.value.length;
      if (this.#isClosed) break;
    }
    if (!this.#isClosed) this.#open = undefined;
    if (readBytes !== length && !this.#isClosed) {
      const message = `read ${readBytes} bytes where ${length} were announced`;
      throw new RingloadError('internal', message);
    }
    return { ...opened, chunks };
  }
}
