/**
 * The sources of a serving thread, and both ends of the calls that they need. The thread chooses among
 * them and moves the bytes. The main thread fills this cache, asks over the links, and counts.
 */
import type { Clock } from '../../base/clock.ts';
import { meteredPiece, meteredSegment } from '../parts/metered-sources.ts';
import type { WaitMeter } from '../../base/waits/wait-meter.ts';
import type { WireError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { SegmentCache, SegmentKey } from '../../cache/segment-cache.ts';
import type { CallName, ThreadCalls } from '../../load/fill/io/store-thread/thread-calls.ts';
import { openThreadRange } from '../../load/fill/io/store-thread/thread-ranges.ts';
import type { SegmentLoader } from '../../load/fill/segment-loader.ts';
import type { FileReader } from '../../read/engine/file-reader.ts';
import {
  RangeReader,
  type Loss,
  type RangeReaderOptions,
  type RangeWatch,
} from '../../read/engine/range-reader.ts';
import { ownCacheOf, type OwnCache } from '../../read/engine/sources/own-cache.ts';
import { segmentOpener, type EndpointWatch } from '../../read/engine/sources/read-link.ts';
import type { SegmentNetwork } from '../../read/engine/sources/read-network.ts';
import {
  SegmentSources,
  type SourceOptions,
  type SourceWatch,
} from '../../read/engine/sources/segment-sources.ts';
import type { FillRequest } from '../../read/engine/sources/shared-fills.ts';
import { handlePlaces, openPlaced } from '../../read/server/io/placed-reads.ts';
import type { Dispatcher } from '../../read/server/io/threads/clients/dispatcher.ts';
import { fillOf, type SegmentSlice } from '../../read/engine/sources/segment-slice.ts';

/** All that the main thread is told about reads. */
export type ReadWatch = Required<SourceWatch & RangeWatch & EndpointWatch>;

const HAS: CallName<SegmentKey, boolean> = 'has';
const FILL: CallName<FillRequest> = 'fill';
const COPY: CallName<SegmentSlice, 'peer' | 'ufs'> = 'copy';
const HOLDS: CallName<[PeerId, readonly SegmentKey[]], readonly boolean[]> = 'holds';
const IS_LOADING: CallName<[PeerId, SegmentKey], boolean> = 'is-loading';
const EXPLAIN_LOSS: CallName<Loss, WireError> = 'explain-loss';
const WATCH: CallName<[keyof ReadWatch, unknown[]]> = 'watch';

export interface MainSources {
  readonly cache: Pick<SegmentCache, 'open' | 'lookup'>;
  readonly loader: Pick<SegmentLoader, 'load'>;
  readonly network: Omit<SegmentNetwork, 'openSegment'>;
  readonly files: Pick<FileReader, 'explainLoss'>;
  readonly watch: Partial<ReadWatch>;
  readonly copy?: OwnCache['copy'];
}

/** For the main thread. Ranges of the stores are not among these calls: see `relayRanges`. */
export function handleSources(thread: ThreadCalls, sources: MainSources): void {
  const { cache, loader, network, files, watch, copy } = sources;
  const own = ownCacheOf(cache, loader);
  handlePlaces(thread, async (key) => (await cache.open(key))?.placed);
  thread.handle(HAS, (key) => own.has(key));
  thread.handle(FILL, (request, { signal }) => own.fill(request, signal));
  if (copy) thread.handle(COPY, (slice, { signal }) => copy(slice, signal));
  thread.handle(HOLDS, (input) => network.holds(...input));
  thread.handle(IS_LOADING, (input) => network.isLoading(...input));
  thread.handle(EXPLAIN_LOSS, (loss) => files.explainLoss(loss));
  thread.on(WATCH, ([name, input]) => {
    (watch[name] as ((...input: unknown[]) => void) | undefined)?.(...input);
  });
}

interface ThreadSources
  extends
    Pick<SourceOptions, 'placement' | 'choice' | 'logger'>,
    Pick<RangeReaderOptions, 'ahead' | 'paced'> {
  readonly clock: Clock;
  readonly waits: WaitMeter;
  readonly server: () => Pick<Dispatcher, 'peers' | 'senders'>;
  /** True if this cache is known to lack the segment. A call waits a whole turn of a busy thread. */
  readonly lacks: (key: SegmentKey) => boolean;
  readonly endpointOf: (peer: PeerId) => string | undefined;
  /** Presented to data endpoints. */
  readonly token: () => string | undefined;
}

/** For a serving thread. */
export function threadRanges(main: ThreadCalls, parts: ThreadSources): RangeReader {
  const { server, lacks, endpointOf, token, waits } = parts;
  const told =
    (name: keyof ReadWatch) =>
    (...input: unknown[]): void => {
      main.notify(WATCH, [name, input]);
    };
  const common = {
    ...parts,
    onServed: told('onServed'),
    onRelayed: told('onRelayed'),
    onUnreadable: told('onUnreadable'),
    onTrouble: told('onTrouble'),
    onRead: told('onRead'),
    onPassedThrough: told('onPassedThrough'),
    onAsking: told('onAsking'),
    onResponse: told('onResponse'),
    openStoreRange: (range, signal) =>
      meteredPiece(openThreadRange(main, range, signal), waits.begin('store', range.path), signal),
  } satisfies ReadWatch & Pick<SourceOptions, 'openStoreRange'>;
  const sources = new SegmentSources({
    ...common,
    cache: {
      open: async (...wanted) =>
        lacks(wanted[0]) ? undefined : openPlaced(main, server().senders, wanted),
      has: async (key) => !lacks(key) && main.call(HAS, key).result,
      copy: async (slice, signal) => {
        const from = await main.call(COPY, slice, { signal }).result;
        waits.countFetched('peer', fillOf(slice));
        return from;
      },
      fill: (request, signal) =>
        waits.fetching(request, main.call(FILL, request, { signal }).result),
    },
    network: {
      holds: (...input) => main.call(HOLDS, input).result,
      isLoading: (...input) => main.call(IS_LOADING, input).result,
      openSegment: segmentOpener(
        endpointOf,
        common,
        (endpoint, request, signal, { onAsked, ...watch }) => {
          const order = { endpoint, request, token: token(), ...watch };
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
