/**
 * Fills in the store thread. The main thread reserves and commits the extent; the store thread runs
 * {@link StreamDataPlane} and writes into the region file.
 */
import { RingloadError, toRingloadError } from '../../../../base/errors.ts';
import type { StopSignal } from '../../../../base/stop-signal.ts';
import type { UnderStores } from '../../../../stores/under-store.ts';
import type { BucketShare } from '../../limits/bandwidth-buckets.ts';
import type { Admission } from '../../limits/bandwidth.ts';
import type {
  ExtentPlacer,
  ExtentWriter,
  FillCommand,
  FillResult,
  StreamFiller,
} from '../../data-plane.ts';
import { givesWay, Urgency } from '../../urgency.ts';
import type { WriteTurns } from '../../limits/write-turns.ts';
import type { PeerAccess } from '../data-endpoint.ts';
import { PAGE_BYTES, PageBuffers } from '../lanes/page-buffers.ts';
import type { TargetFiles } from '../lanes/target-files.ts';
import { SegmentClient, type SegmentClientOptions } from '../segment-client.ts';
import { StreamDataPlane } from '../stream-data-plane.ts';
import type { CallName, ThreadCalls } from './thread-calls.ts';
import { diskQueueOf } from '../../../../base/io/disk-queues.ts';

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

/** The half of the main thread. */
export class ThreadDataPlane implements StreamFiller {
  readonly #options: ThreadDataPlaneOptions;

  constructor(options: ThreadDataPlaneOptions) {
    this.#options = options;
  }

  async fill(command: FillCommand, signal: StopSignal): Promise<FillResult> {
    const { thread, placer, peers, direct } = this.#options;
    const { source, extent, sum, urgency, admission } = command;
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
    const call = thread.call(FILL, order, { signal });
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
  readonly turns: WriteTurns;
  readonly admissionOf: (buckets: BucketShare) => Admission;
}

/** The half of the store thread. */
export function handleFills(main: ThreadCalls, parts: FillParts): void {
  const { files } = parts;
  const buffers = new PageBuffers();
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
    const writer = writerOf(files, target);
    const turns = parts.turns.of(diskQueueOf(target.path));
    const plane = new StreamDataPlane({ stores, peers, writer, turns, buffers });
    const admission = buckets && parts.admissionOf(buckets);
    return plane.fill({ ...order, urgency, ...(admission && { admission }) }, signal);
  });
}

/** Its bytes must begin a page-aligned buffer of whole pages. */
function writerOf(
  files: TargetFiles,
  { path, offset, isDirect }: FillOrder['target'],
): ExtentWriter {
  const how = { direct: files.canGoDirect(offset, isDirect), isAhead: () => false };
  return {
    write: async (_extent, position, bytes) => {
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
