/** Connects the access file and the settings with the ports: who may use each. */
import { isSecretToken, secretHolderOf } from '../../auth/credentials.ts';
import type { Clock } from '../../base/clock.ts';
import type { AccessList } from '../../auth/access-list.ts';
import type { LoadedConfig } from '../../admin/config/load.ts';
import { isLoopback, ownNames, tokenlessOf, unsignedOf } from '../../admin/config/trust.ts';
import type { Callers } from '../../http/rest/access/guard.ts';
import type { S3Clients } from '../../http/s3/authenticator.ts';
import type { AccessWatch } from '../../auth/io/access-watch.ts';
import type { Wiring } from './cluster/cluster-parts.ts';

/** Who may use the REST port and the worker port, by the principals in force. */
export function restCallers(
  { config, secrets }: Pick<LoadedConfig, 'config' | 'secrets'>,
  watch: Pick<AccessWatch, 'list'>,
  clock: Clock,
): Callers {
  const { access, cluster } = config;
  const { clusterSecrets } = secrets;
  const mayLack = cluster.secretOptional || clusterSecrets.length === 0;
  const accepted = mayLack ? [...clusterSecrets, ''] : clusterSecrets;
  return {
    get wantsTokens() {
      return watch.list !== undefined;
    },
    tokenless: tokenlessOf({ config, secrets }),
    guardsMetrics: access.metrics === 'token',
    find: (token) =>
      isSecretToken(token)
        ? secretHolderOf(token, clusterSecrets, clock.wallMs())
        : watch.list?.ofToken(token),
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
    unsigned: unsignedOf({ config, secrets }, list),
    ...(region !== '' && { region }),
    ...(isLoopback(host) && {
      names: [...ownNames(config), ...(domain ? [domain.toLowerCase()] : [])],
    }),
  };
}

/** With which the peer still works, besides those of disks and stores. */
export function troublesOf({ access, platform }: Pick<Wiring, 'access' | 'platform'>): string[] {
  return [
    ...(access.trouble === undefined ? [] : [access.trouble]),
    ...platform.machine.troubles(),
  ];
}
