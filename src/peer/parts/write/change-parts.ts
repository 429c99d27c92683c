/**
 * Opens the log of changes on this peer: its lease, its catalogue as changes leave it, and the steps of
 * writes and snapshots.
 */
import { linkResolver } from '../../../read/rights/link-rights.ts';
import { isGuestId } from '../../../base/ids.ts';
import { ChangeGroups } from '../../../write/changes/change-groups.ts';
import { ChangeQueue } from '../../../write/changes/change-queue.ts';
import type { ChangeFiles } from '../../../write/changes/io/change-files.ts';
import { LeaderLine } from '../../../versions/leases/leader-line.ts';
import { LeaseGrants } from '../../../versions/leases/lease-grants.ts';
import type { FollowedMounts } from '../../../stores/mounts.ts';
import { ReadLease } from '../../../versions/leases/read-lease.ts';
import { FlaggedRecords } from '../../../versions/checks/flagged-records.ts';
import { RecordChecker } from '../../../versions/checks/record-checker.ts';
import { RepairedCatalog } from '../../../versions/checks/repaired-catalog.ts';
import { type CopyParts, openCopyParts } from '../caches/copy-parts.ts';
import { RecordSweep } from '../../../versions/record-sweep.ts';
import { SnapshotWrites } from '../../../write/snapshots/snapshot-writes.ts';
import { openSteps, type StepParts } from '../../../write/snapshots/steps.ts';
import { SweptCatalog } from '../../../versions/swept-catalog.ts';
import { UnorderedChanges } from '../../../write/changes/unordered-changes.ts';
import { WriteOrder } from '../../../write/changes/write-order.ts';
import { Currency, CUT_OFF } from '../../../versions/leases/currency.ts';
import { MissedWrites } from '../../../versions/leases/missed-writes.ts';
import type { LaterWrites } from '../../../read/snapshots/written-files.ts';
import { hasLinks } from '../../../stores/table.ts';
import { votersOf } from '../../../coordination/quorum.ts';
import type { Translations } from '../../earlier-releases.ts';
import { shareLease } from '../../../versions/leases/guest-leases.ts';
import { knowsStart } from '../../../cluster/state/records/member.ts';
import type { WriteResultsOptions } from '../../../write/changes/write-results.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import { hasEnded } from '../../../cluster/membership/ended-starts.ts';
import { loadedAmong } from '../../../write/changes/loaded-files.ts';
import { objectIn, writableMountsOf } from '../../../write/changes/written-stores.ts';

interface Context {
  readonly wiring: Wiring;
  readonly files: ChangeFiles;
  readonly followed: FollowedMounts;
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
  const { files, compat } = context;
  const { local, cluster, metrics, closer, logger } = context.wiring;
  const { stores, clock } = local;
  const { ring, state, changes } = cluster;
  const catalog = new SweptCatalog(local.catalog, changes, files.swept.stored);
  const objectAtStore = (path: string) => objectIn(stores, path, clock);
  const line = new LeaderLine(cluster);
  const members = () => ring.readPlacement().members;
  const writableMounts = () => writableMountsOf(stores);
  new LeaseGrants({
    calls: cluster.calls,
    consensus: cluster.consensus,
    proposer: cluster.proposer,
    changes,
    voters: votersOf(cluster),
    members,
    clock,
    isSlow: (member) => ring.isSlow(member),
  });
  const lease = closer.own('lease of reads', openLease(context, line, writableMounts));
  const currency = openCurrency(context, line, lease);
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
  const checker = new RecordChecker({
    self: cluster.self,
    changes,
    state,
    objectAtStore,
    clock,
    calls: cluster.calls,
    jobOrder: cluster.jobOrder,
    stores,
    placement,
  });
  closer.own('checks of records', checker);
  closer.own('flagged records', new FlaggedRecords({ catalog, changes, state, clock, checker }));
  const sweep = closer.own(
    'sweep of records',
    new RecordSweep({ catalog, changes, state, clock, logger, save: files.swept.save }),
  );
  const repaired = new RepairedCatalog({
    self: cluster.self,
    state,
    changes,
    repairs: local.catalog.repairs,
    sweep,
  });
  const { queue, writes } = openWrites(
    context,
    { line, writableMounts, objectAtStore },
    { lease, currency },
  );
  const steps = openSteps({
    state: () => state.current,
    calls: cluster.calls,
    reachable: () => members().filter(ring.readPlacement().isReachable),
    writes,
    lease,
  });
  const laterWrites = new SnapshotWrites(changes, logger);
  compat?.orderUnsent(queue);
  const { ownCopy, guestNames } = openCopyParts({ cluster, catalog, repaired, clock });
  return {
    catalog,
    checker,
    repaired,
    ownCopy,
    guestNames,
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
function openLease(
  {
    wiring: {
      local: { clock },
      cluster,
    },
    followed,
  }: Context,
  line: LeaderLine,
  writableMounts: () => string[],
): ReadLease {
  const { state, changes } = cluster;
  const { calls, host, follower } = cluster.guests;
  const mayHaveGuests = (): boolean => state.current.guests !== undefined;
  const lease = new ReadLease({
    afterApplied: () => (mayHaveGuests() ? host?.untilHoldersKnow() : undefined),
    calls: cluster.calls,
    changes,
    followed,
    writableMounts,
    clock,
    askHost: follower && ((peer) => calls.lease.ask(peer, null)),
    line: follower ? new LeaderLine({ leader: () => follower.host, consensus: follower }) : line,
  });
  if (host) shareLease({ changes, clock, call: calls.lease, host, lease });
  return lease;
}

function openCurrency(context: Context, line: LeaderLine, lease: ReadLease): Currency {
  const { local, cluster, settings, closer, logger } = context.wiring;
  const { calls, consensus, guests } = cluster;
  const currency = new Currency({
    clock: local.clock,
    timers: local.timers,
    lease,
    followed: context.followed,
    voters: votersOf(cluster),
    appliedIndex: () => consensus.status().appliedIndex,
    askLeader: () => line.ask((leader) => calls.readIndex.ask(leader, null)),
    whenCutOff: settings.config.peer.whenCutOff,
  });
  if (guests.follower?.hasCaughtUp === false) currency.check();
  currency.onChange(() => {
    if (currency.isCutOff) logger.warn(CUT_OFF);
    else logger.info('this peer no longer counts as cut off');
  });
  return closer.own('questions to the voters', currency);
}

function openWrites(
  { wiring: { local, cluster, metrics, closer, logger }, files }: Context,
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
  const nextHead = () => ({
    writer: self,
    generation,
    sequence: ++sequence,
    mounts: writableMounts(),
  });
  const queue = new ChangeQueue({ calls, line, currency, clock, logger, nextHead });
  closer.own('order of changes', queue);
  const unordered = new UnorderedChanges({
    self,
    calls,
    changes,
    clock,
    queue,
    journal: files.journal,
    shared: local.shared,
    mountOf: (path) => lease.mountOf(path),
    isCurrent: () => {
      lease.want();
      return lease.leftMs > 0;
    },
    hasEnded: (start) => hasEnded(cluster, start),
  });
  closer.own('unordered changes', unordered);
  const resolve = linkResolver(stores, clock);
  const writes = new WriteOrder({
    self,
    calls,
    changes,
    currency,
    writableMounts,
    queue,
    state,
    results: { state, clock, objectAtStore, loadedAmong: (paths) => loadedAmong(cluster, paths) },
    isAnnounced: () => knowsStart(state.current, self, generation),
    inReach: new ChangeGroups({
      nextHead,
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
