/** Runs the checks of `ringload doctor`: each peer checks itself, and the one that is asked gathers. */
import type { Clock } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import { isPresent } from '../../cluster/member.ts';
import type {
  CheckResult,
  ClusterChecks,
  ClusterService,
  DoctorService,
  PeerChecks,
} from '../../http/services.ts';
import { inTime } from '../doctor/check.ts';
import { checkCluster, leastOffset } from '../doctor/cluster-checks.ts';
import { checkReach } from '../doctor/reach-checks.ts';
import type { ClusterParts } from '../parts/form-cluster.ts';

const CHECKS = 'doctor.checks';
/** For each group of checks. */
const GROUP_MAX_MS = 6000;
/** Clients wait 10 s for an answer. */
const PEER_MAX_MS = 7500;

interface OwnChecks {
  readonly atMs: number;
  /** From the arrival of the request to the response. Absent in responses of older peers. */
  readonly heldMs?: number;
  readonly checks: readonly CheckResult[];
}

type Group = readonly [subject: string, check: () => Promise<readonly CheckResult[]>];

export interface DoctorOptions extends Pick<ClusterParts, 'self' | 'network' | 'state' | 'leader'> {
  readonly cluster: Pick<ClusterService, 'view'>;
  /** Checks of this peer's own surroundings; the network is looked at besides. */
  readonly groups: readonly Group[];
  readonly clock: Clock;
}

export class NodeDoctorService implements DoctorService {
  readonly #options: DoctorOptions;
  /** One run serves all that ask meanwhile. */
  #running: Promise<OwnChecks> | undefined;

  constructor(options: DoctorOptions) {
    this.#options = options;
    const { network, clock } = options;
    network.onRequest(CHECKS, async (): Promise<OwnChecks> => {
      const arrivedMs = clock.nowMs();
      return { ...(await this.#own()), heldMs: clock.nowMs() - arrivedMs };
    });
  }

  async run(): Promise<ClusterChecks> {
    const { self, state, clock, cluster } = this.#options;
    const members = [...state.current.members.values()].filter(isPresent);
    const unanswered: PeerId[] = [];
    const offsets = new Map<string, number>();
    const [found, view] = await Promise.all([
      Promise.all(
        members.map(async ({ id: peerId, address }): Promise<PeerChecks[]> => {
          try {
            const sentMs = clock.nowMs();
            const { atMs, heldMs = 0, checks } = await this.#checksOf(peerId);
            const travelMs = clock.nowMs() - sentMs - heldMs;
            offsets.set(
              address,
              peerId === self ? 0 : leastOffset(atMs - clock.wallMs(), travelMs),
            );
            return [{ peerId, address, checks }];
          } catch {
            unanswered.push(peerId);
            return [];
          }
        }),
      ),
      cluster.view(),
    ]);
    return {
      atMs: clock.wallMs(),
      cluster: checkCluster(view, offsets),
      peers: found.flat(),
      unanswered,
    };
  }

  async #checksOf(peer: PeerId): Promise<OwnChecks> {
    const { self, network } = this.#options;
    if (peer === self) return this.#own();
    return (await network.request(peer, CHECKS, null, PEER_MAX_MS)) as OwnChecks;
  }

  #own(): Promise<OwnChecks> {
    return (this.#running ??= this.#check().finally(() => {
      this.#running = undefined;
    }));
  }

  async #check(): Promise<OwnChecks> {
    const { self, state, network, clock, groups, leader } = this.#options;
    const reach: Group = [
      'network',
      () =>
        checkReach(
          [...state.current.members.values()].filter(isPresent),
          self,
          network,
          leader() !== undefined,
        ),
    ];
    const results = await Promise.all(
      [reach, ...groups].map(([subject, check]) => inTime(clock, GROUP_MAX_MS, subject, check)),
    );
    return { atMs: clock.wallMs(), checks: results.flat() };
  }
}
