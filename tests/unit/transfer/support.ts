/** A data plane from memory to memory, whose fills wait for the test where it wants. */
import { Readable } from 'node:stream';
import { RingloadError, toRingloadError } from '../../../src/base/errors.ts';
import type { Clock } from '../../../src/base/clock.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';
import { nativeCrc32c } from '../../../src/cache/io/checksums/native-crc32c.ts';
import { MemorySegmentCache } from '../../support/memory/memory-segment-cache.ts';
import type { SegmentKey } from '../../../src/cache/segment-cache.ts';
import type {
  StreamFiller,
  FillCommand,
  FillResult,
  FillSource,
} from '../../../src/transfer/data-plane.ts';
import { Checksummer } from '../../../src/cache/io/checksums/checksummer.ts';
import { sumOf } from '../../../src/base/io/running-sum.ts';
import type { LoadRequest } from '../../../src/transfer/segment-loader.ts';
import { SourceChoice } from '../../../src/base/calls/source-choice.ts';

export const SEGMENT_BYTES = 8;

export function newStore(capacityBytes = 1024 * 1024): MemorySegmentCache {
  return new MemorySegmentCache({ capacityBytes, crc32c: nativeCrc32c });
}

export function keyOf(path = 's3://b/a', index = 0, version = 'v1'): SegmentKey {
  return { path, version, segmentSizeBytes: SEGMENT_BYTES, index };
}

export function requestOf(changes: Partial<LoadRequest> = {}): LoadRequest {
  return {
    key: keyOf(),
    lengthBytes: SEGMENT_BYTES,
    fileSizeBytes: SEGMENT_BYTES,
    peerEndpoints: [],
    allowUfs: true,
    ...changes,
  };
}

/** How long a peer is waited for in vain, as far as the memory of mute ones knows. */
export const WAIT_MS = 3000;

export function newMutes(clock: Clock = new ManualClock()): SourceChoice<string> {
  return new SourceChoice<string>({ clock, pauseMs: 2 * WAIT_MS });
}

export class TestPlane implements StreamFiller {
  /** What was asked, in order: `ufs` or the endpoint of a peer. */
  readonly asked: string[] = [];
  /** Runs before a fill writes: waits or throws. */
  before: (source: FillSource, signal: AbortSignal) => Promise<void> | void = () => undefined;
  readonly #cache: MemorySegmentCache;

  constructor(cache: MemorySegmentCache) {
    this.#cache = cache;
  }

  async fill({ source, extent, sum }: FillCommand, signal: AbortSignal): Promise<FillResult> {
    this.asked.push(source.kind === 'ufs' ? 'ufs' : source.endpoint);
    const bytes = new Uint8Array(extent.lengthBytes).fill(7);
    try {
      await this.before(source, signal);
      signal.throwIfAborted();
    } catch (thrown) {
      const { code, message } = toRingloadError(thrown);
      throw new RingloadError(code, message, { details: { receivedBytes: 3 } });
    }
    await this.#cache.write(extent, 0, bytes);
    const sums = new Checksummer(bytes.length);
    sums.update(bytes);
    const { lengthBytes } = extent;
    const told = sum === undefined ? {} : { sum: await sumOf(sum, Readable.from([bytes])) };
    return { ...sums.result(), ...told, lengthBytes, receivedBytes: lengthBytes };
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

/** A door that a fill waits behind. */
export class Gate {
  open!: () => void;
  readonly opened = new Promise<void>((resolve) => {
    this.open = resolve;
  });
}

/** Lets everything happen that needs no clock. */
export function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
