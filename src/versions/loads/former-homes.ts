/**
 * When a load gives a file fewer copies than it had, some members are no longer its homes. This module
 * removes the file's record from them.
 *
 * They would otherwise serve the old version until the pass ends, and the load would evict other data in place of
 * it. They must not keep the new record either: it does not name them, so a later load that is stopped half way
 * would not replace it.
 */
import { gather, type Call } from '../../base/calls/peer-call.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import type { PeerId } from '../../base/ids.ts';
import { homesOf, type Copies } from '../../base/model/copies.ts';
import { withoutSlow } from '../../base/model/placement.ts';
import { nameOf, type FileCatalog, type FileRecord } from '../../cache/file-catalog.ts';
import type { RingView } from '../../cluster/membership/ring-view.ts';
import type { OfferedRecords } from '../offered-records.ts';

type Records = readonly FileRecord[];

/** A new record, and the record with other content and more homes that it has replaced. */
export interface Narrowed {
  readonly old: FileRecord;
  readonly record: FileRecord;
  /**
   * The copies that the load's tasks store. If the record has further homes, they get it from this module and
   * keep it.
   */
  readonly written: Copies;
}

export interface FormerHomesOptions {
  readonly self: PeerId;
  readonly call: Call<Records>;
  readonly catalog: Pick<FileCatalog, 'deleteAll'>;
  readonly offered: OfferedRecords;
  readonly ring: RingView;
}

export class FormerHomes {
  readonly #options: FormerHomesOptions;

  constructor(options: FormerHomesOptions) {
    this.#options = options;
    options.call.handle((records) => this.#forget(records));
  }

  /** Sends each new record to the former homes of its file. Never rejects. */
  async tell(narrowed: readonly Narrowed[]): Promise<void> {
    const { call } = this.#options;
    const placement = withoutSlow(this.#options.ring.readPlacement());
    const byPeer = groupBy(narrowed, ({ old, record, written }) => {
      const homes = homesOf(placement, record.path, written);
      const former = homesOf(placement, old.path, old).filter((peer) => !homes.includes(peer));
      return former.filter((peer) => placement.isReachable(peer));
    });
    await gather([...byPeer.keys()], (peer) =>
      call.ask(
        peer,
        (byPeer.get(peer) ?? []).map(({ record }) => record),
      ),
    );
  }

  /**
   * Replaces this peer's old records with the new ones, and then deletes those. A record stays if this peer
   * is one of its homes, or may have to stand in for one.
   */
  async #forget(records: Records): Promise<void> {
    const { self, catalog, offered } = this.#options;
    const { taken } = await offered.store(records);
    const placement = withoutSlow(this.#options.ring.readPlacement());
    const isOther = (home: PeerId): boolean => home !== self && placement.isReachable(home);
    // The record of a snapshot is never outdated.
    const surplus = taken.filter(
      (it) => !it.space && homesOf(placement, it.path, it).every(isOther),
    );
    offered.supersede(surplus);
    if (surplus.length > 0) await catalog.deleteAll(surplus.map(nameOf));
  }
}
