/** The TLS settings of a peer, and whether it can start with the files that they name. */
import type { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { RingloadError } from '../base/errors.ts';
import type { TlsPort } from '../base/tls-files.ts';
import { certificatesOf } from '../tls/kept-certificates.ts';
import type { RingloadConfig } from './schema/schema.ts';
import { readSecretFile } from './sources/files.ts';
import { advertisedHost } from './trust.ts';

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
