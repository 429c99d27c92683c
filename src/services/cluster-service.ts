/** Shows the cluster and carries out the requests of operators, on any peer. */
import { publishedSetOf } from '../cluster/state/snapshots/snapshot-record.ts';
import type { MountRecord } from '../cluster/state/records/mount-record.ts';
import type { Ailment } from '../base/ailments.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';
import type { RepairReport, PeerFacts } from '../coordination/peer-calls.ts';
import { type Clock, pollUntil } from '../base/clock.ts';
import { RingloadError } from '../base/errors.ts';
import { clusterId, type PeerId } from '../base/ids.ts';
import type { FileCatalog } from '../cache/file-catalog.ts';
import type { SegmentCache } from '../cache/segment-cache.ts';
import type { PlacementKind } from '../base/model/placement.ts';
import type { SnapshotRisk } from '../base/model/snapshots/snapshot-risk.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { nextSnapshotOf } from '../cluster/state/snapshots/next-snapshot.ts';
import {
  isOnRing,
  isPresent,
  isSlow,
  presentIds,
  type Member,
} from '../cluster/state/records/member.ts';
import type {
  ClusterView,
  MemberView,
  PlacementChange,
  RecoveryPlan,
  RepairView,
  DifferenceView,
  SelfView,
} from '../contract/values.ts';
import { forceOut, checkLeave } from '../cluster/membership/leaving.ts';
import { COMMIT_DEADLINE_MS } from '../cluster/membership/consensus/proposer.ts';
import { changePlacement, expectedMoves } from './placement-change.ts';
import type { ShortTimers } from '../base/short-timers.ts';
import type { GuestRoll } from '../cluster/membership/guests/guest-roll.ts';
import type { CopyCountParts } from '../repair/snapshots/copy-counts.ts';
import { checkRestarts } from './restart-plan.ts';
import { NO_CLIENT } from '../write/once/attempt.ts';
import { failedLoadsOf } from '../findings/failed-jobs.ts';

export interface ClusterServiceOptions extends Pick<
  ClusterParts,
  'self' | 'network' | 'calls' | 'consensus' | 'proposer' | 'recovery' | 'ring' | 'leader'
> {
  readonly guests: { readonly roll: Pick<GuestRoll, 'list'> };
  readonly announcement: { readonly address: string };
  readonly state: () => ClusterState;
  readonly cache: SegmentCache;
  readonly catalog: FileCatalog;
  readonly clock: Clock;
  readonly timers: ShortTimers;
  readonly counting: CopyCountParts;
}

const FAILED_MAX_COUNT = 8;

export class ClusterService {
  readonly #options: ClusterServiceOptions;
  #catalogCount = 0;

  constructor(options: ClusterServiceOptions) {
    this.#options = options;
    const { calls, consensus, leader, self } = options;
    calls.readIndex.handle(async () => {
      await consensus.readBarrier(calls.readIndex.deadlineMs);
      return consensus.status().appliedIndex;
    });
    calls.placementMoves.handle((placement) => expectedMoves(options, placement));
    calls.transferLeadership.handle(async ({ to }) => {
      // Why the request is not forwarded: two peers that each believe the other is the leader would
      // forward it forever.
      const { raftId, address } = this.#memberOf(to);
      if (leader() !== self) throw new RingloadError('not_leader', 'this peer does not lead');
      if (to === self) return;
      if (!consensus.status().voters.includes(raftId)) {
        const message = `${address} cannot lead, because it has no vote; 'ringload cluster status' shows the voters`;
        throw new RingloadError('conflict', message);
      }
      await consensus.transferLeadership(raftId, COMMIT_DEADLINE_MS);
    });
  }

