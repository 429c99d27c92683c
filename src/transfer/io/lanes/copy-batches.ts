/**
 * Copies small segments from other peers by the hundred: those that wait for the same peer go into
 * one request (`batch-request.ts`), and are ready to be committed together.
 *
 * While two requests to a peer are under way, further copies gather until they fill a request. Full ones
 * are bounded like those for large segments, by the limit that follows the link. What a peer
 * does not send is left to the caller, which asks for it alone. So are all copies from peers that do
 * not know this request, and copies that a reader waits for.
 */
import { StopController, cancellation, type StopSignal } from '../../../base/stop-signal.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../../cache/segment-cache.ts';
import {
  BATCH_MAX_BYTES,
  BATCH_MAX_COUNT,
  BATCHED_MAX_BYTES,
  formatBatchRequest,
} from '../../peers/batch-request.ts';
import type { ExtentPlacer, FillCommand, FillResult } from '../../data-plane.ts';
import { givesWay, Urgency } from '../../urgency.ts';
import { checksumsOf } from '../../../cache/io/checksums/checksummer.ts';
import type { PeerAccess } from '../data-endpoint.ts';
import { PART, type LaneReport, type LaneTarget } from './lane-orders.ts';
import type { LaneThreads } from './lane-threads.ts';
import { brokenOff, requestTo, watchOf } from './peer-copy.ts';

/** One is received while the other is asked for. */
const GATHERING_COUNT = 2;

export interface CopyBatchesOptions {
  readonly threads: Pick<LaneThreads, 'run'>;
  readonly placer: Pick<ExtentPlacer, 'writeFailed'>;
  readonly peers: PeerAccess;
}

/** Where a segment goes, and how the peer finds it. */
export interface BatchTarget {
  readonly place: LaneTarget;
  readonly hash: Uint32Array;
}

interface Copy {
  readonly command: FillCommand;
  readonly target: BatchTarget;
  readonly signal: StopSignal;
  readonly resolve: (filled: FillResult | undefined) => void;
  readonly reject: (error: Error) => void;
}

/** The copies from one peer that have the same limits of bandwidth. */
interface Queue {
  readonly name: string;
  readonly endpoint: string;
  readonly waiting: Set<Copy>;
  runningCount: number;
  isDue?: boolean;
}

export class CopyBatches {
  readonly #options: CopyBatchesOptions;
  readonly #queues = new Map<string, Queue>();

  constructor(options: CopyBatchesOptions) {
    this.#options = options;
  }

  /** Whether the segment may be copied together with others. */
  takes({ source, urgency, extent, sum, kept }: FillCommand): boolean {
    return (
      source.kind === 'peer' &&
      source.follows !== true &&
      kept === undefined &&
      givesWay(urgency) &&
      sum === undefined &&
      extent.lengthBytes > 0 &&
      extent.lengthBytes <= BATCHED_MAX_BYTES
    );
  }

