/**
 * With `ignoreNew`, a pass leaves out the files that were added after it began, by the store's clock. A table's commit
 * is written after its data, so such a snapshot has no commit without its data, in whatever order they are listed.
 *
 * Stores tell times in whole seconds, so a pass begins at the next one. A later time alone does not show a new file,
 * because a replaced one has such a time too. So the run first lists the names, and a file is new only if that listing
 * and the current snapshot lack it. A time that has not come yet shows nothing.
 */
import { sleep, type Clock } from '../../../base/clock.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import type { ListPage, UfsObject } from '../../../stores/under-store.ts';

const SECOND_MS = 1000;
/** The servers of one store may differ by so much. */
const SKEW_MS = 1000;
const LOOKUPS_AT_ONCE = 16;

export interface NewFilesOptions {
  readonly clock: Clock;
  /** Rounded down to a second or less. */
  readonly storeTimeMs: () => Promise<number>;
  /** Whether the run's first listing or the current snapshot has the name. */
  readonly isKnown: (path: string) => Promise<boolean>;
  readonly accepts: (file: UfsObject) => boolean;
}

export class NewFiles {
  /** The paths of the new files that the listings of this pass have met. */
  readonly leftOut = new Set<string>();
  /** A known file is newer than the pass, so it may refer to files that were left out. */
  hasReplaced = false;
  readonly #options: NewFilesOptions;
  readonly #beginMs: number;
  /** Added to the monotonic clock, it gives a time that the store's clock has not passed. */
  readonly #offsetMs: number;

  /** Resolves when the listing may begin. */
  static async begin(options: NewFilesOptions, signal: AbortSignal): Promise<NewFiles> {
    const askedMs = options.clock.nowMs();
    const toldMs = await options.storeTimeMs();
    const beginMs = (Math.floor(toldMs / SECOND_MS) + 1) * SECOND_MS;
    await sleep(options.clock, beginMs - toldMs, signal);
    return new NewFiles(options, beginMs, beginMs + SKEW_MS - askedMs);
  }

  private constructor(options: NewFilesOptions, beginMs: number, offsetMs: number) {
    this.#options = options;
    this.#beginMs = beginMs;
    this.#offsetMs = offsetMs;
  }

  async leaveOut(page: ListPage): Promise<ListPage> {
    const { clock, isKnown, accepts } = this.#options;
    const latestMs = clock.nowMs() + this.#offsetMs;
    const recent = page.objects.filter(
      (file) => file.mtimeMs >= this.#beginMs && file.mtimeMs <= latestMs && accepts(file),
    );
    const added = new Set<UfsObject>();
    await forEachAtOnce(recent, LOOKUPS_AT_ONCE, async (file) => {
      if (await isKnown(file.path)) this.hasReplaced = true;
      else added.add(file);
    });
    if (added.size === 0) return page;
    for (const { path } of added) this.leftOut.add(path);
    return { ...page, objects: page.objects.filter((file) => !added.has(file)) };
  }
}
