/** Options of `tls.connect` for connections to other peers. */
import { isIP } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import type { TlsFiles } from '../base/tls-files.ts';
import { certificatesOf } from './kept-certificates.ts';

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
