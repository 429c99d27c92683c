/**
 * The socket under an HTTP connection: plain, with TLS, or with TLS through a proxy. It reads into
 * buffers that its reader names, and only while the reader wants bytes. Without TLS the kernel fills
 * them itself. Only the bytes of a tunnel pass a Node stream.
 */
import type { ClientRequest } from 'node:http';
import { connect as connectPlain, type Socket } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import { descriptorOf } from '../../limits/descriptors.ts';
import type { Endpoint } from '../endpoint.ts';
import { ADDRESS_BOOK, type DialOptions } from './address-book.ts';
import { trustIn } from './authorities.ts';
import { DecipheredReads } from './deciphered-reads.ts';
import { ENDED, type SocketReader } from './socket-reader.ts';
import { connectSecurely } from './tls-sessions.ts';
import { openTunnel } from './tunnel.ts';

export interface ClientSocket {
  /** One byte per character. Only after `connected`. */
  write(text: string): void;
  /** Ends a pause. */
  resume(): void;
  /** Valid in this turn of the event loop only. Undefined with TLS, and when the socket is closed. */
  descriptor?(): number | undefined;
  /** Whether the name of the endpoint has changed its addresses since the socket was opened. */
  isOutdated?(): boolean;
  ref(): void;
  unref(): void;
  destroy(): void;
}

export function connectSocket(endpoint: Endpoint, reader: SocketReader): ClientSocket {
  const { address, port, tls, tunnel, isStore } = endpoint;
  const dial = (open: (options: DialOptions) => Socket): Socket =>
    isStore ? ADDRESS_BOOK.connect(address, port, open) : open({ host: address, port });
  /** Undefined while a proxy opens the connection. */
  let socket: Socket | undefined;
  let tunnelRequest: ClientRequest | undefined;
  let reads: DecipheredReads | undefined;
  let isDestroyed = false;
  /** Of a plain socket. Its `resume` goes through the whole stream, also when it reads already. */
  let isPaused = false;
  const fail = (error: NodeJS.ErrnoException): void => {
    reader.closed(error.code ?? error.message, error.code);
  };
  const secure = (way: ConnectionOptions): Socket => {
    reads = new DecipheredReads(reader);
    const options = { ...way, onread: reads.onread };
    socket = connectSecurely(endpoint, options).once('secureConnect', reader.connected);
    reads.readFrom(socket.setNoDelay(true));
    return socket;
  };
  if (tunnel) {
    const request = { ...tunnel, addresses: ADDRESS_BOOK, ...trustIn(tls?.authorityFiles ?? []) };
    tunnelRequest = openTunnel(request, (error, opened) => {
      if (error) fail(error);
      else if (isDestroyed) opened?.destroy();
      else secure({ socket: opened });
    });
  } else if (tls) {
    dial(secure);
  } else {
    // Node asks for the next buffer after each read, also before a pause.
    let target: Buffer;
    const onread = {
      buffer: () => forOnread((target = reader.target())),
      callback: (byteCount: number) => {
        isPaused = !reader.read(target.subarray(0, byteCount));
        return !isPaused;
      },
    };
    socket = dial((to) => connectPlain({ ...to, noDelay: true, onread }, reader.connected));
    const ended = (): void => {
      reader.closed(ENDED);
    };
    // The first `resume` of a socket takes effect a tick later, which must not end a pause.
    socket.on('error', fail).once('end', ended).once('close', ended).resume();
  }
  return {
    write: (text) => socket?.write(text, 'latin1'),
    resume: () => {
      if (isPaused) socket?.resume();
      isPaused = false;
      reads?.resume();
    },
    descriptor: () => {
      const fd = descriptorOf(socket);
      return reads || fd < 0 ? undefined : fd;
    },
    isOutdated: () => isStore === true && socket !== undefined && ADDRESS_BOOK.isOutdated(socket),
    ref: () => socket?.ref(),
    unref: () => socket?.unref(),
    destroy: () => {
      isDestroyed = true;
      reads?.drop();
      tunnelRequest?.destroy();
      socket?.destroy();
    },
  };
}

/**
 * Node 26 asks the `buffer` of a target whether it is detached, and throws if that is shared memory. The
 * read itself does not use this property, so Node gets a view that has a plain one there.
 */
function forOnread(target: Buffer): Buffer {
  if (!(target.buffer instanceof SharedArrayBuffer)) return target;
  return Object.defineProperty(target.subarray(), 'buffer', { value: NEVER_DETACHED });
}

const NEVER_DETACHED = new ArrayBuffer(0);
