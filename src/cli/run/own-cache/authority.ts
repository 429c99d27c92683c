/** The authority of one job, and the certificates of its hosts. They have the extensions that Python's strict check asks for. */
// The library needs it before it is loaded.
import 'reflect-metadata';
import { createPrivateKey, KeyObject, randomUUID, type webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import * as x509 from '@peculiar/x509';

/** Key and certificate in PEM form, as `tls.createServer` takes them. */
export interface Identity {
  readonly key: string;
  readonly cert: string;
}

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
/** No host's clock is too early or too late. The second date means "never" in RFC 5280. */
const VALIDITY = { notBefore: new Date(0), notAfter: new Date('9999-12-31T23:59:59Z') };

export async function newAuthority(): Promise<Identity> {
  const keys = await newKeys();
  const cert = await x509.X509CertificateGenerator.createSelfSigned({
    ...VALIDITY,
    keys,
    // OpenSSL finds the issuer of a certificate by its name.
    name: `CN=Ringload job ${randomUUID()}`,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return identityOf(keys, cert);
}

/** @param host a name or an IP address */
export async function issue(authority: Identity, host: string): Promise<Identity> {
  const [keys, issuer] = [await newKeys(), new x509.X509Certificate(authority.cert)];
  const name = { type: isIP(host) ? 'ip' : 'dns', value: host } as const;
  const cert = await x509.X509CertificateGenerator.create({
    ...VALIDITY,
    subject: 'CN=Ringload peer',
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    signingKey: createPrivateKey(authority.key).toCryptoKey(ALGORITHM, false, ['sign']),
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.SubjectAlternativeNameExtension([name]),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return identityOf(keys, cert);
}

function newKeys(): Promise<webcrypto.CryptoKeyPair> {
  return crypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
}

function identityOf({ privateKey }: webcrypto.CryptoKeyPair, cert: x509.X509Certificate): Identity {
  const key = KeyObject.from(privateKey).export({ type: 'pkcs8', format: 'pem' });
  return { key, cert: `${cert.toString('pem')}\n` };
}
