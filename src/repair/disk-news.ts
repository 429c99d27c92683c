/**
 * Tells all members that a disk of this peer has gone out of service or is back, or that its last process may have
 * lost data. The ring stays the same, so nothing else would start their repair.
 * A member that is down needs no news: its return changes the ring.
 */
import type { Call } from '../base/calls/peer-call.ts';
import { backoff, type Clock, type Timer } from '../base/clock.ts';
import type { PeerId } from '../base/ids.ts';

const RETRY_MIN_MS = 1000;
const RETRY_MAX_MS = 30_000;

export interface DiskNewsOptions {
  readonly call: Pick<Call<null>, 'askAll'>;
  /** Those on the ring. */
  readonly members: () => readonly PeerId[];
  readonly clock: Clock;
}

export class DiskNews {
  readonly #options: DiskNewsOptions;
  /** Of the latest news. Earlier news is not repeated. */
  #timer: Timer | undefined;

  constructor(options: DiskNewsOptions) {
    this.#options = options;
  }

  get isTelling(): boolean {
    return this.#timer !== undefined;
  }

  tell(): void {
    this.close();
    this.#send(this.#options.members(), 0);
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #send(peers: readonly PeerId[], retry: number): void {
    const { call, members, clock } = this.#options;
    const delayMs = retry === 0 ? 0 : backoff(retry, RETRY_MIN_MS, RETRY_MAX_MS);
    const timer = (this.#timer = clock.setTimer(delayMs, () => {
      void call.askAll(peers, null).then(({ failed }) => {
        const left = members().filter((peer) => failed.includes(peer));
        if (this.#timer !== timer) return;
        if (left.length > 0) this.#send(left, retry + 1);
        else this.close();
      });
    }));
  }
}
