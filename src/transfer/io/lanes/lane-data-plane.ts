/**
 * The data plane over lane threads: bulk bytes never pass the main thread. Sources that lanes
 * cannot read (not S3, chunked responses) are read through streams.
 *
 * The fetches of a batch share what their store prepares, and one message to a lane thread. Those that are
 * redirected to one origin go on together there. After any other response that is no success, the store goes
 * on from that response, with its retries and errors.
 */
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { ObjectAttributes } from '../../../base/model/object-attributes.ts';
import { inOneTurn } from '../../../base/threads/in-groups.ts';
import type {
  DirectHop,
  DirectReads,
  RangeListeners,
  RangeRequest,
} from '../../../stores/range-reads.ts';
import type { UnderStore, UnderStores } from '../../../stores/under-store.ts';
import {
  tellEnd,
  type DataPlane,
  type ExtentPlacer,
  type FillCommand,
  type FillResult,
  type FillSource,
  type OnFilled,
  type StoppableCommand,
  type StreamFiller,
} from '../../data-plane.ts';
import { givesWay } from '../../urgency.ts';
import { checksumsOf } from '../../../cache/io/checksums/checksummer.ts';
import { ExtentMover } from './extent-mover.ts';
import type { LaneReport, LaneTarget } from './lane-orders.ts';
import type { LaneThreads, WatchedOrder } from './lane-threads.ts';
import type { PeerAccess } from '../data-endpoint.ts';
import { CopyBatches } from './copy-batches.ts';
import { copyFromPeer } from './peer-copy.ts';

export interface LaneDataPlaneOptions {
  readonly threads: LaneThreads;
  /** Fills what lanes cannot. */
  readonly streams: StreamFiller;
  readonly stores: UnderStores;
  readonly placer: ExtentPlacer;
  readonly peers: PeerAccess;
  /** Whether a file may be written with direct I/O. */
  readonly direct: { allows(filePath: string): boolean };
  /** Called for each fill that a lane tried and could not do. */
  readonly onFallback: (source: FillSource['kind']) => void;
}

/** A command whose source is a range of a store. */
interface Fetch<Command> {
  readonly command: Command;
  readonly range: RangeRequest;
}

/** The fetches of a batch that go to one store. */
interface StoreBatch<Command> {
  readonly reads: DirectReads;
  readonly onFilled: OnFilled<Command>;
  /** By the origin that fetches are redirected to: collects them. */
  readonly hops: Map<Promise<DirectHop>, (fetch: Fetch<Command>) => void>;
}

/** The latest request for a range of a batch, and its result. */
interface FirstAttempt {
  readonly reads: DirectReads;
  readonly report: LaneReport;
}

export class LaneDataPlane implements DataPlane {
  readonly #options: LaneDataPlaneOptions;
  readonly #batches: CopyBatches;

  constructor(options: LaneDataPlaneOptions) {
    this.#options = options;
    this.#batches = new CopyBatches(options);
  }

  fillAll<Command extends StoppableCommand>(
    commands: readonly Command[],
    onFilled: OnFilled<Command>,
  ): void {
    const byStore = new Map<UnderStore | undefined, Fetch<Command>[]>();
    for (const command of commands) {
      const { source } = command;
      if (source.kind === 'peer') {
        void tellEnd(command, () => this.#copy(command), onFilled);
        continue;
      }
      const store = this.#storeOf(source.range);
      const fetches = byStore.get(store) ?? [];
      if (fetches.push({ command, range: source.range }) === 1) byStore.set(store, fetches);
    }
    for (const [store, fetches] of byStore) void this.#fetch(store, fetches, onFilled);
  }

  /**
   * Makes the TLS handshakes for the first fetches below the path. Without TLS there is little to gain, and
   * a simple server may serve nobody else while a connection is silent. Never rejects.
   */
  async connectAhead(path: string): Promise<void> {
    const reads = await this.#readsOf(this.#storeOf({ path }), path);
    if (reads?.endpoint.tls) this.#options.threads.connectAhead(reads.endpoint);
  }

  /** A failure of the store is met again, retried and reported by each fetch. */
  #readsOf(store: UnderStore | undefined, path: string): Promise<DirectReads | undefined> {
    const prepare = async () => await store?.directReads?.(path);
    return prepare().catch(() => undefined);
  }

