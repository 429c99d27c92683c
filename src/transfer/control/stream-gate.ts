/**
 * Keeps the fills that no lane can do within the limit of their controller: those from directories, and
 * those whose responses only a stream can read. A mount counts as one endpoint here.
 *
 * A reader's fill does not wait. Neither does one that a limit of bandwidth has admitted, since it may
 * rest for long, unless the store refuses requests.
 */
import { repeat, type Clock, type Timer } from '../../base/clock.ts';
import { FairQueue } from '../../base/collections/fair-queue.ts';
import { cancellation, type StopSignal } from '../../base/stop-signal.ts';
import type { FillCommand, FillResult } from '../data-plane.ts';
import { givesWay } from '../urgency.ts';
import type { RequestControl } from './request-control.ts';
import { RequestMeter, SAMPLE_MS } from './request-meter.ts';

export interface StreamGateOptions {
  readonly control: RequestControl;
  readonly clock: Clock;
  readonly mountOf: (path: string) => string | undefined;
  readonly fill: (command: FillCommand, signal: StopSignal) => Promise<FillResult>;
}

interface Gate {
  readonly meter: RequestMeter;
  /** Each begins its fill. */
  readonly waiting: FairQueue<() => void>;
  readonly sampling: Timer;
  fillCount: number;
}

/** The controller of a mount has its samples from this thread alone. */
const SOURCE = { busyShare: 0 };

export class StreamGate {
  readonly #options: StreamGateOptions;
  readonly #gates = new Map<string, Gate>();

  constructor(options: StreamGateOptions) {
    this.#options = options;
  }

  /** @throws what the fill throws; cancelled */
  async fill(command: FillCommand, signal: StopSignal): Promise<FillResult> {
    const { control, clock, mountOf, fill } = this.#options;
    const { source, urgency, admission, extent } = command;
    const mount = source.kind === 'ufs' ? mountOf(source.range.path) : undefined;
    if (mount === undefined || !givesWay(urgency)) return fill(command, signal);
    const limit = control.limitOf(mount, 'streams');
    const gate = this.#gates.get(mount) ?? this.#open(mount, limit.value);
    const { meter } = gate;
    const isCounted = !admission || limit.isRefused;
    gate.fillCount++;
    try {
      if (!isCounted) return await fill(command, signal);
      await this.#turn(gate, command, signal);
      const beganMs = clock.nowMs();
      try {
        const filled = await fill(command, signal);
        meter.received(filled.receivedBytes, clock.nowMs() - beganMs);
        return filled;
      } finally {
        meter.responded(extent.lengthBytes, clock.nowMs() - beganMs);
        meter.ended(clock.nowMs());
        this.#beginWaiting(gate);
      }
    } finally {
      gate.fillCount--;
    }
  }

  close(): void {
    for (const { sampling } of this.#gates.values()) sampling.cancel();
  }

  #turn(gate: Gate, { urgency, extent }: FillCommand, signal: StopSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const stopWaiting = (): void => {
        unsubscribe?.();
        signal.removeEventListener('abort', cancel);
      };
      const begin = (): void => {
        stopWaiting();
        gate.meter.began(this.#options.clock.nowMs());
        resolve();
      };
      const cancel = (): void => {
        stopWaiting();
        gate.waiting.remove((other) => other === begin);
        reject(cancellation(signal, 'the write to the cache was cancelled'));
      };
      const unsubscribe = urgency?.onRaised(() =>
        gate.waiting.remove((other) => other === begin)?.(),
      );
      signal.addEventListener('abort', cancel, { once: true });
      gate.waiting.push(begin, extent.lengthBytes, urgency?.share);
      this.#beginWaiting(gate);
    });
  }

  #beginWaiting({ meter, waiting }: Gate): void {
    const nowMs = this.#options.clock.nowMs();
    while (waiting.length > 0 && meter.hasRoom(nowMs)) waiting.shift()?.();
  }

  #open(mount: string, limit: number): Gate {
    const { control, clock } = this.#options;
    const meter = new RequestMeter(limit, clock.nowMs());
    const sampling = repeat(clock, SAMPLE_MS, () => {
      meter.limit =
        control.take(mount, meter.takeSample(clock.nowMs()), SOURCE)?.value ?? meter.limit;
      this.#beginWaiting(gate);
      if (gate.fillCount > 0) return;
      sampling.cancel();
      this.#gates.delete(mount);
    });
    const gate: Gate = { meter, waiting: new FairQueue(), sampling, fillCount: 0 };
    this.#gates.set(mount, gate);
    return gate;
  }
}
