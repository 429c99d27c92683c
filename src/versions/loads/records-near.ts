/** Collects the records that the peers near some files have, with one request to each peer. */
import { gather, type Call } from '../../base/calls/peer-call.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import type { PeerId } from '../../base/ids.ts';
import { peersNear, type Owners } from '../../base/model/placement.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';

/** Peers that are asked for a record: enough for the usual number of copies and former owners. */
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
