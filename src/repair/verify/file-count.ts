/** Counts the files that the members know: by sums, and by name where their records differ. */
import type { PeerId } from '../../base/ids.ts';
import { ringRangesOf, type RingRanges, type RingSumParts } from '../../versions/sums/ring-sums.ts';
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

export function countPartsOf(
  cluster: RingSumParts & {
    readonly calls: { readonly scan: { readonly askTogether: CatalogueNetwork['scan'] } };
    readonly ring: { readPlacement(): CataloguePlacement };
  },
): CountParts {
  const network = { scan: cluster.calls.scan.askTogether };
  return { ranges: ringRangesOf(cluster), network, placement: cluster.ring.readPlacement() };
}

export interface FileCount {
  readonly fileCount: number;
  /** The highest one among their records. */
  readonly afterFree: number;
  /** The members that may know more. */
  readonly unread: ReadonlySet<PeerId>;
}

/** Gives the count so far. The last one is the result. Never rejects. */
export async function* countFiles(
  roots: readonly string[],
  { ranges, network, placement }: CountParts,
): AsyncGenerator<FileCount> {
  const catalogue = new MergedCatalogue(roots, network, placement);
  const count = { fileCount: 0, afterFree: 0, unread: catalogue.unread };
  const add = (fileCount: number, afterFree: number): FileCount => {
    count.fileCount += fileCount;
    count.afterFree = Math.max(count.afterFree, afterFree);
    return count;
  };
  for (const peer of placement.members) if (!placement.isReachable(peer)) count.unread.add(peer);
  for (const root of roots) {
    const peers = placement.members.filter((peer) => !count.unread.has(peer));
    for await (const { sum, ...span } of ranges({ root, peers })) {
      if (sum) yield add(sum.fileCount, sum.afterFree);
      for await (const { records } of sum ? [] : catalogue.filesIn(root, span))
        yield add(1, Math.max(...Array.from(records.values(), (it) => it.afterFree ?? 0)));
    }
  }
  yield count;
}
