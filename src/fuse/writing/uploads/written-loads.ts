/**
 * Submits the loads of written files, many in one job.
 *
 * A file that is stored again and again, such as a log, would fill the cluster's list of jobs. So each further
 * load of a path waits until the file has rested for longer. The longest rest is shorter than the time for which a
 * peer holds written bytes, and serves reads from them (`kept-writes.ts`).
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { errorFields } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';

export interface WrittenLoadsOptions {
  readonly submit: (paths: string[]) => Promise<unknown>;
  readonly logger: Logger;
}

const CLOCK = {
  nowMs: (): number => performance.now(),
  setTimer: (delayMs: number, callback: () => void): object => setTimeout(callback, delayMs),
};
/** Files are mostly written in groups, and many are renamed at once. */
const ROUND_MS = 1000;
/** By the number of loads that a path has had since it last rested for {@link REST_MAX_MS}. */
const RESTS_MS = [0, 5000, 60_000];
const REST_MAX_MS = 300_000;
const LOAD_MAX_COUNT = 500;
const REMEMBERED_MAX_COUNT = 16_384;

export class WrittenLoads {
  readonly #options: WrittenLoadsOptions & { readonly clock: typeof CLOCK };
  /** By path, the loads that are yet to be submitted. */
  readonly #dueAtMs = new Map<string, number>();
  readonly #recent = new BoundedMap<string, { storedAtMs: number; loadCount: number }>(
    REMEMBERED_MAX_COUNT,
  );
  #timer: object | undefined;
  #submitting = Promise.resolve();

  constructor(options: WrittenLoadsOptions, clock = CLOCK) {
    this.#options = { ...options, clock };
  }

  /** The path has a new version. */
  stored(path: string): void {
    const storedAtMs = this.#options.clock.nowMs();
    const last = this.#recent.get(path);
    const loadCount = last && storedAtMs - last.storedAtMs < REST_MAX_MS ? last.loadCount : 0;
    this.#recent.set(path, { storedAtMs, loadCount });
    this.add(path, storedAtMs + (RESTS_MS[loadCount] ?? REST_MAX_MS));
  }

  /** @param dueAtMs default: in the next round */
  add(path: string, dueAtMs = -Infinity): void {
    this.#dueAtMs.set(path, dueAtMs);
    this.#schedule();
  }

  /** Takes back the load of a path. @returns whether it was yet to be submitted */
  take(path: string): boolean {
    return this.#dueAtMs.delete(path);
  }

  /** Takes back the loads below a directory, and returns their paths. */
  takeBelow(directory: string): string[] {
    return [...this.#dueAtMs.keys()].filter(
      (path) => path.startsWith(`${directory}/`) && this.take(path),
    );
  }

  /** Submits all that are left. */
  async settle(): Promise<void> {
    await this.#submitting;
    await this.#submit(Infinity);
  }

  #schedule(): void {
    const { clock } = this.#options;
    this.#timer ??= clock.setTimer(ROUND_MS, () => {
      this.#submitting = this.#submit(clock.nowMs()).then(() => {
        this.#timer = undefined;
        if (this.#dueAtMs.size > 0) this.#schedule();
      });
    });
  }

  async #submit(untilMs: number): Promise<void> {
    const { submit, logger } = this.#options;
    const due = [...this.#dueAtMs].flatMap(([path, atMs]) => (atMs <= untilMs ? path : []));
    while (due.length > 0) {
      const paths = due.splice(0, LOAD_MAX_COUNT).filter((path) => this.take(path));
      if (paths.length === 0) continue;
      for (const last of paths.flatMap((path) => this.#recent.get(path) ?? [])) last.loadCount++;
      await submit(paths).catch((thrown: unknown) => {
        const fields = { path: paths[0], count: paths.length, ...errorFields(thrown) };
        logger.warn('written files are stored, but not loaded', fields);
      });
    }
  }
}
