/**
 * Fills in the store threads. The main thread reserves and commits the extent; a store thread runs
 * {@link StreamDataPlane} and writes into the region file.
 */
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { StopSignal } from '../../../base/stop-signal.ts';
import type { UnderStores } from '../../../stores/under-store.ts';
import type { BucketShare } from '../../limits/bandwidth-buckets.ts';
import type { BandwidthPass } from '../../limits/bandwidth.ts';
import type {
  ExtentPlacer,
  ExtentWriter,
  FillCommand,
  FillResult,
  StreamFiller,
} from '../../data-plane.ts';
import { givesWay, Urgency } from '../../urgency.ts';
import type { PeerAccess } from '../data-endpoint.ts';
import { LARGE_BUFFER_BYTES, PAGE_BYTES, type PageBuffers } from '../lanes/page-buffers.ts';
import type { TargetFiles } from '../lanes/target-files.ts';
import { SegmentClient, type SegmentClientOptions } from '../segment-client.ts';
import { StreamDataPlane } from '../stream-data-plane.ts';
import type { CallName, Spread, ThreadCalls } from './thread-calls.ts';
import { inAnyThread } from './thread-ranges.ts';

interface FillOrder extends Pick<FillCommand, 'source' | 'extent' | 'sum'> {
  readonly target: { readonly path: string; readonly offset: number; readonly isDirect: boolean };
  readonly isUrgent: boolean;
  readonly buckets: BucketShare | undefined;
  /** For a source that is a peer. */
  readonly token: string | undefined;
}

/** The reply says that a reader has begun to wait for the fill. */
const FILL: CallName<FillOrder, FillResult, never, true> = 'fill';

export interface ThreadDataPlaneOptions {
  readonly thread: ThreadCalls;
  readonly placer: ExtentPlacer;
  readonly peers: Pick<PeerAccess, 'token'>;
  /** Whether a file may be written with direct I/O. */
  readonly direct: { allows(filePath: string): boolean };
}

/** Runs in the main thread, and hands each fill to a store thread. */
export class ThreadDataPlane implements StreamFiller {
  readonly #options: ThreadDataPlaneOptions;

  constructor(options: ThreadDataPlaneOptions) {
    this.#options = options;
  }

  fill(command: FillCommand, signal: StopSignal): Promise<FillResult> {
    const { source } = command;
    if (source.kind === 'peer') return this.#fill(command, source, signal, {});
    return inAnyThread(source.range, (range, spread) =>
      this.#fill(command, { kind: 'ufs', range }, signal, spread),
    );
  }

  async #fill(
    command: FillCommand,
    source: FillCommand['source'],
    signal: StopSignal,
    spread: Spread | undefined,
  ): Promise<FillResult> {
    const { thread, placer, peers, direct } = this.#options;
    const { extent, sum, urgency, admission } = command;
    const { path, offset, ownsPages } = placer.place(extent);
    const order: FillOrder = {
      source,
      extent,
      ...(sum && { sum }),
      target: { path, offset, isDirect: ownsPages && direct.allows(path) },
      isUrgent: !givesWay(urgency),
      buckets: admission?.buckets,
      token: source.kind === 'peer' ? peers.token() : undefined,
    };
    const call = thread.call(FILL, order, { signal, spread, isGrouped: !order.isUrgent });
    const stopListening = urgency?.onRaised(() => {
      call.reply(true);
    });
    try {
      const result = await call.result;
      placer.written(extent);
      return result;
    } catch (thrown) {
      const { code, message, details } = toRingloadError(thrown);
      if (code !== 'cache_io' || details['writeCode'] === undefined) throw thrown;
      const error = placer.writeFailed(extent, String(details['writeCode']), message);
      throw new RingloadError(error.code, error.message, {
        details: { ...error.details, receivedBytes: details['receivedBytes'] ?? 0 },
      });
    } finally {
      stopListening?.();
    }
  }

  /** The thread has other users, so its owner closes it. */
  close(): Promise<void> {
    return Promise.resolve();
  }
}

export interface FillParts {
  /** Resolves with the stores of the mounts that are in force. */
  readonly stores: () => Promise<UnderStores>;
  readonly peers: Omit<SegmentClientOptions, 'token'>;
  readonly files: TargetFiles;
  /** For what no reader waits for. */
  readonly aheadFiles: TargetFiles;
  readonly buffers: PageBuffers;
  /** Buffers for one read of a `file://` store. */
  readonly lentMaxCount: number;
  readonly admissionOf: (buckets: BucketShare) => BandwidthPass;
}

/** Runs in a store thread, and carries out the fills that the main thread orders. */
export function handleFills(main: ThreadCalls, parts: FillParts): void {
  const { buffers, lentMaxCount } = parts;
  let token: string | undefined;
  const peers = new SegmentClient({ ...parts.peers, token: () => token });
  main.handle(FILL, async ({ target, isUrgent, buckets, ...order }, { signal, reply }) => {
    const urgency = new Urgency(isUrgent);
    void reply.then(() => {
      urgency.raise();
    });
    if (order.source.kind === 'peer') token = order.token;
    // A copy from a peer opens no store: the S3 client alone takes 20 MB.
    const stores = order.source.kind === 'ufs' ? await parts.stores() : (undefined as never);
    const writer = writerOf(parts, target, () => givesWay(urgency));
    const plane = new StreamDataPlane({ stores, peers, writer, buffers, lentMaxCount });
    const admission = buckets && parts.admissionOf(buckets);
    return plane.fill({ ...order, urgency, ...(admission && { admission }) }, signal);
  });
}

/** Its bytes must begin a page-aligned buffer of whole pages. */
function writerOf(
  parts: FillParts,
  { path, offset, isDirect }: FillOrder['target'],
  isAhead: () => boolean,
): ExtentWriter {
  return {
    write: async (_extent, position, bytes) => {
      const files = isAhead() ? parts.aheadFiles : parts.files;
      // A small write is not held for its neighbours, because its fill keeps the next one waiting.
      const how = {
        direct: files.canGoDirect(offset, isDirect),
        isAhead: () => bytes.length >= LARGE_BUFFER_BYTES && isAhead(),
      };
      // The last page may be padded, because no other segment shares it.
      const length = how.direct ? Math.ceil(bytes.length / PAGE_BYTES) * PAGE_BYTES : bytes.length;
      const pages = new Uint8Array(bytes.buffer, bytes.byteOffset, length);
      try {
        await files.write(path, pages, offset + position, how);
      } catch (thrown) {
        const { code = '', message } = thrown as NodeJS.ErrnoException;
        throw new RingloadError('cache_io', message, { details: { writeCode: code } });
      }
    },
  };
}
