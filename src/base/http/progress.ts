/** What a port that closes needs to let its responses finish: who makes progress, and how long to wait. */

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
  /** Bytes that left by `sendfile`, which Node does not count. */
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
