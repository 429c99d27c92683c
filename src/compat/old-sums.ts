/** Tells a peer of 0.5.0 the sum of this one's records of a snapshot, by which it proves a listing whole. */
import { call } from '../base/calls/peer-call.ts';
import { BoundedMap } from '../base/collections/bounded-map.ts';
import { DigestSum, recordDigestText } from '../cache/digest.ts';
import type { FileCatalog, RecordInventory } from '../cache/file-catalog.ts';
import type { ClusterParts } from '../peers/cluster-parts.ts';
import { recordsBelow } from '../read/snapshots/spaces.ts';

type Request = { readonly space: string; readonly isFresh?: boolean };
type Response = RecordInventory & { readonly generation: number; readonly counted: [] };

export const SUM_CALLS = { sum: call<Request, Response>('snapshot.sum', 120_000) };

const KNOWN_MAX_COUNT = 1000;

export function serveOldSums(
  { bindCalls, announcement }: ClusterParts,
  catalog: Pick<FileCatalog, 'scan' | 'damageCount'>,
): void {
  const known = new BoundedMap<string, Promise<Response>>(KNOWN_MAX_COUNT);
  const read = async (space: string): Promise<Response> => {
    const sum = new DigestSum();
    let recordCount = 0;
    for await (const page of recordsBelow((scan) => catalog.scan(scan), space)) {
      for (const record of page) sum.add(recordDigestText(record));
      recordCount += page.length;
    }
    return {
      recordCount,
      digest: sum.toString(),
      generation: announcement.generation,
      counted: [],
    };
  };
  bindCalls(SUM_CALLS).sum.handle(({ space, isFresh }) => {
    const name = `${space} ${catalog.damageCount}`;
    const sum = (isFresh ? undefined : known.get(name)) ?? read(space);
    known.set(name, sum);
    sum.catch(() => known.delete(name));
    return sum;
  });
}
