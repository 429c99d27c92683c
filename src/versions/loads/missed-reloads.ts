/**
 * Keeps a member that has missed a load with `--reload` from serving the bytes which that load has replaced.
 * Its copies are compared with those of other members, and with the store if no member confirms them.
 * That takes long in a large cache. Until it is done, each copy is compared before it is opened.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { SegmentCache, SegmentKey } from '../../cache/segment-cache.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { whoMissedReload, type LoadMark } from '../../cluster/state/records/load-marks.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import {
  dropIfOutdated,
  dropOutdatedBytes,
  reloadsIn,
  type ReloadedBytesOptions,
} from './reloaded-bytes.ts';
import { sumAtStore, type StoreSumOptions } from './store-sums.ts';

const COMPARED_MAX_COUNT = 10_000;

export interface MissedReloadsOptions {
  readonly bytes: ReloadedBytesOptions;
  readonly store: StoreSumOptions;
  readonly cache: Pick<SegmentCache, 'beforeOpen'>;
  readonly changes: Pick<ChangesInForce, 'loadMarks'>;
  readonly state: { readonly current: ClusterState; onChange(listener: () => void): unknown };
}

export class MissedReloads {
  readonly #options: MissedReloadsOptions;
  #seen: readonly LoadMark[] | undefined;
  /** All copies are compared for the marks up to this one. */
  #comparedNumber = -1;

  constructor(options: MissedReloadsOptions) {
    const { state } = (this.#options = options);
    this.#guardOpens();
    state.onChange(() => {
      if (state.current.loadMarks !== this.#seen) this.#guardOpens();
    });
  }

  /** @throws when a member or the store does not respond */
  async compareAll(): Promise<void> {
    const marks = this.#openMarks();
    const last = marks.at(-1)?.number;
    if (last === undefined) return;
    const missed = marks.flatMap(({ reload: job, paths }) => (job ? { job, paths } : [])).reverse();
    // The state may still remember an older reload, whose bytes must not count as the newest.
    const newer = reloadsIn(this.#options.state.current, last);
    await dropOutdatedBytes(this.#bytesUnder(marks), [...newer, ...missed], 'later');
    this.#comparedNumber = last;
    this.#guardOpens();
  }

  #openMarks(): LoadMark[] {
    const { state, bytes } = this.#options;
    return state.current.loadMarks.filter(
      ({ reload, number, waitsFor }) =>
        reload && number > this.#comparedNumber && waitsFor.includes(bytes.self),
    );
  }

  #bytesUnder(marks: readonly LoadMark[]): ReloadedBytesOptions {
    const { bytes, store, changes } = this.#options;
    return {
      ...bytes,
      sumAtStore: async (segment) => {
        const table = changes.loadMarks;
        const over = marks.filter((mark) => table.names(mark, segment.key));
        if (over.length === 0) return undefined;
        return sumAtStore(store, segment, (file) => over.some((mark) => table.takes(mark, file)));
      },
    };
  }

  #guardOpens(): void {
    const { state, cache } = this.#options;
    this.#seen = state.current.loadMarks;
    const marks = this.#openMarks();
    cache.beforeOpen(marks.length > 0 ? this.#comparisonUnder(marks) : undefined);
  }

  #comparisonUnder(marks: readonly LoadMark[]): (key: SegmentKey) => Promise<void> {
    const bytes = this.#bytesUnder(marks);
    const compared = new BoundedMap<string, Promise<void>>(COMPARED_MAX_COUNT);
    return async (key) => {
      if (whoMissedReload(marks, key.path).length === 0) return;
      const name = JSON.stringify([key.path, key.version, key.segmentSizeBytes, key.index]);
      try {
        await compared.getOrInsertComputed(name, () => dropIfOutdated(bytes, key));
      } catch (thrown) {
        compared.delete(name);
        // Without the store, readers get what is cached. No peer has contradicted this copy.
        if (toRingloadError(thrown).code !== 'ufs_unavailable') throw thrown;
      }
    };
  }
}
