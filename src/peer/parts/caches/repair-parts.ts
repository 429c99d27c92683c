/** Opens repair on this peer, and responds to the repair requests of other peers. */
import { hasNoDisk } from '../../../cache/segment-cache.ts';
import { nameOf, type FileRef } from '../../../cache/file-catalog.ts';
import { isJobActive } from '../../../cluster/state/records/job-record.ts';
import type { RepairReport } from '../../../coordination/peer-calls.ts';
import { Repairer } from '../../../repair/repairer.ts';
import type { PageOptions } from '../../../repair/repair-page.ts';
import { copySegments } from '../../../repair/copy-orders.ts';
import { OwnStart } from '../../../coordination/own-start.ts';
import { namesInSnapshots } from '../../../read/snapshots/spaces.ts';
import {
  openSnapshotCare,
  type CareContext,
  type SnapshotCare,
} from '../snapshots/snapshot-care.ts';
import { RangeMemory } from '../../../versions/ranges/range-memory.ts';
import { sumsOfBatch } from '../../../versions/sums/batched-sums.ts';
import type { MemberSum, SumsRequest } from '../../../versions/sums/ring-sums.ts';
import { OwnSums } from '../../../versions/sums/own-sums.ts';
import type { PeerId } from '../../../base/ids.ts';
import { differencesOf } from '../../../repair/differences.ts';
import { LossNews } from '../../../repair/loss-news.ts';
import { RepairLoop } from '../../../repair/repair-loop.ts';
import { OwnerWait } from '../../../repair/spares/owner-wait.ts';
import { SpareJudge } from '../../../repair/spares/spare-judge.ts';
import { SpareSweep } from '../../../repair/spares/spare-sweep.ts';
import { unfolded } from '../../../repair/ring-moves.ts';
import { snapshotSetAt } from '../../../cluster/state/snapshots/snapshot-record.ts';
import { compileFilters } from '../../../load/job/spec/file-filter.ts';
import { mendPath } from '../../../retention/path-mender.ts';
import { LoadStates } from '../../../retention/load-states.ts';
import { SnapshotWatch } from '../../../retention/snapshots/snapshot-watch.ts';
import { JOB_DEFAULTS } from '../../../load/job/spec/spec.ts';
import { OfferedRecords } from '../../../versions/offered-records.ts';
import { isRestOpen } from '../../../admin/config/trust.ts';
import type { ChangeParts } from '../write/change-parts.ts';
import { pinsOf } from '../../../repair/pins.ts';

const SETTLE_DELAY_MS = 1000;

interface Context extends CareContext {
  readonly order: Pick<ChangeParts, 'repaired'>;
}

export interface RepairParts extends Pick<
  SnapshotCare,
  'keeper' | 'rescue' | 'risks' | 'proofs' | 'counting'
> {
  readonly loop: RepairLoop;
  readonly news: LossNews;
  readonly watch: SnapshotWatch;
  readonly repairer: Repairer;
  readonly sums: OwnSums;
  readonly ranges: RangeMemory;
  readonly report: () => RepairReport;
  readonly offered: OfferedRecords;
  /** Number of segments that were copied to this peer since its start. */
  readonly copiedSegmentCount: () => number;
}

