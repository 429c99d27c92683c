/** Connects the access file and the settings with the ports: who may use each. */
import type { AccessList } from '../../auth/access-list.ts';
import type { Clock } from '../../base/clock.ts';
import type { LoadedConfig } from '../../admin/config/load.ts';
import { readAccess } from '../../admin/config/secrets.ts';
import { isRestOpen, allowsAnonymousS3, isLoopback } from '../../admin/config/trust.ts';
import type { Callers } from '../../http/rest/access/guard.ts';
import type { S3Clients } from '../../http/s3/authenticator.ts';
import { AccessWatch } from '../../auth/io/access-watch.ts';
import type { Closer } from '../closer.ts';
import type { NodeOptions } from '../node-options.ts';
import { ownNames } from '../ports/listen.ts';
import { hostAndPort } from '../../base/text/host-port.ts';

/** Watches the access file, and says so if REST is open to other machines without one. */
export function openAccess({
  loaded: { config, secrets },
  reloads,
  clock,
  closer,
  logger,
}: Pick<NodeOptions, 'loaded' | 'reloads' | 'logger'> & {
  readonly clock: Clock;
  readonly closer: Closer;
}): AccessWatch {
  const { host, restPort } = config.peer;
  if (isRestOpen(config, secrets)) {
    const address = hostAndPort(host, restPort);
    logger.warn('REST is open: everybody who reaches it may do everything. Set access.file', {
      address,
    });
  }
  if (secrets.access && secrets.clusterSecret === undefined) {
    logger.warn(
      'the access file does not protect the data port and the links between peers: set cluster.secretFile',
    );
  }
  const watch = new AccessWatch({
    file: config.access.file,
    read: readAccess,
    list: secrets.access,
    clock,
    logger,
  });
  reloads.add('access file', [], (read) => {
    watch.take(read.secrets.access);
  });
  return closer.own('access file', watch);
}

/** Who may use the REST port and the worker port, by the principals in force. */
export function restCallers(
  { config: { access, cluster }, secrets }: Pick<LoadedConfig, 'config' | 'secrets'>,
  watch: Pick<AccessWatch, 'list'>,
): Callers {
  const { clusterSecrets } = secrets;
  const mayLack = cluster.secretOptional || clusterSecrets.length === 0;
  const accepted = mayLack ? [...clusterSecrets, ''] : clusterSecrets;
  return {
    get wantsTokens() {
      return watch.list !== undefined;
    },
    guardsMetrics: access.metrics === 'token',
    find: (token) => watch.list?.ofToken(token),
    findSigner: (id) => watch.list?.signerOf(id, accepted),
  };
}

/**
 * Who may use the S3 port: the owners of key pairs, and perhaps anonymous clients.
 * @param list the principals in force. Their rights also hold for a key pair of `s3.accessKeys`.
 */
export function s3Clients(
  { config, secrets }: Pick<LoadedConfig, 'config' | 'secrets'>,
  list: AccessList | undefined,
): S3Clients {
  const { region, host, domain } = config.s3;
  const owned = [...(list?.keys ?? [])];
  return {
    accessKeys: new Map([
      ...secrets.s3AccessKeys,
      ...owned.map(([id, { secret }]) => [id, secret] as const),
    ]),
    owners: new Map(owned.map(([id, { principal }]) => [id, principal])),
    allowsAnonymous: allowsAnonymousS3(config, secrets),
    ...(region !== '' && { region }),
    ...(isLoopback(host) && {
      names: [...ownNames(config), ...(domain ? [domain.toLowerCase()] : [])],
    }),
  };
}