  /** Undefined for a path without a mount: its fetch meets that error again, and reports it. */
  #storeOf({ path }: Pick<RangeRequest, 'path'>): UnderStore | undefined {
    try {
      return this.#options.stores.storeOf(path);
    } catch {
      return undefined;
    }
  }

  async #fetch<Command extends StoppableCommand>(
    store: UnderStore | undefined,
    fetches: readonly Fetch<Command>[],
    onFilled: OnFilled<Command>,
  ): Promise<void> {
    const reads = await this.#readsOf(store, fetches[0]?.range.path ?? '');
    if (reads) this.#send(fetches, reads, { reads, onFilled, hops: new Map() });
    else for (const { command } of fetches) this.#goOn(command, onFilled);
  }

  /** @param hop undefined: it could not be prepared */
  #send<Command extends StoppableCommand>(
    fetches: readonly Fetch<Command>[],
    hop: DirectHop | undefined,
    batch: StoreBatch<Command>,
  ): void {
    const orders: WatchedOrder[] = [];
    for (const fetch of fetches) {
      const order = hop && this.#orderOf(fetch, hop, batch);
      if (order) orders.push(order);
      else this.#goOn(fetch.command, batch.onFilled);
    }
    this.#options.threads.runAll(orders);
  }

  /** Undefined: the store needs a step before the request, or meets an error that it reports. */
  #orderOf<Command extends StoppableCommand>(
    fetch: Fetch<Command>,
    hop: DirectHop,
    batch: StoreBatch<Command>,
  ): WatchedOrder | undefined {
    const { extent, sum, admission, signal, urgency, trail } = fetch.command;
    try {
      const request = hop.requestOf(fetch.range);
      if (!request) return undefined;
      const target = this.#targetOf(this.#options.placer.place(extent));
      const plain = { request, watch: batch.reads.watch, target, start: 0 };
      const summed = sum ? { ...plain, sum } : plain;
      const order = admission ? { ...summed, buckets: admission.buckets } : summed;
      const onReport = (report: LaneReport): void => this.#judge(fetch, report, batch);
      return { order, signal, urgency, trail, onReport };
    } catch {
      return undefined;
    }
  }

  #judge<Command extends StoppableCommand>(
    fetch: Fetch<Command>,
    report: LaneReport,
    batch: StoreBatch<Command>,
  ): void {
    const { reads, onFilled, hops } = batch;
    const result = this.#accept(fetch, reads, report);
    if (result) {
      onFilled(fetch.command, result);
      return;
    }
    const next = report.kind === 'response' ? reads.follow?.(fetch.range, report) : undefined;
    if (!next) {
      this.#goOn(fetch.command, onFilled, { reads, report });
      return;
    }
    const redirect =
      hops.get(next) ??
      inOneTurn<Fetch<Command>>((fetches) => {
        void next.catch(() => undefined).then((hop) => this.#send(fetches, hop, batch));
      });
    hops.set(next, redirect);
    redirect(fetch);
  }

  /** Undefined: the request was not a success. */
  #accept(
    { command: { extent, sum }, range }: Fetch<FillCommand>,
    reads: DirectReads,
    report: LaneReport,
  ): FillResult | undefined {
    if (report.kind !== 'moved') return undefined;
    const { lengthBytes } = extent;
    const blockCrc32c = new Uint32Array(report.blocks.crc32c);
    const crc32c = report.blocks.joined ?? checksumsOf(blockCrc32c, lengthBytes).crc32c;
    const facts = reads.accept(range, report, crc32c);
    if (!facts) return undefined;
    this.#options.placer.written(extent);
    return {
      crc32c,
      blockCrc32c,
      lengthBytes,
      receivedBytes: report.receivedBytes,
      sum: report.sum?.algorithm === sum ? report.sum?.value : undefined,
      isChecked: facts.isChecked,
      attributes: range.offset === 0 ? facts.attributes : undefined,
    };
  }

  #goOn<Command extends StoppableCommand>(
    command: Command,
    onFilled: OnFilled<Command>,
    first?: FirstAttempt,
  ): void {
    void tellEnd(command, () => this.#complete(command, first), onFilled);
  }

  /** Small copies from one peer share a request. */
  async #copy(command: StoppableCommand): Promise<FillResult> {
    if (!this.#batches.takes(command)) return this.#complete(command);
    const { placer } = this.#options;
    const place = placer.place(command.extent);
    const target = { hash: place.hash, place: this.#targetOf(place) };
    const filled = await this.#batches.fill(command, target, command.signal);
    if (!filled) return this.#complete(command);
    placer.written(command.extent);
    return filled;
  }

  /** Lets the source send the range with as many requests as that takes, or reads it as a stream. */
  async #complete(command: StoppableCommand, first?: FirstAttempt): Promise<FillResult> {
    const mover = this.#moverFor(command, first?.report);
    let isChecked = false;
    let attributes: ObjectAttributes | undefined;
    const listeners: Required<RangeListeners> = {
      onChecked: () => {
        isChecked = true;
      },
      onAttributes: (reported) => {
        attributes = reported;
      },
    };
    try {
      const moving = this.#move(command, mover, listeners, first?.reads);
      if ((await moving) !== true) {
        if (moving) this.#options.onFallback(command.source.kind);
        command.trail?.fail();
        if (command.kept) command.kept.blockCount = 0;
        const filled = await this.#options.streams.fill(command, command.signal);
        return { ...filled, receivedBytes: filled.receivedBytes + mover.receivedBytes };
      }
      const { lengthBytes } = command.extent;
      this.#options.placer.written(command.extent);
      const { receivedBytes, sum } = mover;
      const { crc32c, blockCrc32c } = mover.checksums();
      return { crc32c, blockCrc32c, lengthBytes, receivedBytes, sum, isChecked, attributes };
    } catch (thrown) {
      const error = toRingloadError(thrown);
      // After a stop, the store does not look at the first response.
      const movedBytes = Math.max(mover.receivedBytes, first?.report.receivedBytes ?? 0);
      const receivedBytes = movedBytes + Number(error.details['receivedBytes'] ?? 0);
      const details = { ...error.details, receivedBytes };
      throw new RingloadError(error.code, error.message, { details, cause: thrown });
    }
  }

  async close(): Promise<void> {
    await this.#options.threads.close();
    await this.#options.streams.close();
  }

  #targetOf({ path, offset, length, ownsPages }: Omit<LaneTarget, 'isDirect'>): LaneTarget {
    return {
      path,
      offset,
      length,
      ownsPages,
      isDirect: ownsPages && this.#options.direct.allows(path),
    };
  }

  /** @param first what its first request results in, without being sent again */
  #moverFor(command: FillCommand, first: LaneReport | undefined): ExtentMover {
    const known = first ? [first] : [];
    const { extent, sum, admission, urgency, trail, kept } = command;
    const { threads, placer } = this.#options;
    return new ExtentMover({
      target: this.#targetOf(placer.place(extent)),
      run: async (order, signal) => known.pop() ?? threads.run(order, signal, { urgency, trail }),
      refused: (endpoint) => threads.refused(endpoint),
      writeFailed: (systemCode, message) => placer.writeFailed(extent, systemCode, message),
      sum,
      kept,
      buckets: admission?.buckets,
    });
  }

  /** False, or undefined without an attempt: the source has to be read as a stream. */
  #move(
    { source, urgency, kept, signal }: StoppableCommand,
    mover: ExtentMover,
    listeners: Required<RangeListeners>,
    reads: DirectReads | undefined,
  ): Promise<boolean> | undefined {
    const { stores, peers } = this.#options;
    if (source.kind === 'peer') {
      return copyFromPeer({ isAhead: givesWay(urgency), kept, ...source }, mover, peers, signal);
    }
    const { range } = source;
    const heard = range.offset === 0 ? listeners : { onChecked: listeners.onChecked };
    if (reads) return reads.resume(range, heard, mover, signal);
    return stores.storeOf(range.path).moveRange?.({ ...heard, ...range }, mover, signal);
  }
}
