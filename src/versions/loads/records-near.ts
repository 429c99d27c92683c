/** Collects the records that the peers near some files have, with one request to each peer. */
import { gather, type Call } from '../../base/calls/peer-call.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import type { PeerId } from '../../base/ids.ts';
import { peersNear, withoutSlow, type Owners } from '../../base/model/placement.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import { newestRecord, type JobOrder } from '../record-order.ts';

/** How many peers are asked for a record. That covers the usual number of copies, and former owners. */
const NEAR_COUNT = 5;

export interface RecordAt {
  readonly peer: PeerId;
  readonly record: FileRecord;
}

/** The peers at which readers look for the record of a file, its first metadata owner first. */
export function peersNearFile(placement: Owners, path: string): readonly PeerId[] {
  return peersNear(placement, { path, index: 0, segmented: true }, NEAR_COUNT);
}

/**
 * Never rejects.
 * @param further peers that are asked for every file
 */
export async function recordsNear(
  { ask }: Pick<Call<readonly string[], readonly FileRecord[]>, 'ask'>,
  placement: Owners,
  paths: readonly string[],
  further: readonly PeerId[] = [],
): Promise<{
  readonly found: readonly RecordAt[];
  readonly heard: ReadonlySet<PeerId>;
  readonly failed: readonly PeerId[];
}> {
  const asked = groupBy(paths, (path) => [
    ...new Set([...peersNearFile(placement, path), ...further]),
  ]);
  const reachable = [...asked.keys()].filter((peer) => placement.isReachable(peer));
  const { responses, failed } = await gather(reachable, (peer) => ask(peer, asked.get(peer) ?? []));
  const found = [...responses].flatMap(([peer, records]) =>
    records.map((record) => ({ peer, record })),
  );
  return { found, heard: new Set(responses.keys()), failed };
}

export interface RingSearch {
  /** These calls must be wrapped by `judgedCalls`. */
  readonly calls: { readonly records: Call<readonly string[], readonly FileRecord[]> };
  readonly placement: () => Owners;
  readonly changes: Pick<ChangesInForce, 'doubts' | 'isFreed'>;
  readonly jobOrder: JobOrder;
}

/**
 * The valid record of each file, by path. Null: none was found, and the file's first home has not responded.
 * @param unheard collects the paths for which some near peer has not responded
 */
export async function recordsInForce(
  search: RingSearch,
  paths: readonly string[],
  unheard?: Set<string>,
): Promise<Map<string, FileRecord | null | undefined>> {
  const { calls, changes, jobOrder } = search;
  const placement = search.placement();
  const quick = await recordsNear(calls.records, withoutSlow(placement), paths);
  const known = new Set(
    quick.found.flatMap(({ record }) =>
      changes.doubts(record) || changes.isFreed(record) ? [] : record.path,
    ),
  );
  const needsSlow = (path: string): boolean =>
    !known.has(path) && peersNearFile(placement, path).some((peer) => placement.isSlow?.(peer));
  const { found, heard } = paths.some(needsSlow)
    ? await recordsNear(calls.records, placement, paths)
    : quick;
  const byPath = groupBy(
    found.map(({ record }) => record),
    (record) => (changes.doubts(record) || changes.isFreed(record) ? [] : [record.path]),
  );
  return new Map(
    paths.map((path) => {
      const near = peersNearFile(placement, path);
      const [home] = near;
      if (!near.every((peer) => heard.has(peer))) unheard?.add(path);
      const record = newestRecord(byPath.get(path) ?? [], jobOrder);
      return [path, record ?? (home && heard.has(home) ? undefined : null)];
    }),
  );
}
