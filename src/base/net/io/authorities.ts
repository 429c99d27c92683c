/**
 * Certificate authorities that an under store's certificate may come from: those of Node, and those in
 * the files that AWS_CA_BUNDLE and SSL_CERT_FILE name.
 */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import * as tls from 'node:tls';

type Environment = Readonly<Record<string, string | undefined>>;

export const AUTHORITY_VARIABLES = ['AWS_CA_BUNDLE', 'SSL_CERT_FILE'] as const;

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

export function authorityFilesOf(env: Environment): readonly string[] {
  return AUTHORITY_VARIABLES.map((name) => env[name]?.trim() ?? '').filter((path) => path !== '');
}

/** The certificates of a file. None if it cannot be read. */
export function certificatesIn(path: string): readonly string[] {
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch {
    return [];
  }
  return (text.match(CERTIFICATE) ?? []).filter(isReadable);
}

/** One unreadable certificate would make the whole context unusable. */
function isReadable(certificate: string): boolean {
  try {
    new X509Certificate(certificate);
    return true;
  } catch {
    return false;
  }
}

const contexts = new Map<string, tls.SecureContext>();

/** For `tls.connect`, made once per thread. Without files it has Node's own authorities. */
export function trustIn(files: readonly string[]): { readonly secureContext: tls.SecureContext } {
  const key = files.join('\0');
  let secureContext = contexts.get(key);
  if (!secureContext) {
    const ca = files.length > 0 && [...usualAuthorities(), ...files.flatMap(certificatesIn)];
    contexts.set(key, (secureContext = tls.createSecureContext(ca ? { ca } : {})));
  }
  return { secureContext };
}

/** What Node trusts if nothing is said. A list of authorities replaces these. */
function usualAuthorities(): readonly string[] {
  const { getCACertificates: listed } = tls as { getCACertificates?: (type: string) => string[] };
  const extra = process.env['NODE_EXTRA_CA_CERTS'] ?? '';
  return listed?.('default') ?? [...tls.rootCertificates, ...certificatesIn(extra)];
}
