/**
 * Calls to a store over HTTP, with their timeouts and retries: documents, which fit into memory, and
 * ranges, whose bodies are streamed.
 *
 * A body that breaks off is requested again from the first missing byte. One that arrives too slowly is
 * given up in the same way; only time spent waiting for the store counts, not the time that the consumer
 * needs. The last chunk is held back until the body has ended with the right length and checksum.
 */
import { setMaxListeners } from 'node:events';

import type { Clock } from '../../../base/clock.ts';
import { RingloadError } from '../../../base/errors.ts';
import { cancellation, Scope, throwIfCancelled } from '../../cancel.ts';
import type { UfsLimits } from '../../mounts.ts';
import { isCured, type Failure, type RetryLoop } from '../../retry.ts';
import type { ObjectSum } from '../../object-sums.ts';
import type { RangeRequest } from '../../range-reads.ts';
import { lacksValidator } from '../../validators.ts';
import { ExtraSum } from '../../../base/io/running-sum.ts';
import { mismatchOf } from '../../table.ts';

/** What the client of a store knows about its attempts. */
interface Attempts {
  /** @param lengthBytes of a range; 0 for a document */
  retriesFor(lengthBytes: number): RetryLoop;
  succeeded(): void;
  failureOf(thrown: unknown, action: string): Failure | Promise<Failure>;
}

export interface ResponseBody extends AsyncIterable<Buffer> {
  /** Closes the connection, unless the body has ended. */
  destroy(reason?: Error): void;
}

/** Compares a whole object with the checksum that its response names. */
export interface BodyVerifier {
  readonly algorithm: string;
  update(chunk: Uint8Array): void;
  /** Call it once, after the last byte. */
  matches(): boolean;
}

/** @param sizeBytes of the whole object */
export function verifierFor({ algorithm, value }: ObjectSum, sizeBytes: number): BodyVerifier {
  const sum = new ExtraSum(algorithm, sizeBytes);
  return {
    algorithm,
    update: (chunk) => {
      sum.update(chunk);
    },
    matches: () => sum.result() === value,
  };
}

/** Requests the range from the object's byte `start` on, and checks the head of the response. */
type OpenRange = (
  start: number,
  scope: Scope,
) => Promise<{
  readonly body: ResponseBody;
  readonly verifier?: BodyVerifier | undefined;
  /** The body begins anew, although the read of a whole object was to be resumed. */
  readonly isUnranged?: boolean | undefined;
}>;

/** The progress of one read over all its attempts. */
interface RangeProgress {
  readonly request: RangeRequest;
  receivedBytes: number;
  waitedMs: number;
  verifier?: BodyVerifier | undefined;
}

interface CallParts {
  readonly clock: Clock;
  readonly limits: UfsLimits;
  /** Aborted when the store is closed. */
  readonly closing: AbortSignal;
}

export class StoreCalls {
  readonly #attempts: Attempts;
  readonly #parts: CallParts;

  constructor(attempts: Attempts, parts: CallParts) {
    this.#attempts = attempts;
    this.#parts = parts;
    setMaxListeners(0, parts.closing);
  }

  /**
   * @param action names the call in messages, for example `stat s3://bucket/key`
   * @param isOptional the caller can do without the answer, so only a failure that is cured is retried
   */
  async document<T>(
    action: string,
    signal: AbortSignal,
    call: (scope: Scope) => Promise<T>,
    isOptional = false,
  ): Promise<T> {
    const { clock, limits, closing } = this.#parts;
    // Hundreds of calls of a job share one signal. Node would warn about a listener leak.
    setMaxListeners(0, signal);
    let retries: RetryLoop | undefined;
    for (;;) {
      const scope = new Scope(action, [signal, closing]);
      try {
        throwIfCancelled(scope.stop);
        scope.limit(clock, limits.listTimeoutMs);
        const value = await scope.race(call(scope));
        this.#attempts.succeeded();
        return value;
      } catch (thrown) {
        throwIfCancelled(signal);
        throwIfCancelled(closing);
        const failure = await this.#attempts.failureOf(thrown, action);
        if (isOptional && !isCured(failure)) throw failure.error;
        retries ??= this.#attempts.retriesFor(0);
        await retries.waitOrThrow(failure, signal);
      } finally {
        scope.release();
      }
    }
  }

