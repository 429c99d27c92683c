/** Decides on which addresses a peer may listen, and which secrets and certificates it needs for that. */
import { isIP } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import type { X509Certificate } from 'node:crypto';
import { RingloadError } from '../../base/errors.ts';
import type { TlsPort } from '../../base/tls-files.ts';
import { configInvalid } from './sources/layer.ts';
import type { PeerSettings, RingloadConfig } from './schema/schema.ts';
import type { ConfigSecrets } from './secrets.ts';
import { certificatesOf } from '../../base/tls/certificates.ts';
import { readSecretFile } from './sources/files.ts';
import { withoutBrackets } from '../../base/text/host-port.ts';

export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127(?:\.\d{1,3}){3}$/.test(host);
}

export function isWildcard(host: string): boolean {
  return /^0(?:\.0){0,3}$/.test(host) || /^[0:]*:[0:]*$/.test(host);
}

/** The name of this host and the addresses of its network cards. */
export interface OwnHost {
  readonly name: string;
  readonly addresses: readonly string[];
}

/**
 * The address that the other peers are told. When this peer listens on a wildcard address, it is the one
 * entry of `peer.join` that names this host; without such an entry the operator must set it.
 * @throws config_invalid
 */
export function advertisedHost(
  peer: Pick<PeerSettings, 'host' | 'advertiseHost' | 'join' | 'restPort'>,
  own: () => OwnHost = ownHost,
): string {
  const host = peer.advertiseHost === '' ? peer.host : peer.advertiseHost;
  if (!isWildcard(host)) return host;
  const [named, ...others] = peer.advertiseHost === '' ? entriesOf(own(), peer) : [];
  if (named !== undefined && others.length === 0) return named;
  throw configInvalid(
    `peer.advertiseHost is needed, because no peer can connect to ${host}: set it to the name or address of this host, or name this host in peer.join`,
    { key: 'peer.advertiseHost' },
  );
}

/** The hosts in `peer.join` that may be this one. */
function entriesOf(
  { name, addresses }: OwnHost,
  { join, restPort }: Pick<PeerSettings, 'join' | 'restPort'>,
): string[] {
  const hosts = join.flatMap((entry) => {
    const [, host = '', port = ''] = /^(.*):(\d+)$/.exec(entry) ?? [];
    return Number(port) === restPort ? [withoutBrackets(host)] : [];
  });
  const exact = hosts.filter((host) => addresses.includes(host) || isSame(host, name));
  if (exact.length > 0) return [...new Set(exact)];
  // A system often knows only the first part of its own name.
  return [...new Set(hosts.filter((host) => isIP(host) === 0 && isSame(label(host), label(name))))];
}

export function ownHost(): OwnHost {
  return { name: hostname(), addresses: ownAddresses() };
}

/** Empty where the system does not tell them, as a service without AF_NETLINK. */
function ownAddresses(): string[] {
  try {
    const cards = Object.values(networkInterfaces()).flatMap((card) => card ?? []);
    return cards.filter(({ internal }) => !internal).map(({ address }) => address);
  } catch {
    return [];
  }
}

function label(name: string): string {
  return name.split('.', 1)[0] ?? '';
}

function isSame(name: string, other: string): boolean {
  return name.toLowerCase() === other.toLowerCase();
}

/** @throws config_invalid when other machines could reach a peer that needs no secret. */
export function checkExposure(
  { peer, cluster }: Pick<RingloadConfig, 'peer' | 'cluster'>,
  { clusterSecret }: Pick<ConfigSecrets, 'clusterSecret'>,
): void {
  if (isLoopback(peer.host) || cluster.insecure) return;
  if (clusterSecret !== undefined && !cluster.secretOptional) return;
  const [lack, remedy] =
    clusterSecret === undefined
      ? ['there is no cluster secret', 'set cluster.secretFile or RINGLOAD_CLUSTER_SECRET']
      : ['cluster.secretOptional accepts peers without a secret', 'remove cluster.secretOptional'];
  throw configInvalid(
    `peer.host ${peer.host} is not loopback and ${lack}: ${remedy}, or accept it with --insecure`,
    { key: 'peer.host' },
  );
}

type S3Exposure = Pick<RingloadConfig, 's3' | 'peer' | 'cluster'>;

/**
 * Whether the S3 endpoint may open. Clients must prove a key pair, unless the endpoint is on
 * loopback or the cluster is explicitly insecure.
 */
export function mayOpenS3({ s3, cluster }: S3Exposure, secrets: ConfigSecrets): boolean {
  return s3.enabled && (isLoopback(s3.host) || hasS3Clients(secrets) || cluster.insecure);
}

/** Whether the cluster knows its S3 clients. Then nobody else is served, unless that is configured. */
function hasS3Clients({ s3AccessKeys, access }: ConfigSecrets): boolean {
  return s3AccessKeys.size > 0 || access !== undefined;
}

/** Whether requests without a signature are accepted. */
export function allowsAnonymousS3({ s3, cluster }: S3Exposure, secrets: ConfigSecrets): boolean {
  if (s3.anonymous !== 'auto') return s3.anonymous === 'allow';
  return !hasS3Clients(secrets) && (isLoopback(s3.host) || cluster.insecure);
}

/** Whether everybody on another machine who reaches the REST port may do everything. */
export function isRestOpen(
  { peer }: Pick<RingloadConfig, 'peer'>,
  secrets: ConfigSecrets,
): boolean {
  return secrets.access === undefined && !isLoopback(peer.host);
}

/**
 * @throws config_invalid when `s3.host` is set to an address on which the endpoint may not open.
 */
export function checkS3Exposure(config: S3Exposure, secrets: ConfigSecrets): void {
  const { s3, peer } = config;
  if (!s3.enabled || s3.host === peer.host || mayOpenS3(config, secrets)) return;
  throw configInvalid(
    `s3.host ${s3.host} is not loopback and there are no key pairs: set s3.accessKeysFile or RINGLOAD_S3_ACCESS_KEYS, or accept it with --insecure`,
    { key: 's3.host' },
  );
}

/** For ports and connections to other peers; undefined: without TLS. */
export function tlsOf({ tls }: Pick<RingloadConfig, 'tls'>): TlsPort | undefined {
  const { required: isRequired, ...files } = tls;
  return files.certFile === '' ? undefined : { files, isRequired };
}

/** @throws config_invalid with the setting, the file and the cause */
export async function checkTlsFiles(config: Pick<RingloadConfig, 'tls' | 'peer'>): Promise<void> {
  const files = tlsOf(config)?.files;
  if (!files) return;
  await readSecretFile(files.keyFile, 'tls.keyFile');
  const { own } = certificatesOf(files);
  if (files.caFile !== '') checkName(own, files.certFile, advertisedHost(config.peer));
}

/** Other peers look for the name by which they connect. */
function checkName(own: X509Certificate, file: string, host: string): void {
  const isNamed = isIP(host) === 0 ? own.checkHost(host) : own.checkIP(host);
  if (isNamed !== undefined) return;
  const names = own.subjectAltName ?? own.subject;
  throw new RingloadError(
    'config_invalid',
    `tls.certFile: ${file} is valid for ${names}, and not for ${host}, by which other peers reach this one: see peer.advertiseHost`,
    { details: { key: 'tls.certFile', file } },
  );
}

/** The names by which clients may know this peer, in lower case. */
export function ownNames({ peer, http }: Pick<RingloadConfig, 'peer' | 'http'>): string[] {
  return [hostname(), peer.host, peer.advertiseHost, ...http.hosts].map((name) =>
    name.toLowerCase(),
  );
}
