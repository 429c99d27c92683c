/**
 * One kept-alive connection that carries one exchange after another. The kernel reads straight into
 * the buffer that the exchange names; no Node stream is in between.
 */
import type { ClientRequest } from 'node:http';
import { connect as connectPlain, type Socket } from 'node:net';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';
import { peerOptions } from '../../../tls/peer-options.ts';
import { trustIn } from '../../../ufs/io/network/authorities.ts';
import { openTunnel } from '../../../ufs/io/network/tunnel.ts';
import type { DirectEndpoint } from '../../../ufs/under-store.ts';
import type { Exchange } from './exchange.ts';
import { HEAD_MAX_BYTES } from '../response-head.ts';

type Tunnel = NonNullable<DirectEndpoint['tunnel']>;

export interface LaneEvents {
  /** The exchange has ended. The lane is closed, or ready for the next one. */
  onFree(lane: Lane): void;
}

export class Lane {
  /** For heads, and for data that arrives without a request. */
  readonly scratch: Buffer = Buffer.allocUnsafeSlow(HEAD_MAX_BYTES);
  /** Undefined while a proxy opens the connection. */
  #socket: Socket | undefined;
  #tunnelRequest: ClientRequest | undefined;
  readonly #events: LaneEvents;
  #exchange: Exchange | undefined;
  #isConnected = false;
  #isClosed = false;
  #connectDeadlineMs = Infinity;
  #carriedCount = 0;

  constructor(endpoint: DirectEndpoint, events: LaneEvents) {
    this.#events = events;
    if (endpoint.tunnel) this.#openTunnel(endpoint, endpoint.tunnel);
    else this.#adopt(this.#connect(endpoint));
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /**
   * Number of earlier exchanges. The server may have closed a reused connection in the meantime.
   */
  get carriedCount(): number {
    return this.#carriedCount;
  }

  /** A lane carries one exchange at a time. */
  carry(exchange: Exchange, nowMs: number): void {
    this.#exchange = exchange;
    if (this.#isConnected) this.#send(exchange);
    else this.#connectDeadlineMs = nowMs + exchange.order.watch.connectTimeoutMs;
  }

  /** Closes the lane when its exchange exceeds a time-out. */
  check(nowMs: number): void {
    if (!this.#exchange) return;
    if (!this.#isConnected) {
      if (nowMs >= this.#connectDeadlineMs) this.close('ETIMEDOUT');
    } else if (this.#exchange.check(nowMs)) {
      this.close('ETIMEDOUT');
    }
  }

  /** Cancels that order and closes the connection. @returns whether the order was on this lane */
  cancel(id: number): boolean {
    if (this.#exchange?.order.id !== id) return false;
    this.#exchange.cancel();
    this.close('ECANCELED');
    return true;
  }

  /**
   * A reader waits for that order: its body pauses no more. @returns whether it was on this lane
   */
  hurry(id: number): boolean {
    if (this.#exchange?.order.id !== id) return false;
    this.#exchange.hurry();
    return true;
  }

  /** Other peers follow that order from now on. @returns whether it was on this lane */
  follow(id: number, trail: SharedArrayBuffer): boolean {
    if (this.#exchange?.order.id !== id) return false;
    this.#exchange.follow(trail);
    return true;
  }

  close(systemCode: string): void {
    this.#close(systemCode);
  }

  #adopt(socket: Socket): void {
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on('error', (error: NodeJS.ErrnoException) => {
      this.#close(error.code ?? 'ECONNRESET');
    });
    for (const event of ['end', 'close']) {
      socket.on(event, () => {
        this.#close('ECONNRESET');
      });
    }
  }

  readonly #onReady = (): void => {
    this.#isConnected = true;
    if (this.#exchange) this.#send(this.#exchange);
  };

  #connect({ address, port, tls }: DirectEndpoint): Socket {
    const options = { host: address, port };
    if (tls) {
      const secure = connectTls({ ...options, ...secureOptions(tls) }, this.#onReady);
      this.#copyFrom(secure).catch(() => undefined);
      return secure;
    }
    const onread = {
      buffer: () => this.#room(),
      callback: (byteCount: number) => this.#read(byteCount),
    };
    return connectPlain({ ...options, onread }, this.#onReady);
  }

  #openTunnel({ address, tls }: DirectEndpoint, tunnel: Tunnel): void {
    const options = secureOptions(tls ?? { serverName: '' });
    const request = { ...tunnel, address, ...trustIn(tls?.authorityFiles ?? []) };
    this.#tunnelRequest = openTunnel(request, (error: NodeJS.ErrnoException | null, socket) => {
      if (!socket || this.#isClosed) {
        socket?.destroy();
        this.#close(error?.code ?? 'ECONNRESET');
        return;
      }
      const secure = connectTls({ socket, ...options }, this.#onReady);
      this.#adopt(secure);
      this.#copyFrom(secure).catch(() => undefined);
    });
  }

  /**
   * Bytes that came over TLS are copied. With `onread` those of a record that is deciphered after a pause
   * would overwrite a buffer that is being written; over another socket TLS ignores `onread`.
   */
  async #copyFrom(socket: Socket): Promise<void> {
    for await (const chunk of socket as AsyncIterable<Buffer>) {
      for (let at = 0; at < chunk.length && !this.#isClosed;) {
        const byteCount = chunk.copy(this.#room(), 0, at);
        at += byteCount;
        const busy = this.#take(byteCount);
        if (busy) await busy;
      }
    }
  }

  #send(exchange: Exchange): void {
    exchange.sent();
    this.#socket?.write(exchange.order.request.head, 'latin1');
  }

  #room(): Buffer {
    const exchange = this.#exchange;
    return exchange && !exchange.isOver ? exchange.room : this.scratch;
  }

  /** @returns false to pause receiving */
  #read(byteCount: number): boolean {
    const busy = this.#take(byteCount);
    void busy?.then(() => {
      if (!this.#isClosed) this.#socket?.resume();
    });
    return busy === undefined;
  }

  /** @returns a promise to pause receiving until it resolves */
  #take(byteCount: number): Promise<void> | undefined {
    const exchange = this.#exchange;
    if (!exchange) {
      // These bytes would be taken for the beginning of the next answer.
      this.#close('EPROTO');
      return undefined;
    }
    const busy = exchange.received(byteCount);
    if (exchange.isOver) {
      this.#end(exchange);
      return undefined;
    }
    return busy?.then(() => {
      exchange.resumed();
    });
  }

  #end(exchange: Exchange): void {
    this.#exchange = undefined;
    this.#carriedCount += 1;
    if (exchange.mayReuse && !this.#isClosed) {
      this.#events.onFree(this);
    } else {
      this.#close('ECONNRESET');
    }
  }

  #close(systemCode: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#tunnelRequest?.destroy();
    this.#socket?.destroy();
    const exchange = this.#exchange;
    this.#exchange = undefined;
    exchange?.broke(systemCode);
    this.#events.onFree(this);
  }
}

function secureOptions(tls: NonNullable<DirectEndpoint['tls']>): ConnectionOptions {
  const { serverName, authorityFiles = [], peer } = tls;
  if (peer) return peerOptions(peer, serverName);
  return { servername: serverName, ALPNProtocols: ['http/1.1'], ...trustIn(authorityFiles) };
}
