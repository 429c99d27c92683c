/** Tells the record checker how to find and update the records of a member that has missed passes. */
import type { Call } from '../../base/calls/peer-call.ts';
import type { PeerId } from '../../base/ids.ts';
import type { FileRecord, ScanRequest } from '../../cache/file-catalog.ts';
import type { UnderStores } from '../../stores/under-store.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import type { MarkTable } from '../loads/mark-table.ts';
import type { SweptCatalog } from '../swept-catalog.ts';
import type { Check } from './record-checker.ts';
import type { OfferedRecords } from '../offered-records.ts';

type Records = readonly FileRecord[];

export interface BehindRecordsOptions {
  readonly self: PeerId;
  readonly changes: ChangesInForce;
  readonly catalog: Pick<SweptCatalog, 'revise'>;
  /** Unlike a scan of the catalogue, this call also returns the files that were read through. */
  readonly calls: { readonly deletedCandidates: Call<ScanRequest, Records> };
  readonly offered: OfferedRecords;
  /**
   * Removes these versions by a change in the log, so that an unreachable member cannot bring an old version
   * back later.
   */
  readonly remove: (records: Records) => Promise<void>;
  readonly stores: Pick<UnderStores, 'mounts'>;
}

const PAGE_MAX_COUNT = 256;

/** The check of all records of this member that these marks put in doubt. */
export function behindRecords(options: BehindRecordsOptions, marks: MarkTable): Check {
  const { self, changes, catalog, calls, offered, remove, stores } = options;
  const roots = marks.of(self).flatMap(({ paths }) => paths);
  return {
    cause: 'pass',
    roots: roots.includes('') ? stores.mounts : roots,
    marksOver: (record) => marks.over(self, record),
    async *pagesBelow(root) {
      let page: Records = [];
      do {
        const after = page.at(-1)?.path;
        page = await calls.deletedCandidates.ask(self, { root, after, limit: PAGE_MAX_COUNT });
        yield page
          .map(({ space: _, ...record }) => record)
          .filter((record) => marks.isBehind(self, record));
      } while (page.length === PAGE_MAX_COUNT);
    },
    async settle({ taken, staying, going }) {
      if (taken.length > 0) await offered.store(taken);
      if (going.length > 0) await remove(going);
      const others = new Map(taken.map((record) => [record.path, record]));
      const paths = [...others.keys(), ...staying.keys(), ...going.map(({ path }) => path)];
      if (paths.length === 0) return;
      await catalog.revise(paths, (own) => {
        const stays = staying.has(own.path) || !marks.isBehind(self, own);
        const record = stays ? own : others.get(own.path);
        return record && changes.confirmed(record, marks.over(self, record));
      });
    },
  };
}
