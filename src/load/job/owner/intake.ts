/**
 * How many tasks an owner runs at once, and the window that it grants the leader. Both follow the
 * controllers of the requests (`RequestControl`): a task is ready for each request that may begin, and the
 * next tasks have arrived when they can start. More would only make the owner slow to change to other
 * work.
 *
 * Few small tasks run while the event loop is late or a reader waits, because many of them end together.
 */
import type { JobId } from '../../../base/ids.ts';
import { MIB } from '../../../base/units.ts';
import type { Demand } from '../../../transfer/control/request-control.ts';
import type { BatchAck, RunningUpdate, TaskOptions } from '../protocol.ts';

/** A task counts with its length, up to that of a usual segment. */
export const FULL_SEGMENT_BYTES = 8 * MIB;

export interface IntakeLimits extends BatchAck {
  /** Tasks that run at once, for all jobs together. The same number of following tasks may run besides. */
  readonly parallelTasks: number;
  /** The same for their bytes. One segment is always allowed. */
  readonly parallelBytes: number;
  /** The limits that grow with the requests. The others are upper bounds. */
  readonly grows?: Readonly<Record<'parallel' | keyof BatchAck, boolean>>;
}

export interface IntakeOptions {
  readonly limits: IntakeLimits;
  readonly control: { demand(): Demand };
  readonly bandwidth: { holds(group: string): boolean; settingOf(group: string): string };
  /** Number of fills that readers of this peer wait for. */
  readonly demands: { readonly value: number };
}

export interface Room {
  readonly count: number;
  readonly bytes: number;
}

/** Tasks for each request: small ones start in groups, so their places are never all in use. */
const PER_REQUEST = { small: 2, large: 1.25 };
/** A task runs so much longer than its request: until it is durable. */
const COMMIT_SECONDS = { small: 0.15, large: 0.3 };
const HELD_BACK_SHARE = 1 / 4;
/** No window has more tasks. */
const WINDOW_MAX_COUNT = 8192;

export class Intake {
  /** What no job and no priority may exceed. */
  readonly most: Room;
  readonly windowMaxCount: number;
  readonly #options: IntakeOptions;

  constructor(options: IntakeOptions) {
    const { parallelTasks, parallelBytes, windowTasks, grows } = options.limits;
    this.#options = options;
    this.most = grows?.parallel
      ? { count: Infinity, bytes: Infinity }
      : { count: parallelTasks, bytes: parallelBytes };
    this.windowMaxCount = Math.max(windowTasks, grows?.windowTasks ? WINDOW_MAX_COUNT : 0);
  }

  /** What may run at the moment. */
  get room(): Room {
    const demand = this.#demand;
    const { count, bytes } = this.#roomFor(demand);
    const isHeldBack = demand.isLate || this.#options.demands.value > 0;
    if (!isHeldBack) return { count, bytes };
    // The controllers decide about the requests themselves.
    const fewer = Math.max(count * HELD_BACK_SHARE, demand.requestCount * PER_REQUEST.large);
    return { count: Math.min(count, Math.ceil(fewer)), bytes };
  }

  windowFor({ segmentSizeBytes }: TaskOptions): BatchAck {
    const { windowTasks, windowBytes, parallelTasks, parallelBytes, grows } = this.#options.limits;
    const { count, bytes } = this.#roomFor(this.#demand);
    const moreTasks = 2 * (count - parallelTasks);
    const grownBytes =
      (windowBytes + 2 * (bytes - parallelBytes)) *
      Math.max(1, segmentSizeBytes / FULL_SEGMENT_BYTES);
    return {
      windowTasks: Math.min(this.windowMaxCount, windowTasks + moreTasks),
      windowBytes: grows?.windowBytes ? Math.ceil(grownBytes) : windowBytes,
    };
  }

  /** @param isHeld whether a bound keeps tasks of the job waiting */
  paceOf(
    jobId: JobId,
    options: TaskOptions,
    isHeld: boolean,
  ): Pick<RunningUpdate, 'window' | 'bottleneck' | 'setting'> {
    const { control, bandwidth } = this.#options;
    const found = control.demand().bottleneck;
    const isBound = isHeld && found !== 'disk' && found !== 'processor';
    const window = this.windowFor(options);
    const by = (setting: string) => ({ window, bottleneck: 'setting', setting }) as const;
    if (bandwidth.holds(jobId)) return by(bandwidth.settingOf(jobId));
    if (found === 'setting') return by('ufs.connectionMaxCount');
    return isBound ? by('load.concurrency') : { window, ...(found && { bottleneck: found }) };
  }

  get #demand(): Demand {
    return this.#options.control.demand();
  }

  #roomFor({ requestCount, requestRate, byteRate }: Demand): Room {
    const { parallelTasks, parallelBytes } = this.#options.limits;
    const count = requestCount * PER_REQUEST.small + requestRate * COMMIT_SECONDS.small;
    const bytes =
      requestCount * PER_REQUEST.large * FULL_SEGMENT_BYTES + byteRate * COMMIT_SECONDS.large;
    return {
      count: Math.min(this.most.count, Math.max(parallelTasks, Math.ceil(count))),
      bytes: Math.min(this.most.bytes, Math.max(parallelBytes, Math.ceil(bytes))),
    };
  }
}
