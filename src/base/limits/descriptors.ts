/**
 * Keeps the process within its limit of open files: opening a file waits while no descriptor is
 * free, and new connections are refused early, so that descriptors are left for files and for links
 * between peers.
 */
import { backoff } from '../clock.ts';

/** How long opening a file is retried when no descriptor is free. */
const PATIENCE_MS = 20_000;
const PAUSE_MS = 20;
const PAUSE_MAX_MS = 320;

export function isOutOfDescriptors(code: unknown): boolean {
  return code === 'EMFILE' || code === 'ENFILE';
}

/**
 * Calls `open` again while the process has no free descriptor, for up to 20 s. Passes on every
 * other error. Use it only for calls that change nothing when they fail in this way, such as
 * opening a file.
 */
export async function retryForDescriptor<T>(
  open: () => Promise<T>,
  pause: (ms: number) => Promise<unknown>,
): Promise<T> {
  let waitedMs = 0;
  for (let retry = 1; ; retry++) {
    try {
      return await open();
    } catch (error) {
      const { code } = error as { code?: unknown };
      if (!isOutOfDescriptors(code) || waitedMs >= PATIENCE_MS) throw error;
    }
    const pauseMs = backoff(retry, PAUSE_MS, PAUSE_MAX_MS);
    await pause(pauseMs);
    waitedMs += pauseMs;
  }
}

/** Of a socket or a server of Node. -1: it is closed, or has none. */
export function descriptorOf(owner: object | undefined): number {
  return (owner as { _handle?: { fd?: number } | null } | undefined)?._handle?.fd ?? -1;
}

export interface GateBounds {
  /** The limit of open files of the process. */
  readonly limit: number;
  /** Connections whose descriptor has this number or a higher one are refused. */
  readonly refuseFrom: number;
  /**
   * Connections whose descriptor has this number or a higher one are closed at once, without a
   * response.
   */
  readonly dropFrom: number;
  /** Largest number of connections in use; further ones are refused. Default: no limit. */
  readonly maxCount?: number;
}

/** The part of a connection that the gate uses: the event of its end. */
export interface Connection {
  once(event: 'close', listener: () => void): unknown;
}

/**
 * Decides which connections are served.
 *
 * The system gives each new descriptor the lowest free number. So descriptor n shows that at least
 * n other descriptors are open, no matter which part of the process opened them. It does not show
 * how many more will be needed: `maxCount` bounds the connections in use, to leave room for them.
 */
export class DescriptorGate {
  readonly #bounds: GateBounds;
  readonly #refused = new WeakSet<object>();
  readonly #usedElsewhere: () => number;
  #usedCount = 0;

  /** @param usedElsewhere connections of other gates that count for `maxCount`, too */
  constructor(bounds: GateBounds, usedElsewhere = (): number => 0) {
    this.#bounds = bounds;
    this.#usedElsewhere = usedElsewhere;
  }

  /**
   * Call it as soon as a connection is accepted. `use`: respond to its requests. `refuse`: respond to its
   * requests with an error. `drop`: close it without a response, because too few descriptors are
   * left to wait for its request.
   */
  enter(socket: Connection): 'use' | 'refuse' | 'drop' {
    const number = descriptorOf(socket);
    const { refuseFrom, dropFrom, maxCount = Infinity } = this.#bounds;
    if (number >= dropFrom) return 'drop';
    if (number >= refuseFrom || this.#usedCount + this.#usedElsewhere() >= maxCount) {
      this.refuse(socket);
      return 'refuse';
    }
    this.#usedCount++;
    socket.once('close', () => this.#usedCount--);
    return 'use';
  }

  /** The same connection in another form, such as TLS over it, is refused like itself. */
  refuse(socket: object): void {
    this.#refused.add(socket);
  }

  /**
   * Whether requests of this connection are served normally. False once {@link enter} has refused
   * it.
   */
  admits(socket: object): boolean {
    return !this.#refused.has(socket);
  }

  get reason(): string {
    return `too many connections for the limit of ${this.#bounds.limit} open files: try again`;
  }
}
