/** The names that the members know, whether or not their records are in force. */
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { NameHolders } from '../../versions/loads/whole-names.ts';
import { newestRecord } from '../../versions/record-order.ts';
import type { RingRanges } from '../../versions/sums/ring-sums.ts';
import {
  MergedCatalogue,
  type CatalogueNetwork,
  type CataloguePlacement,
} from './merged-catalogue.ts';

export interface CountParts {
  readonly ranges: RingRanges;
  readonly network: CatalogueNetwork;
  readonly placement: CataloguePlacement;
}

/** For one count. It never fails: a member that does not respond counts as absent. */
export function ringNamesOf({ ranges, network, placement }: CountParts): NameHolders {
  const catalogue = new MergedCatalogue([], network, placement);
  const { unread } = catalogue;
  for (const peer of placement.members) if (!placement.isReachable(peer)) unread.add(peer);
  return {
    ranges: (query) =>
      ranges({ ...query, peers: placement.members.filter((it) => !unread.has(it)) }),
    async *pagesIn(root, span) {
      for await (const { records } of catalogue.filesIn(root, span))
        yield [newestRecord(records.values(), () => undefined) as FileRecord];
    },
    absent: () => unread,
  };
}
