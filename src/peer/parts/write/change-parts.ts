/**
 * Opens the log of changes on this peer: its lease, its catalogue as changes leave it, and what enters
 * changes, writes and steps of snapshots.
 */
import { ChangeQueue } from '../../../versions/change-queue.ts';
import type { SweptFile } from '../../../versions/io/swept-file.ts';
import { LeaderLine } from '../../../versions/leases/leader-line.ts';
import { LeaseGrants } from '../../../versions/leases/lease-grants.ts';
import type { FollowedMounts } from '../../../stores/mounts.ts';
import { ReadLease } from '../../../versions/leases/read-lease.ts';
import { FlaggedRecords } from '../../../versions/checks/flagged-records.ts';
import { RecordChecker } from '../../../versions/checks/record-checker.ts';
import { RepairedCatalog } from '../../../versions/checks/repaired-catalog.ts';
import { type CopyParts, openCopyParts } from '../caches/copy-parts.ts';
import { RecordSweep } from '../../../versions/record-sweep.ts';
import { openSteps, type StepParts } from '../../../write/snapshots/steps.ts';
import { SweptCatalog } from '../../../versions/swept-catalog.ts';
import { WriteLog } from '../../../write/write-log.ts';
import { Currency, CUT_OFF } from '../../../versions/leases/currency.ts';
import { NO_LATER_WRITES, type LaterWrites } from '../../../read/snapshots/later-writes.ts';
import { votersOf } from '../../../coordination/quorum.ts';
import type { Translations } from '../../earlier-releases.ts';
import { shareLease } from '../../../versions/leases/guest-leases.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import { objectIn } from '../../../versions/checks/object-in-store.ts';

interface Context {
  readonly wiring: Wiring;
  readonly swept: SweptFile;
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
  readonly queue: ChangeQueue;
  readonly writes: WriteLog;
  readonly steps: StepParts;
  readonly laterWrites: LaterWrites;
}

export function openChangeParts(context: Context): ChangeParts {
  const { swept, compat } = context;
  const { local, cluster, closer, logger } = context.wiring;
  const { stores, clock } = local;
  const { ring, state, changes } = cluster;
  const catalog = new SweptCatalog(local.catalog, changes, swept.stored);
  const objectAtStore = (path: string) => objectIn(stores, path, clock);
  const line = new LeaderLine(cluster);
  const members = () => ring.readPlacement().members;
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
  const lease = closer.own('lease of reads', openLease(context, line));
  const currency = openCurrency(context, line, lease);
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
    new RecordSweep({ catalog, changes, state, clock, logger, save: swept.save }),
  );
  const repaired = new RepairedCatalog({
    self: cluster.self,
    state,
    changes,
    repairs: local.catalog.repairs,
    sweep,
  });
  const sender = { writer: cluster.self, generation: local.identity.generation };
  const queue = closer.own(
    'order of changes',
    new ChangeQueue({ sender, calls: cluster.calls, line, currency, clock, logger }),
  );
  const steps = openSteps({
    state: () => state.current,
    calls: cluster.calls,
    reachable: () => members().filter(ring.readPlacement().isReachable),
    queue,
    lease,
  });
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
    queue,
    writes: new WriteLog({ queue, state, stores }),
    steps,
    laterWrites: compat?.laterWrites() ?? NO_LATER_WRITES,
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
): ReadLease {
  const { state, changes } = cluster;
  const { calls, host, follower } = cluster.guests;
  const mayHaveGuests = (): boolean => state.current.guests !== undefined;
  const lease = new ReadLease({
    afterApplied: () => (mayHaveGuests() ? host?.untilHoldersKnow() : undefined),
    calls: cluster.calls,
    changes,
    followed,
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
