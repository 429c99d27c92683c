/** Finds the loaded files among written ones. */
import { groupBy } from '../../base/collections/group-by.ts';
import type { ReadPlacement } from '../../base/model/placement.ts';
import { firstOnRing } from '../../base/model/stand-ins.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { Call } from '../../base/calls/peer-call.ts';

interface Homes {
  readonly ring: { readPlacement(): ReadPlacement };
  readonly calls: { readonly records: Pick<Call<readonly string[], readonly FileRecord[]>, 'ask'> };
}

/** Those of the paths whose first reachable metadata owner has the record of a load. */
export async function loadedAmong(
  { ring, calls }: Homes,
  paths: readonly string[],
): Promise<string[]> {
  const placement = ring.readPlacement();
  const byOwner = groupBy(paths, (path) =>
    firstOnRing(placement, { path, index: 0, segmented: true }, 1, placement.isReachable),
  );
  const records = await Promise.all(
    [...byOwner].map(([peer, own]) => calls.records.ask(peer, own)),
  );
  return records
    .flat()
    .flatMap(({ path, loadedBy, isDoubted }) => (loadedBy && !isDoubted ? path : []));
}
