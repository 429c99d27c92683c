/**
 * Spreads the connections of a port over its threads.
 *
 * The system gives a new connection to any thread that is awake, and clients keep their connections. So a
 * busy thread ends some of them with their next response (`Connection: close`). Their clients connect again,
 * and mostly meet a thread that has time. That also works with TLS, where a connection cannot move.
 */
import type { Socket } from 'node:net';
import { ThreadLoads, type ThreadPlace } from '../../../thread-loads.ts';
import { postToMainThread as tell } from '../thread-messages.ts';

const CHECK_MS = 250;
/** A connection is active for so many checks after a request. */
const ACTIVE_CHECKS = 4;

export class ThreadBalance {
  readonly loads: ThreadLoads;
  readonly #place: ThreadPlace;
  /** With the number of checks before their last request. */
  readonly #active = new Map<Socket, number>();
  #lastUse = performance.eventLoopUtilization();
  #checkCount = 0;
  #surplusCount = 0;
  #timer: NodeJS.Timeout | undefined;
  /** Set when the thread retires. */
  #onEmpty: (() => void) | undefined;

  constructor(place: ThreadPlace) {
    this.#place = place;
    this.loads = new ThreadLoads(place.loads);
  }

  readonly threadCount = (): number => Math.max(1, this.loads.sumOf('listening'));

  /** Counts a connection until it closes. The main thread has counted one that it has handed over. */
  enter(socket: Socket, figure: 'open' | 'handed'): void {
    const { number } = this.#place;
    if (figure === 'open') this.loads.add(number, figure, 1);
    socket.once('close', () => {
      this.loads.add(number, figure, -1);
      this.#endIfEmpty();
    });
  }

  /** To be called for each request. @returns whether it is to be the last one of its connection */
  dismisses(socket: Socket): boolean {
    if (this.#onEmpty || this.#surplusCount > 0) {
      this.#surplusCount--;
      this.#active.delete(socket);
      return true;
    }
    this.#active.set(socket, this.#checkCount);
    if (!this.#timer) this.#lastUse = performance.eventLoopUtilization();
    this.#timer ??= setInterval(this.#check, CHECK_MS).unref();
    return false;
  }

  /** The thread listens no more. `onEmpty` is called when its last connection has ended. */
  retire(onEmpty: () => void): void {
    this.#onEmpty = onEmpty;
    this.#endIfEmpty();
  }

  #endIfEmpty(): void {
    if (this.#onEmpty && this.loads.connectionsOf(this.#place.number) === 0) this.#onEmpty();
  }

  readonly #check = (): void => {
    const { number, busyShare } = this.#place;
    const use = performance.eventLoopUtilization();
    const isBusy = performance.eventLoopUtilization(use, this.#lastUse).utilization >= busyShare;
    this.#lastUse = use;
    if (isBusy && this.#active.size > 1) tell({ kind: 'busy' });
    this.#checkCount++;
    for (const [socket, checkCount] of this.#active) {
      const isOld = this.#checkCount - checkCount > ACTIVE_CHECKS;
      if (isOld || socket.destroyed) this.#active.delete(socket);
    }
    this.#surplusCount = this.loads.surplusOf(number, this.#active.size, isBusy);
    if (this.#active.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  };
}
