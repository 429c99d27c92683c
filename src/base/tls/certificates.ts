/**
 * Reads and checks the certificate, the key and the authorities of a peer. Nothing is taken that
 * clients or other peers would refuse, except an expired certificate: its replacement may be late.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import {
  type ConnectionOptions,
  createSecureContext,
  type DetailedPeerCertificate,
  type SecureContext,
} from 'node:tls';
import { isIP } from 'node:net';
import { RingloadError, toRingloadError } from '../errors.ts';
import { textOf } from '../text/saved-text.ts';
import type { TlsFiles } from '../tls-files.ts';

export interface Certificates {
  /** As `tls.createServer` takes them. */
  readonly cert: string;
  readonly key: string;
  readonly ca?: string;
  /** Of the same, for connections to other peers. */
  readonly context: SecureContext;
  /** The certificate of this peer. */
  readonly own: X509Certificate;
  /** When it expires, or an intermediate certificate if that is earlier. */
  readonly validUntilMs: number;
}

type Setting = keyof TlsFiles;

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** @throws config_invalid with the setting, the file and the cause. */
export function readCertificates(files: TlsFiles): Certificates {
  const cert = read(files, 'certFile');
  const chain = certificatesIn(files, 'certFile', cert);
  const [own] = chain;
  const key = read(files, 'keyFile');
  if (!own.checkPrivateKey(keyIn(files, key))) {
    throw unfit(files, 'keyFile', `is not the key of the certificate in ${files.certFile}`);
  }
  const trust = files.caFile === '' ? {} : { ca: read(files, 'caFile') };
  if (trust.ca !== undefined) {
    const authorities = certificatesIn(files, 'caFile', trust.ca);
    if (!isVouchedFor(chain, authorities)) {
      const message = `is not from a CA in ${files.caFile}: other peers would refuse it`;
      throw unfit(files, 'certFile', message);
    }
  }
  const context = createSecureContext({ cert, key, ...trust });
  const validUntilMs = Math.min(...chain.map(({ validTo }) => Date.parse(validTo)));
  return { cert, key, ...trust, context, own, validUntilMs };
}

function read(files: TlsFiles, setting: Setting): string {
  try {
    return textOf(readFileSync(files[setting]));
  } catch (error) {
    throw unfit(files, setting, `cannot be read: ${(error as NodeJS.ErrnoException).code}`, error);
  }
}

function certificatesIn(
  files: TlsFiles,
  setting: Setting,
  text: string,
): readonly [X509Certificate, ...X509Certificate[]] {
  const blocks = text.match(CERTIFICATE) ?? [];
  try {
    const [first, ...others] = blocks.map((block) => new X509Certificate(block));
    if (first) return [first, ...others];
  } catch (error) {
    throw unfit(files, setting, 'has a certificate that is damaged', error);
  }
  throw unfit(files, setting, 'has no certificate in PEM form');
}

function keyIn(files: TlsFiles, text: string): KeyObject {
  try {
    return createPrivateKey(text);
  } catch (error) {
    throw unfit(files, 'keyFile', 'has no private key in PEM form without a passphrase', error);
  }
}

/** Whether one of the authorities has signed the first certificate, directly or through others. */
function isVouchedFor(
  chain: readonly [X509Certificate, ...X509Certificate[]],
  authorities: readonly X509Certificate[],
): boolean {
  let [at] = chain;
  for (const _step of chain) {
    if (authorities.some((authority) => isFrom(at, authority))) return true;
    const next = chain.find((other) => other !== at && isFrom(at, other));
    if (!next) return false;
    at = next;
  }
  return false;
}

function isFrom(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
}

/** When the first certificate of a chain expires. A root is its own issuer. */
export function endOfChain(certificate: DetailedPeerCertificate): number {
  const chain = new Set<DetailedPeerCertificate | undefined>([certificate]);
  for (const each of chain) chain.add(each?.issuerCertificate);
  return Math.min(...[...chain].flatMap((each) => (each ? Date.parse(each.valid_to) : [])));
}

function unfit(files: TlsFiles, setting: Setting, what: string, cause?: unknown): RingloadError {
  const file = files[setting];
  const details = { key: `tls.${setting}`, file };
  return new RingloadError('config_invalid', `tls.${setting}: ${file} ${what}`, { details, cause });
}

// The certificates of this peer as they are on the disk. Each thread has its own copy: it looks at
// the files when it needs them, and goes on with what it has while they cannot be used.

/** How often the files are looked at. */
const CHECK_INTERVAL_MS = 1000;

interface Kept {
  certificates: Certificates;
  /** Of the files that the certificates were read from. */
  mark: string;
  checkedMs: number;
  /** Why the files on the disk are not taken. */
  trouble?: string | undefined;
}

const kept = new Map<string, Kept>();

/** @throws config_invalid when the files cannot be used at the first call of this thread. */
export function certificatesOf(files: TlsFiles): Certificates {
  return refresh(files).certificates;
}

/** Why files that were replaced are not taken; undefined: what is on the disk is in use. */
export function troubleOf(files: TlsFiles): string | undefined {
  return refresh(files).trouble;
}

function refresh(files: TlsFiles): Kept {
  const name = JSON.stringify(files);
  const nowMs = performance.now();
  const known = kept.get(name);
  if (!known) {
    const mark = markOf(files);
    const first: Kept = { certificates: readCertificates(files), mark, checkedMs: nowMs };
    kept.set(name, first);
    return first;
  }
  if (nowMs - known.checkedMs < CHECK_INTERVAL_MS) return known;
  known.checkedMs = nowMs;
  const mark = markOf(files);
  known.trouble = undefined;
  if (mark === known.mark) return known;
  try {
    known.certificates = readCertificates(files);
    known.mark = mark;
  } catch (error) {
    // Perhaps only one of the files was replaced yet.
    known.trouble = toRingloadError(error).message;
  }
  return known;
}

/** Changes with the files. It is taken before they are read, so that no change is missed. */
function markOf({ certFile, keyFile, caFile }: TlsFiles): string {
  const marks = [certFile, keyFile, caFile].map((path) => {
    const found = path === '' ? undefined : statSync(path, { throwIfNoEntry: false });
    return found && `${found.ino} ${found.size} ${found.mtimeMs} ${found.ctimeMs}`;
  });
  return marks.join('|');
}

/** Offered in the handshake (RFC 7301) and never chosen. It tells a peer from a client. */
export const PEER_PROTOCOL = 'ringload-peer';

/**
 * This peer shows its own certificate. With a file of authorities, the other peer's certificate must
 * come from one of them and be valid for `host`.
 */
export function peerOptions(files: TlsFiles, host: string): ConnectionOptions {
  return {
    secureContext: certificatesOf(files).context,
    rejectUnauthorized: files.caFile !== '',
    servername: isIP(host) === 0 ? host : '',
    ALPNProtocols: ['http/1.1', PEER_PROTOCOL],
  };
}
