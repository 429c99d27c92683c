/** Decides on which addresses a peer may listen, what it needs for that, and whom it serves without a token. */
import { isIP } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import type { X509Certificate } from 'node:crypto';
import type { Tokenless } from '../../auth/tokenless.ts';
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

type Settings = Pick<RingloadConfig, 'peer' | 'cluster' | 'access' | 's3'>;

interface Trust {
  readonly config: Settings;
  readonly secrets: ConfigSecrets;
}

/**
 * @param namesCallers whether the kernel tells which user of this host has made a connection
 * @throws config_invalid when the peer could not tell its callers from strangers
 */
export function checkExposure(trust: Trust, namesCallers: () => boolean): void {
  const { peer, cluster, s3 } = trust.config;
  if (cluster.insecure) return;
  const lack = lackOf(trust);
  if (lack && !(isLoopback(peer.host) && namesCallers())) {
    const cause = isLoopback(peer.host)
      ? 'this system does not tell which user has made a connection'
      : `peer.host ${peer.host} is not loopback`;
    throw configInvalid(`${cause}, and ${lack} To serve everybody instead, pass --insecure`, {
      key: 'peer.host',
    });
  }
  if (!s3.enabled || isLoopback(s3.host) || knowsClients(trust)) return;
  if (trust.secrets.s3AccessKeys.size > 0) return;
  throw configInvalid(
    `s3.host ${s3.host} is not loopback and there are no key pairs: set access.file, access.anonymousRole or s3.accessKeysFile, or accept it with --insecure`,
    { key: 's3.host' },
  );
}

/** What a peer needs if it cannot go by the user of a connection, and how to get it. */
function lackOf({ secrets, config }: Trust): string | undefined {
  if (secrets.clusterSecret === undefined)
    return 'there is no cluster secret. Make a secret with `(umask 077; openssl rand -hex 32 > secret)`, and set cluster.secretFile (--cluster-secret-file) or RINGLOAD_CLUSTER_SECRET on every peer.';
  return config.cluster.secretOptional
    ? 'cluster.secretOptional accepts peers without a secret. Remove cluster.secretOptional.'
    : undefined;
}

/** With a secret, users can be made later. */
function knowsClients({ config, secrets }: Trust): boolean {
  const hasUsers = (secrets.access ?? secrets.clusterSecret) !== undefined;
  return hasUsers || config.access.anonymousRole !== 'none';
}

/** Who is served without a token. A host on a network may have a proxy or a tunnel of root. */
export function tokenlessOf({ config: { access, cluster, peer }, secrets }: Trust): Tokenless {
  const given = access.anonymousRole === 'none' ? undefined : access.anonymousRole;
  if (secrets.access !== undefined) return { ownUser: given, others: given };
  const others = given ?? (cluster.insecure ? 'admin' : undefined);
  return others || isLoopback(peer.host) ? { ownUser: 'admin', others } : {};
}

/** Who is served at the S3 port without a signature. @param list the principals in force */
export function unsignedOf(trust: Trust, list = trust.secrets.access): Tokenless {
  const { anonymous } = trust.config.s3;
  if (anonymous === 'refuse') return {};
  const hasKeys = trust.secrets.s3AccessKeys.size + (list?.keys.size ?? 0) > 0;
  const roles = hasKeys ? {} : tokenlessOf(trust);
  if (anonymous === 'auto') return roles;
  return { ownUser: roles.ownUser ?? 'read', others: roles.others ?? 'read' };
}

/** Whether the links and the data port, which no secret protects, are only for the peer's own user and root. */
export function linksOnlyOwnUser({ config: { cluster }, secrets }: Trust): boolean {
  return !cluster.insecure && (secrets.clusterSecret === undefined || cluster.secretOptional);
}

/** Whether the ports for clients have to ask the kernel for the user of each connection. */
export function asksForUser(trust: Trust): boolean {
  const { ownUser, others } = tokenlessOf(trust);
  return ownUser !== others || linksOnlyOwnUser(trust);
}

/** Whether everybody on another machine who reaches the REST port may do everything. */
export function isRestOpen(trust: Trust): boolean {
  return tokenlessOf(trust).others === 'admin' && !isLoopback(trust.config.peer.host);
}

/** For ports and connections to other peers; undefined: without TLS. */
export function tlsOf({ tls }: Pick<RingloadConfig, 'tls'>): TlsPort | undefined {
  const { required: isRequired, plainWithinHost: sparesOwnHost, ...files } = tls;
  return files.certFile === '' ? undefined : { files, isRequired, sparesOwnHost };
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
