/** TLS for the stores that are processes of Node. They get the paths of their files as an argument. */
import { readFileSync } from 'node:fs';
import type { TlsOptions } from 'node:tls';
import { conditions, HANDSHAKE } from './conditions.ts';

export interface KeyFiles {
  readonly certFile: string;
  readonly keyFile: string;
}

/** Undefined: there is no TLS. */
export function keyFiles(): KeyFiles | undefined {
  const { certificates } = conditions();
  return certificates && { certFile: certificates.certFile, keyFile: certificates.keyFile };
}

export function tlsOptionsOf({ certFile, keyFile }: KeyFiles): TlsOptions {
  return {
    cert: readFileSync(certFile),
    key: readFileSync(keyFile),
    minVersion: HANDSHAKE.protocol,
    ciphers: HANDSHAKE.cipher,
    ecdhCurve: HANDSHAKE.group,
  };
}
