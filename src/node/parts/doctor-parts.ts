/** Gives the service behind `ringload doctor` the checks of this peer. */
import { hostname } from 'node:os';
import { isLoopback } from '../../admin/config/trust.ts';
import type { CheckResult } from '../../contract/values.ts';
import { isDiskAilment } from '../../base/ailments.ts';
import { wrong } from '../../findings/check.ts';
import { checkDisks } from '../../admin/doctor/io/disk-checks.ts';
import { checkExposure, checkLimits, checkSending } from '../../admin/doctor/peer-checks.ts';
import {
  checkGuestListings,
  checkGuestReach,
  checkOwnReach,
} from '../../admin/doctor/guest-checks.ts';
import { checkMounts, checkSetbacks } from '../../admin/doctor/mount-checks.ts';
import { checkListings } from '../../admin/doctor/read-checks.ts';
import { DoctorService } from '../../admin/doctor/doctor-service.ts';
import type { ScheduleService } from '../../admin/services/schedule-service.ts';
import { whyCopying } from './hot-memories.ts';
import type { Wiring } from './cluster/cluster-parts.ts';
import type { MixedListings } from '../../read/engine/listing/mixed-listings.ts';
import type { ClusterService } from '../../admin/services/cluster-service.ts';
import type { HealthService } from '../../admin/services/health-service.ts';

interface Context extends Wiring {
  /** Of the access file and the certificate. */
  readonly troubles: () => readonly string[];
  readonly listings: MixedListings;
  readonly services: {
    readonly cluster: ClusterService;
    readonly health: HealthService;
    readonly schedules: Pick<ScheduleService, 'known'>;
  };
}

export function openDoctor({
  loaded,
  local,
  cluster,
  access,
  troubles,
  listings,
  services,
}: Context): DoctorService {
  const { clock, cache, stores, health, mounted } = local;
  const { dataDir, host, machine } = loaded.config.peer;
  const checkReadiness = (): readonly CheckResult[] => [
    ...services.health
      .notReadyReasons('reads')
      .map((reason) => wrong('ready', reason, 'see the log of the peer')),
    ...local.ailments
      .list()
      .filter(isDiskAilment)
      .map(({ text, remedy }) => wrong('disk', text, remedy)),
    ...troubles().map((text) =>
      wrong('access', text, 'correct or replace the file; the peer reads it within seconds'),
    ),
  ];
  cluster.calls.guestReach.handle(() => checkOwnReach(cluster));
  cluster.calls.guestListings.handle((isLight) => checkListings(listings, isLight));
  return new DoctorService({
    ...cluster,
    cluster: services.cluster,
    schedules: () => services.schedules.known(),
    principals: () => access.list?.principals ?? [],
    machine: machine || (isLoopback(host) ? '' : hostname()),
    stalls: local.stalls,
    clock,
    groups: [
      ['ready', () => Promise.resolve(checkReadiness())],
      [
        'disk',
        (isLight) =>
          checkDisks({
            isLight,
            dataDir,
            usage: () => cache.usage(),
            ailments: local.ailments.list(),
            clock,
          }),
      ],
      ['guests', () => checkGuestReach(cluster)],
      ['limits', () => Promise.resolve(checkLimits())],
      ['sending', () => Promise.resolve([checkSending(whyCopying(local.hot))])],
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
      ['listings', (isLight) => checkListings(listings, isLight)],
      ['listings', (isLight) => checkGuestListings(cluster, isLight)],
      ['access', () => Promise.resolve(checkExposure(loaded))],
    ],
  });
}