  async *range(
    request: RangeRequest,
    signal: AbortSignal,
    open: OpenRange,
  ): AsyncGenerator<Uint8Array> {
    setMaxListeners(0, signal);
    const progress: RangeProgress = { request, receivedBytes: 0, waitedMs: 0 };
    const retries = this.#attempts.retriesFor(request.length);
    const scope = new Scope(`read ${request.path}`, [signal, this.#parts.closing]);
    try {
      for (;;) {
        const attempt = new Scope(scope.action, [scope.signal]);
        try {
          const lift = attempt.limit(this.#parts.clock, this.#parts.limits.requestTimeoutMs);
          const start = request.offset + progress.receivedBytes;
          const { body, verifier, isUnranged } = await open(start, attempt);
          lift();
          if (progress.receivedBytes === 0) progress.verifier = verifier;
          const chunks = watchBody(body, progress, attempt, this.#parts);
          yield* counted(isUnranged === true ? from(start, chunks, request) : chunks, progress);
          this.#attempts.succeeded();
          return;
        } catch (thrown) {
          throwIfCancelled(scope.signal);
          const failure = await this.#attempts.failureOf(thrown, scope.action);
          // All bytes were received, so nothing is left to resume: the body itself was wrong.
          if (progress.receivedBytes >= request.length) throw failure.error;
          // The rest may be of other content, and what was yielded cannot be taken back.
          if (progress.receivedBytes > 0 && lacksValidator(request.version)) throw failure.error;
          await retries.waitOrThrow(failure, scope.signal);
        } finally {
          attempt.release();
        }
      }
    } finally {
      scope.release();
    }
  }
}

/** Skips the bytes that an earlier attempt has yielded. */
async function* from(
  start: number,
  chunks: AsyncIterable<Uint8Array>,
  { onTraffic }: RangeRequest,
): AsyncGenerator<Uint8Array> {
  let leftBytes = start;
  for await (const chunk of chunks) {
    const skippedBytes = Math.min(leftBytes, chunk.length);
    leftBytes -= skippedBytes;
    onTraffic?.(skippedBytes);
    yield chunk.subarray(skippedBytes);
  }
}

async function* counted(
  chunks: AsyncIterable<Uint8Array>,
  progress: RangeProgress,
): AsyncGenerator<Uint8Array> {
  const { request, verifier } = progress;
  const { path, length } = request;
  let last: Uint8Array | undefined;
  for await (const chunk of chunks) {
    if (chunk.length === 0) continue;
    progress.receivedBytes += chunk.length;
    if (progress.receivedBytes > length) {
      throw new RingloadError('ufs_bad_response', `the body of ${path} is too long`);
    }
    verifier?.update(chunk);
    if (progress.receivedBytes === length) last = chunk;
    else yield chunk;
  }
  if (!last) throw cutBody(progress);
  if (verifier?.matches() === false) {
    throw new RingloadError('ufs_corrupt', mismatchOf(path, verifier.algorithm));
  }
  if (verifier) request.onChecked?.();
  yield last;
}

function cutBody({ request, receivedBytes }: RangeProgress): RingloadError {
  return unavailable(
    `the body of ${request.path} ended after ${receivedBytes} of ${request.length} bytes`,
  );
}

const TICKS_PER_WINDOW = 4;

/**
 * Yields the chunks of the body as they arrive. If the consumer stops early or an error occurs, the
 * body is destroyed, which closes the connection.
 * @throws ufs_unavailable if the body is too slow; cancelled; or the error of the stream
 */
async function* watchBody(
  body: ResponseBody,
  progress: RangeProgress,
  { signal, action }: Scope,
  { clock, limits }: CallParts,
): AsyncGenerator<Uint8Array> {
  const { throughputWindowMs: windowMs, throughputMinBytes, readTimeoutMs } = limits;
  const chunks = body[Symbol.asyncIterator]();
  let waitStartMs: number | undefined;
  let windowWaitedMs = 0;
  let windowBytes = 0;
  let reason: RingloadError | undefined;

  const give = (error: RingloadError): void => {
    reason ??= error;
    body.destroy(reason);
  };
  const check = (): void => {
    timer = clock.setTimer(windowMs / TICKS_PER_WINDOW, check);
    const currentMs = waitStartMs === undefined ? 0 : clock.nowMs() - waitStartMs;
    if (progress.waitedMs + currentMs >= readTimeoutMs) {
      give(unavailable(`${action}: gave up after waiting ${readTimeoutMs} ms`));
    } else if (windowWaitedMs + currentMs >= windowMs) {
      // The last window may need fewer bytes.
      const missingBytes = progress.request.length - progress.receivedBytes;
      if (windowBytes < Math.min(throughputMinBytes, missingBytes + windowBytes)) {
        give(unavailable(`${action}: ${windowBytes} bytes within ${windowMs} ms`));
      }
      windowWaitedMs = -currentMs;
      windowBytes = 0;
    }
  };
  const onAbort = (): void => {
    give(cancellation(signal));
  };
  let timer = clock.setTimer(windowMs / TICKS_PER_WINDOW, check);
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    if (signal.aborted) throw cancellation(signal);
    for (;;) {
      const startMs = clock.nowMs();
      waitStartMs = startMs;
      const step = await chunks.next();
      const tookMs = clock.nowMs() - startMs;
      waitStartMs = undefined;
      progress.waitedMs += tookMs;
      windowWaitedMs += tookMs;
      if (step.done === true) return;
      windowBytes += step.value.length;
      yield step.value;
    }
  } catch (thrown) {
    throw reason ?? thrown;
  } finally {
    timer.cancel();
    signal.removeEventListener('abort', onAbort);
    body.destroy();
  }
}

function unavailable(message: string): RingloadError {
  return new RingloadError('ufs_unavailable', message);
}
