/**
 * A queue of requests to `/v1/writes`, with its own connections.
 *
 * A request goes to a peer on this host if there is one, and to the next peer if that one fails or hangs. The
 * hung peer sends nothing more of it when it wakes (`arrived-writes.ts`). A peer that responds to probes is waited
 * for, if the request changes the object. The store may have that request, and could still carry it out after a
 * later write that the program takes for stored.
 */
import { type ErrorCode, RingloadError, toRingloadError } from '../../../base/errors.ts';
import { isRenaming } from '../../../base/http/renaming.ts';
import { KEEP_HEADER } from '../../../base/http/write-headers.ts';
import { usableCpuCount } from '../../../base/limits/process-limits.ts';
import type { Logger } from '../../../base/logger.ts';
import { Exchanger, type PeerRequest } from '../../../client/exchange.ts';
import type { WriteOutcome } from '../../../contract/values.ts';
import { addressOf } from '../../../client/peer-list.ts';
import type { Peers } from '../../../client/peers.ts';
import type { FuseSettings } from '../../settings.ts';
import { patiently, requireCaller } from '../patience.ts';
import { PART_BYTES, type Receiver } from '../spool/spool-tasks.ts';
import type { SpooledBody } from '../spool/spool.ts';

export interface WriteRequestsOptions {
  readonly settings: FuseSettings;
  readonly token: () => string | undefined;
  readonly cluster?: () => string | undefined;
  readonly ca: string | undefined;
  readonly peers: Pick<Peers, 'status' | 'choice'>;
  readonly logger: Logger;
}

export type Query = Readonly<Record<string, string>>;

export interface Step extends Omit<PeerRequest, 'target'> {
  readonly route: '' | '/copy' | '/begin' | '/complete';
  readonly query: Query;
  /** How many bytes the peer has to move for it. */
  readonly workBytes?: number;
  /** It leaves the object as it is. */
  readonly isHarmless?: boolean;
  readonly spooled?: SpooledBody;
}

/**
 * The window is what the peers have taken in the last second, so a slow link gets no more than it can carry
 * in time. It is for all files together, and each request counts as a whole part.
 */
const WINDOW_MS = 1000;
const WINDOW_MIN_BYTES = 8 * PART_BYTES;
const WINDOW_MAX_BYTES = Math.min(64, usableCpuCount()) * PART_BYTES;
/** A request has `--timeout`, and the time that its bytes need at this rate. */
const SLOWEST_BYTES_PER_MS = (1024 * 1024) / 1000;
/** For a request that leaves the object as it is, in place of a longer `--timeout`. */
const HARMLESS_MAX_MS = 30_000;
/** A peer is left when it has hung for so long. That is twice the stall which a peer takes for a pause. */
const HUNG_MS = 5000;
const PEER_MAX_COUNT = 3;
/** The peer has refused the write, and another one may take it. */
const NOT_BEGUN: readonly ErrorCode[] = ['overloaded', 'peer_paused', 'other_cluster'];

export class WriteRequests {
  readonly #options: WriteRequestsOptions;
  readonly #exchanger: Exchanger;
  readonly #waiting: (() => void)[] = [];
  /** When each peer has last failed. */
  readonly #failedAtMs = new Map<string, number>();
  #runningCount = 0;
  #takenBytes = 0;

  constructor(options: WriteRequestsOptions) {
    this.#options = options;
    this.#exchanger = new Exchanger({ ...options, connectionMaxCount: Infinity });
  }

