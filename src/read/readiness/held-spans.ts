/**
 * Finds the ranges of a probed path that need no listing: readers see exactly this peer's own records there, no
 * unfinished load has brought one, and all their segments are in the cache.
 */
import { snapshotPlaceOf } from '../../base/model/snapshots/snapshot-path.ts';
import { type Span, nameOf } from '../../cache/file-catalog.ts';
import type { KeyHash } from '../../cache/index/key-hash.ts';
import type { Shelf } from '../../cache/sums/shelves.ts';
import { SpanList, isBefore, spanBelow, spansOf } from '../../cache/sums/spans.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import {
  currentOf,
  setsAround,
  snapshotSetAt,
} from '../../cluster/state/snapshots/snapshot-record.ts';
import { resolveSnapshot } from '../../cluster/state/snapshots/snapshot-ids.ts';
import type { LaterWrites } from '../snapshots/later-writes.ts';
import type { CopyShelf } from '../../versions/copies/copy-shelf.ts';
import type { OwnCopy } from '../../versions/copies/own-copy.ts';
import type { Subtree } from '../../versions/copies/views.ts';
import { hashesIn } from '../../versions/sums/shelf-sum.ts';
import { mayBeUnfinished } from './unfinished-files.ts';

export interface WatchedCache {
  /** False: the segment is not in the index. Otherwise its loss will raise {@link watchedLossCount}. */
  watch(hash: KeyHash): boolean;
  readonly watchedLossCount: number;
}

export interface HeldSpansOptions {
  readonly ownCopy: Pick<OwnCopy, 'ranges' | 'shelvesOf'>;
  readonly cache: WatchedCache;
  readonly state: () => ClusterState;
  readonly laterWrites: Pick<LaterWrites, 'list'>;
  /** Absent on a member. */
  readonly guest?: { readonly hasAllNames: (name: string) => Promise<boolean> } | undefined;
}

interface Shown extends Subtree {
  /** Readers see something else there. */
  readonly except: readonly Span[];
}

const WRITE_MAX_COUNT = 1000;

export class HeldSpans {
  readonly #options: HeldSpansOptions;
  /** The count of losses at which all segments of the shelf were there. */
  readonly #wholeAt = new WeakMap<CopyShelf, number>();

  constructor(options: HeldSpansOptions) {
    this.#options = options;
  }

  /** Of live paths, also below a versioned path. */
  async below(path: string): Promise<SpanList<Span>> {
    const held = new SpanList<Span>();
    const mayBeMixed = mayBeUnfinished(this.#options.state(), path);
    for (const shown of await this.#shownAt(path)) {
      let last: Span | undefined;
      for await (const { from, to, sum } of this.#equalShelvesOf(shown)) {
        if (shown.except.some((it) => isBefore(it.from, to) && isBefore(from, it.to))) continue;
        if (!sum.isSound || (!shown.space && sum.origins.some(mayBeMixed))) continue;
        if (this.#hasAll(sum))
          held.put((last = { from: last?.to === from ? last.from : from, to }));
      }
    }
    return held;
  }

  async #shownAt(path: string): Promise<Shown[]> {
    const state = this.#options.state();
    const place = snapshotPlaceOf(path);
    if (place) {
      const snapshot = resolveSnapshot(state.snapshots.get(place.root), place.id)?.snapshot;
      return snapshot ? [{ root: place.livePath, space: snapshot.space, except: [] }] : [];
    }
    const sets = setsAround(state, path);
    const isInside = snapshotSetAt(state, path) !== undefined;
    const all: Shown[] = isInside
      ? []
      : [{ root: path, except: sets.flatMap(({ root }) => spansOf(root)) }];
    for (const set of sets) {
      const [root, snapshot] = [isInside ? path : set.root, currentOf(set)];
      const { items, trees, end } = await this.#options.laterWrites.list(snapshot, {
        root,
        limit: WRITE_MAX_COUNT,
      });
      const except = [...trees, ...items.map((item) => item.path)].flatMap(spansOf);
      if (end !== undefined) except.push({ from: end, to: spanBelow(root).to });
      all.push({ root, space: snapshot.space, except });
    }
    return all;
  }

  async *#equalShelvesOf({ root, space }: Subtree): AsyncGenerator<Shelf<CopyShelf>> {
    const { ownCopy, guest } = this.#options;
    if (await guest?.hasAllNames(nameOf({ path: root, ...(space && { space }) }))) {
      yield* ownCopy.shelvesOf({ root, space });
      return;
    }
    for await (const range of ownCopy.ranges({ root, space }))
      if (range.sum) yield* ownCopy.shelvesOf({ root, space }, [range]);
  }

  #hasAll(shelf: CopyShelf): boolean {
    const { cache } = this.#options;
    if (this.#wholeAt.get(shelf) === cache.watchedLossCount) return true;
    for (const hash of hashesIn([shelf.keys])) if (!cache.watch(hash)) return false;
    this.#wholeAt.set(shelf, cache.watchedLossCount);
    return true;
  }
}
