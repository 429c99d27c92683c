/**
 * What users have in production, and so every benchmark has unless a flag turns it off: TLS at the store, at the
 * peers' ports and between the peers, and the checksum that S3 gives to a new object. `run.ts` sets both once for
 * its process. Stores, peers and clients take their settings from here, so that all contenders have the same.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import tls from 'node:tls';
import { CertificateFiles } from '../../tests/support/certificate-files.ts';
import { tempFolder } from '../../tests/support/temp-folder.ts';

/** The cipher is the one that a peer chooses. Every server and every client is held to these. */
export const HANDSHAKE = {
  protocol: 'TLSv1.3',
  cipher: 'TLS_AES_256_GCM_SHA384',
  group: 'X25519',
} as const;

/** For nginx, wrk, Python and Node. A host's own file may prefer a group that costs several times as much. */
const OPENSSL_CONFIG = `openssl_conf = init
nodejs_conf = init
[init]
ssl_conf = ssl
[ssl]
system_default = handshake
[handshake]
MinProtocol = ${HANDSHAKE.protocol}
Ciphersuites = ${HANDSHAKE.cipher}
Groups = ${HANDSHAKE.group}
`;

export interface Conditions {
  /** Of all servers. Undefined: there is no TLS. */
  readonly certificates: CertificateFiles | undefined;
  readonly hasChecksum: boolean;
}

/** Where a benchmark cannot meet the conditions, as sentences for the head of its report. */
export interface Exceptions {
  /** The store is a local directory, for this reason or with this effect. */
  readonly directory?: string;
  readonly tls?: string;
  readonly checksum?: string;
}

let current: Conditions | undefined;

export function conditions(): Conditions {
  if (!current) throw new Error('the conditions of the benchmark are not set');
  return current;
}

/**
 * Sets the conditions of this process and its children by `--tls` and `--checksum`.
 * @returns the other arguments. Disposing of the result removes the certificates.
 */
export async function setConditions(
  args: readonly string[],
): Promise<AsyncDisposable & { readonly rest: readonly string[] }> {
  const rest = args.flatMap((word) => /^(--tls|--checksum)=(.*)$/.exec(word)?.slice(1) ?? word);
  const isOn = (option: string): boolean => {
    const at = rest.indexOf(`--${option}`);
    const [, value = 'no value'] = at < 0 ? [option, 'on'] : rest.splice(at, 2);
    if (value === 'on' || value === 'off') return value === 'on';
    throw new Error(`--${option} has ${value}, and takes on or off`);
  };
  const [hasTls, hasChecksum] = [isOn('tls'), isOn('checksum')];
  const folder = await tempFolder('conditions');
  const config = join(folder.path, 'openssl.cnf');
  await writeFile(config, OPENSSL_CONFIG);
  process.env['OPENSSL_CONF'] = config;
  // This process has read the host's file already.
  tls.DEFAULT_ECDH_CURVE = HANDSHAKE.group;
  const certificates = hasTls ? await CertificateFiles.write(folder.path) : undefined;
  current = { certificates, hasChecksum };
  return { rest, [Symbol.asyncDispose]: () => folder[Symbol.asyncDispose]() };
}

/** The head of a report. */
export function conditionLines({ directory, ...but }: Exceptions = {}): string[] {
  const { certificates, hasChecksum } = conditions();
  const places = `${directory ? '' : 'at the store, '}at the peers' ports and between peers`;
  const withTls = [`TLS: ${Object.values(HANDSHAKE).join(', ')} ${places}.`, but.tls];
  const withChecksum = ["Checksum: the store's objects have a CRC64-NVME.", but.checksum];
  const ofBucket = hasChecksum ? withChecksum : ['Checksum: off.'];
  return [
    certificates ? withTls : ['TLS: off.'],
    directory ? ['Store: a local directory, without TLS or checksums.', directory] : ofBucket,
  ].map((sentences) => sentences.filter(Boolean).join(' '));
}

/** A peer requires TLS, and trusts the store as it trusts a public one. */
export function peerEnv(): Readonly<Record<string, string>> {
  const { certificates } = conditions();
  if (!certificates) return {};
  const { env, caFile } = certificates;
  return { ...env, RINGLOAD_TLS_REQUIRED: 'true', NODE_EXTRA_CA_CERTS: caFile };
}

/** With it, Ringload's clients and programs in Go or Python check the servers' certificate. */
export function clientEnv(): Readonly<Record<string, string>> {
  const { caFile } = conditions().certificates ?? {};
  return caFile === undefined ? {} : { RINGLOAD_CA_FILE: caFile, SSL_CERT_FILE: caFile };
}

/** @param address `host:port` */
export function urlOf(address: string): string {
  return `${conditions().certificates ? 'https' : 'http'}://${address}`;
}
