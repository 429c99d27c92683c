/**
 * The data plane over lane threads: bulk bytes never pass the main thread. Sources that lanes
 * cannot read (not S3, chunked responses) are read through streams.
 *
 * A group of small objects is one message to a lane thread. Objects that are redirected to one origin go
 * on as a group there. Any other whose response is not a success goes on alone from that response, with
 * the retries and errors of any other fill.
 */
import type { StopSignal } from '../../../../base/stop-signal.ts';
import { RingloadError, toRingloadError } from '../../../../base/errors.ts';
import type { ObjectAttributes } from '../../../../base/model/object-attributes.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../../../cache/segment-cache.ts';
import type {
  DirectHop,
  DirectReads,
  RangeRequest,
  UnderStore,
  UnderStores,
} from '../../../../stores/under-store.ts';
import {
  fillEach,
  type DataPlane,
  type ExtentPlacer,
  type FillCommand,
  type Filled,
  type FillResult,
  type FillSource,
  type OnFilled,
} from '../../data-plane.ts';
import { givesWay } from '../../urgency.ts';
import { checksumsOf } from '../../../../cache/io/checksums/checksummer.ts';
import { ExtentMover } from './extent-mover.ts';
import { columnsOf, type LaneReport, type LaneTarget } from './lane-orders.ts';
import type { LaneThreads, Outcome } from './lane-threads.ts';
import type { PeerAccess } from '../data-endpoint.ts';
import { CopyBatches } from './copy-batches.ts';
import { copyFromPeer } from './peer-copy.ts';

export interface LaneDataPlaneOptions {
  readonly threads: LaneThreads;
  /** Fills what lanes cannot. */
  readonly streams: DataPlane;
  readonly stores: UnderStores;
  readonly placer: ExtentPlacer;
  readonly peers: PeerAccess;
  /** Whether a file may be written with direct I/O. */
  readonly direct: { allows(filePath: string): boolean };
  /** Called for each fill that a lane tried and could not do. */
  readonly onFallback: (source: FillSource['kind']) => void;
}

/** Called by the under store with more than bytes. */
type Hearing = Required<Pick<RangeRequest, 'onChecked' | 'onAttributes'>>;

interface StoreReads {
  readonly store: UnderStore;
  readonly reads: DirectReads;
}

interface Group<Command extends FillCommand> extends StoreReads {
  readonly signal: StopSignal;
  readonly onFilled: OnFilled<Command>;
}

