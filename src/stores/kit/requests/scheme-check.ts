/**
 * Notices an address with the wrong scheme: `https://` for a port without TLS, or `http://` for a port
 * with TLS. Both look like a broken connection, which deserves a retry. This mistake does not.
 *
 * A port that does not respond to plain HTTP is asked once for a TLS handshake, unless it has responded
 * before.
 */
import { connect } from 'node:tls';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { WrongScheme } from '../failures.ts';
import { hostOf, type StoreNetwork } from './sockets.ts';

/** What OpenSSL says about a response that is no TLS record. */
const NO_TLS_RECORD = /wrong version number|packet length too long|unknown protocol/i;
/** How a port with TLS responds to plain HTTP, besides with status 400. */
const REFUSED_PLAIN = new Set<unknown>(['ECONNRESET', 'EPIPE', 'HPE_INVALID_CONSTANT']);
const PORT_MAX_COUNT = 64;
const NO = Promise.resolve(false);

interface Response {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly body: { destroy(): unknown } | undefined;
}

export class SchemeCheck {
  readonly #network: StoreNetwork;
  readonly #timeoutMs: number;
  readonly #hasTls = new BoundedMap<string, Promise<boolean>>(PORT_MAX_COUNT);

  /** @param timeoutMs for the connection and the handshake together */
  constructor(network: StoreNetwork, timeoutMs: number) {
    this.#network = network;
    this.#timeoutMs = timeoutMs;
  }

  /** The result of a request to that address. @throws WrongScheme, or what the request throws */
  async around<T>(url: URL, sent: Promise<T>, responseOf: (result: T) => Response): Promise<T> {
    const { host } = url;
    const needsTls = `the port speaks TLS: the endpoint has to be https://${host}`;
    try {
      const result = await sent;
      const { status, headers, body } = responseOf(result);
      // A refusal in XML is that of a store.
      const isForeign = status === 400 && !/xml/.test(headers['content-type'] ?? '');
      if (isForeign && (await this.#speaksTls(url))) {
        body?.destroy();
        throw new WrongScheme(needsTls);
      }
      this.#hasTls.set(host, NO);
      return result;
    } catch (thrown) {
      const { code, message } = thrown as NodeJS.ErrnoException;
      if (url.protocol === 'https:' && NO_TLS_RECORD.test(message)) {
        throw new WrongScheme(`https://${host} does not speak TLS: is it http://${host}?`);
      }
      if (REFUSED_PLAIN.has(code) && (await this.#speaksTls(url))) throw new WrongScheme(needsTls);
      throw thrown;
    }
  }

  #speaksTls(url: URL): Promise<boolean> {
    if (url.protocol !== 'http:' || this.#network.proxies.of(url)) return NO;
    return this.#hasTls.getOrInsertComputed(url.host, () => this.#acceptsHandshake(url));
  }

  #acceptsHandshake(url: URL): Promise<boolean> {
    return new Promise((resolve) => {
      const socket = this.#network.addresses.connect(hostOf(url), Number(url.port || 80), (to) =>
        // Nothing is sent over this connection, so its certificate does not matter.
        connect({ ...to, timeout: this.#timeoutMs, rejectUnauthorized: false }),
      );
      for (const event of ['secureConnect', 'error', 'close', 'timeout']) {
        socket.on(event, () => {
          resolve(event === 'secureConnect');
          socket.destroy();
        });
      }
    });
  }
}
