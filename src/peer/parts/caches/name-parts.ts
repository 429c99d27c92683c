/** Opens the names that the caches know, and those of snapshots. */
import { KnownNames } from '../../../read/engine/listing/known-names.ts';
import type { ChangeParts } from '../write/change-parts.ts';
import type { FileReader } from '../../../read/engine/file-reader.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import type { Translations } from '../../earlier-releases.ts';
import { ringRangesOf } from '../../../versions/sums/ring-sums.ts';
import type { ReadLink } from '../../../read/engine/sources/read-link.ts';
import { SnapshotNames } from '../../../read/snapshots/snapshot-names.ts';
import type { SnapshotParts } from '../../../read/snapshots/snapshot-reader.ts';
import type { RepairParts } from './repair-parts.ts';
import { NameBasis } from '../../../guests/name-basis.ts';

interface Context {
  readonly wiring: Wiring;
  readonly readLink: ReadLink;
  readonly repair: Pick<RepairParts, 'proofs'>;
  readonly compat: Translations | undefined;
  readonly order: ChangeParts;
}

/** @param files the reader of files, which needs the names in its turn */
export function openNames(context: Context, files: () => FileReader): KnownNames {
  const { compat, order } = context;
  const { local, cluster, metrics } = context.wiring;
  const { ring, changes } = cluster;
  const state = () => cluster.state.current;
  const basis = new NameBasis({
    ring,
    changes,
    ranges: ringRangesOf({ calls: cluster.calls, state: cluster.state }),
    guestNames: order.guestNames,
  });
  const names = new KnownNames({
    state,
    reachable: () => basis.reachable(),
    ranges: (query) => basis.ranges(query),
    absentAt: (path, asked) => basis.absentAt(path, asked),
    list: (request, leftOut) => files().listRecords(request, leftOut),
    listAsRead: (request, leftOut) => files().recordsAsRead(request, leftOut),
    states: local.shared.states,
    mayTell: (path) => files().mayTrustCaches(path),
    changes,
    mayLackWrites: ({ proof }, path) => compat?.isWrittenSince(proof.submittedMs, path) === true,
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
  const { readLink, order, repair } = context;
  const { local, cluster, metrics } = context.wiring;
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
  return {
    state,
    names,
    writes: order.laterWrites,
    steps: order.steps,
    currency: order.currency,
    onFind: () => metrics.count('main_thread_lookups_total', {}),
  };
}
