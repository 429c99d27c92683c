/** Runs the checks of `ringload doctor`: each peer checks itself, and the one that is asked gathers. */
import { within, type Clock } from '../../base/clock.ts';
import { SharedResults } from '../../base/collections/shared-results.ts';
import type { PeerId } from '../../base/ids.ts';
import type { StallWatch } from '../../base/stall-watch.ts';
import { isPresent, presentIds, isSlow } from '../../cluster/state/records/member.ts';
import type {
  CheckResult,
  ClusterChecks,
  ScheduleStatus,
  ClusterView,
} from '../../contract/values.ts';
import { inTime } from '../../findings/check.ts';
import { checkCluster, leastOffset } from '../../findings/cluster-checks.ts';
import { checkVersionedPins } from '../../findings/pin-checks.ts';
import { checkSchedules } from '../../findings/schedule-checks.ts';
import { checkQuorum } from '../../findings/quorum-check.ts';
import { withHostCheck } from './host-checks.ts';
import { checkReach, type PortProbe } from './peer-checks.ts';
import type { ClusterParts } from '../../coordination/cluster-parts.ts';
import { gather } from '../../base/calls/peer-call.ts';
import type { DoctorReport } from '../../coordination/peer-calls.ts';
import type { Principal } from '../../read/rights/principal.ts';
import { checkTeams } from './team-checks.ts';
import { findingsOf, placedText, probedOf } from '../../findings/findings.ts';
import { hasLackedRoom } from '../../findings/failed-jobs.ts';
import { checkRoom } from '../../findings/room-checks.ts';
import { checkFewerCopies } from '../../findings/snapshots/fewer-copies.ts';
import type { LaterWrites } from '../../read/snapshots/later-writes.ts';
import { checkWrittenSnapshots } from '../../findings/snapshots/written-snapshots.ts';
import type { KnowsLive } from '../../cluster/state/live-stores.ts';
import type { Usage } from '../../contract/schemas/usage.ts';
import { checkSparedPins } from '../../findings/store-checks.ts';

/** For each group of checks. */
const GROUP_MAX_MS = 6000;

/** Every member probes its stores in a run, so a larger cluster keeps the result for longer. */
const FAULTS_KEPT = { memberMs: 1000, maxMs: 30_000 };

/** A light run measures no speeds, and finds the same faults. */
type Group = readonly [
  subject: string,
  check: (isLight: boolean) => Promise<readonly CheckResult[]>,
];

export interface DoctorOptions extends Pick<
  ClusterParts,
  'self' | 'announcement' | 'network' | 'calls' | 'state' | 'leader'
> {
  readonly cluster: { view(): Promise<ClusterView> };
  /** Checks of this peer's own surroundings; the network is looked at besides. */
  readonly groups: readonly Group[];
  readonly usage: { room(viewer: Principal): Promise<Pick<Usage, 'room' | 'unread'>> };
  readonly schedules: () => readonly ScheduleStatus[];
  readonly principals: () => readonly Principal[];
  readonly rules: KnowsLive;
  readonly laterWrites: Pick<LaterWrites, 'hasAny'>;
  readonly probePort: PortProbe;
  readonly machine: string;
  readonly stalls: StallWatch;
  readonly clock: Clock;
}

export class DoctorService {
  readonly #options: DoctorOptions;
  /** One run serves all that ask meanwhile. */
  readonly #runs: SharedResults<DoctorReport>;
  readonly #faults: SharedResults<readonly CheckResult[]>;

  constructor(options: DoctorOptions) {
    this.#options = options;
    const { calls, clock, machine } = options;
    this.#runs = new SharedResults(clock, 1);
    this.#faults = new SharedResults(clock, 1);
    calls.doctor.handle(async (depth) => {
      const arrivedMs = clock.nowMs();
      const report = await this.#runs.get(String(depth), 0, () => this.#check(depth === 'light'));
      return { ...report, machine, heldMs: clock.nowMs() - arrivedMs };
    });
  }

