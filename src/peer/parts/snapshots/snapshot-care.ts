/** Opens what keeps the snapshots of this peer: their leases, the rescue of last copies, and their count. */
import type { PeerId } from '../../../base/ids.ts';
import { WHOLE_CACHE_MS } from '../../../coordination/peer-calls.ts';
import type { ReadLink } from '../../../read/engine/sources/read-link.ts';
import { SnapshotKeeper } from '../../../read/snapshots/snapshot-keeper.ts';
import type { FileSegments, RepairNetwork } from '../../../repair/repair-network.ts';
import { Rescue } from '../../../repair/snapshots/rescue.ts';
import { NameProofs } from '../../../read/snapshots/name-proofs.ts';
import { keptSnapshots } from '../../../repair/differences.ts';
import type { RepairLoop } from '../../../repair/repair-loop.ts';
import { folded } from '../../../repair/ring-moves.ts';
import { type CopyCountParts, countCopies } from '../../../repair/snapshots/copy-counts.ts';
import { OwnerWait } from '../../../repair/spares/owner-wait.ts';
import type { SpareSweep } from '../../../repair/spares/spare-sweep.ts';
import { wakeCare } from '../../../repair/snapshots/wake-care.ts';
import { Risks } from '../../../repair/snapshots/risks.ts';
import { batchedSums } from '../../../versions/sums/batched-sums.ts';
import { ringRangesOf } from '../../../versions/sums/ring-sums.ts';
import { AwayMembers, type AwayMembersOptions } from '../../../repair/snapshots/away-members.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import { freezePass } from '../../../load/job/snapshots/freeze-pass.ts';

/** A sum is awaited for about as long as it would take to go by names. */
const NAMES_PER_MS = 10;

export interface CareContext {
  readonly wiring: Wiring;
  readonly readLink: ReadLink;
}

export interface SnapshotCare {
  readonly keeper: SnapshotKeeper;
  readonly rescue: Rescue;
  readonly risks: Risks;
  readonly proofs: NameProofs;
  readonly counting: CopyCountParts;
  /** Any copy may be lost. */
  readonly request: () => void;
  /** For repair, which asks about all segments of a page of files at once. */
  readonly network: RepairNetwork;
}

export function openSnapshotCare(
  context: CareContext,
  loop: RepairLoop,
  spares: SpareSweep,
): SnapshotCare {
  const { readLink } = context;
  const { local, cluster, settings, closer, logger } = context.wiring;
  const { suspectAfterMs, downAfterMs } = settings.config.liveness;
  const { self, state, ring, calls, changes } = cluster;
  const { clock, catalog } = local;
  const keeper = closer.own(
    'snapshots',
    new SnapshotKeeper({
      cache: local.cache,
      catalog,
      snapshotRecords: local.snapshotRecords,
      state,
      // A free that has yet to be carried out drops its segments itself.
      onGivenUp: (records) => {
        const unfreed = records.filter(({ path }) => changes.mayStore({ path }));
        spares.givenUp(unfreed);
        return calls.versionsReplaced.ask(self, unfreed);
      },
      logger,
    }),
  );
  const networkWith = (keepDeadlineMs: number): RepairNetwork => ({
    holds: (peer, keys) => readLink.holds(peer, keys),
    copy: calls.repairCopy.ask,
    handOver: calls.repairHandOver.ask,
    move: (peer, records) => calls.repairMove.ask(peer, folded(records)),
    keep: (peer: PeerId, files: readonly FileSegments[]) =>
      peer === self
        ? keeper.keep(files)
        : calls.repairKeepSegments.ask(peer, files, keepDeadlineMs),
  });
  const { generation } = local.identity;
  const onChange: AwayMembersOptions['onChange'] = (what) =>
    wakeCare(what, {
      rescue: rescue.duty,
      count: risks.duty,
      askAllToCount: () => void calls.snapshotRecount.askAll(placement().members, null),
    });
  const away = new AwayMembers({
    self,
    state,
    network: cluster.network,
    stopping: cluster.stopping,
    generation,
    suspectAfterMs,
    downAfterMs,
    onChange,
    clock,
  });
  const ranges = ringRangesOf({
    calls: { sums: batchedSums({ calls, state }) },
    state,
    patienceMs: async () =>
      calls.sums.deadlineMs + Math.floor((await catalog.count().catch(() => 0)) / NAMES_PER_MS),
  });
  const placement = () => ring.repairPlacement();
  const rescue = new Rescue({
    self,
    loop,
    away,
    catalog,
    clock,
    logger,
    ranges,
    state,
    network: { ...networkWith(calls.repairKeepSegments.deadlineMs), records: calls.records.ask },
    notes: local.snapshotRecords.notes,
    ring,
    stopping: cluster.stopping,
    keeper,
    spares,
    wait: new OwnerWait({ calls, ring }),
  });
  const network = networkWith(WHOLE_CACHE_MS);
  const counting: CopyCountParts = {
    ranges,
    placement,
    network: { ...network, scan: (peer, request) => readLink.listAt(peer, request) },
  };
  const proofs = new NameProofs({
    calls,
    self,
    state,
    catalog,
    placement,
    generation,
    hasAllNames: async (space, peers) => {
      const set = state.current.snapshots.withSpace(space)?.set;
      const meant = keptSnapshots(set ? [set] : []).filter((it) => it.space === space);
      const [count] = await countCopies(counting, meant, { peers, needsSegments: false });
      return count?.lostFiles === 0;
    },
  });
  const risks = new Risks({
    clock,
    state,
    logger,
    self,
    away,
    loop,
    ranges,
    network: counting.network,
    placement,
    proofs,
  });
  closer.add('care for snapshots', () => {
    for (const part of [away, rescue]) part.close();
  });
  // The copies of a guest are none of the ring's, so it hands nothing on.
  if (cluster.guests.follower) for (const part of [loop, away, keeper]) void part.close();
  calls.repairKeepSegments.handle((files) => rescue.take(() => keeper.keep(files)));
  calls.snapshotRecount.handle(risks.duty.request);
  calls.taskFreeze.handle((request) => freezePass(local, request));
  return {
    keeper,
    rescue,
    risks,
    proofs,
    counting,
    network,
    request: () => onChange('copies'),
  };
}
