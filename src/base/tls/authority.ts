/**
 * An authority for peers that have none, such as those of one job. Node reads certificates but makes none, so this
 * writes X.509 in the few bytes of DER that TLS needs, signed with ECDSA over P-256. The certificates have the
 * extensions that Python's strict check asks for.
 */
import {
  createPublicKey,
  generateKeyPairSync,
  hash,
  type KeyObject,
  randomBytes,
  sign,
} from 'node:crypto';
import { isIP } from 'node:net';

/** Key and certificate in PEM form, as `tls.createServer` takes them. */
export interface Identity {
  readonly key: string;
  readonly cert: string;
}

export interface CertificateRequest {
  /** What the certificate is for: DNS names and IP addresses. */
  readonly names: readonly string[];
  /** Default: 1970, so that no clock is too late. */
  readonly notBefore?: Date;
  /** Default: never, as RFC 5280 writes it. */
  readonly notAfter?: Date;
  /** Node accepts such a certificate, and Python does not. */
  readonly lacksAuthorityKeyId?: boolean;
}

const NEVER = new Date('9999-12-31T23:59:59Z');
const COMMON_NAME_MAX_LENGTH = 64;
const COMMON_NAME = '2.5.4.3';
const SUBJECT_KEY_ID = '2.5.29.14';
const KEY_USAGE = '2.5.29.15';
const AUTHORITY_KEY_ID = '2.5.29.35';
const BASIC_CONSTRAINTS = '2.5.29.19';
const ALTERNATIVE_NAMES = '2.5.29.17';
const ECDSA_WITH_SHA256 = '1.2.840.10045.4.3.2';
/** A bit string with `keyCertSign` alone. */
const SIGNS_CERTIFICATES = Buffer.from([0x03, 0x02, 0x02, 0x04]);

export function newAuthority(): Identity {
  const { publicKey, privateKey } = newKeys();
  const key = pemOf(privateKey);
  const cert = certify(key, publicKey, authorityNameOf(publicKey), {}, [
    extension(BASIC_CONSTRAINTS, sequence(boolean(true)), true),
    extension(KEY_USAGE, SIGNS_CERTIFICATES, true),
    extension(SUBJECT_KEY_ID, tlv(0x04, idOf(publicKey))),
  ]);
  return { key, cert };
}

export function issue(authority: Identity, request: CertificateRequest): Identity {
  const { names, lacksAuthorityKeyId } = request;
  const { publicKey, privateKey } = newKeys();
  const extensions = [extension(ALTERNATIVE_NAMES, sequence(...names.map(alternativeName)))];
  if (!lacksAuthorityKeyId) {
    const id = idOf(createPublicKey(authority.key));
    extensions.push(extension(AUTHORITY_KEY_ID, sequence(tlv(0x80, id))));
  }
  const subject = (names[0] ?? 'nobody').slice(0, COMMON_NAME_MAX_LENGTH);
  const cert = certify(authority.key, publicKey, subject, request, extensions);
  return { key: pemOf(privateKey), cert };
}

function certify(
  authorityKey: string,
  subjectKey: KeyObject,
  subject: string,
  { notBefore = new Date(0), notAfter = NEVER }: Omit<CertificateRequest, 'names'>,
  extensions: readonly Buffer[],
): string {
  const algorithm = sequence(oid(ECDSA_WITH_SHA256));
  // Several hosts issue with one key, so the serial number is drawn. Its first byte makes it positive.
  const serial = tlv(0x02, Buffer.from([1]), randomBytes(15));
  const body = sequence(
    tlv(0xa0, integer(2)),
    serial,
    algorithm,
    distinguishedName(authorityNameOf(createPublicKey(authorityKey))),
    sequence(time(notBefore), time(notAfter)),
    distinguishedName(subject),
    subjectKey.export({ type: 'spki', format: 'der' }),
    tlv(0xa3, sequence(...extensions)),
  );
  const certificate = sequence(body, algorithm, bitString(sign('sha256', body, authorityKey)));
  const lines = certificate.toString('base64').match(/.{1,64}/g) ?? [];
  return `-----BEGIN CERTIFICATE-----\n${lines.join('\n')}\n-----END CERTIFICATE-----\n`;
}

/** Another one for each key: OpenSSL finds the issuer of a certificate by its name. */
function authorityNameOf(key: KeyObject): string {
  return `Ringload CA ${idOf(key).toString('hex')}`;
}

function pemOf(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' });
}

function newKeys(): { publicKey: KeyObject; privateKey: KeyObject } {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' });
}

function idOf(key: KeyObject): Buffer {
  return hash('sha1', key.export({ type: 'spki', format: 'der' }), 'buffer');
}

function tlv(tag: number, ...contents: readonly Buffer[]): Buffer {
  const content = Buffer.concat(contents);
  const { length } = content;
  const size =
    length < 0x80
      ? [length]
      : length < 0x100
        ? [0x81, length]
        : [0x82, Math.floor(length / 256), length % 256];
  return Buffer.concat([Buffer.from([tag, ...size]), content]);
}

const sequence = (...contents: readonly Buffer[]): Buffer => tlv(0x30, ...contents);
const boolean = (value: boolean): Buffer => tlv(0x01, Buffer.from([value ? 0xff : 0]));
/** Small and positive is all that is needed. */
const integer = (value: number): Buffer => tlv(0x02, Buffer.from([value]));
const bitString = (bytes: Buffer): Buffer => tlv(0x03, Buffer.from([0]), bytes);

function oid(text: string): Buffer {
  const [first = 0, second = 0, ...rest] = text.split('.').map(Number);
  const bytes = [first * 40 + second];
  for (const part of rest) {
    const digits = [part % 128];
    for (let left = Math.floor(part / 128); left > 0; left = Math.floor(left / 128)) {
      digits.unshift(128 + (left % 128));
    }
    bytes.push(...digits);
  }
  return tlv(0x06, Buffer.from(bytes));
}

function distinguishedName(commonName: string): Buffer {
  return sequence(tlv(0x31, sequence(oid(COMMON_NAME), tlv(0x0c, Buffer.from(commonName)))));
}

/** GeneralizedTime: verifiers take it for every year. */
function time(date: Date): Buffer {
  const digits = date
    .toISOString()
    .replace(/\.\d+Z$/, 'Z')
    .replace(/[-:T]/g, '');
  return tlv(0x18, Buffer.from(digits));
}

function extension(id: string, value: Buffer, isCritical = false): Buffer {
  const critical = isCritical ? [boolean(true)] : [];
  return sequence(oid(id), ...critical, tlv(0x04, value));
}

function alternativeName(name: string): Buffer {
  const family = isIP(name);
  if (family === 0) return tlv(0x82, Buffer.from(name));
  return tlv(0x87, family === 4 ? Buffer.from(name.split('.').map(Number)) : bytesOfIpv6(name));
}

function bytesOfIpv6(address: string): Buffer {
  // A URL writes an IPv4 address at the end as two groups.
  const { hostname } = new URL(`http://[${address.replace(/%.*/, '')}]`);
  const [first = '', last = ''] = hostname
    .slice(1, -1)
    .split('::')
    .map((half) => half.replace(/(\w+):?/g, (_, group: string) => group.padStart(4, '0')));
  return Buffer.from(first + last.padStart(32 - first.length, '0'), 'hex');
}
