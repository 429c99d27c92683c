/** For one disk, in the first receiving thread. Later threads get fewer. */
export const AHEAD_WRITE_MAX_COUNT = 4;

/**
 * Runs few writes of prefetched data at once, so that a write, sync or read that a reader waits for
 * finds a free disk and a free thread in the pool. While a reader waits for a fill, one such write
 * runs at a time. A write whose data a reader begins to wait for starts at once.
 */
export class WriteTurns {
  readonly #readersWait: () => boolean;
  readonly #maxCount: number;
  readonly #ofDisks = new Map<object, WriteTurns>();
  #underWayCount = 0;
  #waiting: { readonly isAhead: () => boolean; readonly begin: () => void }[] = [];

  constructor(readersWait: () => boolean, maxCount: number) {
    this.#readersWait = readersWait;
    this.#maxCount = maxCount;
  }

  /** Turns with the same limits for one disk, so that it holds up no other. */
  of(disk: object): WriteTurns {
    const turns = this.#ofDisks.get(disk) ?? new WriteTurns(this.#readersWait, this.#maxCount);
    this.#ofDisks.set(disk, turns);
    return turns;
  }

  /** @throws what `write` throws */
  async run<T>(write: () => Promise<T>, isAhead: () => boolean): Promise<T> {
    if (!isAhead()) {
      return write();
    }
    await this.#turn(isAhead);
    try {
      return await write();
    } finally {
      this.#underWayCount--;
      this.#beginWaiting();
    }
  }

  #turn(isAhead: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const begin = (): void => {
        this.#underWayCount++;
        resolve();
      };
      if (this.#mayBegin) begin();
      else this.#waiting.push({ isAhead, begin });
    });
  }

  get #mayBegin(): boolean {
    return this.#underWayCount < (this.#readersWait() ? 1 : this.#maxCount);
  }

  #beginWaiting(): void {
    this.#waiting = this.#waiting.filter(({ isAhead, begin }) => {
      if (!isAhead()) begin();
      return isAhead();
    });
    while (this.#mayBegin) {
      const next = this.#waiting.shift();
      if (!next) return;
      next.begin();
    }
  }
}
