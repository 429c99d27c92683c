/**
 * A peer's own part in a run of `ringload bench`.
 *
 * A peer is held for one run at a time. The hold lapses unless the run's leader renews it. When it ends, the
 * running step stops, and the segments that the run has cached are dropped.
 */
import type { Call } from '../../../base/calls/peer-call.ts';
import { sleep, withTimeout, type Timer } from '../../../base/clock.ts';
import { RingloadError } from '../../../base/errors.ts';
import { unlessAborted } from '../../../base/stop-signal.ts';
import type { BenchPiece, BenchUse } from '../../../contract/schemas/bench.ts';
import type { FillSource } from '../../../transfer/data-plane.ts';
import type { RangeRequest } from '../../../stores/range-reads.ts';
import type { UfsObject, UnderStore } from '../../../stores/under-store.ts';
import {
  FIRST_BYTE_COUNT,
  STEP_GRACE_MS,
  type BenchCalls,
  type HostFacts,
  type MeasuredDisk,
  type Offer,
  type Step,
} from './bench-calls.ts';
import { receive, receiveSome, type ReceiverParts } from './receive.ts';
import { bytesOf, listSample, rangesOf } from './sample.ts';

/** What a run does in the cache directories. None of it evicts, and the signal takes it back. */
export interface BenchCache {
  measureDisks(ms: number, ended: AbortSignal): Promise<readonly MeasuredDisk[]>;
  offer(ended: AbortSignal): Promise<Offer | undefined>;
  /** @returns the ranges that are cached after `ms`, and the bytes that were fetched */
  keep(
    ranges: Iterable<RangeRequest>,
    ms: number,
    ended: AbortSignal,
  ): Promise<{ pieces: BenchPiece[]; bytes: number }>;
}

export interface BenchHostOptions extends ReceiverParts {
  readonly calls: BenchCalls;
  readonly facts: () => HostFacts;
  readonly storeOf: (path: string) => Pick<UnderStore, 'list'>;
  /** As `MountHealth` has it, for the store of a path. */
  readonly setbackOf: (path: string, withinMs: number) => string | undefined;
  readonly segmentSizeBytes: number;
  readonly cache: BenchCache;
  /** Begins to watch this process. */
  readonly watch: () => Promise<() => Promise<BenchUse>>;
}

interface Hold {
  readonly run: string;
  readonly leader: string;
  readonly beganMs: number;
  readonly end: AbortController;
  lapse?: Timer;
  sample: readonly UfsObject[];
}

export const HOLD_MS = 30_000;
const FIRST_BYTE_MAX_MS = 10_000;

export class BenchHost {
  readonly #options: BenchHostOptions;
  #hold: Hold | undefined;
  /** A renewal may arrive after the end of its run. */
  #endedRun: string | undefined;

  constructor(options: BenchHostOptions) {
    this.#options = options;
    const { calls, cache, clock, segmentSizeBytes } = options;
    calls.hold.handle(({ run, leader }) => {
      if (run !== this.#endedRun) this.#take(run, leader);
      return options.facts();
    });
    calls.end.handle(({ run }) => {
      this.#endedRun = run;
      if (this.#hold?.run === run) this.close();
    });
    calls.watch.handle(async ({ ms }) => {
      const [use] = await Promise.all([options.watch(), sleep(clock, ms)]);
      return use();
    });
    this.#handle(calls.list, async (order, hold) => {
      const store = options.storeOf(order.path);
      const { sample, filesPerSecond } = await listSample(store, order, clock, hold.end.signal);
      hold.sample = sample;
      return { files: sample.length, bytes: bytesOf(sample), filesPerSecond };
    });
    this.#handle(calls.firstByte, ({ ms }, hold) => this.#firstByte(ms, hold));
    this.#handle(calls.fetch, async (order, { sample, end, beganMs }) => {
      const fetches = () => fetchesOf(rangesOf(sample, segmentSizeBytes, order));
      const received = await receiveSome(options, fetches, order.ms, end.signal);
      // A busy host may hear of a refusal only after the step that has met it.
      const setback = sample[0] && options.setbackOf(sample[0].path, clock.nowMs() - beganMs);
      return setback === undefined ? received : { ...received, setback };
    });
    this.#handle(calls.disks, async ({ ms }, { end }) => ({
      disks: await cache.measureDisks(ms, end.signal),
    }));
    this.#handle(calls.offer, async (_, { end }) => {
      const offer = await cache.offer(end.signal);
      return offer ? { offer } : {};
    });
    this.#handle(calls.copy, ({ offer, ms }, { end }) =>
      receiveSome(options, () => ({ next: () => ({ value: offer }) }), ms, end.signal),
    );
    this.#handle(calls.keep, ({ maxBytes, ms }, { sample, end }) =>
      cache.keep(rangesOf(sample, segmentSizeBytes, { from: 0, maxBytes }), ms, end.signal),
    );
  }

  close(): void {
    this.#hold?.lapse?.cancel();
    this.#hold?.end.abort(new RingloadError('cancelled', 'the run has ended'));
    this.#hold = undefined;
  }

  #take(run: string, leader: string): void {
    const beganMs = this.#options.clock.nowMs();
    const hold = (this.#hold ??= { run, leader, beganMs, end: new AbortController(), sample: [] });
    if (hold.run !== run)
      throw new RingloadError(
        'conflict',
        `another bench is running, through ${hold.leader}: wait for its end`,
      );
    hold.lapse?.cancel();
    hold.lapse = this.#options.clock.setTimer(HOLD_MS, () => {
      this.#endedRun = run;
      this.close();
    });
  }

  #handle<Order extends Step, Result extends BenchUse>(
    call: Call<Order, Result>,
    work: (order: Order, hold: Hold) => Promise<NoInfer<Result>>,
  ): void {
    const { clock, watch } = this.#options;
    call.handle(async (order) => {
      const hold = this.#hold;
      if (hold?.run !== order.run) throw new RingloadError('cancelled', 'it has left the run');
      const use = await watch();
      // A peer that calls itself has no other deadline.
      const result = await withTimeout(clock, order.ms + STEP_GRACE_MS, (late) =>
        unlessAborted(work(order, hold), late),
      );
      return { ...result, ...(await use()) };
    });
  }

  async #firstByte(ms: number, { sample, end }: Hold): Promise<{ medianMs: number }> {
    const { clock, segmentSizeBytes } = this.#options;
    const endMs = clock.nowMs() + ms;
    const durations: number[] = [];
    do {
      const part = { from: durations.length / FIRST_BYTE_COUNT, maxBytes: 1 };
      const sources = fetchesOf(rangesOf(sample, segmentSizeBytes, part));
      const { bytes, elapsedMs, failure } = await receive(
        this.#options,
        sources,
        FIRST_BYTE_MAX_MS,
        end.signal,
      );
      if (bytes === 0)
        throw new RingloadError(
          'ufs_unavailable',
          failure ?? `no byte within ${FIRST_BYTE_MAX_MS / 1000} s`,
        );
      durations.push(elapsedMs);
    } while (durations.length < (clock.nowMs() < endMs ? FIRST_BYTE_COUNT : 2));
    // The first request has started a thread and opened a connection.
    const later = durations.slice(1).sort((a, b) => a - b);
    return { medianMs: later[Math.floor(later.length / 2)] ?? 0 };
  }
}

function* fetchesOf(ranges: Iterable<RangeRequest>): Generator<FillSource> {
  for (const range of ranges) yield { kind: 'ufs', range };
}
