/**
 * Opens the log of changes on this peer: its lease, its catalogue as changes leave it, and the steps of
 * writes and snapshots.
 */
import { linkResolver } from '../../../read/rights/link-rights.ts';
import { withTimeout } from '../../../base/clock.ts';
import { toRingloadError } from '../../../base/errors.ts';
import { isGuestId } from '../../../base/ids.ts';
import { ChangeGroups } from '../../../write/changes/change-groups.ts';
import { ChangeQueue } from '../../../write/changes/change-queue.ts';
import type { ChangeFiles } from '../../../write/changes/io/change-files.ts';
import { LeaderLine } from '../../../versions/leases/leader-line.ts';
import { LeaseGrants } from '../../../versions/leases/lease-grants.ts';
import { ReadLease, type ReadLeaseOptions } from '../../../versions/leases/read-lease.ts';
import { FlaggedRecords } from '../../../versions/checks/flagged-records.ts';
import { RecordChecker } from '../../../versions/checks/record-checker.ts';
import { RepairedCatalog } from '../../../versions/checks/repaired-catalog.ts';
import { type CopyParts, openCopyParts } from '../caches/copy-parts.ts';
import { jobOrderOf } from '../caches/repair-parts.ts';
import { RecordSweep } from '../../../versions/record-sweep.ts';
import { SnapshotWrites } from '../../../write/changes/snapshot-writes.ts';
import { openSteps, type StepParts } from '../../../write/changes/steps.ts';
import { SweptCatalog } from '../../../versions/swept-catalog.ts';
import { UnorderedChanges } from '../../../write/changes/unordered-changes.ts';
import { WriteOrder } from '../../../write/changes/write-order.ts';
import { Currency, CUT_OFF } from '../../../versions/leases/currency.ts';
import { MissedWrites } from '../../../versions/leases/missed-writes.ts';
import type { LaterWrites } from '../../../read/snapshots/written-files.ts';
import type { ClusterParts } from '../../../peers/cluster-parts.ts';
import { hasLinks } from '../../../stores/table.ts';
import type { UnderStores } from '../../../stores/under-store.ts';
import { votersOf } from '../cluster/quorum.ts';
import type { Translations } from '../../earlier-releases.ts';
import { shareLease } from '../../../versions/leases/guest-leases.ts';
import { knowsStart } from '../../../cluster/state/records/member.ts';
import { groupBy } from '../../../base/collections/group-by.ts';
import { firstOnRing } from '../../../base/model/stand-ins.ts';
import type { WriteResultsOptions } from '../../../write/changes/write-results.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';

const STAT_TIMEOUT_MS = 20_000;

interface Context extends Wiring {
  readonly files: ChangeFiles;
  /** Undefined: all peers and all stored data are of this version. */
  readonly compat: Translations | undefined;
}

export interface ChangeParts extends CopyParts {
  /** All other parts have to use it in place of the catalogue that was given. */
  readonly catalog: SweptCatalog;
  readonly checker: RecordChecker;
  readonly repaired: RepairedCatalog;
  readonly lease: ReadLease;
  readonly currency: Currency;
  readonly missedWrites: MissedWrites;
  readonly writes: WriteOrder;
  readonly steps: StepParts;
  readonly laterWrites: LaterWrites;
  /** Must be called after each change of this peer's mounts. */
  readonly takeMounts: () => void;
}

export function openChangeParts(context: Context): ChangeParts {
  const { local, cluster, files, compat, metrics, closer, logger } = context;
  const { stores, clock } = local;
  const { ring, state, changes } = cluster;
  const catalog = new SweptCatalog(local.catalog, changes, files.swept.stored);
  const objectAtStore = async (path: string) => {
    try {
      const stat = (signal: AbortSignal) => stores.storeOf(path).stat(path, signal);
      return await withTimeout(clock, STAT_TIMEOUT_MS, stat);
    } catch (thrown) {
      if (toRingloadError(thrown).code === 'ufs_not_found') return undefined;
      throw thrown;
    }
  };
  const parts = {
    ...cluster,
    line: new LeaderLine(cluster),
    voters: votersOf(cluster),
    catalog,
    members: () => ring.readPlacement().members,
    writableMounts: () => stores.mounts.filter((mount) => takesWrites(stores, mount)),
    objectAtStore,
    clock,
    logger,
  };
  new LeaseGrants({ ...parts, isSlow: (member) => ring.isSlow(member) });
  const lease = closer.own('lease of reads', openLease(cluster, parts));
  const currency = openCurrency(context, parts.line, lease);
  const missedWrites = new MissedWrites({
    lease,
    currency,
    isGuest: isGuestId(cluster.self),
    reach: local.reach,
    onRead: (source) => {
      metrics.count('reads_without_lease_total', { source });
    },
  });
  const placement = () => ring.readPlacement();
  const jobOrder = jobOrderOf(() => state.current);
  const checker = new RecordChecker({ ...parts, stores, placement, jobOrder });
  closer.own('checks of records', checker);
  closer.own('flagged records', new FlaggedRecords({ ...parts, checker }));
  const sweep = closer.own('sweep of records', new RecordSweep({ ...parts, ...files.swept }));
  const repaired = new RepairedCatalog({ ...cluster, repairs: local.catalog.repairs, sweep });
  cluster.calls.lostUpTo.handle(() => repaired.lostUpTo);
  const { queue, writes } = openWrites(context, parts, { lease, currency });
  const steps = openSteps({
    state: () => state.current,
    calls: cluster.calls,
    reachable: () => parts.members().filter(ring.readPlacement().isReachable),
    writes,
    lease,
  });
  const laterWrites = new SnapshotWrites(changes, logger);
  compat?.orderUnsent(queue);
  return {
    catalog,
    checker,
    repaired,
    ...openCopyParts({ cluster, catalog, repaired, clock }),
    lease,
    currency,
    missedWrites,
    writes,
    steps,
    laterWrites: compat?.laterWrites(laterWrites) ?? laterWrites,
    takeMounts: () => {
      lease.takeMounts();
      writes.takeMounts();
    },
  };
}