/** The latest request for an object of a group, and its result. */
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

  fill(command: FillCommand, signal: StopSignal): Promise<FillResult> {
    return this.#batches.takes(command)
      ? this.#fillInBatch(command, signal)
      : this.#fillAlone(command, signal);
  }

  fillAll<Command extends FillCommand>(
    commands: readonly Command[],
    signal: StopSignal,
    onFilled: OnFilled<Command>,
  ): void {
    // A failure of the store is met again, and reported, by each fill.
    void this.#readsOf(commands[0]?.source)
      .catch(() => undefined)
      .then((found) => {
        if (found) this.#fetchAll(commands, found.reads, { ...found, signal, onFilled });
        else fillEach(commands, (command) => this.fill(command, signal), onFilled);
      });
  }

  async #readsOf(source: FillSource | undefined): Promise<StoreReads | undefined> {
    if (source?.kind !== 'ufs') return undefined;
    const store = this.#options.stores.storeOf(source.range.path);
    const reads = await store.directReads?.(source.range.path);
    return reads && { store, reads };
  }

  /** Commands that cannot be part of the group are filled alone. @param hop undefined: none can */
  #fetchAll<Command extends FillCommand>(
    commands: readonly Command[],
    hop: DirectHop | undefined,
    group: Group<Command>,
  ): void {
    const { store, reads, signal, onFilled } = group;
    const { stores, placer, threads } = this.#options;
    const sent: Command[] = [];
    const others: Command[] = [];
    const heads: string[] = [];
    const targets: LaneTarget[] = [];
    for (const command of commands) {
      const { source, urgency, extent } = command;
      try {
        const isFit =
          source.kind === 'ufs' &&
          !signal.aborted &&
          givesWay(urgency) &&
          stores.storeOf(source.range.path) === store;
        const head = isFit ? hop?.headOf(source.range) : undefined;
        if (head !== undefined) {
          targets.push(this.#targetOf(placer.place(extent)));
          heads.push(head);
          sent.push(command);
          continue;
        }
      } catch {
        // The fill meets the same error, and reports it.
      }
      others.push(command);
    }
    fillEach(others, (command) => this.fill(command, signal), onFilled);
    if (!hop || sent.length === 0) return;
    const sums =
      reads.sumFor &&
      sent.map(({ source }) => (source.kind === 'ufs' ? reads.sumFor?.(source.range) : undefined));
    const order = {
      endpoint: hop.endpoint,
      watch: reads.watch,
      share: sent[0]?.urgency?.share,
      heads,
      targets: columnsOf(targets),
      ...(sums?.some((sum) => sum !== undefined) && { sums }),
    };
    const hurry = threads.runAll(order, signal, (outcomes, firstId) => {
      this.#takeOutcomes(outcomes, (id) => sent[id - firstId], group);
    });
    sent.forEach(({ urgency }, position) => {
      urgency?.onRaised(() => {
        hurry(position);
      });
    });
  }

  #takeOutcomes<Command extends FillCommand>(
    outcomes: readonly Outcome[],
    commandOf: (id: number) => Command | undefined,
    group: Group<Command>,
  ): void {
    const { reads, signal, onFilled } = group;
    const filled: Filled<Command>[] = [];
    const redirected = new Map<Promise<DirectHop>, Command[]>();
    for (const outcome of outcomes) {
      const command = commandOf(outcome.id);
      if (command?.source.kind !== 'ufs') continue;
      const result = this.#accept(command, reads, outcome);
      const mayFollow = outcome.kind === 'response' && givesWay(command.urgency);
      const hop = mayFollow ? reads.follow?.(command.source.range, outcome) : undefined;
      if (result) filled.push({ command, result });
      else if (hop) {
        const commands = redirected.get(hop) ?? [];
        commands.push(command);
        redirected.set(hop, commands);
      } else {
        const first = outcome.kind === 'recalled' ? undefined : { reads, report: outcome };
        fillEach([command], () => this.#fillAlone(command, signal, first), onFilled);
      }
    }
    for (const [next, commands] of redirected) {
      void next.catch(() => undefined).then((hop) => this.#fetchAll(commands, hop, group));
    }
    if (filled.length > 0) onFilled(filled);
  }

  /** Undefined: the request was not a success. */
  #accept(
    { source, extent }: FillCommand,
    reads: DirectReads,
    outcome: Outcome,
  ): FillResult | undefined {
    if (outcome.kind !== 'moved' || source.kind !== 'ufs') return undefined;
    const { lengthBytes } = extent;
    const { crc32c, blockCrc32c } = checksumsOf(
      new Uint32Array(outcome.blocks.crc32c),
      lengthBytes,
    );
    const facts = reads.accept(source.range, outcome, crc32c);
    if (!facts) return undefined;
    this.#options.placer.written(extent);
    const { receivedBytes } = outcome;
    const attributes = source.range.offset === 0 ? facts.attributes : undefined;
    return {
      crc32c,
      blockCrc32c,
      lengthBytes,
      receivedBytes,
      isChecked: facts.isChecked,
      attributes,
    };
  }

  async #fillInBatch(command: FillCommand, signal: StopSignal): Promise<FillResult> {
    const place = this.#options.placer.place(command.extent);
    const filled = await this.#batches.fill(
      command,
      { hash: place.hash, place: this.#targetOf(place) },
      signal,
    );
    if (!filled) return this.#fillAlone(command, signal);
    this.#options.placer.written(command.extent);
    return filled;
  }

  async #fillAlone(
    command: FillCommand,
    signal: StopSignal,
    first?: FirstAttempt,
  ): Promise<FillResult> {
    const mover = this.#moverFor(command, first?.report);
    let isChecked = false;
    let attributes: ObjectAttributes | undefined;
    const hear: Hearing = {
      onChecked: () => {
        isChecked = true;
      },
      onAttributes: (reported) => {
        attributes = reported;
      },
    };
    try {
      const moving = this.#move(command, mover, { hear, reads: first?.reads }, signal);
      if ((await moving) !== true) {
        if (moving) this.#options.onFallback(command.source.kind);
        command.trail?.fail();
        if (command.kept) command.kept.blockCount = 0;
        const filled = await this.#options.streams.fill(command, signal);
        return { ...filled, receivedBytes: filled.receivedBytes + mover.receivedBytes };
      }
      const { lengthBytes } = command.extent;
      this.#options.placer.written(command.extent);
      const { receivedBytes, sum } = mover;
      const { crc32c, blockCrc32c } = mover.checksums();
      return {
        crc32c,
        blockCrc32c,
        lengthBytes,
        receivedBytes,
        isChecked,
        ...(sum !== undefined && { sum }),
        ...(attributes && { attributes }),
      };
    } catch (thrown) {
      const error = toRingloadError(thrown);
      const receivedBytes = mover.receivedBytes + Number(error.details['receivedBytes'] ?? 0);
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
    { source, urgency, kept }: FillCommand,
    mover: ExtentMover,
    { hear: { onChecked, onAttributes }, reads }: { hear: Hearing; reads: DirectReads | undefined },
    signal: StopSignal,
  ): Promise<boolean> | undefined {
    const { stores, peers } = this.#options;
    if (source.kind === 'peer') {
      const offset = (kept?.blockCount ?? 0) * CHECKSUM_BLOCK_BYTES;
      return copyFromPeer({ isAhead: givesWay(urgency), offset, ...source }, mover, peers, signal);
    }
    const { range } = source;
    const heard =
      range.offset === 0 ? { onChecked, onAttributes, ...range } : { onChecked, ...range };
    if (reads) return reads.resume(heard, mover, signal);
    return stores.storeOf(range.path).moveRange?.(heard, mover, signal);
  }
}
