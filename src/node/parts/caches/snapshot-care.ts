/** Opens what keeps the snapshots of this peer: their leases, the rescue of last copies, and their count. */
import type { PeerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { ClusterParts } from '../../../peers/cluster-parts.ts';
import { WHOLE_CACHE_MS } from '../../../peers/peer-calls.ts';
import { SnapshotCauses } from '../../../peers/snapshot-causes.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import type { ReadLink } from '../../../read/engine/sources/read-link.ts';
import { SnapshotKeeper } from '../../../read/snapshots/snapshot-keeper.ts';
import type { FileSegments, RepairNetwork } from '../../../repair/repair-network.ts';
import { Census } from '../../../repair/snapshots/census.ts';
import type { KeptSnapshot } from '../../../repair/snapshots/kept-snapshots.ts';
import { Rescue } from '../../../repair/snapshots/rescue.ts';
import type { Closer } from '../../closer.ts';
import type { LocalParts } from '../local-parts.ts';
import { RingloadError } from '../../../base/errors.ts';
import { leaseOf, type FreezeRequest } from '../../../load/job/protocol.ts';

export interface CareContext {
  readonly local: Pick<
    LocalParts,
    'clock' | 'catalog' | 'copier' | 'cache' | 'snapshotRecords' | 'identity'
  >;
  readonly cluster: ClusterParts;
  readonly readLink: ReadLink;
  readonly suspectAfterMs: number;
  readonly closer: Closer;
  readonly logger: Logger;
}

export interface SnapshotCare {
  readonly keeper: SnapshotKeeper;
  readonly rescue: Rescue;
  readonly census: Census;
  /** For repair, which asks about all segments of a page of files at once. */
  readonly network: RepairNetwork;
}

export function openSnapshotCare(context: CareContext): SnapshotCare {
  const { local, cluster, readLink, suspectAfterMs, closer, logger } = context;
  const { self, state, ring, calls, changes } = cluster;
  const { clock, catalog } = local;
  const keeper = closer.own(
    'snapshots',
    new SnapshotKeeper({
      ...local,
      state,
      // A free that has yet to be carried out drops its segments itself.
      onGivenUp: (records) =>
        calls.versionsReplaced.ask(
          self,
          records.filter(({ path }) => changes.mayStore({ path })),
        ),
      logger,
    }),
  );
  const networkWith = (keepDeadlineMs: number): Required<RepairNetwork> => ({
    holds: (peer, keys) => readLink.holds(peer, keys),
    copy: calls.repairCopy.ask,
    handOver: calls.repairHandOver.ask,
    keep: (peer: PeerId, files: readonly FileSegments[]) =>
      peer === self
        ? keeper.keep(files)
        : calls.repairKeepSegments.ask(peer, files, keepDeadlineMs),
  });
  const view = {
    self,
    snapshots: () => keptSnapshots(state.current),
    placement: () => ring.repairPlacement(),
    isAway: (peer: PeerId) => causes.isAway(peer),
    clock,
    logger,
  };
  const rescue = new Rescue({
    ...view,
    catalog,
    network: { ...networkWith(calls.repairKeepSegments.deadlineMs), records: calls.records.ask },
    isStopping: (peer) => cluster.stopping.isStopping(peer),
    release: (findSpare) => keeper.release(findSpare),
  });
  const network = networkWith(WHOLE_CACHE_MS);
  const census = new Census({
    ...view,
    network: { ...network, scan: (peer, request) => readLink.listAt(peer, request) },
    recountEverywhere: () => void calls.snapshotRecount.askAll(view.placement().members, null),
  });
  const onCause = (isInOrder: boolean): void => {
    rescue.request(isInOrder);
    census.request(isInOrder);
  };
  const causes: SnapshotCauses = new SnapshotCauses({
    ...cluster,
    generation: local.identity.generation,
    suspectAfterMs,
    onCause,
    clock,
  });
  closer.add('care for snapshots', () => {
    for (const part of [causes, rescue, census]) part.close();
  });
  calls.repairKeepSegments.handle((files) => rescue.take(() => keeper.keep(files)));
  calls.snapshotRecount.handle(() => census.request());
  calls.taskFreeze.handle((request) => freeze(local, request));
  return { keeper, rescue, census, network };
}

async function freeze(
  { snapshotRecords }: CareContext['local'],
  request: FreezeRequest,
): Promise<void> {
  const { space, root, copies, sum } = request;
  if (
    space &&
    (await snapshotRecords?.freeze({ space, root, copies, sum, holder: leaseOf(request) }))
  )
    return;
  const message = `no snapshot of ${root} was made: writes or other loads keep changing its cached files`;
  throw new RingloadError('conflict', message);
}

function keptSnapshots({ snapshots: sets }: ClusterState): KeptSnapshot[] {
  const all = [...sets.values()].flatMap(({ root, current, snapshots }) =>
    snapshots.map(({ id, space, fileCount }) => ({
      root,
      id,
      space,
      fileCount,
      isShown: id === current,
    })),
  );
  return all.sort((a, b) => Number(b.isShown) - Number(a.isShown));
}
