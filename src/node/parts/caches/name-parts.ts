/** Opens the names that the caches know, and those of snapshots. */
import { KnownNames } from '../../../read/engine/listing/known-names.ts';
import type { ChangeParts } from '../write/change-parts.ts';
import type { FileReader } from '../../../read/engine/file-reader.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import { reachesMajority } from '../cluster/quorum.ts';
import type { Translations } from '../../earlier-releases.ts';
import { ringRangesOf } from '../../../versions/sums/ring-sums.ts';
import type { PeerId } from '../../../base/ids.ts';
import { touches } from '../../../cluster/state/records/loaded-paths.ts';
import { summedAmong } from './copy-parts.ts';
import type { ReadLink } from '../../../read/engine/sources/read-link.ts';
import { SnapshotNames } from '../../../read/snapshots/snapshot-names.ts';
import type { SnapshotParts } from '../../../read/snapshots/snapshot-reader.ts';
import type { RepairParts } from './repair-parts.ts';

interface Context extends Wiring {
  readonly readLink: ReadLink;
  readonly repair: Pick<RepairParts, 'proofs'>;
  readonly compat: Translations | undefined;
  readonly order: ChangeParts;
}

/** @param files the reader of files, which needs the names in its turn */
export function openNames(context: Context, files: () => FileReader): KnownNames {
  const { local, cluster, compat, order, metrics } = context;
  const { ring, changes } = cluster;
  const state = () => cluster.state.current;
  const reachable = () => {
    const { members, isReachable } = ring.readPlacement();
    return members.filter(isReachable);
  };
  // A minority may have missed a write that was not ordered, and cannot learn of it. A guest lists all
  // the same once it says that it is cut off, because its clients have no other peer.
  const mayHaveMissedWrites = (path: string): boolean =>
    !(cluster.guests.follower && order.currency.isCutOff) &&
    (order.missedWrites.arePossible || !reachesMajority(cluster)) &&
    order.lease.mounts.some((mount) => isAtOrBelow(mount, path) || isAtOrBelow(path, mount));
  const ranges = ringRangesOf(cluster);
  const names = new KnownNames({
    state,
    reachable,
    ranges: (asked) => {
      const query = { ...asked, peers: summedAmong(cluster, asked.root, asked.peers) };
      // A guest also lists its own records.
      const hasCopies = order.guestNames?.selections().some((it) => touches(it.paths, asked.root));
      return (hasCopies && order.guestNames?.ranges(query)) || ranges(query);
    },
    absentAt: async (path, asked) => {
      const whole = await order.guestNames?.wholeAt(path);
      const isAbsent = (peer: PeerId) => whole?.unanswered.includes(peer) ?? !asked.includes(peer);
      return ring.readPlacement().members.filter(isAbsent);
    },
    list: (request, leftOut) => files().listRecords(request, leftOut),
    listAsRead: (request, leftOut) => files().recordsAsRead(request, leftOut),
    mayTell: (path) => files().mayTrustCaches(path),
    changes,
    mayLackWrites: ({ proof }, path) =>
      compat?.isWrittenSince(proof.submittedMs, path) === true || mayHaveMissedWrites(path),
    askForWrites: () => compat?.learnNotes() ?? Promise.resolve(),
    clock: local.clock,
    onBrowse: () => {
      metrics.count('s3_cached_listings_total', {});
    },
  });
  cluster.network.onLinkChange(({ peerId, connected }) => {
    if (connected) names.noteAlive(peerId);
  });
  return names;
}

export function openSnapshotParts(context: Context): SnapshotParts {
  const { local, cluster, readLink, order, repair } = context;
  const { clock, catalog } = local;
  const state = () => cluster.state.current;
  const placement = () => cluster.ring.readPlacement();
  const names = new SnapshotNames({
    state,
    catalog,
    network: readLink,
    placement,
    proofs: repair.proofs,
    kept: order.guestNames,
    clock,
  });
  cluster.network.onLinkChange(({ peerId, connected }) => {
    if (connected) names.noteAlive(peerId);
  });
  return { state, names, writes: order.laterWrites, steps: order.steps, currency: order.currency };
}