export function openRepairParts(context: Context): RepairParts {
  const { local, cluster, settings, closer, logger } = context.wiring;
  const { self, state, ring, calls, consensus, changes, jobOrder } = cluster;
  const loop = new RepairLoop(local.clock, logger);
  const pins = pinsOf(() => state.current);
  const { copies } = local.cache;
  const judge = new SpareJudge({ self, copies, catalog: local.catalog, calls, ring, state });
  const wait = new OwnerWait({ calls, ring });
  const spares = new SpareSweep({ loop, judge, wait, copies, pins, state, logger });
  const care = openSnapshotCare(context, loop, spares);
  const { keeper, rescue, risks, proofs, network } = care;
  let copiedSegmentCount = 0;
  const copying = {
    copier: local.copier,
    endpointOf: cluster.endpointOf,
    clock: local.clock,
    logger,
    mayStore: (record: FileRef) => changes.mayStore(record) && !offered.isFreed(record),
    keep: keeper.keep.bind(keeper),
    endLease: local.cache.endLease.bind(local.cache),
    onCopied: () => {
      copiedSegmentCount += 1;
    },
  };
  const offered = new OfferedRecords({
    catalog: local.catalog,
    changes,
    state,
    jobOrder,
  });
  const placement = () => ring.readPlacement();
  const sums = closer.own(
    'sums',
    new OwnSums({
      catalog: local.catalog,
      cache: local.cache,
      clock: local.clock,
      snapshotRecords: local.snapshotRecords,
      changes,
      state,
      self,
      ring,
    }),
  );
  calls.expectRanges.handle((spans) => sums.shelves.expect(spans));
  const sumsFor = async (request: SumsRequest, from: PeerId): Promise<MemberSum[]> => {
    const respond = () => sums.respond(request);
    if (!request.snapshots || !request.needsSegments) return respond();
    // Until then every range would differ, and all members would go by names.
    await keeper.whenLeased();
    return from === self ? respond() : rescue.vouch(respond);
  };
  calls.sums.handle(sumsFor);
  calls.sumsOfMany.handle((batch, from) => sumsOfBatch(batch, (each) => sumsFor(each, from)));
  const pages: PageOptions = {
    self,
    catalog: local.catalog,
    network,
    placement: () => ring.repairPlacement(),
    isJobActive: (id) => isJobActive(state.current, id),
    jobOrder,
    isFreed: (record) => offered.isFreed(record),
    isBehind: (record) => changes.isBehind(record),
    pins,
    logger,
  };
  const repairer = new Repairer({
    pages,
    loop,
    differences: (query) =>
      differencesOf(
        { catalog: local.catalog, ranges: care.counting.ranges, state, shelves: sums.shelves },
        query,
      ),
    movingAmong: async (peers) => {
      const { responses } = await calls.repairStatus.askAll(peers, null);
      return peers.filter((peer) => responses.get(peer)?.isMoving);
    },
    onCompared: (root) => risks.recount(root),
    letGo: async (root) => {
      if (root === '') await rescue.duty.run();
      await spares.walk(root);
    },
    onLoaded: (root) => spares.loaded(root),
    onPause: () => void sums.readAhead(),
    hasSnapshots: (path) => snapshotSetAt(state.current, path) !== undefined,
    onMissing: () => void calls.pathDoubt.askAll([cluster.leader() ?? self], null),
    ownersAt: (epoch) => ring.ownersAt(epoch),
    clock: local.clock,
    settleDelayMs: SETTLE_DELAY_MS,
  });
  closer.own('repair', loop);
  calls.repairPaths.handle((paths) => {
    repairer.request(paths.flatMap((path) => [path, ...namesInSnapshots(state.current, path)]));
  });
  const isDown = (peer: PeerId): boolean => state.current.members.get(peer)?.state === 'down';
  const news = new LossNews({ loop, calls, placement, isDown });
  calls.repairDisks.handle(() => {
    repairer.request();
    care.request();
    doubt();
  });
  const start = cluster.guests.follower ? undefined : openOwnStart(context, repairer, news);
  const { clock } = local;
  const counting = { ...care.counting, placement: pages.placement, calls, state, clock };
  const watch = closer.own(
    'states of snapshots',
    new SnapshotWatch({
      ...counting,
      leader: cluster.leader,
      self,
      loop,
      logger,
      stores: local.stores,
      compileFilters,
      defaultSegmentBytes: JOB_DEFAULTS.segmentSizeBytes,
      restores: settings.config.cache.restore,
    }),
  );
  const loads = new LoadStates({ ...counting, changes, snapshots: watch });
  const doubt = (): void => {
    watch.doubt();
    loads.doubt();
  };
  const mending = { pages, cache: local.cache, clock, state, changes, sums, loop };
  calls.pathMend.handle((request) => mendPath(mending, request));
  calls.pathDoubt.handle(doubt);
  calls.pathStates.handle((jobIds) => loads.conditionsOf(jobIds));
  calls.pathRestored.handle(() => {
    repairer.recount();
    risks.restored();
    spares.loaded('');
  });
  const report = (): RepairReport => ({
    ...repairer.status,
    ...(start?.isTold === false && { idle: false }),
    appliedIndex: consensus.status().appliedIndex,
    fullDisks: local.cache
      .usage()
      .directories.flatMap(({ path, shortage }) => (shortage ? [{ path, ...shortage }] : [])),
    ...(hasNoDisk(local.cache.usage()) && { hasNoDisk: true }),
    isRestOpen: isRestOpen(settings),
    snapshotsAtRisk: risks.all(),
    ...watch.report(),
  });
  calls.repairStatus.handle(report);
  calls.repairHandOver.handle(async (records) => {
    const { taken, kept } = await rescue.take(() => offered.takeOver(records));
    if (taken.length > 0) repairer.request(taken.map(nameOf));
    return kept;
  });
  calls.repairMove.handle(async (moved, from) => {
    const { kept } = await rescue.take(() => offered.takeOver(unfolded(moved)));
    repairer.requestMoves(from);
    return kept;
  });
  calls.repairKept.handle((request) => rescue.vouch(() => judge.kept(request)));
  calls.repairCopy.handle((orders) => rescue.take(() => copySegments(copying, orders)));
  return {
    loop,
    repairer,
    sums,
    ranges: new RangeMemory(),
    rescue,
    risks,
    counting: care.counting,
    proofs,
    news,
    watch,
    report,
    offered,
    keeper,
    copiedSegmentCount: () => copiedSegmentCount,
  };
}

/** Starts repair after changes of the cluster, and tells all members what this one may have lost. */
function openOwnStart(context: Context, repairer: Repairer, news: LossNews): OwnStart {
  const { order } = context;
  const { local, cluster, closer } = context.wiring;
  const [file, isDamaged] = [local.stopTotals, order.repaired.isDue];
  local.cache.disks.onChange(() => news.tell());
  return closer.own(
    'totals of the stop',
    new OwnStart({
      catalog: local.catalog,
      cache: local.cache,
      state: cluster.state,
      self: cluster.self,
      generation: cluster.announcement.generation,
      isDamaged,
      repairer,
      news,
      file,
    }),
  );
}