  /**
   * Takes 10 seconds at most. Each peer reads and writes some MiB at its disks and stores.
   * @param viewer is told only of snapshots that it may see
   */
  async run(viewer: Principal): Promise<ClusterChecks> {
    const { clock, usage, state } = this.#options;
    const [checks, ofRoom] = await Promise.all([
      this.#run(null),
      // A member that does not respond is a finding of its own.
      within(clock, GROUP_MAX_MS, usage.room(viewer)).then((room) =>
        room ? checkRoom(room, hasLackedRoom(state.current)) : [],
      ),
    ]);
    this.#faults.dropIf(this.#situation, () => true);
    return { ...checks, cluster: [...checks.cluster, ...ofRoom] };
  }

  /** What {@link run} finds wrong, up to half a minute ago. It measures no speeds. */
  faults(): Promise<readonly CheckResult[]> {
    const { size } = this.#options.state.current.members;
    const keptMs = Math.min(size * FAULTS_KEPT.memberMs, FAULTS_KEPT.maxMs);
    return this.#faults.get(this.#situation, keptMs, async () => {
      const probed = probedOf(await this.#run('light')).filter(({ level }) => level === 'wrong');
      return findingsOf({ probed }).map(({ at, ...check }) => ({
        ...check,
        text: placedText(at, check.text),
      }));
    });
  }

  /** Faults are looked for again when this changes. */
  get #situation(): string {
    const { members, mounts } = this.#options.state.current;
    const states = [...members.values()].map(({ state, generation }) => [state, generation]);
    return JSON.stringify([this.#options.leader(), states, [...mounts]]);
  }

  async #run(depth: 'light' | null): Promise<ClusterChecks> {
    const { self, announcement, state, clock, cluster, calls } = this.#options;
    const { members } = state.current;
    const addressOf = (peer: PeerId): string => members.get(peer)?.address ?? announcement.address;
    const offsets = new Map<string, number>();
    const machines = new Map<string, string>();
    const checksOf = async (peer: PeerId): Promise<readonly CheckResult[]> => {
      const sentMs = clock.nowMs();
      const {
        atMs,
        heldMs = 0,
        machine = '',
        checks,
      } = await calls.doctor.askTogether(peer, depth);
      machines.set(addressOf(peer), machine);
      const travelMs = clock.nowMs() - sentMs - heldMs;
      offsets.set(
        addressOf(peer),
        peer === self ? 0 : leastOffset(atMs - clock.wallMs(), travelMs),
      );
      return checks;
    };
    const [{ responses, failed }, view] = await Promise.all([
      // A guest checks itself too.
      gather([...new Set([...presentIds(members), self])], checksOf),
      cluster.view(),
    ]);
    return {
      atMs: clock.wallMs(),
      cluster: [
        ...checkCluster(view, offsets),
        ...checkQuorum(view, machines),
        ...checkSchedules(this.#options.schedules()),
        ...checkVersionedPins(state.current),
        ...checkSparedPins(state.current),
        ...checkWrittenSnapshots(
          state.current,
          this.#options.rules.live,
          this.#options.laterWrites,
        ),
        ...checkFewerCopies(state.current),
        ...checkTeams(this.#options.principals(), state.current.pins),
      ],
      peers: [...responses].map(([id, checks]) => ({ peerId: id, address: addressOf(id), checks })),
      unanswered: failed,
    };
  }

  async #check(isLight: boolean): Promise<DoctorReport> {
    const { self, state, network, clock, groups, leader, stalls } = this.#options;
    const startedMs = clock.nowMs();
    // A learner remembers a leader that is gone until it hears of another one.
    const leaderId = leader();
    const reachesLeader =
      leaderId !== undefined && (leaderId === self || network.linkTo(leaderId)?.connected === true);
    const reach: Group = [
      'network',
      () =>
        checkReach(
          [...state.current.members.values()].filter(isPresent),
          self,
          network,
          reachesLeader,
          this.#options.probePort,
        ),
    ];
    const results = await Promise.all(
      [reach, ...groups].map(([subject, check]) =>
        inTime(clock, GROUP_MAX_MS, subject, () => check(isLight)),
      ),
    );
    return {
      atMs: clock.wallMs(),
      checks: withHostCheck(
        results.flat(),
        stalls,
        startedMs,
        isSlow(state.current.members.get(self)),
      ),
    };
  }
}
