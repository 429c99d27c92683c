/**
 * A connection that one thread has accepted and another one serves, where it cannot move. Its bytes pass
 * both threads, through a message channel of its own. One chunk is in transit in each direction.
 */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { Ends } from '../../../base/connection-ends.ts';
import type { UserMark } from '../../../base/net/own-user.ts';

/** `taken` acknowledges a chunk. A port that closes destroys the connection. */
type RelayMessage = Uint8Array | 'taken' | 'end';

/** Gives up a socket that nothing else reads. @returns the port for a {@link RelayedSocket} */
export function relay(socket: Socket): MessagePort {
  const { port1: port, port2: farPort } = new MessageChannel();
  port.once('close', () => socket.destroy());
  port.on('message', (message: RelayMessage) => {
    if (message === 'taken') socket.resume();
    else if (message === 'end') socket.end();
    else socket.write(message, () => port.postMessage('taken'));
  });
  socket.on('data', (bytes: Buffer) => {
    socket.pause();
    post(port, [bytes]);
  });
  socket.once('end', () => port.postMessage('end')).once('close', () => port.close());
  socket.on('error', () => undefined).setTimeout(0);
  socket.resume();
  return farPort;
}

/** Has the members of a socket that the HTTP servers, TLS and WebSockets use. */
export class RelayedSocket extends Duplex {
  bytesRead = 0;
  bytesWritten = 0;
  readonly #port: MessagePort;
  #onTaken: () => void = () => undefined;
  #isFull = false;
  #timer: NodeJS.Timeout | undefined;

  private constructor(port: MessagePort) {
    super();
    this.#port = port;
    port.once('close', () => this.destroy());
    port.on('message', (message: RelayMessage) => {
      this.#timer?.refresh();
      if (message === 'taken') this.#onTaken();
      else if (message === 'end') this.push(null);
      else {
        this.bytesRead += message.length;
        this.#isFull = true;
        if (this.push(message)) this._read();
      }
    });
  }

  /** @param addresses those of the real socket */
  static of(port: MessagePort, addresses: Ends & UserMark): Socket {
    const { remoteAddress, localAddress, isOwnUser } = addresses;
    return Object.assign(new RelayedSocket(port), {
      remoteAddress,
      localAddress,
      isOwnUser,
    }) as unknown as Socket;
  }

  setTimeout(ms: number, onTimeout?: () => void): this {
    clearTimeout(this.#timer);
    this.#timer = ms > 0 ? setTimeout(() => this.emit('timeout'), ms).unref() : undefined;
    return onTimeout ? this.once('timeout', onTimeout) : this;
  }

  destroySoon(): void {
    this.end(() => this.destroy());
  }

  override _read(): void {
    if (this.#isFull) this.#port.postMessage('taken');
    this.#isFull = false;
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: () => void): void {
    this.#onTaken = done;
    const pieces = chunks.map(({ chunk }) => chunk);
    this.bytesWritten += post(this.#port, pieces);
  }

  override _final(done: () => void): void {
    this.#port.postMessage('end');
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.setTimeout(0);
    this.#port.close();
    done(error);
  }
}

/** Posts a copy, because a message takes all the memory along that a piece is a part of. */
function post(port: MessagePort, pieces: readonly Buffer[]): number {
  const byteCount = pieces.reduce((sum, { length }) => sum + length, 0);
  const bytes = Buffer.allocUnsafeSlow(byteCount);
  pieces.reduce((at, piece) => at + piece.copy(bytes, at), 0);
  port.postMessage(bytes, [bytes.buffer]);
  return byteCount;
}
