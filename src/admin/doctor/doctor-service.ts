/** Runs the checks of `ringload doctor`: each peer checks itself, and the one that is asked gathers. */
import type { Clock } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import type { StallWatch } from '../../base/stall-watch.ts';
import { isPresent, presentIds } from '../../cluster/state/records/member.ts';
import type {
  CheckResult,
  ClusterChecks,
  ClusterService,
  ClusterView,
  DoctorService,
} from '../../http/contract/services.ts';
import type { ScheduleStatus } from '../../http/contract/setup-services.ts';
import { inTime, note, type Finding } from './check.ts';
import { checkCluster, checkSchedules, leastOffset } from './cluster-checks.ts';
import { withHostCheck } from './host-checks.ts';
import { checkLostFiles } from './lost-files.ts';
import { checkReach } from './peer-checks.ts';
import type { ClusterParts } from '../../peers/cluster-parts.ts';
import { gather } from '../../base/calls/peer-call.ts';
import type { DoctorReport } from '../../peers/peer-calls.ts';
import type { Principal } from '../../read/rights/principal.ts';
import { checkTeams } from './team-checks.ts';

/** For each group of checks. */
const GROUP_MAX_MS = 6000;

type Group = readonly [subject: string, check: () => Promise<readonly CheckResult[]>];

export interface DoctorOptions extends Pick<
  ClusterParts,
  'self' | 'announcement' | 'network' | 'calls' | 'state' | 'leader' | 'ring'
> {
  readonly cluster: Pick<ClusterService, 'view'>;
  /** Checks of this peer's own surroundings; the network is looked at besides. */
  readonly groups: readonly Group[];
  readonly schedules: () => readonly ScheduleStatus[];
  /** Default: there is no access file. */
  readonly principals?: () => readonly Principal[];
  readonly stalls: StallWatch;
  readonly clock: Clock;
}

export class NodeDoctorService implements DoctorService {
  readonly #options: DoctorOptions;
  /** One run serves all that ask meanwhile. */
  #running: Promise<DoctorReport> | undefined;

  constructor(options: DoctorOptions) {
    this.#options = options;
    const { calls, clock } = options;
    calls.doctor.handle(async () => {
      const arrivedMs = clock.nowMs();
      return { ...(await this.#own()), heldMs: clock.nowMs() - arrivedMs };
    });
  }

  async run(): Promise<ClusterChecks> {
    const { self, announcement, state, clock, cluster, calls } = this.#options;
    const { members } = state.current;
    const addressOf = (peer: PeerId): string => members.get(peer)?.address ?? announcement.address;
    const offsets = new Map<string, number>();
    const checksOf = async (peer: PeerId): Promise<readonly CheckResult[]> => {
      const sentMs = clock.nowMs();
      const { atMs, heldMs = 0, checks } = await calls.doctor.askTogether(peer, null);
      const travelMs = clock.nowMs() - sentMs - heldMs;
      offsets.set(
        addressOf(peer),
        peer === self ? 0 : leastOffset(atMs - clock.wallMs(), travelMs),
      );
      return checks;
    };
    const viewed = cluster.view();
    const [{ responses, failed }, view, lost] = await Promise.all([
      // A guest checks itself too.
      gather([...new Set([...presentIds(members), self])], checksOf),
      viewed,
      viewed.then((current) => this.#lostFiles(current)),
    ]);
    return {
      atMs: clock.wallMs(),
      cluster: [
        ...checkCluster(view, offsets),
        ...lost,
        ...checkSchedules(this.#options.schedules()),
        ...checkTeams(this.#options.principals?.() ?? [], state.current.pins),
      ],
      peers: [...responses].map(([id, checks]) => ({ peerId: id, address: addressOf(id), checks })),
      unanswered: failed,
    };
  }

  async #lostFiles({ stale, repair }: ClusterView): Promise<readonly CheckResult[]> {
    if (stale || repair.some(({ idle }) => !idle)) return [];
    const { state, calls, ring, clock } = this.#options;
    const network = { scan: calls.scan.askTogether };
    const options = { state: state.current, network, placement: ring.readPlacement(), clock };
    const results = await inTime(clock, GROUP_MAX_MS, 'loads', () => checkLostFiles(options));
    // A count that is late shows no fault of the cluster.
    return results.map(({ isTimed, ...check }: Finding) =>
      isTimed ? note(check.subject, `count of loaded files: ${check.text}`, 'check again') : check,
    );
  }

  #own(): Promise<DoctorReport> {
    return (this.#running ??= this.#check().finally(() => {
      this.#running = undefined;
    }));
  }

  async #check(): Promise<DoctorReport> {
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
        ),
    ];
    const results = await Promise.all(
      [reach, ...groups].map(([subject, check]) => inTime(clock, GROUP_MAX_MS, subject, check)),
    );
    return { atMs: clock.wallMs(), checks: withHostCheck(results.flat(), stalls, startedMs) };
  }
}
