/**
 * Answers clients over HTTP in threads of their own, so that neither their bytes nor their slowness
 * touch the main thread.
 *
 * One thread is enough for most peers. When it has too much to do another one is started, which listens
 * on the same port; see `thread-loads.ts` for how clients get to it.
 */
import { toRingloadError } from '../../base/errors.ts';
import { forgetThread, newThreadLoads, SERVING_THREAD_MAX_COUNT } from '../thread-loads.ts';
import type { AnswerServerOptions } from './answer-options.ts';
import { AnswerThread } from './answer-thread.ts';

export interface AnswerServer {
  readonly port: number;
  /** Tells the thread's protocol something, also when the thread is started again. Plain values. */
  tell(news: unknown): void;
  /** Accepts no new requests, and waits for running ones as long as `grace` allows. */
  close(): Promise<void>;
}

/** @throws address_in_use */
export async function startAnswerServer(options: AnswerServerOptions): Promise<AnswerServer> {
  const threads = new AnswerThreads(options);
  const port = await threads.start();
  return {
    port,
    tell: (news) => {
      threads.tell(news);
    },
    close: () => threads.close(),
  };
}

class AnswerThreads {
  readonly #options: AnswerServerOptions;
  readonly #maxCount: number;
  readonly #loads = newThreadLoads();
  readonly #threads: AnswerThread[] = [];
  #port = 0;
  #news: unknown;
  #isStarting = false;
  #isClosed = false;

  constructor(options: AnswerServerOptions) {
    this.#options = options;
    this.#maxCount = Math.min(options.threadMaxCount ?? 1, SERVING_THREAD_MAX_COUNT);
  }

  async start(): Promise<number> {
    return (this.#port = await this.#add().start(this.#options.port));
  }

  tell(news: unknown): void {
    this.#news = news;
    for (const thread of this.#threads) thread.tell(news);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#threads.map((thread) => thread.close()));
  }

  #add(): AnswerThread {
    const { busyShare } = this.#options;
    const place = { number: this.#threads.length, loads: this.#loads, busyShare };
    const thread: AnswerThread = new AnswerThread(this.#options, {
      place,
      news: this.#news,
      // Why not by the port again: while another thread listens, the port is taken.
      listenerFd: () =>
        this.#threads.find((other) => other !== thread && other.listenerFd !== undefined)
          ?.listenerFd,
      onBusy: () => {
        void this.#help();
      },
      onLost: () => {
        forgetThread(place);
      },
    });
    this.#threads.push(thread);
    return thread;
  }

  /** Starts one more thread. */
  async #help(): Promise<void> {
    if (this.#isStarting || this.#isClosed || this.#threads.length >= this.#maxCount) return;
    this.#isStarting = true;
    const thread = this.#add();
    try {
      await thread.start(this.#port);
      this.#isStarting = false;
    } catch (thrown) {
      // The running threads go on, and no further thread is started.
      this.#complain(thrown);
      await thread.close();
    }
  }

  #complain(thrown: unknown): void {
    if (this.#isClosed) return;
    const { logger, what } = this.#options;
    logger.warn(`the ${what} gets no further thread`, { reason: toRingloadError(thrown).message });
  }
}
