/** Tells which peers answer requests for many small segments, see `data/batch-request.ts`. */
import { readsFormat } from './cluster-format.ts';
import type { ClusterState } from './cluster-state.ts';

/** The first cluster format whose peers know the request. */
const BATCH_FORMAT = 2;

/** @param endpoint the data endpoint of the peer, with `http:` or `https:` */
export function knowsBatches({ members }: ClusterState, endpoint: string): boolean {
  const announced = endpoint.replace(/^https:/, 'http:');
  for (const member of members.values()) {
    if (member.dataEndpoint === announced) return readsFormat(member, BATCH_FORMAT);
  }
  return false;
}
