/** Opens the access file. */
import { readAccess } from '../../admin/config/secrets.ts';
import { isRestOpen } from '../../admin/config/trust.ts';
import { AccessWatch } from '../../auth/io/access-watch.ts';
import { hostAndPort } from '../../base/text/host-port.ts';
import type { Closer } from '../closer.ts';
import type { NodeOptions } from '../node-options.ts';
import { systemClock } from '../system.ts';

/** Watches the access file, and says so if REST is open to other machines without a token. */
export function openAccess({
  settings: { config, secrets },
  reloads,
  closer,
  logger,
}: Pick<NodeOptions, 'settings' | 'reloads' | 'logger'> & {
  readonly closer: Closer;
}): AccessWatch {
  const { host, restPort } = config.peer;
  if (isRestOpen({ config, secrets })) {
    const remedy =
      config.access.anonymousRole === 'none'
        ? 'Give clients tokens, and remove cluster.insecure'
        : 'Give clients tokens, and remove access.anonymousRole';
    const address = hostAndPort(host, restPort);
    logger.warn(`REST is open: everybody who reaches it may do everything. ${remedy}`, { address });
  }
  if (secrets.access && secrets.clusterSecret === undefined && config.cluster.insecure) {
    logger.warn(
      'the access file does not protect the data port and the links between peers: set cluster.secretFile',
    );
  }
  const watch = new AccessWatch({
    file: config.access.file,
    read: readAccess,
    list: secrets.access,
    clock: systemClock,
    logger,
  });
  reloads.add('access file', [], (read) => {
    watch.take(read.secrets.access);
  });
  return closer.own('access file', watch);
}
