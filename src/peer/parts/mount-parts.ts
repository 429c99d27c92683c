/**
 * Connects the mounts of this peer with the cluster: they follow what the members have agreed on, and
 * the endpoints of the peers are compared.
 */
import { sharedSettings } from '../../admin/config/load.ts';
import { isWildcard, unsignedOf } from '../../admin/config/trust.ts';
import type { MountFacts, PeerFacts } from '../../coordination/peer-calls.ts';
import type { UnderStores } from '../../stores/under-store.ts';
import { agreedStores } from '../../admin/mounts/agreed-stores.ts';
import { EndpointWatch } from '../../admin/mounts/endpoint-watch.ts';
import { followClusterMounts } from '../../admin/mounts/cluster-mounts.ts';
import type { FollowedMounts } from '../../stores/mounts.ts';
import type { Wiring } from './cluster/cluster-parts.ts';
import { troublesOf } from './access-parts.ts';
import type { PortState } from './life-parts.ts';

/** Longest wait for stores that were not used lately. */
const STORES_WAIT_MS = 3000;
/** How old the news of a store may be for `mount list`. */
const NEWS_MAX_AGE_MS = 2000;

interface Context {
  readonly wiring: Wiring;
  readonly ports: Pick<PortState, 's3Endpoint'>;
}

interface MountParts {
  /** For everything that asks which version an object has. */
  readonly stores: UnderStores;
  readonly followed: FollowedMounts;
}

export function openMountParts(context: Context): MountParts {
  const { platform, local, cluster, logger } = context.wiring;
  const { self, network, calls, state } = cluster;
  const { mounted, clock, identity } = local;
  const file = platform.disks.mountsFile;
  const { generation } = identity;
  const followed = followClusterMounts(mounted, { file, state, self, generation, logger });
  local.hosts.connect(cluster);
  const addressOf = (peer: string): string =>
    [...state.current.members.values()].find(({ id }) => id === peer)?.address ?? peer;
  const endpoints = new EndpointWatch({
    network,
    calls,
    mounted,
    env: platform.stores.env([]),
    addressOf,
    logger,
  });
  calls.facts.handle(ownFacts(context, endpoints));
  const othersOf = (path: string) => endpoints.othersOf(path);
  const stores = agreedStores({ stores: local.stores, calls, othersOf, addressOf, self, clock });
  return { stores, followed };
}

function ownFacts(
  context: Context,
  endpoints: EndpointWatch,
): (request: { asksStores: boolean }) => Promise<PeerFacts> {
  const { platform, settings, local, access } = context.wiring;
  const { mounted, health, clock, cache } = local;
  const startedAtMs = clock.wallMs();
  const shared = sharedSettings(settings.describeOrigins());
  return async ({ asksStores }) => {
    if (asksStores) await health.refresh(NEWS_MAX_AGE_MS, STORES_WAIT_MS);
    else await health.recheck(NEWS_MAX_AGE_MS, local.timers.reportMs / 2);
    const mounts = mounted.inForce.map(({ source, ...mount }, at): MountFacts => {
      const { path: _path, ...place } = mounted.named[at] ?? { path: '' };
      const endpoint = endpoints.endpointOf(mount.path);
      const { isReachable, reason } = health.stateOf(mount.path) ?? {};
      return {
        mount,
        source,
        ...place,
        ...(endpoint !== undefined && { endpoint }),
        ...(isReachable !== undefined && { reachable: isReachable }),
        ...(reason !== undefined && { reason }),
      };
    });
    const { capacityBytes, usedBytes } = cache.usage();
    const principals = { 'access.file': access.summary };
    return {
      version: platform.version,
      startedAtMs,
      settings: { ...shared, ...principals },
      mounts,
      cache: { capacityBytes, usedBytes },
      endpoints: clientEndpoints(context),
      troubles: troublesOf(context.wiring),
      ailments: local.ailments.list(),
    };
  };
}

/** With the host that this peer announces in place of a wildcard, and `https` where TLS is required. */
function clientEndpoints({
  wiring: {
    settings: { config, secrets },
    cluster,
  },
  ports,
}: Context): NonNullable<PeerFacts['endpoints']> {
  const scheme = config.tls.required ? 'https' : 'http';
  const restEndpoint = `${scheme}://${cluster.announcement.address}`;
  const listening = ports.s3Endpoint;
  if (listening === undefined) return { restEndpoint };
  const s3 = new URL(listening);
  if (isWildcard(config.s3.host)) s3.hostname = new URL(restEndpoint).hostname;
  return {
    restEndpoint,
    s3Endpoint: `${scheme}://${s3.host}`,
    s3Anonymous: unsignedOf({ config, secrets }).ownUser !== undefined,
  };
}