  async view(): Promise<ClusterView> {
    const stale = !(await this.#isCurrent());
    const { consensus, state, leader, calls } = this.#options;
    const status = consensus.status();
    const current = state();
    const leaderId = leader();
    const shares = this.#options.ring.ring().shares();
    const present = [...current.members.values()].filter(isPresent);
    const ids = present.map(({ id }) => id);
    const [repair, { responses: facts }, guests] = await Promise.all([
      calls.repairStatus.askAll(ids, null, this.#options.timers.reportMs),
      calls.facts.askAll(ids, { asksStores: false }, this.#options.timers.reportMs),
      this.#options.guests.roll.list(),
    ]);
    const reports = [...repair.responses];
    const { self } = this.#options;
    const own = guests.some(({ id }) => id === self)
      ? await calls.facts.ask(self, { asksStores: false })
      : undefined;
    const ailments = ailmentsOf([...[...facts].map(([id, told]) => ({ ...told, id })), ...guests]);
    const keptPaths = reports.flatMap(([, it]) => it.keptPaths ?? []);
    const snapshotsAtRisk = risksOf(reports.map(([, report]) => report));
    const nextSnapshots = nextSnapshotsOf(current, [
      ...snapshotsAtRisk.flatMap(({ root, lostFiles }) => (lostFiles > 0 ? root : [])),
      ...keptPaths.flatMap(({ path, pathState }) => (pathState === 'short' ? path : [])),
    ]);
    const unlistedSnapshots = reports.reduce((sum, [, it]) => sum + (it.unlistedSnapshots ?? 0), 0);
    const failedLoads = failedLoadsOf(current).slice(-FAILED_MAX_COUNT);
    const fullDisks = reports.flatMap(([id, report]) =>
      (report.fullDisks ?? []).map((disk) => ({ id, ...disk })),
    );
    const others = ailments.filter(
      ({ id, kind, subject }) =>
        kind !== 'disk_full' || !fullDisks.some((disk) => disk.id === id && disk.path === subject),
    );
    return {
      clusterId: current.clusterId ?? clusterId(''),
      ...(leaderId !== undefined && { leaderId }),
      term: status.term,
      epoch: current.epoch,
      placement: current.placement === 'zones' ? 'zones' : 'ring',
      commitIndex: status.commitIndex,
      appliedIndex: status.appliedIndex,
      members: present.map((member) => ({
        ...this.#viewOf(member, shares.get(member.id) ?? 0),
        ...reportedBy(facts.get(member.id)),
      })),
      ...(guests.length > 0 && {
        guests: guests.map(({ ailments: _, ...guest }) => ({
          ...(guest.id === self && reportedBy(own)),
          ...guest,
          self: guest.id === self,
        })),
      }),
      repair: reports.map(([id, report]) => viewOfRepair(id, report)),
      fullDisks,
      openRest: reports.flatMap(([id, report]) => (report.isRestOpen === true ? [id] : [])),
      snapshotsAtRisk,
      ...(nextSnapshots.length > 0 && { nextSnapshots }),
      ...(keptPaths.length > 0 && { keptPaths }),
      ...(unlistedSnapshots > 0 && { unlistedSnapshots }),
      ...(failedLoads.length > 0 && { failedLoads }),
      differences: differencesOf(facts),
      troubles: [
        ...[...facts].flatMap(([id, told]) => troublesOf(told).map((text) => ({ id, text }))),
        ...others.map(({ id, text }) => ({ id, text })),
      ],
      ...(ailments.length > 0 && { ailments }),
      stale,
    };
  }

  /** Facts about this peer. Needs no quorum. */
  self(): SelfView {
    const { self, announcement, state, cache, catalog } = this.#options;
    void catalog.count().then(
      (count) => (this.#catalogCount = count),
      () => undefined,
    );
    const address = state().members.get(self)?.address ?? announcement.address;
    return { id: self, address, usage: cache.usage(), catalogCount: this.#catalogCount };
  }

  async transferLeadership(to: PeerId): Promise<void> {
    const { leader, calls } = this.#options;
    this.#memberOf(to);
    const from = leader();
    if (from === undefined) throw new RingloadError('no_leader', 'no leader is known');
    if (from !== to) await calls.transferLeadership.ask(from, { to });
  }

  /** Drains and removes a member. `force` removes a dead member without a drain. */
  async remove(
    id: PeerId,
    options: { readonly force: boolean },
    attempt = NO_CLIENT,
  ): Promise<void> {
    const { proposer, state, clock, consensus } = this.#options;
    await this.#isCurrent();
    if (attempt.isDecided) return;
    checkLeave(this.#memberOf(id), state(), consensus.status(), options.force);
    if (options.force) {
      await attempt.requireNoPause();
      const wasDraining = this.#memberOf(id).state === 'draining';
      await forceOut(this.#options, id, COMMIT_DEADLINE_MS);
      // To the members this looks like the end of its drain, which loses nothing.
      if (wasDraining)
        void this.#options.calls.repairDisks.askAll(presentIds(state().members), null);
      return;
    }
    await attempt.commit(proposer, { kind: 'member.drain', id, atMs: clock.wallMs() });
  }

  /** @param id absent: each member of the ring @param withinMs 0 ends the plan @throws conflict, no_leader */
  async planRestart(id: PeerId | undefined, withinMs: number, attempt = NO_CLIENT): Promise<void> {
    const { proposer, state, clock, counting } = this.#options;
    await this.#isCurrent();
    if (attempt.isDecided) return;
    const members = id ? [this.#memberOf(id)] : [...state().members.values()].filter(isOnRing);
    const ids = members.map((member) => member.id);
    if (withinMs > 0) await checkRestarts(counting, state(), ids);
    await attempt.commit(proposer, { kind: 'member.plan', ids, withinMs, atMs: clock.wallMs() });
  }

  /** Changes how owners are chosen, and tells what will move. @throws conflict, no_leader */
  async place(
    placement: PlacementKind,
    dryRun: boolean,
    attempt = NO_CLIENT,
  ): Promise<PlacementChange> {
    await this.#isCurrent();
    return changePlacement(this.#options, placement, dryRun, attempt);
  }

  /** Makes a cluster of the survivors. Without `lost` it only returns the plan. @throws conflict */
  recover(lost?: readonly PeerId[]): Promise<RecoveryPlan> {
    return this.#options.recovery.run(lost);
  }

  #memberOf(id: PeerId): Member {
    const member = this.#options.state().members.get(id);
    if (!member) throw new RingloadError('not_found', `no member has the id ${id}`);
    return member;
  }

  /**
   * Waits until this peer has applied all entries that the leader had committed at the time of the
   * request. Returns false when that fails.
   */
  async #isCurrent(): Promise<boolean> {
    const { consensus, calls, leader, clock } = this.#options;
    const to = leader();
    if (to === undefined) return false;
    try {
      const index = await calls.readIndex.ask(to, null);
      const isApplied = (): boolean => consensus.status().appliedIndex >= index;
      return await pollUntil(clock, calls.readIndex.deadlineMs, isApplied);
    } catch {
      return false;
    }
  }

  #viewOf(member: Member, share: number): MemberView {
    const { consensus, leader, self, network } = this.#options;
    const { voters } = consensus.status();
    const role =
      member.id === leader() ? 'leader' : voters.includes(member.raftId) ? 'voter' : 'learner';
    return {
      id: member.id,
      address: member.address,
      dataEndpoint: member.dataEndpoint,
      state: member.state === 'joining' ? 'down' : member.state,
      role,
      weight: member.weight,
      zone: member.zone,
      ...(member.labels && { labels: member.labels }),
      share,
      self: member.id === self,
      reachable: member.id === self || network.linkTo(member.id)?.reachable === true,
      ...(isSlow(member) && { slow: true }),
      ...(member.restart && { restartUntilMs: member.restart.untilMs }),
    };
  }
}

function reportedBy(facts: PeerFacts | undefined): Partial<MemberView> {
  if (!facts) return {};
  const { version, startedAtMs, cache, endpoints } = facts;
  return { version, startedAtMs, ...cache, ...endpoints };
}

function troublesOf({ troubles, mounts }: PeerFacts): readonly string[] {
  const away = mounts.filter(({ reachable }) => reachable === false);
  return [
    ...troubles,
    ...away.map(({ mount, reason }) => `the store ${mount.path} cannot be used: ${reason ?? ''}`),
  ];
}

/** An ailment that several peers report is named once. */
function ailmentsOf(
  reports: readonly { readonly id: PeerId; readonly ailments?: readonly Ailment[] }[],
): NonNullable<ClusterView['ailments']> {
  const all = reports.flatMap(({ id, ailments = [] }) =>
    ailments.map(({ peer = id, ...ailment }) => ({ id: peer, ...ailment })),
  );
  return [
    ...new Map(all.map((each) => [`${each.id} ${each.kind} ${each.subject}`, each])).values(),
  ];
}

function nextSnapshotsOf(
  state: ClusterState,
  paths: readonly string[],
): NonNullable<ClusterView['nextSnapshots']> {
  return [...new Set(paths)].flatMap((path) => {
    const set = publishedSetOf(state, path);
    return set ? { path, ...nextSnapshotOf(state, set) } : [];
  });
}

/** Peers that differ on who is away may both count a snapshot. */
function risksOf(reports: readonly RepairReport[]): SnapshotRisk[] {
  const risks = reports.flatMap(({ snapshotsAtRisk = [] }) => snapshotsAtRisk);
  return [...new Map(risks.map((risk) => [`${risk.root} ${risk.id}`, risk])).values()];
}

function viewOfRepair(id: PeerId, report: RepairReport): RepairView {
  const { epoch, idle, movedSegments, movedBytes, leftSegments, leftBytes } = report;
  const { leftOutCopyCount = 0, waitsForRoom } = report;
  return {
    id,
    // Why not only undefined: over a link, an absent epoch arrives as null.
    ...(typeof epoch === 'number' && { epoch }),
    idle,
    movedSegments,
    movedBytes,
    leftSegments,
    leftBytes,
    leftFiles: report.leftFiles,
    bytesPerSecond: report.bytesPerSecond,
    missingSegments: report.missingSegmentCount,
    ...(leftOutCopyCount > 0 && { leftOutCopies: leftOutCopyCount }),
    ...(waitsForRoom === true && { waitsForRoom }),
  };
}

const NOT_MOUNTED = 'not mounted';

/** Each setting that has several values, with the peers that use each value. */
export function differencesOf(facts: ReadonlyMap<PeerId, PeerFacts>): readonly DifferenceView[] {
  const reported = [...facts].map(([id, peer]) => ({ id, values: valuesOf(peer) }));
  const names = new Set(reported.flatMap(({ values }) => [...values.keys()]));
  const differences: DifferenceView[] = [];
  for (const setting of [...names].sort()) {
    const peersOf = new Map<string, PeerId[]>();
    for (const { id, values } of reported) {
      // A peer of another version may not have the option, but every peer can have every mount.
      const value = values.get(setting) ?? (setting.startsWith('mount ') ? NOT_MOUNTED : undefined);
      if (value !== undefined) peersOf.set(value, [...(peersOf.get(value) ?? []), id]);
    }
    if (peersOf.size < 2) continue;
    differences.push({
      setting,
      values: [...peersOf].map(([value, peers]) => ({ value, peers })),
    });
  }
  return differences;
}

function valuesOf({ settings, mounts }: PeerFacts): Map<string, string> {
  const values = new Map(Object.entries(settings));
  for (const { mount, endpoint } of mounts) {
    values.set(`mount ${mount.path}`, rulesOf(mount));
    if (endpoint !== undefined) values.set(`endpoint of ${mount.path}`, endpoint);
  }
  return values;
}

/** What decides which bytes clients get. How a peer reaches the store may differ. */
function rulesOf({ freshness, writes, responseChecksums, inodes, bucket }: MountRecord): string {
  const rules = Object.entries({ freshness, writes, responseChecksums, inodes, bucket }).flatMap(
    ([name, value]) => (typeof value === 'string' ? [`${name}=${value}`] : []),
  );
  return rules.length === 0 ? 'default settings' : rules.join(' ');
}
