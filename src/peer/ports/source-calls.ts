/**
 * The sources of a serving thread, and both ends of the calls that they need. The thread chooses among
 * them and moves the bytes. The main thread fills this cache, asks over the links, and counts. The calls of
 * one turn travel together, and so do their results.
 */
import type { Clock } from '../../base/clock.ts';
import { meteredPiece, meteredSegment } from '../parts/metered-sources.ts';
import type { WaitMeter } from '../../base/waits/wait-meter.ts';
import type { WireError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { HeldSegment, SegmentCache, SegmentKey } from '../../cache/segment-cache.ts';
import {
  GROUPED,
  type CallName,
  type ThreadCalls,
} from '../../transfer/io/store-thread/thread-calls.ts';
import type { StorePorts } from '../../transfer/io/store-thread/store-ports.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { LoadRequest } from '../../transfer/load-request.ts';
import type { SegmentLoader } from '../../transfer/segment-loader.ts';
import type { FileReader } from '../../read/engine/file-reader.ts';
import { RangeReader, type Loss, type RangeReaderOptions } from '../../read/engine/range-reader.ts';
import { ownCacheOf, type OwnCache } from '../../read/engine/sources/own-cache.ts';
import { segmentOpener } from '../../read/engine/sources/read-link.ts';
import { holdsTogether, type SegmentNetwork } from '../../read/engine/sources/read-network.ts';
import { SegmentSources, type SourceOptions } from '../../read/engine/sources/segment-sources.ts';
import type { FillRequest } from '../../read/engine/sources/shared-fills.ts';
import { handlePlaces, openHeld, openPlaced } from '../../read/server/io/placed-reads.ts';
import type { Dispatcher } from '../../read/server/io/threads/clients/dispatcher.ts';
import { fillOf, type SegmentSlice } from '../../read/engine/sources/segment-slice.ts';
import { handleWatch, watchOver, type ReadWatch } from './watch-calls.ts';

const HAS: CallName<SegmentKey, boolean> = 'has';
/** The event says that the segment is there. It is held until the reply. */
const FILL: CallName<FillRequest, void, undefined, undefined> = 'fill';
const COPY: CallName<SegmentSlice, 'peer' | 'ufs'> = 'copy';
const HOLDS: CallName<[PeerId, readonly SegmentKey[]], readonly boolean[]> = 'holds';
const IS_LOADING: CallName<[PeerId, SegmentKey], boolean> = 'is-loading';
const EXPLAIN_LOSS: CallName<Loss, WireError> = 'explain-loss';

export interface MainSources {
  readonly cache: Pick<SegmentCache, 'open' | 'lookup'>;
  readonly loader: Pick<SegmentLoader, 'load'>;
  readonly network: Omit<SegmentNetwork, 'openSegment'>;
  readonly files: Pick<FileReader, 'explainLoss'>;
  readonly watch: Partial<ReadWatch>;
  readonly copy?: OwnCache['copy'];
}

/** For the main thread. Ranges of the stores are not among these calls: see `store-ports.ts`. */
export function handleSources(thread: ThreadCalls, sources: MainSources): void {
  const { cache, loader, network, files, watch, copy } = sources;
  const own = ownCacheOf(cache, loader);
  handlePlaces(thread, async (key) => (await cache.open(key))?.placed);
  thread.handle(HAS, (key) => own.has(key));
  thread.handle(FILL, async (request, { stop, emit, reply }) => {
    // In a full cache, the misses that wait for room would overwrite the segment before the thread has opened it.
    const held: { release?: (() => void) | undefined; isOver?: true } = {};
    const beforeCommit: LoadRequest['beforeCommit'] = (reservation) => {
      if (!held.isOver) held.release ??= reservation.hold?.();
    };
    try {
      await own.fill({ ...request, beforeCommit }, stop);
      if (!held.release) return;
      emit(undefined);
      await reply;
    } finally {
      held.isOver = true;
      held.release?.();
    }
  });
  if (copy) thread.handle(COPY, (slice, { signal }) => copy(slice, signal));
  const holds = holdsTogether(network);
  thread.handle(HOLDS, (input) => holds(...input));
  thread.handle(IS_LOADING, (input) => network.isLoading(...input));
  thread.handle(EXPLAIN_LOSS, (loss) => files.explainLoss(loss));
  handleWatch(thread, watch);
}

interface ThreadSources
  extends
    Pick<SourceOptions, 'placement' | 'choice' | 'logger'>,
    Pick<RangeReaderOptions, 'ahead' | 'paced' | 'onRead'> {
  readonly clock: Clock;
  readonly waits: WaitMeter;
  readonly server: () => Pick<Dispatcher, 'peers' | 'senders'>;
  /** True if this cache is known to lack the segment. A call waits a whole turn of a busy thread. */
  readonly lacks: (key: SegmentKey) => boolean;
  readonly openSegment: (key: SegmentKey) => HeldSegment | undefined;
  readonly stores: StorePorts;
  readonly endpointOf: (peer: PeerId) => string | undefined;
  /** Presented to data endpoints. */
  readonly token: () => string | undefined;
}

/** The reply leaves at the end of the turn, in which the reader opens the segment. */
export function fillAtMain(
  main: ThreadCalls,
  request: FillRequest,
  signal?: StopSignal,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const onEvent = (): void => {
      resolve();
      call.reply(undefined);
    };
    const call = main.call(FILL, request, { signal, isGrouped: true, onEvent });
    call.result.then(resolve, reject);
  });
}

/** For a serving thread. */
export function threadRanges(main: ThreadCalls, parts: ThreadSources): RangeReader {
  const { server, lacks, openSegment, stores, endpointOf, token, waits } = parts;
  const watch = watchOver(main);
  const common = {
    ...parts,
    ...watch,
    openStoreRange: (range, signal) =>
      meteredPiece(stores.openRange(range, signal), waits.begin('store', range.path), signal),
  } satisfies Pick<SourceOptions, 'openStoreRange'>;
  const sources = new SegmentSources({
    ...common,
    cache: {
      open: async (key, offset, length, isNew) => {
        const [wanted, { senders }] = [[key, offset, length] as const, server()];
        const held = isNew ? openSegment(key) : undefined;
        if (held) watch.onOpened(held.id);
        const piece = held && openHeld(main, senders, wanted, held);
        return piece ?? (lacks(key) ? undefined : openPlaced(main, senders, wanted));
      },
      has: async (key) => !lacks(key) && main.call(HAS, key, GROUPED).result,
      copy: async (slice, signal) => {
        const from = await main.call(COPY, slice, { signal, isGrouped: true }).result;
        waits.countFetched('peer', fillOf(slice));
        return from;
      },
      fill: (request, signal) => waits.fetching(request, fillAtMain(main, request, signal)),
    },
    network: {
      holds: (...input) => main.call(HOLDS, input, GROUPED).result,
      isLoading: (...input) => main.call(IS_LOADING, input, GROUPED).result,
      openSegment: segmentOpener(
        endpointOf,
        common,
        (endpoint, request, signal, { onAsked, ...patience }) => {
          const order = { endpoint, request, token: token(), ...patience };
          const opening = server().peers.openPiece(order, signal, onAsked);
          return meteredSegment(opening, order, waits, signal);
        },
      ),
    },
  });
  return new RangeReader({
    ...common,
    sources,
    explainLoss: (loss) => main.call(EXPLAIN_LOSS, loss).result,
  });
}
