/**
 * The socket under an HTTP connection: plain, with TLS, or with TLS through a proxy. It reads into
 * buffers that its reader names, and only while the reader wants bytes. Without TLS the kernel fills
 * them itself; no Node stream is in between.
 */
import type { ClientRequest } from 'node:http';
import { connect as connectPlain, isIP, type Socket } from 'node:net';
import type { Readable } from 'node:stream';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';
import { descriptorOf } from '../../limits/descriptors.ts';
import { peerOptions } from '../../tls/certificates.ts';
import type { Endpoint } from '../endpoint.ts';
import { ADDRESS_BOOK, type DialOptions } from './address-book.ts';
import { trustIn } from './authorities.ts';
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

export interface SocketReader {
  /** The buffer for the next bytes. */
  readonly target: () => Buffer;
  /** Takes the filled part of that buffer. False: pause. */
  readonly read: (bytes: Buffer) => boolean;
  /**
   * Whether the records of one turn of the event loop are read together. A record has 16 KiB at most:
   * a reader that sends each one on by itself needs 1.6 times the processor time.
   */
  readonly gathers: () => boolean;
  readonly connected: () => void;
  /** May be called more than once. */
  readonly closed: (reason: string, systemCode?: string) => void;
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
  const secure = (options: ConnectionOptions): Socket => {
    socket = connectTls({ ...options, ...secureOptions(tls) }, reader.connected);
    reads = new DecipheredReads(socket.setNoDelay(true).on('error', fail), reader);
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

function secureOptions(tls: Endpoint['tls']): ConnectionOptions {
  const { serverName = '', authorityFiles = [], peer } = tls ?? {};
  if (peer) return peerOptions(peer, serverName);
  // An IP address is no server name (RFC 6066, section 3). The certificate is checked against `host`.
  const name = isIP(serverName) === 0 ? { servername: serverName } : { host: serverName };
  return { ...name, ALPNProtocols: ['http/1.1'], ...trustIn(authorityFiles) };
}

const NEVER_DETACHED = new ArrayBuffer(0);
const ENDED = 'the connection ended';
/** So many bytes are read at once, without a wait for the end of the turn. */
const GATHERED_MAX_BYTES = 256 * 1024;

/**
 * Does for a TLS socket what `onread` does for a plain one. `onread` cannot be used: TLS deciphers whole
 * records, also after a pause, and these would overwrite what the reader has not used yet. So the bytes
 * are copied, and the rest waits here. The end of the connection waits behind them.
 */
export class DecipheredReads {
  readonly #socket: Readable;
  readonly #reader: Omit<SocketReader, 'connected'>;
  readonly #records: Buffer[] = [];
  #waitingBytes = 0;
  #later: NodeJS.Immediate | undefined;
  #isReading = false;
  #isWanted = true;
  #hasEnded = false;

  constructor(socket: Readable, reader: Omit<SocketReader, 'connected'>) {
    this.#socket = socket;
    this.#reader = reader;
    socket.on('data', (record: Buffer) => {
      this.#records.push(record);
      this.#waitingBytes += record.length;
      if (this.#waitingBytes >= GATHERED_MAX_BYTES || !reader.gathers()) this.#read();
      else this.#later ??= setImmediate(this.#read);
    });
    const ended = (): void => {
      this.#hasEnded = true;
      this.#read();
    };
    socket.once('end', ended).once('close', ended);
  }

  /** Ends a pause. What was deciphered before it is read first. */
  resume(): void {
    this.#isWanted = true;
    if (!this.#isReading) this.#read();
  }

  /** Nothing more is read. */
  drop(): void {
    this.#socket.removeAllListeners('data');
    this.#records.length = 0;
    this.#waitingBytes = 0;
  }

  readonly #read = (): void => {
    clearImmediate(this.#later);
    this.#later = undefined;
    this.#isReading = true;
    while (this.#isWanted && this.#waitingBytes > 0) {
      // The reader may call `resume` while it takes the bytes.
      this.#isWanted = false;
      if (this.#reader.read(this.#fill(this.#reader.target()))) this.#isWanted = true;
    }
    this.#isReading = false;
    if (this.#hasEnded && this.#waitingBytes === 0) this.#reader.closed(ENDED);
    else if (this.#isWanted) this.#socket.resume();
    else this.#socket.pause();
  };

  #fill(target: Buffer): Buffer {
    let filledBytes = 0;
    while (filledBytes < target.length) {
      const record = this.#records.shift();
      if (!record) break;
      const byteCount = record.copy(target, filledBytes);
      if (byteCount < record.length) this.#records.unshift(record.subarray(byteCount));
      filledBytes += byteCount;
    }
    this.#waitingBytes -= filledBytes;
    return target.subarray(0, filledBytes);
  }
}
