/**
 * Asks owners to fill segments, once for all readers of this thread. Only the reader that asked first
 * keeps a connection, and its bytes come with the response.
 *
 * A fill may take long for good reasons, so no time-out ends it. While the owner is silent, it is
 * asked over its link whether it works on the segment. If it does not know of the fill, or hangs
 * (`source-choice.ts`), the request is cancelled.
 */
import type { StopSignal } from '../../../base/stop-signal.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { segmentName, type SegmentKey, type SegmentRange } from '../../../cache/segment-cache.ts';
import { SingleFlight } from '../../../cache/single-flight.ts';
import { isDeclined } from '../../../transfer/load-request.ts';
import type { Piece } from '../../../transfer/pieces.ts';
import type { ReadNetwork } from './read-network.ts';
import type { SourceChoice } from '../../../base/calls/source-choice.ts';

/**
 * The request is cancelled after so many "no" in a row. After one "no" the request or its response
 * may still be on its way.
 */
const MISSED_PROBES_MAX_COUNT = 2;

export interface FillRequest {
  readonly key: SegmentKey;
  readonly lengthBytes: number;
  readonly fileSizeBytes: number;
  /** As in `LoadRequest`. */
  readonly range?: SegmentRange;
}

/** One byte proves that the segment is filled. */
const ANY_BYTE: SegmentRange = { offset: 0, length: 1 };

/** The reader that began a fill, and its bytes once they arrived. */
interface Initiator {
  readonly range: SegmentRange;
  /** Ends the request and the body of its response. */
  readonly controller: AbortController;
  piece?: Piece;
  hasAsked?: true;
  hasLeft: boolean;
}

export interface SharedFillsOptions {
  readonly network: Pick<ReadNetwork, 'openSegment' | 'isLoading'>;
  readonly clock: Clock;
  /**
   * Tells how long an owner may be silent before it is asked, and whether it serves other readers.
   */
  readonly choice: Pick<
    SourceChoice,
    'watch' | 'isHung' | 'patienceMs' | 'bodyPatienceMs' | 'isSilent' | 'noteAlive' | 'noteFailure'
  >;
}

export class SharedFills {
  readonly #options: SharedFillsOptions;
  readonly #flights = new SingleFlight<void>();

  constructor(options: SharedFillsOptions) {
    this.#options = options;
  }

  /**
   * Resolves when `peer` holds the segment.
   * @throws deadline_exceeded, peer_unreachable, ufs_*, …
   */
  async run(peer: PeerId, request: FillRequest, signal: AbortSignal): Promise<void> {
    (await this.read(peer, request, ANY_BYTE, signal))?.close();
  }

  /**
   * As `run`, and returns the bytes of the range; the caller closes them. Undefined when another
   * reader had begun the fill: then the caller has to ask for its bytes.
   */
  async read(
    peer: PeerId,
    request: FillRequest,
    range: SegmentRange,
    signal: AbortSignal,
  ): Promise<Piece | undefined> {
    const name = `${peer}\0${segmentName(request.key)}`;
    const controller = new AbortController();
    const initiator: Initiator = { range, controller, hasLeft: false };
    try {
      await this.#flights.run(name, (all) => this.#fill(peer, request, initiator, all), signal);
      if (!initiator.piece) return undefined;
      signal.throwIfAborted();
      // Not earlier: other readers wait for the same response until the fill has ended.
      signal.addEventListener('abort', () => {
        controller.abort(signal.reason);
      });
      return initiator.piece;
    } catch (thrown) {
      initiator.hasLeft = true;
      initiator.piece?.close();
      // The owner has judged only the range of another reader.
      if (!initiator.hasAsked && isDeclined(toRingloadError(thrown)))
        return this.read(peer, request, range, signal);
      throw thrown;
    }
  }

  async #fill(
    peer: PeerId,
    { key, lengthBytes, fileSizeBytes, range }: FillRequest,
    initiator: Initiator,
    signal: StopSignal,
  ): Promise<void> {
    const { choice, network } = this.#options;
    const { controller } = initiator;
    initiator.hasAsked = true;
    const { offset, length } = initiator.range;
    const leave = (): void => {
      controller.abort(signal.reason);
    };
    signal.addEventListener('abort', leave, { once: true });
    const watch = this.#watch(peer, key, controller);
    try {
      const request = {
        key,
        offset,
        length,
        fill: { lengthBytes, fileSizeBytes },
        ...(range && { mayDecline: true }),
      };
      const piece = await network.openSegment(peer, request, controller.signal, {
        bodyPatienceMs: choice.bodyPatienceMs(peer),
        onAsked: () => {
          watch.begin();
        },
      });
      choice.noteAlive(peer);
      if (initiator.hasLeft) piece.close();
      else initiator.piece = piece;
    } catch (thrown) {
      choice.noteFailure(peer, thrown);
      throw controller.signal.aborted ? (controller.signal.reason as Error) : thrown;
    } finally {
      watch.end();
      signal.removeEventListener('abort', leave);
    }
  }

  #watch(
    peer: PeerId,
    key: SegmentKey,
    controller: AbortController,
  ): { begin(): void; end(): void } {
    const { clock, network, choice } = this.#options;
    let sinceMs = clock.nowMs();
    let timer: Timer | undefined;
    let watch: Timer | undefined;
    let missedProbes = 0;
    let isOver = false;
    const ask = (): Promise<boolean> => network.isLoading(peer, key);
    const giveUp = (): void => {
      const message = `peer ${peer} does not work on segment ${String(key.index)} of ${key.path}`;
      if (!isOver) controller.abort(new RingloadError('deadline_exceeded', message));
    };
    const onTick = (): void => {
      if (choice.isHung(peer)) giveUp();
    };
    const wait = (): void => {
      timer?.cancel();
      sinceMs = clock.nowMs();
      if (isOver) return;
      watch ??= choice.watch(peer, onTick, ask);
      timer = clock.setTimer(choice.patienceMs, () => void probe());
    };
    const probe = async (): Promise<void> => {
      const isAtWork = await ask().catch(() => false);
      // An owner that serves other readers is busy, and has not reached this request yet.
      const isBusy = isAtWork || !choice.isSilent(peer, sinceMs);
      missedProbes = isBusy ? 0 : missedProbes + 1;
      if (missedProbes < MISSED_PROBES_MAX_COUNT) wait();
      else giveUp();
    };
    return {
      begin: wait,
      end: () => {
        isOver = true;
        watch?.cancel();
        timer?.cancel();
      },
    };
  }
}
