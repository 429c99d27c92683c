/** What protects the copies in a cache on disk, for the search for spare ones. */
import { RANK_PINNED } from '../index/retention.ts';
import { type EntryId, NO_ENTRY } from '../index/segment-index.ts';
import { decodeBody } from '../regions/sidecar-format.ts';
import type { KeptCopies, SegmentKey } from '../segment-cache.ts';
import { type CacheParts, copyOf } from './cache-parts.ts';
import { listEntries } from './list-segments.ts';

interface Entries {
  readonly find: (key: SegmentKey) => EntryId;
  /** The segment is gone when the call returns, and on the disk when it resolves. */
  readonly drop: (id: EntryId) => Promise<boolean>;
  readonly confirm: () => Promise<void>;
}

export function keptCopiesOf(parts: CacheParts, { find, drop, confirm }: Entries): KeptCopies {
  const { table, reading, retention } = parts;
  const isPinned = (id: EntryId): boolean => table.rankOf(id) === RANK_PINNED;
  const isLeased = (id: EntryId): boolean =>
    table.isLeased(id) || copyOf(parts, id).directory.lacksLeases;
  return {
    isKnown: () => reading.isDone && retention.isKnown,
    confirm,
    find: (key) => {
      const id = find(key);
      if (id === NO_ENTRY || table.isRetired(id)) return undefined;
      return { isPinned: isPinned(id), isLeased: isLeased(id), isLoaded: table.isLoaded(id) };
    },
    async *pinned(roots) {
      if (table.cohorts.where((id) => isPinned(id) && !table.isLeased(id)).length === 0) return;
      for await (const { id, indexRecord } of listEntries(parts, roots))
        if (isPinned(id) && !table.isLeased(id)) yield decodeBody(indexRecord).key;
    },
    drop: async (key) => {
      const id = find(key);
      return id !== NO_ENTRY && !isLeased(id) && drop(id);
    },
  };
}