/** A member has its lease from the leader, and shares it with its guests. */
function openLease({ guests, state }: ClusterParts, parts: ReadLeaseOptions): ReadLease {
  const { calls, host, follower } = guests;
  const lease = new ReadLease({
    ...parts,
    askHost: follower && ((peer) => calls.lease.ask(peer, null)),
    line: follower
      ? new LeaderLine({ leader: () => follower.host, consensus: follower })
      : parts.line,
  });
  const mayHaveGuests = (): boolean => state.current.guests !== undefined;
  if (host) shareLease({ ...parts, call: calls.lease, host, mayHaveGuests, lease });
  return lease;
}

function openCurrency(context: Context, line: LeaderLine, lease: ReadLease): Currency {
  const { local, cluster, loaded, closer, logger } = context;
  const { calls, consensus, linkKeeper, guests } = cluster;
  const currency = new Currency({
    ...local,
    lease,
    voters: votersOf(cluster),
    appliedIndex: () => consensus.status().appliedIndex,
    askLeader: () => line.ask((leader) => calls.readIndex.ask(leader, null)),
    whenCutOff: loaded.config.peer.whenCutOff,
  });
  if (linkKeeper) linkKeeper.onUnled = () => currency.check();
  if (guests.follower) {
    guests.follower.onLeave = () => {
      lease.drop();
      currency.check();
    };
    if (!guests.follower.hasCaughtUp) currency.check();
  }
  currency.onChange(() => {
    if (currency.isCutOff) logger.warn(CUT_OFF);
    else logger.info('this peer no longer counts as cut off');
  });
  return closer.own('questions to the voters', currency);
}

/** Those of the paths whose first reachable metadata owner has the record of a load. */
async function loadedAmong(
  { ring, calls }: Context['cluster'],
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

function openWrites(
  { local, cluster, files, metrics, closer, logger }: Context,
  {
    line,
    writableMounts,
    objectAtStore,
  }: Pick<WriteResultsOptions, 'objectAtStore'> & {
    readonly line: LeaderLine;
    readonly writableMounts: () => string[];
  },
  { lease, currency }: Pick<ChangeParts, 'lease' | 'currency'>,
): { readonly queue: ChangeQueue; readonly writes: WriteOrder } {
  const { stores, clock, identity } = local;
  const { self, ring, state, changes, calls } = cluster;
  const { generation } = identity;
  let sequence = 0;
  const parts = {
    self,
    calls,
    changes,
    line,
    clock,
    logger,
    currency,
    writableMounts,
    nextHead: () => ({ writer: self, generation, sequence: ++sequence, mounts: writableMounts() }),
  };
  const queue = new ChangeQueue(parts);
  closer.own('order of changes', queue);
  const unordered = new UnorderedChanges({
    ...parts,
    queue,
    journal: files.journal,
    shared: local.shared,
    mountOf: (path) => lease.mountOf(path),
    isCurrent: () => {
      lease.want();
      return lease.leftMs > 0;
    },
    hasEnded: ({ id, generation: started }) => {
      if (isGuestId(id)) return cluster.network.linkTo(id)?.connected !== true;
      const member = state.current.members.get(id);
      return !!member && (['down', 'left'].includes(member.state) || member.generation > started);
    },
  });
  closer.own('unordered changes', unordered);
  const resolve = linkResolver(stores, clock);
  const writes = new WriteOrder({
    ...parts,
    queue,
    state,
    results: { state, clock, objectAtStore, loadedAmong: (paths) => loadedAmong(cluster, paths) },
    isAnnounced: () => knowsStart(state.current, self, generation),
    inReach: new ChangeGroups({
      ...parts,
      send: (take) => {
        const peers = new Set([self, ...ring.readPlacement().members]);
        return calls.changesTell.askAll([...peers], take()).then(() => true);
      },
    }),
    // The leader may end the intents of a guest that still has a lease from its host.
    mayLeaveEnds: () => !isGuestId(self) && lease.leftMs > 0,
    targetsOf: async (paths) => {
      const links = paths.filter(hasLinks);
      const targets = await Promise.all(links.map((path) => resolve(path)));
      return targets.flatMap((target, at) => (target === links[at] ? [] : (target ?? [])));
    },
    onUnordered: () => {
      metrics.count('writes_unordered_total', {});
    },
  });
  return { queue, writes };
}

function takesWrites(stores: UnderStores, mount: string): boolean {
  try {
    return stores.storeOf(mount).writer !== undefined;
  } catch {
    // This peer cannot use the mount at all.
    return false;
  }
}
