/** Opens what keeps the snapshots of this peer: their leases, the rescue of last copies, and their count. */
import type { PeerId } from '../../../base/ids.ts';
import { WHOLE_CACHE_MS } from '../../../peers/peer-calls.ts';
import type { ReadLink } from '../../../read/engine/sources/read-link.ts';
import { SnapshotKeeper } from '../../../read/snapshots/snapshot-keeper.ts';
import type { FileSegments, RepairNetwork } from '../../../repair/repair-network.ts';
import { Rescue } from '../../../repair/snapshots/rescue.ts';
import { RingloadError } from '../../../base/errors.ts';
import { leaseOf, type FreezeRequest } from '../../../load/job/protocol.ts';
import { NameProofs } from '../../../read/snapshots/name-proofs.ts';
import { type DifferenceParts, keptSnapshots } from '../../../repair/differences.ts';
import type { RepairLoop } from '../../../repair/repair-loop.ts';
import { folded } from '../../../repair/ring-moves.ts';
import { type CopyCountParts, countCopies } from '../../../repair/snapshots/copy-counts.ts';
import { Risks } from '../../../repair/snapshots/risks.ts';
import { ringRangesOf } from '../../../versions/sums/ring-sums.ts';
import { AwayMembers, type AwayMembersOptions } from '../../../repair/snapshots/away-members.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { segmentKeysOf } from '../../../cache/segment-cache.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';

/** A sum is awaited for about as long as it would take to go by names. */
const NAMES_PER_MS = 10;

export interface CareContext extends Wiring {
  readonly readLink: ReadLink;
}

export interface SnapshotCare {
  readonly keeper: SnapshotKeeper;
  readonly rescue: Rescue;
  readonly risks: Risks;
  readonly proofs: NameProofs;
  readonly view: DifferenceParts;
  readonly counting: CopyCountParts;
  /** Any copy may be lost. */
  readonly request: () => void;
  /** For repair, which asks about all segments of a page of files at once. */
  readonly network: RepairNetwork;
}

export function openSnapshotCare(context: CareContext, loop: RepairLoop): SnapshotCare {
  const { local, cluster, readLink, loaded, closer, logger } = context;
  const { suspectAfterMs } = loaded.config.liveness;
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
    move: (peer, records) => calls.repairMove.ask(peer, folded(records)),
    keep: (peer: PeerId, files: readonly FileSegments[]) =>
      peer === self
        ? keeper.keep(files)
        : calls.repairKeepSegments.ask(peer, files, keepDeadlineMs),
  });
  const { generation } = local.identity;
  const onChange: AwayMembersOptions['onChange'] = (what) => {
    if (what === 'copies' || !rescue.duty.isAtRest()) rescue.duty.request();
    // Another peer may count these snapshots from now on, and has to find what this one has found.
    if (what !== 'copies' && !risks.duty.isAtRest())
      void calls.snapshotRecount.askAll(view.placement().members, null);
    if (what !== 'ring') risks.duty.request();
  };
  const away = new AwayMembers({ ...cluster, generation, suspectAfterMs, onChange, clock });
  const view = {
    self,
    loop,
    catalog,
    ranges: ringRangesOf({
      calls,
      state,
      patienceMs: async () =>
        calls.sums.deadlineMs + Math.floor((await catalog.count().catch(() => 0)) / NAMES_PER_MS),
    }),
    state,
    placement: () => ring.repairPlacement(),
    away,
    clock,
    logger,
  };
  const rescue = new Rescue({
    ...view,
    network: { ...networkWith(calls.repairKeepSegments.deadlineMs), records: calls.records.ask },
    notes: local.snapshotRecords.notes,
    ring,
    stopping: cluster.stopping,
    keeper,
  });
  const network = networkWith(WHOLE_CACHE_MS);
  const counting: CopyCountParts = {
    ...view,
    network: { ...network, scan: (peer, request) => readLink.listAt(peer, request) },
  };
  const proofs = new NameProofs({
    ...cluster,
    ...view,
    generation,
    hasAllNames: async (space, peers) => {
      const meant = keptSnapshots(state.current).filter((it) => it.space === space);
      const [count] = await countCopies(counting, meant, { peers, needsSegments: false });
      return count?.lostFiles === 0;
    },
  });
  const risks = new Risks({ ...view, ...counting, proofs });
  closer.add('care for snapshots', () => {
    for (const part of [away, rescue]) part.close();
  });
  // The copies of a guest are none of the ring's, so it hands nothing on.
  if (cluster.guests.follower) for (const part of [loop, away, keeper]) void part.close();
  calls.repairKeepSegments.handle((files) => rescue.take(() => keeper.keep(files)));
  calls.snapshotRecount.handle(risks.duty.request);
  calls.taskFreeze.handle((request) => freeze(local, request));
  return {
    keeper,
    rescue,
    risks,
    proofs,
    view,
    counting,
    network,
    request: () => onChange('copies'),
  };
}

async function freeze(
  { snapshotRecords, cache }: CareContext['local'],
  request: FreezeRequest,
): Promise<void> {
  const { space, root, copies, sum } = request;
  const holder = leaseOf(request);
  const isHeld = (file: FileRecord): boolean => {
    for (const key of segmentKeysOf(file))
      if (cache.leasesOf(key).some((it) => it === holder || it === space)) return true;
    return false;
  };
  if (space && (await snapshotRecords.freeze({ space, root, copies, sum, holder, isHeld }))) return;
  const message = `no snapshot of ${root} was made: writes or other loads keep changing its cached files`;
  throw new RingloadError('conflict', message);
}
