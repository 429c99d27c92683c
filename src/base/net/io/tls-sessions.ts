/**
 * Opens TLS connections, and resumes the session of an earlier one where it can.
 *
 * A resumed handshake shows no certificates, so a session stands in for their check:
 *
 * - It comes from a full handshake in which the certificate and its name were found good.
 * - It is offered only to the same endpoint, and with the same context. Other authorities, or another
 *   certificate of this peer, are another context, also when the same files were read again.
 * - It ends with the first certificate of either side that expires.
 *
 * Each thread has its own sessions.
 */
import { isIP } from 'node:net';
import {
  checkServerIdentity,
  connect,
  type ConnectionOptions,
  type DetailedPeerCertificate,
  type SecureContext,
  type TLSSocket,
} from 'node:tls';
import { BoundedMap } from '../../collections/bounded-map.ts';
import { certificatesOf, endOfChain, peerOptions } from '../../tls/certificates.ts';
import { type Endpoint, nameOf } from '../endpoint.ts';
import { trustIn } from './authorities.ts';

interface Session {
  readonly bytes: Buffer;
  readonly untilMs: number;
}

type SecureOptions = ConnectionOptions & { readonly secureContext: SecureContext };

/** Of one context. A session takes about 2 KB. */
const SESSION_MAX_COUNT = 1024;

const sessionsByContext = new WeakMap<SecureContext, BoundedMap<string, Session>>();

/** @param way the address or the tunnel, and how the socket reads */
export function connectSecurely(endpoint: Endpoint, way: ConnectionOptions): TLSSocket {
  const { options, ownUntilMs } = settingsOf(endpoint.tls);
  const sessions =
    sessionsByContext.get(options.secureContext) ?? new BoundedMap(SESSION_MAX_COUNT);
  sessionsByContext.set(options.secureContext, sessions);
  const name = nameOf(endpoint);
  const known = sessions.use(name);
  /** Undefined unless this handshake has checked the certificates. */
  let untilMs: number | undefined;
  const socket = connect({
    ...way,
    ...options,
    ...(known && Date.now() < known.untilMs && { session: known.bytes }),
    // Node calls this only in a full handshake, and only for a certificate that it trusts.
    checkServerIdentity: (host, certificate) => {
      const error = checkServerIdentity(host, certificate);
      if (!error)
        untilMs = Math.min(ownUntilMs, endOfChain(certificate as DetailedPeerCertificate));
      return error;
    },
  });
  // The session may be what the server does not stand.
  const forget = (): void => void sessions.delete(name);
  return socket
    .once('close', forget)
    .once('secureConnect', () => socket.off('close', forget))
    .on('session', (bytes: Buffer) => {
      if (untilMs !== undefined) sessions.set(name, { bytes, untilMs });
    });
}

function settingsOf(tls: Endpoint['tls']): { options: SecureOptions; ownUntilMs: number } {
  const { serverName = '', authorityFiles = [], peer } = tls ?? {};
  if (peer) {
    const { context: secureContext, validUntilMs } = certificatesOf(peer);
    const options = { ...peerOptions(peer, serverName), secureContext };
    return { options, ownUntilMs: validUntilMs };
  }
  // An IP address is no server name (RFC 6066, section 3). The certificate is checked against `host`.
  const name = isIP(serverName) === 0 ? { servername: serverName } : { host: serverName };
  const options = { ...name, ALPNProtocols: ['http/1.1'], ...trustIn(authorityFiles) };
  return { options, ownUntilMs: Infinity };
}
