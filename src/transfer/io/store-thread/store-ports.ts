/**
 * The ports over which a serving thread reads past the caches. Each leads to one store thread and carries
 * many reads, so the main thread sees neither their calls nor their bytes.
 *
 * The main thread gives each port to the store thread that has the least to do, in a call that lasts as long
 * as the port. So the pool counts the port as a task, and never ends that thread for being idle.
 *
 * - A port carries only so much at a time. Further reads get further ports, and so further threads.
 * - It carries only so much in all. Its successor may make the pool grow, and goes to the new thread.
 * - An unused port is closed, so that the pool can shrink.
 * - If its thread fails, its reads fail with a retryable error, and later reads get another port.
 */
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { Clock, Timer } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { RangeRequest } from '../../../stores/range-reads.ts';
import type { Piece } from '../../pieces.ts';
import { INTERRUPTED } from './chunk-port.ts';
import { PortCalls, type CallName, type Spread, type ThreadCalls } from './thread-calls.ts';
import { inAnyThread, startRead } from './thread-ranges.ts';

/** Ends when the port is closed. */
const CONNECT: CallName<{ port: MessagePort; spread: Spread | undefined }> = 'connect';

/** A read weighs 1 for each so many bytes that it begins. */
const WEIGHT_BYTES = 64 * 1024;
const UNDER_WAY_MAX_WEIGHT = 16;
const TOTAL_MAX_WEIGHT = 1024;
const UNUSED_MS = 1000;

const READER_GONE = new RingloadError('cancelled', 'the serving thread has closed its port');

/** Runs in a serving thread, and keeps its ports to the store threads. */
export class StorePorts {
  readonly #main: ThreadCalls;
  readonly #clock: Clock;
  /** The oldest first, so that the later ones are left unused when there is less to do. */
  #ports: StorePort[] = [];

  constructor(main: ThreadCalls, clock: Clock) {
    this.#main = main;
    this.#clock = clock;
  }

  /** Resolves when the first chunk has arrived. @throws ufs_*, cancelled */
  openRange(range: RangeRequest, signal: AbortSignal): Promise<Piece> {
    return inAnyThread(range, (asked, spread) => this.#portFor(spread).read(asked, signal));
  }

  /** Later reads take new ports, which reach a store thread behind all that the main thread has told it. */
  renew(): void {
    for (const port of this.#ports.splice(0)) port.retire();
  }

  #portFor(spread: Spread | undefined): StorePort {
    const isSpread = spread !== undefined;
    const known = this.#ports.find((port) => port.hasRoom && port.isSpread === isSpread);
    if (known) return known;
    const port = new StorePort(this.#main, spread, this.#clock);
    this.#ports = [...this.#ports.filter(({ isRetired }) => !isRetired), port];
    return port;
  }
}

class StorePort {
  /** False: it leads to the first thread. */
  readonly isSpread: boolean;
  /** It takes no further reads, and closes after the last one. */
  isRetired = false;
  readonly #port: MessagePort;
  readonly #calls: ThreadCalls;
  readonly #clock: Clock;
  #underWayWeight = 0;
  #totalWeight = 0;
  #unused: Timer | undefined;

  constructor(main: ThreadCalls, spread: Spread | undefined, clock: Clock) {
    const { port1, port2: port } = new MessageChannel();
    this.isSpread = spread !== undefined;
    this.#port = port1;
    this.#calls = new PortCalls(port1);
    this.#clock = clock;
    const fail = (thrown: unknown): void => {
      this.retire();
      this.#calls.endAll(toRingloadError(thrown));
    };
    port1.once('close', () => fail(INTERRUPTED));
    main.call(CONNECT, { port, spread }, { transfer: [port] }).result.catch(fail);
  }

  get hasRoom(): boolean {
    return !this.isRetired && this.#underWayWeight < UNDER_WAY_MAX_WEIGHT;
  }

  read(range: RangeRequest, signal: AbortSignal): Promise<Piece> {
    const weight = Math.ceil(range.length / WEIGHT_BYTES);
    this.#unused?.cancel();
    this.#underWayWeight += weight;
    this.#totalWeight += weight;
    if (this.#totalWeight >= TOTAL_MAX_WEIGHT) this.retire();
    const { piece, ended } = startRead(this.#calls, range, { signal });
    const end = (): void => {
      this.#underWayWeight -= weight;
      if (this.isRetired) this.retire();
      else if (this.#underWayWeight === 0)
        this.#unused = this.#clock.setTimer(UNUSED_MS, () => this.retire());
    };
    ended.then(end, end);
    return piece;
  }

  retire(): void {
    this.isRetired = true;
    this.#unused?.cancel();
    if (this.#underWayWeight === 0) this.#port.close();
  }
}

/** Runs in the main thread, and passes each port of a serving thread on to a store thread. */
export function connectPorts(reader: ThreadCalls, storeThreads: ThreadCalls): void {
  reader.handle(CONNECT, ({ port, spread }, { stop }) =>
    storeThreads
      .call(CONNECT, { port, spread }, { signal: stop, spread, transfer: [port] })
      .result.finally(() => port.close()),
  );
}

/** Runs in a store thread, and answers the calls on each port with the same handlers as the main thread's calls. */
export function acceptPorts(main: ThreadCalls): void {
  main.handle(CONNECT, async ({ port }, { stop }) => {
    const calls = new PortCalls(port, main);
    stop.addEventListener('abort', () => port.close());
    await new Promise((resolve) => port.once('close', resolve));
    calls.endAll(READER_GONE);
  });
}
