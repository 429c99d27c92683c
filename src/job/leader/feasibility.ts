/** Whether a load can succeed at all in the cluster as it is. */
import { selectionText } from '../../base/copies.ts';
import type { WireError } from '../../base/errors.ts';
import type { Placement } from '../placement.ts';
import type { JobSpec } from '../spec/spec.ts';

/** Undefined when there are enough peers for all replicas. */
export function lackOfPeers(spec: JobSpec, placement: Placement): WireError | undefined {
  const { replicaCount } = spec;
  const { memberCount } = placement;
  if (memberCount >= replicaCount) return lackOfSelected(spec, placement);
  const message = `${String(replicaCount)} replicas need ${String(replicaCount)} live peers, but only ${String(memberCount)} are left`;
  return { code: 'conflict', message };
}

/** Undefined when each selector of the load matches a peer that takes part in it. */
export function lackOfSelected({ on }: JobSpec, { selected }: Placement): WireError | undefined {
  const unmatched = on?.find((selector) => !selected?.([selector]).length);
  if (unmatched === undefined) return undefined;
  return { code: 'conflict', message: `on ${unmatched}: no live peer has this label` };
}

/**
 * Undefined when the caches of all peers together are large enough for `listedBytes` in all replicas,
 * and that of each selected peer for one copy. Other single caches may still be too small.
 */
export function lackOfCapacity(
  { replicaCount, on, metadataOnly }: JobSpec,
  listedBytes: number,
  { capacityBytes, selected }: Placement,
): WireError | undefined {
  if (metadataOnly) return undefined;
  const small = on && selected?.(on).find((peer) => peer.capacityBytes < listedBytes);
  if (small) {
    const message = `a copy on ${selectionText(on)} needs at least ${String(listedBytes)} bytes of each cache, but peer ${small.address} has only ${String(small.capacityBytes)}`;
    return { code: 'cache_full', message };
  }
  const neededBytes = listedBytes * replicaCount;
  if (neededBytes <= capacityBytes) return undefined;
  const message = `the load needs at least ${String(neededBytes)} bytes of cache, but the peers have only ${String(capacityBytes)}`;
  return { code: 'cache_full', message };
}
