/** Opens the stores of the mounts that this peer had when it ended, and those of its configuration. */
import { rememberedMounts } from '../mounts/cluster-mounts.ts';
import { LiveMounts } from '../mounts/live-mounts.ts';
import type { MountHealth } from '../mounts/mount-health.ts';
import type { Closer } from '../closer.ts';
import type { NodeOptions } from '../node-options.ts';
import { systemClock, systemRandom } from '../system.ts';
import type { UnderStoreDependencies } from '../../ufs/io/dependencies.ts';
import { openUnderStore } from '../../ufs/io/open-under-stores.ts';
import { tellNetwork } from '../../ufs/io/network/tell-network.ts';
import { meterStore } from './metered-stores.ts';

/** @throws config_invalid */
export async function openMounts(
  { loaded, logger, env, metrics }: NodeOptions,
  closer: Closer,
  health: MountHealth,
  options: Required<Pick<UnderStoreDependencies, 'onThrottled' | 'hosts' | 'isCached'>> & {
    readonly socketMaxCount: number;
  },
): Promise<LiveMounts> {
  const { ufs, peer } = loaded.config;
  let isNetworkTold = false;
  const mounted = new LiveMounts({
    ufs,
    socketMaxCount: options.socketMaxCount,
    open: async (mount) => {
      const dependencies = {
        clock: systemClock,
        onThrottled: options.onThrottled,
        hosts: options.hosts,
        isCached: options.isCached,
        random: systemRandom(),
        logger,
        env: env([mount]),
      };
      if (!isNetworkTold && mount.path.startsWith('s3://')) {
        isNetworkTold = true;
        tellNetwork(dependencies);
      }
      return meterStore(await openUnderStore(mount, dependencies), {
        metrics,
        clock: systemClock,
        note: (error) => {
          health.note(mount.path, error);
        },
      });
    },
    clock: systemClock,
    logger,
  });
  closer.add('under stores', () => mounted.close());
  await mounted.use(await rememberedMounts(peer.dataDir, logger));
  health.watch(mounted);
  closer.add('watch of under stores', () => {
    health.close();
  });
  return mounted;
}
