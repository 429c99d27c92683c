/**
 * Lets a snapshot share the plain records of a guest, as it does on members (`cache/snapshots`). The guest
 * freezes exactly those of its plain records that the ring has in the snapshot. So for the next snapshot, it
 * has to fetch only the records that differ.
 */
import type { JobId } from '../../base/ids.ts';
import type { Copies } from '../../base/model/copies.ts';
import type { Span } from '../../cache/file-catalog.ts';
import { isSharedSpace } from '../../cache/snapshots/shared-spaces.ts';
import type { SharingParts } from '../../cache/snapshots/sharing-catalog.ts';
import type { Shelf } from '../../cache/sums/shelves.ts';
import { SpanList, nameAfter, spanBelow } from '../../cache/sums/spans.ts';
import type { CopyShelf } from '../../versions/copies/copy-shelf.ts';
import type { CopyQuery, OwnCopy } from '../../versions/copies/own-copy.ts';
import { requestIn } from '../../versions/copies/views.ts';

export interface SnapshotSharingOptions extends SharingParts {
  readonly ownCopy: OwnCopy;
}

export class SnapshotSharing {
  readonly #options: SnapshotSharingOptions;
  /** The names that have changed in the catalogue since the comparison began. */
  #changed: Span[] | undefined;

  constructor(options: SnapshotSharingOptions) {
    this.#options = options;
    options.catalog.onChange((names) => {
      if (!this.#changed) return;
      if (!names) this.#changed.push(spanBelow(''));
      for (const name of names ?? []) this.#changed.push({ from: name, to: nameAfter(name) });
    });
  }

  /**
   * Whether the snapshot can still be frozen here. That is possible only before it has any record at this
   * guest.
   */
  async mayShare(space: string, root: string): Promise<boolean> {
    const request = requestIn(space, { root, limit: 1 });
    return isSharedSpace(space) && (await this.#options.catalog.scan(request)).length === 0;
  }

  /**
   * Freezes the records that equal those of the snapshot. It does nothing if one of them changes meanwhile.
   * Calls must not overlap.
   */
  async share(query: CopyQuery & { readonly space: string }, copies: Copies): Promise<void> {
    const { ownCopy, catalog, snapshotRecords } = this.#options;
    const { space, root } = query;
    const holder = `guest/${space}` as JobId;
    const changed: Span[] = (this.#changed = []);
    try {
      const { equal } = await ownCopy.differences({ ...query, isOfPlain: true });
      const shelves: Shelf<CopyShelf>[] = [];
      for await (const shelf of ownCopy.shelvesOf({ root }, equal)) shelves.push(shelf);
      const recordCount = shelves.reduce((count, { sum }) => count + sum.recordCount, 0);
      if (recordCount === 0) return;
      await catalog.confirm({
        holder,
        loadNumber: 0,
        choose: () => ({ spans: equal, except: [] }),
      });
      const sum = await catalog.heldInventory(holder, root);
      const spans = new SpanList<Span>();
      for (const span of equal) spans.put(span);
      // The count is too high if an earlier attempt still holds other records.
      if (sum.recordCount !== recordCount) return;
      if (changed.some((span) => spans.overlapping(span).length > 0)) return;
      if (await snapshotRecords.freeze({ space, root, copies, sum, holder }))
        ownCopy.share(
          space,
          shelves.filter((shelf) => shelf.sum.isSound),
        );
    } finally {
      this.#changed = undefined;
    }
  }
}
