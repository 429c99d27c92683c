/** Gives the service behind `ringload doctor` the checks of this peer. */
import type { CheckResult } from '../../../contract/values.ts';
import { isDiskAilment } from '../../../base/ailments.ts';
import { wrong } from '../../../findings/check.ts';
import { checkExposure } from '../../../admin/doctor/peer-checks.ts';
import { checkGuestReach, checkOwnReach } from '../../../admin/doctor/guest-checks.ts';
import { checkMounts, checkSetbacks } from '../../../admin/doctor/mount-checks.ts';
import { DoctorService } from '../../../admin/doctor/doctor-service.ts';
import type { ScheduleService } from '../../../services/schedule-service.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import type { ClusterService } from '../../../services/cluster-service.ts';
import type { HealthService } from '../../../services/health-service.ts';
import type { KnowsLive } from '../../../cluster/state/live-stores.ts';
import { troublesOf } from '../access-parts.ts';
import type { UsageService } from '../../../services/usage-service.ts';
import type { ChangeParts } from '../write/change-parts.ts';

interface Context {
  readonly wiring: Wiring;
  readonly rules: KnowsLive;
  readonly order: Pick<ChangeParts, 'laterWrites'>;
  readonly services: {
    readonly cluster: ClusterService;
    readonly health: HealthService;
    readonly schedules: Pick<ScheduleService, 'known'>;
    readonly usage: UsageService;
  };
}

export function openDoctor(context: Context): DoctorService {
  const { services } = context;
  const { platform, settings, local, cluster, access } = context.wiring;
  const { machine, disks, links } = platform;
  const { clock, cache, stores, health, mounted } = local;
  const { peer } = settings.config;
  const checkReadiness = (): readonly CheckResult[] => [
    ...services.health
      .notReadyReasons('reads')
      .map((reason) => wrong('ready', reason, 'see the log of the peer')),
    ...local.ailments
      .list()
      .filter(isDiskAilment)
      .map(({ text, remedy }) => wrong('disk', text, remedy)),
    ...troublesOf(context.wiring).map((text) =>
      wrong('access', text, 'correct or replace the file; the peer reads it within seconds'),
    ),
  ];
  cluster.calls.guestReach.handle(() => checkOwnReach(cluster, links.probePort));
  return new DoctorService({
    state: cluster.state,
    calls: cluster.calls,
    network: cluster.network,
    announcement: cluster.announcement,
    self: cluster.self,
    leader: cluster.leader,
    cluster: services.cluster,
    usage: services.usage,
    schedules: () => services.schedules.known(),
    principals: () => access.list?.principals ?? [],
    rules: context.rules,
    laterWrites: context.order.laterWrites,
    probePort: links.probePort,
    machine: peer.machine || machine.name,
    stalls: local.stalls,
    clock,
    groups: [
      ['ready', () => Promise.resolve(checkReadiness())],
      [
        'disk',
        (isLight) =>
          disks.check({
            isLight,
            usage: () => cache.usage(),
            ailments: local.ailments.list(),
          }),
      ],
      ['guests', () => checkGuestReach(cluster)],
      ['limits', async () => machine.checkLimits(await local.catalog.count())],
      ['sending', () => Promise.resolve(machine.checkSending())],
      [
        'mount',
        (isLight) =>
          checkMounts({
            isLight,
            stores,
            clock,
            setbackOf: (path, ms) => health.setbackOf(path, ms),
            knownReason: (mount) => health.stateOf(mount)?.reason,
            inForce: mounted.inForce,
          }),
      ],
      ['mount', () => Promise.resolve(checkSetbacks(stores, health))],
      ['access', () => Promise.resolve(checkExposure(settings, access.list))],
    ],
  });
}
