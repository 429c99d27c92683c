/**
 * One upload in parts. Parts may go ahead while the file is written: nobody sees them before the
 * completion, and one whose bytes have changed since is sent again then.
 */

/** The requests of an upload. */
export interface PartRequests {
  /** How many parts may be under way now. */
  windowCount(): number;
  begin(): Promise<string>;
  /** Never rejects. */
  abort(upload: string): Promise<void>;
}

/** @returns the ETag of the part */
export type SendPart = (upload: string, index: number) => Promise<string>;

export const PART_MAX_COUNT = 10_000;
/** So many parts may be sent in vain, and half of all others, before no more go ahead. */
const WASTED_FREE_COUNT = 4;

export class PartUpload {
  /** By the monotonic clock. S3 gives the object the time at which its upload began. */
  readonly sinceMs = performance.now();
  readonly path: string;
  readonly #partBytes: number;
  readonly #requests: PartRequests;
  /** By index, the parts that have the file's bytes. Without an ETag they are under way. */
  readonly #parts = new Map<number, { etag?: string }>();
  /** The parts that were offered, and those of them that wait. */
  readonly #offered = new Set<number>();
  readonly #waiting: (() => Promise<void>)[] = [];
  readonly #running = new Set<Promise<void>>();
  #upload: Promise<string> | undefined;
  #wastedCount = 0;
  #takesOffers = true;

  constructor(path: string, partBytes: number, requests: PartRequests) {
    this.path = path;
    this.#partBytes = partBytes;
    this.#requests = requests;
  }

  /** Sends a whole part in the background, once. After a failure, the rest is left to {@link finish}. */
  offer(index: number, send: SendPart): void {
    const isWasteful = this.#wastedCount > WASTED_FREE_COUNT + this.#offered.size / 2;
    if (!this.#takesOffers || isWasteful || this.#offered.has(index)) return;
    this.#offered.add(index);
    this.#waiting.push(() => this.#send(index, send));
    this.#startWaiting();
  }

  /** To be called when these bytes of the file have changed, or are gone. */
  changed(from: number, end: number): void {
    const last = Math.min(Math.ceil(end / this.#partBytes), PART_MAX_COUNT) - 1;
    for (let index = Math.floor(from / this.#partBytes); index <= last; index++) {
      if (this.#parts.delete(index)) this.#wastedCount++;
    }
  }

  /** Sends the parts that are missing. None of the first `count` may change meanwhile. */
  async finish(count: number, send: SendPart): Promise<{ upload: string; etags: string[] }> {
    const ahead = this.#stop();
    // An older send of a part must not arrive behind the new one.
    if (this.#wastedCount > 0) await ahead;
    const indexes = Array.from({ length: count }, (_, index) => index);
    const missing = () => indexes.filter((index) => !this.#parts.has(index));
    const failures: unknown[] = [];
    const sendMissing = async (): Promise<void> => {
      const running = new Set<Promise<unknown>>();
      for (const index of missing()) {
        while (running.size >= this.#requests.windowCount()) await Promise.race(running);
        if (failures.length > 0) break;
        const sending: Promise<unknown> = this.#send(index, send)
          .catch((thrown: unknown) => failures.push(thrown))
          .then(() => running.delete(sending));
        running.add(sending);
      }
      await Promise.all(running);
    };
    await Promise.all([ahead, sendMissing()]);
    // Those that were under way may have failed.
    await sendMissing();
    if (failures.length > 0) throw failures[0];
    const etags = indexes.map((index) => this.#parts.get(index)?.etag ?? '');
    return { upload: await this.#begun(), etags };
  }

  /** Never rejects. A part that arrived after the abort could stay in the store. */
  async abort(): Promise<void> {
    await this.#stop();
    const upload = await this.#upload?.catch(() => undefined);
    if (upload !== undefined) await this.#requests.abort(upload);
  }

  #begun(): Promise<string> {
    return (this.#upload ??= this.#requests.begin());
  }

  async #send(index: number, send: SendPart): Promise<void> {
    const part: { etag?: string } = {};
    this.#parts.set(index, part);
    try {
      part.etag = await send(await this.#begun(), index);
    } catch (thrown) {
      // A part that has changed on its way fails its checksum, and is sent again anyway.
      if (this.#parts.delete(index)) throw thrown;
    }
  }

  #startWaiting(): void {
    const send =
      this.#running.size < this.#requests.windowCount() ? this.#waiting.shift() : undefined;
    if (!send) return;
    const running: Promise<void> = send()
      .catch(() => void this.#stop())
      .then(() => {
        this.#running.delete(running);
        this.#startWaiting();
      });
    this.#running.add(running);
    this.#startWaiting();
  }

  /** Resolves when no part that went ahead is under way. */
  async #stop(): Promise<void> {
    this.#takesOffers = false;
    this.#waiting.length = 0;
    await Promise.all(this.#running);
  }
}
