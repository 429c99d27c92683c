/**
 * The data plane over lane threads: bulk bytes never pass the main thread. Sources that lanes
 * cannot read (not S3, chunked answers) are read through streams.
 */
import type { StopSignal } from '../../../base/stop-signal.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { ObjectAttributes } from '../../../base/object-attributes.ts';
import type { RangeRequest, UnderStores } from '../../../ufs/under-store.ts';
import type {
  DataPlane,
  ExtentPlacer,
  FillCommand,
  FillResult,
  FillSource,
} from '../../data-plane.ts';
import { ExtentMover } from './extent-mover.ts';
import type { LaneTarget } from './lane-orders.ts';
import type { LaneThreads } from './lane-threads.ts';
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

  async #fillInBatch(command: FillCommand, signal: StopSignal): Promise<FillResult> {
    const place = this.#options.placer.place(command.extent);
    const filled = await this.#batches.fill(
      command,
      { hash: place.hash, ...this.#targetOf(place) },
      signal,
    );
    if (!filled) return this.#fillAlone(command, signal);
    this.#options.placer.written(command.extent);
    return filled;
  }

  async #fillAlone(command: FillCommand, signal: StopSignal): Promise<FillResult> {
    const mover = this.#moverFor(command);
    let isChecked = false;
    let attributes: ObjectAttributes | undefined;
    const hear: Hearing = {
      onChecked: () => {
        isChecked = true;
      },
      onAttributes: (told) => {
        attributes = told;
      },
    };
    try {
      const moving = this.#move(command, mover, hear, signal);
      if ((await moving) !== true) {
        if (moving) this.#options.onFallback(command.source.kind);
        command.trail?.fail();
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

  #moverFor(command: FillCommand): ExtentMover {
    const { extent, sum, admission, urgency, trail } = command;
    const { threads, placer } = this.#options;
    return new ExtentMover({
      target: this.#targetOf(placer.place(extent)),
      run: (order, signal) => threads.run(order, signal, { urgency, trail }),
      writeFailed: (systemCode, message) => placer.writeFailed(extent, systemCode, message),
      sum,
      buckets: admission?.buckets,
    });
  }

  /** False, or undefined without an attempt: the source has to be read as a stream. */
  #move(
    { source, urgency }: FillCommand,
    mover: ExtentMover,
    { onChecked, onAttributes }: Hearing,
    signal: StopSignal,
  ): Promise<boolean> | undefined {
    const { stores, peers } = this.#options;
    if (source.kind === 'peer') {
      return copyFromPeer(
        { isAhead: urgency?.isUrgent === false, ...source },
        mover,
        peers,
        signal,
      );
    }
    const { range } = source;
    const heard =
      range.offset === 0 ? { onChecked, onAttributes, ...range } : { onChecked, ...range };
    return stores.storeOf(range.path).moveRange?.(heard, mover, signal);
  }
}
