/**
 * Closes the parts of a peer in the reverse order of their start, each within a deadline. A port waits
 * for its open responses while one of them makes progress, up to a timeout for all ports together.
 */
import { toRingloadError } from '../base/errors.ts';
import type { Grace } from '../base/http/progress.ts';
import type { Logger } from '../base/logger.ts';

const PART_DEADLINE_MS = 10_000;
/** A port stops waiting when its responses have made no progress for this time since the stop began. */
const STALL_MS = 5000;
/** Shortest time for one port: it still accepts requests while other ports are being closed. */
const GRACE_MIN_MS = 1000;

type Close = () => Promise<void> | void;

export class Closer {
  readonly #logger: Logger;
  readonly #timeoutMs: number;
  readonly #parts: { readonly name: string; readonly close: Close; readonly deadlineMs: number }[] =
    [];
  #closing: Promise<void> | undefined;
  #closingSinceMs = 0;

  /** @param timeoutMs for the responses of all ports together */
  constructor(logger: Logger, timeoutMs = STALL_MS) {
    this.#logger = logger;
    this.#timeoutMs = timeoutMs;
  }

  add(name: string, close: Close): void {
    this.#parts.push({ name, close, deadlineMs: PART_DEADLINE_MS });
  }

  /** Adds a part that waits with a {@link newGrace}. */
  addPort(name: string, close: Close): void {
    this.#parts.push({ name, close, deadlineMs: this.#timeoutMs + PART_DEADLINE_MS });
  }

  /** For one port. */
  newGrace(): Grace {
    let progressMs = 0;
    const endMs = (): number => {
      const sinceMs = this.#closingSinceMs;
      return Math.min(Math.max(sinceMs, progressMs) + STALL_MS, sinceMs + this.#timeoutMs);
    };
    return {
      onProgress: () => {
        progressMs = performance.now();
      },
      wait: async (done) => {
        let leftMs = GRACE_MIN_MS;
        while (leftMs > 0 && !(await endsWithin(done, leftMs)))
          leftMs = endMs() - performance.now();
      },
    };
  }

  /** Closes all parts once. A part that fails or hangs does not prevent the others from closing. */
  close(): Promise<void> {
    this.#closing ??= this.#closeAll();
    return this.#closing;
  }

  async #closeAll(): Promise<void> {
    this.#closingSinceMs = performance.now();
    for (let part = this.#parts.pop(); part; part = this.#parts.pop()) {
      const { name, close, deadlineMs } = part;
      try {
        const isClosed = await endsWithin(Promise.resolve(close()), deadlineMs);
        if (!isClosed) throw new Error(`still open after ${String(deadlineMs)} ms`);
      } catch (error) {
        this.#logger.warn('part not closed cleanly', {
          part: name,
          reason: toRingloadError(error).message,
        });
      }
    }
  }
}

async function endsWithin(work: Promise<void>, timeoutMs: number): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<boolean>((resolve) => {
    timer = setTimeout(resolve, timeoutMs, false);
  });
  try {
    return await Promise.race([work.then(() => true), late]);
  } finally {
    clearTimeout(timer);
  }
}