  get windowCount(): number {
    const windowBytes = Math.max(WINDOW_MIN_BYTES, Math.min(this.#takenBytes, WINDOW_MAX_BYTES));
    return Math.floor(windowBytes / PART_BYTES);
  }

  /**
   * Prepares a request when it has its turn, and sends it.
   * @throws with the detail `isRepeated` if an earlier attempt may have been carried out
   */
  async run(prepare: () => Step | Promise<Step>): Promise<WriteOutcome> {
    if (this.#runningCount < this.windowCount) this.#runningCount++;
    else await new Promise<void>((go) => this.#waiting.push(go));
    let sentCount = 0;
    try {
      const step = await prepare();
      const { settings } = this.#options;
      const deadline = { deadlineMs: performance.now() + settings.timeoutMs };
      const send = () =>
        this.#send(step, () => sentCount++).catch((thrown: unknown) => {
          if (isRenaming(thrown)) deadline.deadlineMs = performance.now() + settings.timeoutMs;
          throw thrown;
        });
      const outcome = await patiently(this.#options, send, deadline);
      if (step.spooled) this.#countTaken(Math.min(step.workBytes ?? 0, PART_BYTES));
      return outcome;
    } catch (cause) {
      if (sentCount < 2) throw cause;
      const { code, message, details } = toRingloadError(cause);
      throw new RingloadError(code, message, { cause, details: { ...details, isRepeated: true } });
    } finally {
      this.#runningCount--;
      const next = this.#waiting.splice(0, this.windowCount - this.#runningCount);
      this.#runningCount += next.length;
      for (const go of next) go();
    }
  }

  #countTaken(bytes: number): void {
    this.#takenBytes += bytes;
    setTimeout(() => (this.#takenBytes -= bytes), WINDOW_MS).unref();
  }

  async #send(step: Step, onSend: () => unknown): Promise<WriteOutcome> {
    const { route, query, workBytes = 0, isHarmless, spooled, ...rest } = step;
    const pairs = Object.entries(query).map(
      ([key, value]) => `${key}=${encodeURIComponent(value)}`,
    );
    const keeps = this.#options.settings.write?.keepsWritten === true;
    const headers = { ...rest.headers, ...(keeps && { [KEEP_HEADER]: 'true' }) };
    const request = { ...rest, headers, target: `/v1/writes${route}?${pairs.join('&')}` };
    const timeoutMs = Math.min(
      this.#options.settings.timeoutMs,
      isHarmless ? HARMLESS_MAX_MS : Infinity,
    );
    const waitMs = Math.ceil(timeoutMs + workBytes / SLOWEST_BYTES_PER_MS);
    const limits = { headersTimeoutMs: waitMs, bodyTimeoutMs: waitMs };
    let failure: RingloadError | undefined;
    for (const to of this.#receivers()) {
      if (failure) requireCaller();
      onSend();
      try {
        return (await this.#untilHung(to.origin, (signal) =>
          spooled
            ? spooled.send(
                to,
                { ...request, headers: this.#exchanger.headersOf(request) },
                waitMs,
                signal,
              )
            : this.#exchanger.sendForJson(to.origin, request, { ...limits, signal }),
        )) as WriteOutcome;
      } catch (thrown) {
        const error = toRingloadError(thrown);
        if (!('systemCode' in error.details) && !NOT_BEGUN.includes(error.code)) throw error;
        this.#failedAtMs.set(to.origin, performance.now());
        failure ??= error;
        if (error.code === 'deadline_exceeded' && isHarmless !== true) {
          throw new RingloadError('cancelled', `${error.message}: it may still write the file`);
        }
      }
    }
    throw failure ?? new RingloadError('peer_unreachable', 'no peer is known');
  }

  /** Ends the request if its peer hangs and another one does not. */
  async #untilHung<T>(origin: string, send: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { peers, logger } = this.#options;
    const { sources } = peers.choice;
    const left = new AbortController();
    let hungMs = 0;
    // Ticks count only the time in which this process runs.
    const watch = sources.watch(origin, () => {
      hungMs = sources.isHung(origin) ? hungMs + sources.tickMs : 0;
      if (hungMs >= HUNG_MS && peers.status().some(({ isReachable }) => isReachable)) left.abort();
    });
    try {
      return await send(left.signal);
    } catch (cause) {
      if (!left.signal.aborted) throw cause;
      const peer = addressOf(origin);
      logger.warn('a peer hangs: a write goes through another one', { peer });
      const details = { systemCode: 'HEADERS_TIMEOUT' };
      throw new RingloadError('peer_unreachable', `${peer} hangs`, { cause, details });
    } finally {
      watch.cancel();
    }
  }

  /** The best first. Among equals the order is that of {@link Peers.status}: the named ones first. */
  #receivers(): Receiver[] {
    const { peers, settings } = this.#options;
    const { protocol } = new URL(settings.peers[0] ?? '');
    return peers
      .status()
      .map(({ address, isLocal, isReachable }) => {
        const origin = `${protocol}//${address}`;
        const failedAtMs = this.#failedAtMs.get(origin) ?? 0;
        const isHung = peers.choice.sources.isHung(origin);
        return {
          origin,
          isLocal,
          isHung,
          failedAtMs,
          rank: 2 * Number(!isReachable) + Number(!isLocal),
        };
      })
      .sort(
        (a, b) =>
          Number(a.isHung) - Number(b.isHung) || a.failedAtMs - b.failedAtMs || a.rank - b.rank,
      )
      .slice(0, PEER_MAX_COUNT);
  }
}
