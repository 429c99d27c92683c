/**
 * Data endpoints that did not answer in time. Fills skip them for a while, so that a silent peer
 * costs one time-out and not one for each segment.
 *
 * An entry ends when the peer answers anything. After the pause one request is let through as a
 * test; the other fills go on skipping the endpoint until the test has its answer.
 */
import { BoundedMap } from '../base/bounded-map.ts';
import type { Clock } from '../base/clock.ts';
import { RingloadError } from '../base/errors.ts';

/** The pause, in time-outs. With 2, at most a third of the time is spent waiting. */
const REST_WAITS = 2;
/** More than a cluster has members. */
const MAX_COUNT = 10_000;

export class MuteEndpoints {
  readonly #clock: Clock;
  readonly #restMs: number;
  /** When the next test request is let through. */
  readonly #untilMs = new BoundedMap<string, number>(MAX_COUNT);

  /** @param options.waitMs the time-out of a request to an endpoint */
  constructor(options: { clock: Clock; waitMs: number }) {
    this.#clock = options.clock;
    this.#restMs = REST_WAITS * options.waitMs;
  }

  /** @throws deadline_exceeded at once, instead of after another time-out */
  checkMayAsk(endpoint: string): void {
    const untilMs = this.#untilMs.get(endpoint);
    if (untilMs === undefined) return;
    if (this.#clock.nowMs() < untilMs) {
      throw new RingloadError('deadline_exceeded', `${endpoint} did not answer a moment ago`);
    }
    this.#rest(endpoint);
  }

  /** A request failed. Only a time-out makes the endpoint mute. */
  failed(endpoint: string, { code }: RingloadError): void {
    if (code === 'deadline_exceeded') this.#rest(endpoint);
    else if (code === 'not_found') this.answered(endpoint);
  }

  /** The endpoint answered. */
  answered(endpoint: string): void {
    this.#untilMs.delete(endpoint);
  }

  #rest(endpoint: string): void {
    this.#untilMs.set(endpoint, this.#clock.nowMs() + this.#restMs);
  }
}
