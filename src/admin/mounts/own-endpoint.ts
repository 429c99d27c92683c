/** A peer that inherits the variables of its S3 clients would ask itself for each file, without end. */
import { RingloadError } from '../../base/errors.ts';
import { withoutBrackets } from '../../base/text/host-port.ts';
import type { MountConfig } from '../../stores/mounts.ts';
import { kindOf } from '../../stores/table.ts';
import type { LoadedConfig } from '../config/load.ts';
import { isLoopback, isWildcard, ownHost } from '../config/trust.ts';

/** Undefined unless the endpoint of the store is the S3 port of this peer. */
export function ownEndpointError(
  { config }: Pick<LoadedConfig, 'config'>,
  mount: MountConfig,
  env: Readonly<Record<string, string | undefined>>,
): RingloadError | undefined {
  const { s3, peer } = config;
  const endpointWith = (variables: typeof env) =>
    kindOf(mount.path)?.endpointOf?.(mount, variables);
  const url = URL.parse(endpointWith(env) ?? '');
  if (url?.port !== String(s3.port) || !s3.enabled) return undefined;
  const plain = (name: string): string => name.toLowerCase().replace(/^localhost$/, '127.0.0.1');
  const [host, { name, addresses }] = [plain(withoutBrackets(url.hostname)), ownHost()];
  const isOwn = isWildcard(s3.host)
    ? isLoopback(host) ||
      [name, s3.host, peer.advertiseHost, ...addresses].map(plain).includes(host)
    : host === plain(s3.host);
  if (!isOwn) return undefined;
  const variables = Object.keys(env).filter((it) => endpointWith({ [it]: env[it] }) === url.origin);
  const source = endpointWith({}) === url.origin ? 'the setting endpoint' : variables.join(' and ');
  const message = `the endpoint of ${mount.path} is ${url.origin}, this peer's own S3 port, because of ${source}`;
  const remedy = `give the peer the address of the real store in ${source}, or none for Amazon S3`;
  return new RingloadError('config_invalid', message, { details: { remedy } });
}
