/** Opens both sides of the comparison between the ring and a peer's copy of a path. */
import type { Clock } from '../../../base/clock.ts';
import type { PeerId } from '../../../base/ids.ts';
import { touches } from '../../../cluster/state/records/loaded-paths.ts';
import { KeptNames } from '../../../guests/kept-names.ts';
import { compileFilters } from '../../../load/job/spec/file-filter.ts';
import type { ClusterParts } from '../../../peers/cluster-parts.ts';
import type { RepairedCatalog } from '../../../versions/checks/repaired-catalog.ts';
import { CopyResponder } from '../../../versions/copies/copy-responder.ts';
import { OwnCopy } from '../../../versions/copies/own-copy.ts';
import type { SweptCatalog } from '../../../versions/swept-catalog.ts';

interface Context {
  readonly cluster: ClusterParts;
  readonly catalog: SweptCatalog;
  readonly repaired: Pick<RepairedCatalog, 'isDue'>;
  readonly clock: Clock;
}

export interface CopyParts {
  readonly ownCopy: OwnCopy;
  /** Undefined on a member. */
  readonly guestNames: KeptNames | undefined;
}

export function openCopyParts({ cluster, catalog, repaired, clock }: Context): CopyParts {
  const {
    calls,
    ring,
    state,
    guests: { marks },
    announcement,
  } = cluster;
  const placement = () => ring.readPlacement();
  const responder = new CopyResponder({ ...cluster, catalog, clock, compileFilters });
  catalog.onConfirmed = (unchanged, number) => responder.confirmed(unchanged, number);
  calls.copySums.handle((request) => responder.sums(request));
  calls.copyItems.handle((request) => responder.items(request));
  const ownCopy = new OwnCopy({
    ...cluster,
    clock,
    catalog: {
      onChange: (listener) => catalog.onChange(listener),
      // The sums of a guest are what checks its marks.
      scan: (request) =>
        marks && !repaired.isDue ? catalog.scanUnmarked(request) : catalog.scan(request),
    },
    peersAt: (root) =>
      summedAmong(cluster, root, placement().members.filter(placement().isReachable)),
  });
  return {
    ownCopy,
    guestNames:
      marks && new KeptNames({ catalog, marks, state, ownCopy, labels: announcement.labels ?? [] }),
  };
}

/** The members whose sums stand for a listing. None: its records have to be looked at by name. */
export function summedAmong(
  cluster: ClusterParts,
  root: string,
  peers: readonly PeerId[],
): readonly PeerId[] {
  const { isDispensable, members } = cluster.ring.readPlacement();
  // This peer may doubt records that their member has checked already.
  const isMarked = (peer: PeerId): boolean =>
    cluster.changes.loadMarks.of(peer).some(({ paths }) => touches(paths, root));
  return peers.some(isMarked) ? [] : peers.filter((peer) => !isDispensable?.(peer, root, members));
}