  /**
   * Undefined: the peer has not sent it, and has to be asked for it alone.
   * @throws peer_unreachable, deadline_exceeded, cache_io, cancelled
   */
  fill(
    command: FillCommand,
    target: BatchTarget,
    signal: StopSignal,
  ): Promise<FillResult | undefined> {
    const endpoint = command.source.kind === 'peer' ? command.source.endpoint : '';
    const slots = command.admission?.buckets.charged;
    const name = slots ? `${endpoint} ${slots.join()}` : endpoint;
    const queue = this.#queues.getOrInsertComputed(name, () => ({
      name,
      endpoint,
      waiting: new Set(),
      runningCount: 0,
    }));
    return new Promise((resolve, reject) => {
      const copy = { command, target, signal, resolve, reject };
      queue.waiting.add(copy);
      // A reader waits for it: it does not wait for its turn.
      command.urgency?.onRaised(() => {
        if (queue.waiting.delete(copy)) resolve(undefined);
      });
      // Later, so that all copies that begin in this turn of the event loop go together.
      if (!queue.isDue) setImmediate(() => this.#drain(queue));
      queue.isDue = true;
    });
  }

  #drain(queue: Queue): void {
    queue.isDue = false;
    for (let copies = next(queue); copies.length > 0; copies = next(queue)) {
      queue.runningCount++;
      void this.#copy(queue.endpoint, copies).then(() => {
        queue.runningCount--;
        if (!queue.isDue) this.#drain(queue);
      });
    }
    if (queue.runningCount === 0) this.#queues.delete(queue.name);
  }

  /** Settles each of the copies. Never rejects. */
  async #copy(endpoint: string, copies: readonly Copy[]): Promise<void> {
    const hashes = copies.map(({ target }) => target.hash);
    const asked = { endpoint, target: formatBatchRequest(hashes), isAhead: true };
    try {
      const request = requestTo(asked, this.#options.peers);
      const report = await this.#receive(request, copies);
      this.#settle(copies, report, endpoint);
    } catch (thrown) {
      for (const { reject } of copies) reject(thrown as Error);
    }
    // Has no effect on copies that are settled.
    for (const { resolve } of copies) resolve(undefined);
  }

  /** Stops when no copy is wanted any more, and hurries when a reader waits for one of them. */
  async #receive(
    request: ReturnType<typeof requestTo>,
    copies: readonly Copy[],
  ): Promise<LaneReport> {
    const stop = new StopController();
    const urgency = new Urgency(false, copies[0]?.command.urgency?.share);
    const signals = new Set(copies.map(({ signal }) => signal));
    let wantedCount = signals.size;
    const cancel = (): void => {
      if (--wantedCount === 0) stop.abort();
    };
    const raise = (): void => {
      urgency.raise();
    };
    for (const signal of signals) signal.addEventListener('abort', cancel, { once: true });
    // These listeners stay: raising the urgency of a request that has ended has no effect.
    for (const { command } of copies) command.urgency?.onRaised(raise);
    const target = copies.map(({ target }) => target.place);
    const buckets = copies[0]?.command.admission?.buckets;
    const watch = watchOf(this.#options.peers);
    const order = { request, start: 0, watch, target, ...(buckets && { buckets }) };
    const report = await this.#options.threads.run(order, stop, { urgency });
    for (const signal of signals) signal.removeEventListener('abort', cancel);
    return report;
  }

  /** Copies that the response does not have stay as they are, unless it broke off. */
  #settle(copies: readonly Copy[], report: LaneReport, endpoint: string): void {
    const isReceived = report.kind === 'moved' || report.kind === 'broken';
    const { states, failure, blocks } = isReceived ? report : {};
    let firstBlock = 0;
    for (const [index, { command, target, signal, resolve, reject }] of copies.entries()) {
      const { length } = target.place;
      const endBlock = firstBlock + Math.ceil(length / CHECKSUM_BLOCK_BYTES);
      const state = states?.[index];
      if (signal.aborted || report.kind === 'cancelled') {
        reject(cancellation(signal, 'the copy was cancelled'));
      } else if (state === PART.stored && blocks) {
        const { crc32c, blockCrc32c } = checksumsOf(
          new Uint32Array(blocks.crc32c.slice(firstBlock, endBlock)),
          length,
        );
        resolve({ crc32c, blockCrc32c, lengthBytes: length, receivedBytes: length });
      } else if (state === PART.unwritten && failure) {
        const { systemCode, message } = failure;
        reject(this.#options.placer.writeFailed(command.extent, systemCode, message));
      } else if (report.kind === 'broken') {
        reject(brokenOff(report.systemCode, endpoint));
      }
      firstBlock = endBlock;
    }
  }
}

/** Takes as many copies as fit into one request, or none if they can wait for more. */
function next({ waiting, runningCount }: Queue): readonly Copy[] {
  const copies: Copy[] = [];
  let bytes = 0;
  for (const copy of waiting) {
    if (copy.signal.aborted) {
      waiting.delete(copy);
      copy.reject(cancellation(copy.signal, 'the copy was cancelled'));
      continue;
    }
    bytes += copy.target.place.length;
    if (copies.length === BATCH_MAX_COUNT || bytes > BATCH_MAX_BYTES) break;
    copies.push(copy);
  }
  if (runningCount >= GATHERING_COUNT && copies.length === waiting.size) return [];
  for (const copy of copies) waiting.delete(copy);
  return copies;
}
