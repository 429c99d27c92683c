/**
 * Reads short files with the least work, for clients that want many of them: the record is in memory
 * that threads share, or the home of the file sends record and bytes at once. No main thread but this
 * one hears of it. What is not found like this is left to {@link FileReader}.
 */
import type { Clock } from '../base/clock.ts';
import type { PeerId } from '../base/ids.ts';
import type { DescribedFile, FileRecord } from '../cache/file-catalog.ts';
import type { SharedRecords } from '../cache/index/shared-records.ts';
import type { SegmentStore } from '../cache/segment-store.ts';
import type { FileRequest } from '../data/file-request.ts';
import type { UnderStores } from '../ufs/under-store.ts';
import type { GatheredRange, WantedRange } from './gatherer.ts';
import type { ReadPlacement } from './read-network.ts';
import { keyOf, type SegmentSlice } from './segment-slice.ts';

export interface HomeAnswer {
  readonly record: DescribedFile;
  /** The whole range. */
  readonly bytes: Uint8Array;
}

export interface ShortReadsOptions {
  readonly shared: SharedRecords;
  readonly stores: Pick<UnderStores, 'storeOf'>;
  readonly store: Pick<SegmentStore, 'open'>;
  /** Told of each range that was read. */
  readonly onServed: (from: 'local' | 'peer', slice: SegmentSlice) => void;
  readonly placement: () => ReadPlacement;
  /**
   * Asks a home of the file. Undefined: it does not have the bytes at hand.
   * @throws peer_unreachable, deadline_exceeded
   */
  readonly ask: (peer: PeerId, request: FileRequest) => Promise<HomeAnswer | undefined>;
  readonly clock: Clock;
}

/** A peer that did not answer is not asked for this time. */
const SILENT_MS = 5000;
/** A peer that answered another request within this time is busy and not silent. */
const BUSY_MS = 1000;
/** Requests to one peer at the same time: more would only wait there, each with a connection. */
const ASKED_MAX_COUNT = 8;
/** Longer ranges are given out while they are read. */
const HERE_MAX_BYTES = 1024 * 1024;

export class ShortReads {
  readonly #options: ShortReadsOptions;
  readonly #homes = new Map<PeerId, Home>();

  constructor(options: ShortReadsOptions) {
    this.#options = options;
  }

  /**
   * Undefined: the range has to be read in another way, which may find an error.
   * @throws path_not_mounted
   */
  async read({ path, range }: WantedRange): Promise<GatheredRange | undefined> {
    const { shared, stores } = this.#options;
    const record = shared.find(path);
    if (!record && !shared.mayAskOthers(path)) return undefined;
    // A path outside the mounts is refused, even if it is cached.
    stores.storeOf(path);
    return record ? this.#readHere(record, range) : this.#askHome(path, range);
  }

  async #readHere(
    record: FileRecord,
    range: WantedRange['range'],
  ): Promise<GatheredRange | undefined> {
    const { sizeBytes, segmentSizeBytes } = record;
    const begin = range?.offset ?? 0;
    const length = Math.min(range?.length ?? Infinity, sizeBytes - begin);
    const index = Math.floor(begin / segmentSizeBytes);
    const offset = begin - index * segmentSizeBytes;
    const isShort = length <= HERE_MAX_BYTES && offset + length <= segmentSizeBytes;
    if (length <= 0 || !isShort) return undefined;
    const slice = { record, index, offset, length };
    const segment = await this.#options.store.open(keyOf(slice));
    if (!segment) return undefined;
    try {
      const chunks: Uint8Array[] = [];
      for await (const chunk of segment.read(offset, length)) chunks.push(chunk);
      this.#options.onServed('local', slice);
      return { record, length, chunks };
    } catch {
      // The copy is dropped and counted. Other peers may have a sound one.
      return undefined;
    } finally {
      segment.close();
    }
  }

  async #askHome(path: string, range: WantedRange['range']): Promise<GatheredRange | undefined> {
    const { placement, ask, shared, clock, onServed } = this.#options;
    const { ownersOf, self, isReachable } = placement();
    const [id] = ownersOf({ path, index: 0, segmented: true }, 1);
    if (id === undefined || id === self || !isReachable(id)) return undefined;
    let home = this.#homes.get(id);
    if (!home) this.#homes.set(id, (home = new Home(clock)));
    if (home.isSilent) return undefined;
    const last = range?.length === undefined ? {} : { last: range.offset + range.length - 1 };
    const asked = range && ({ kind: 'from', first: range.offset, ...last } as const);
    const answer = await home.run(() =>
      ask(id, { path, view: shared.view, range: asked, isHead: false }),
    );
    if (!answer) return undefined;
    const { record, bytes } = answer;
    const { length } = bytes;
    const index = Math.floor((range?.offset ?? 0) / record.segmentSizeBytes);
    onServed('peer', { record, index, offset: 0, length });
    return { record, length, chunks: [bytes] };
  }
}

/** Another peer, as far as it is asked for short files. */
class Home {
  readonly #clock: Clock;
  readonly #waiting: (() => void)[] = [];
  #askedCount = 0;
  #heardMs = Number.NEGATIVE_INFINITY;
  #silentUntilMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isSilent(): boolean {
    return this.#clock.nowMs() < this.#silentUntilMs;
  }

  /** Asks in its turn. Undefined: the peer has nothing to give, or does not answer. */
  async run<T>(ask: () => Promise<T | undefined>): Promise<T | undefined> {
    if (this.#askedCount < ASKED_MAX_COUNT) this.#askedCount++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      if (this.isSilent) return undefined;
      const answer = await ask();
      this.#heardMs = this.#clock.nowMs();
      return answer;
    } catch {
      const nowMs = this.#clock.nowMs();
      if (nowMs - this.#heardMs > BUSY_MS) this.#silentUntilMs = nowMs + SILENT_MS;
      return undefined;
    } finally {
      const next = this.#waiting.shift();
      if (next) next();
      else this.#askedCount--;
    }
  }
}
