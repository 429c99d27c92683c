/** How a port ends connections: at its own close, when they are too many, and after a bad request. */

/**
 * How long a connection may wait for a request, as clients are told. It holds for the first request too:
 * clients keep unused connections in their pools, and would take a 408 there for the next response.
 */
export const KEEP_ALIVE_S = 65;

/**
 * A connection stays open longer than its client was told. The client counts from the moment when it has
 * read the response, and on a busy host that is many seconds after it was sent.
 */
export const KEPT_OPEN_MS = 1000 * (KEEP_ALIVE_S + 30);

/** The same for `node:http`. */
export const KEEP_ALIVE_OPTIONS = {
  keepAliveTimeout: 1000 * KEEP_ALIVE_S,
  keepAliveTimeoutBuffer: KEPT_OPEN_MS - 1000 * KEEP_ALIVE_S,
} as const;

// What a port that closes needs to let its responses finish: who makes progress, and how long to wait.

/** A client that accepts no bytes for this time is disconnected. */
export const WRITE_STALL_MAX_MS = 60_000;

/** The time that a port gives its open responses when it closes. */
export interface Grace {
  /** Reports that a response of the port has made progress. */
  readonly onProgress: () => void;
  /** Resolves with `done`, or earlier if the responses have had their time. */
  readonly wait: (done: Promise<void>) => Promise<void>;
}

interface CountingSocket {
  readonly bytesRead: number;
  readonly bytesWritten: number;
  /** Bytes that left by the kernel's calls, which Node does not count. */
  readonly lentBytes?: number;
}

/** Compares the byte counts of sockets from one call to the next, so that sending pays nothing for it. */
export class SocketProgress {
  #counts = new Map<CountingSocket, number>();

  /** Whether a socket has sent or received bytes since the last call. All bytes of a new socket count. */
  check(sockets: Iterable<CountingSocket>): boolean {
    const before = this.#counts;
    this.#counts = new Map();
    let hasMoved = false;
    for (const socket of sockets) {
      const count = socket.bytesRead + socket.bytesWritten + (socket.lentBytes ?? 0);
      this.#counts.set(socket, count);
      if (count > (before.get(socket) ?? 0)) hasMoved = true;
    }
    return hasMoved;
  }
}

// Connections that have sent no byte yet. When there are too many connections, the silent ones are
// closed, so that clients with requests are served.

/** The part of a connection that this class uses. */
interface Client {
  readonly bytesRead: number;
  once(event: 'close', listener: () => void): unknown;
}

/** When there are too many connections, one that has been silent for this long is closed. */
export const SILENT_MAX_MS = 250;

export class SilentClients<C extends Client> {
  readonly #maxCount: number;
  readonly #nowMs: () => number;
  readonly #end: (client: C) => void;
  /**
   * Open connections that may be silent, with the time at which each was accepted; the oldest
   * first.
   */
  readonly #silent = new Map<C, number>();

  /**
   * @param maxCount silent connections that may stay for {@link SILENT_MAX_MS}; the oldest ones
   *   above this number are closed at once.
   */
  constructor(maxCount: number, nowMs: () => number, end: (client: C) => void) {
    this.#maxCount = maxCount;
    this.#nowMs = nowMs;
    this.#end = end;
  }

  enter(client: C): void {
    this.#silent.set(client, this.#nowMs());
    client.once('close', () => this.#silent.delete(client));
  }

  makeRoom(): void {
    const untilMs = this.#nowMs() - SILENT_MAX_MS;
    for (const [client, sinceMs] of this.#silent) {
      if (sinceMs > untilMs && this.#silent.size <= this.#maxCount) break;
      this.#silent.delete(client);
      if (client.bytesRead === 0) this.#end(client);
    }
  }
}

// The last response on a connection whose request cannot be read. The client may still be sending. If the
// connection were closed at once, the system would reset it, and the client might lose the response. So
// what still arrives is read and dropped until the client closes its side.

/** The part of a connection that this module uses. */
export interface UnreadClient {
  /** The response that `node:http` is sending. */
  readonly _httpMessage?: { readonly headersSent: boolean } | null;
  readonly bytesRead: number;
  readonly writable: boolean;
  end(text: string): unknown;
  destroy(): unknown;
  setTimeout(ms: number, onTimeout: () => void): unknown;
}

/** A client that is silent for this long after its last response is disconnected. */
const LINGER_MAX_MS = 1000;
/** A client that sends more than this after its last response is disconnected. */
const DROPPED_MAX_BYTES = 64 * 1024 * 1024;

/** By client, the number of bytes that had arrived when its last response was sent. */
const responded = new WeakMap<object, number>();

/** Sends `text` once. Call it for each error of the connection, also for those after the first one. */
export function sendLastResponse(client: UnreadClient, text: string): void {
  // If another response has begun, the client would read the text as part of its body.
  if (client._httpMessage?.headersSent === true) {
    client.destroy();
    return;
  }
  const bytesBefore = responded.get(client);
  if (bytesBefore === undefined && client.writable) {
    responded.set(client, client.bytesRead);
    client.setTimeout(LINGER_MAX_MS, () => client.destroy());
    client.end(text);
    return;
  }
  const isPatient = bytesBefore !== undefined && client.bytesRead - bytesBefore < DROPPED_MAX_BYTES;
  if (!isPatient) client.destroy();
}
