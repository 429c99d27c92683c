/** The readers of `ringload bench` on this host. They run in threads, so that no single one limits them. */
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import type { Worker } from 'node:worker_threads';
import { watchProcess } from '../../base/io/thread-times.ts';
import { WorkerPool } from '../../base/io/worker-pool.ts';
import { usableCpuCount } from '../../base/limits/process-limits.ts';
import { silentLogger } from '../../base/logger.ts';
import { unlessAborted } from '../../base/stop-signal.ts';
import { joinedUse, type BenchUse } from '../../contract/schemas/bench.ts';
import type { ReadOrder, Reads, ReaderCounters } from './reader-thread.ts';

export interface ReadStep {
  readonly reads: Reads;
  readonly readerCount: number;
  readonly ms: number;
  /** Watches the peers for `ms`. */
  readonly watch: () => Promise<BenchUse>;
  /** A process of this host to watch as well. */
  readonly pid?: number;
  readonly signal: AbortSignal;
}

export interface ReadRates extends BenchUse {
  readonly bytes: number;
  readonly bytesPerSecond: number;
}

const LATE_MS = 30_000;
const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';

export class Readers {
  #pool = openPool();

  /** @throws the first failure of a reader */
  async measure(step: ReadStep): Promise<ReadRates> {
    const { reads, readerCount, ms } = step;
    // The read of a file blocks its thread.
    const count =
      'files' in reads ? readerCount : Math.min(readerCount, Math.ceil(usableCpuCount() / 2));
    while (this.#pool.threads.length < count)
      if (!this.#pool.grow()) throw new Error(`the system does not allow ${count} threads`);
    const starts = Array.from({ length: readerCount }, (_, at) => at / readerCount);
    const word = () => new BigInt64Array(new SharedArrayBuffer(8));
    const tally = { bytes: word(), begunReaders: word(), isOver: word() };
    const ended = new AbortController();
    const timer = setTimeout(() => ended.abort(new Error('a read does not end')), 2 * ms + LATE_MS);
    const signal = AbortSignal.any([step.signal, ended.signal]);
    const reading = this.#pool.threads
      .slice(0, count)
      .map(({ worker }, number) =>
        perform(worker, { reads, tally, starts: starts.filter((_, at) => at % count === number) }),
      );
    try {
      const [rates] = await unlessAborted(
        Promise.all([sample({ ...step, signal }, tally), ...reading]),
        signal,
      );
      return rates;
    } catch (thrown) {
      this.close();
      this.#pool = openPool();
      throw thrown;
    } finally {
      clearTimeout(timer);
      ended.abort();
    }
  }

  close(): void {
    void this.#pool.close();
  }
}

function openPool() {
  return new WorkerPool({
    name: 'reader',
    program: new URL(`./reader-thread.${extension}`, import.meta.url),
    maxCount: Infinity,
    open: (start) => ({ worker: start(undefined), taskCount: 1, ended: () => undefined }),
    logger: silentLogger,
  });
}

async function perform(worker: Worker, order: ReadOrder): Promise<void> {
  worker.postMessage(order);
  const [failure] = (await once(worker, 'message')) as [string | undefined];
  if (failure !== undefined) throw new Error(failure);
}

/** Measures once all readers have their connections and first bytes, and then ends them. */
async function sample(
  { readerCount, ms, watch, pid, signal }: ReadStep,
  tally: ReaderCounters,
): Promise<ReadRates> {
  const valueOf = (word: BigInt64Array): number => Number(Atomics.load(word, 0));
  const pause = (pauseMs: number) => delay(pauseMs, undefined, { signal });
  while (valueOf(tally.begunReaders) < readerCount) await pause(10);
  // The pools of the peer grow meanwhile.
  await pause(ms / 3);
  const watches = await Promise.all([process.pid, pid ?? []].flat().map(watchProcess));
  const watched = watch().catch(() => ({}));
  const [before, startedMs] = [valueOf(tally.bytes), performance.now()];
  do await pause(ms);
  while (valueOf(tally.bytes) === before);
  const bytes = valueOf(tally.bytes) - before;
  const bytesPerSecond = (1000 * bytes) / (performance.now() - startedMs);
  Atomics.store(tally.isOver, 0, 1n);
  return {
    bytes,
    bytesPerSecond,
    ...joinedUse(await Promise.all([watched, ...watches.map((end) => end())])),
  };
}
