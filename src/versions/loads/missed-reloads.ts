/**
 * Keeps a member that has missed a load with `--reload` from serving the bytes which that load has replaced.
 * To compare all of its copies takes long in a large cache. Until then, each copy is compared before it is opened.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { SegmentCache, SegmentKey } from '../../cache/segment-cache.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { whoMissedReload, type LoadMark } from '../../cluster/state/records/load-marks.ts';
import {
  dropIfOutdated,
  dropOutdatedBytes,
  reloadsIn,
  type ReloadedBytesOptions,
} from './reloaded-bytes.ts';

const COMPARED_MAX_COUNT = 10_000;

export class MissedReloads {
  readonly #bytes: ReloadedBytesOptions;
  readonly #cache: Pick<SegmentCache, 'beforeOpen'>;
  readonly #state: { readonly current: ClusterState };
  #seen: readonly LoadMark[] | undefined;
  /** All copies are compared for the marks up to this one. */
  #comparedNumber = -1;

  constructor(
    bytes: ReloadedBytesOptions,
    cache: Pick<SegmentCache, 'beforeOpen'>,
    state: { readonly current: ClusterState; onChange(listener: () => void): unknown },
  ) {
    [this.#bytes, this.#cache, this.#state] = [bytes, cache, state];
    this.#guardOpens();
    state.onChange(() => {
      if (state.current.loadMarks !== this.#seen) this.#guardOpens();
    });
  }

  /** @param due the marks that wait for this member, by number. @throws when a member does not respond */
  async compareAll(due: readonly LoadMark[]): Promise<void> {
    const missed = due.flatMap(({ reload: job, paths }) => (job ? { job, paths } : [])).reverse();
    if (missed.length === 0) return;
    const last = Math.max(...due.map(({ number }) => number));
    // The state may still remember an older reload, whose bytes must not count as the newest.
    const newer = reloadsIn(this.#state.current, last);
    await dropOutdatedBytes(this.#bytes, [...newer, ...missed], 'later');
    this.#comparedNumber = last;
    this.#guardOpens();
  }

  #guardOpens(): void {
    this.#seen = this.#state.current.loadMarks;
    const open = this.#seen.filter(
      ({ reload, number, waitsFor }) =>
        reload && number > this.#comparedNumber && waitsFor.includes(this.#bytes.self),
    );
    this.#cache.beforeOpen(open.length > 0 ? this.#comparisonUnder(open) : undefined);
  }

  #comparisonUnder(marks: readonly LoadMark[]): (key: SegmentKey) => Promise<void> {
    const compared = new BoundedMap<string, Promise<void>>(COMPARED_MAX_COUNT);
    return async (key) => {
      if (whoMissedReload(marks, key.path).length === 0) return;
      const name = JSON.stringify([key.path, key.version, key.segmentSizeBytes, key.index]);
      try {
        await compared.getOrInsertComputed(name, () => dropIfOutdated(this.#bytes, key));
      } catch (thrown) {
        compared.delete(name);
        throw thrown;
      }
    };
  }
}
