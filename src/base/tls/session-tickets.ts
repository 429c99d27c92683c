/**
 * The session tickets of a TLS server. A resumed handshake shows no certificates, so a ticket stands in for
 * their check:
 *
 * - Servers that ask for no certificate have the same ticket keys in all threads, because any thread may get
 *   a client's next connection. The keys change with the peer's certificates, and with each start.
 * - A server that asks for certificates has random keys of its own. All its tickets end as soon as any
 *   certificate that it has accepted expires. OpenSSL would go on renewing them.
 */
import { createHmac, randomBytes } from 'node:crypto';
import type { TlsOptions, TLSSocket } from 'node:tls';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import { type Certificates, endOfChain } from './certificates.ts';

const SECRET_NAME = 'ringload ticket secret';
/** Threads inherit it from the main thread. */
const secret = (getEnvironmentData(SECRET_NAME) as Uint8Array | undefined) ?? randomBytes(32);
setEnvironmentData(SECRET_NAME, secret);

export class SessionTickets {
  /** For `tls.createServer`. */
  readonly options: TlsOptions;
  #untilMs = Infinity;

  /** @param requestCert the server asks its callers for a certificate */
  constructor({ cert, ca = '' }: Certificates, requestCert: boolean) {
    // Node takes 48 bytes.
    const ticketKeys = createHmac('sha384', secret).update(cert).update(ca).digest();
    // Node's default context comes from `process.argv`, which differs between threads.
    this.options = requestCert ? { requestCert } : { ticketKeys, sessionIdContext: 'ringload' };
  }

  /** If so, further connections need a new server. */
  get haveEnded(): boolean {
    return Date.now() >= this.#untilMs;
  }

  /** Call it after each handshake. False: the handshake has resumed a session that has ended. */
  admit(socket: TLSSocket): boolean {
    if (socket.isSessionReused()) return !this.haveEnded;
    if (socket.authorized)
      this.#untilMs = Math.min(this.#untilMs, endOfChain(socket.getPeerCertificate(true)));
    return true;
  }
}
