/** Everything that a node needs from outside; the rest follows from the configuration. */
import type { Logger } from '../base/logger.ts';
import type { LoadedConfig } from '../admin/config/load.ts';
import type { Environment } from '../admin/config/sources/text-sources.ts';
import type { Metrics } from '../admin/obs/metrics.ts';
import type { MountConfig } from '../stores/mounts.ts';
import type { Reloads } from './reloads.ts';
import type { PeerTimeouts } from '../transfer/io/data-endpoint.ts';
import type { Closer } from './closer.ts';
import type { DescriptorShares } from './ports/descriptor-shares.ts';

export interface NodeOptions {
  readonly settings: LoadedConfig;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** The environment variables that these mounts use, with their credentials. */
  readonly env: (mounts: readonly MountConfig[]) => Environment;
  readonly version: string;
  /** The last lines of the log. */
  readonly recentLog: () => string;
  /** For parts that take changes over while the peer runs. */
  readonly reloads: Pick<Reloads, 'add'>;
  /** When aborted, a peer that still waits to join stops waiting and does not start. */
  readonly giveUp: AbortSignal;
}

/** What the parts of the host's platform share. */
export interface HostOptions extends NodeOptions {
  readonly closer: Closer;
  readonly descriptors: DescriptorShares;
  /** For reading from the data endpoints of other peers. */
  readonly peerLimits: PeerTimeouts;
}
