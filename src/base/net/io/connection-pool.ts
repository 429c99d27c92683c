/**
 * The connections of one thread to all endpoints. They are kept open between requests. When as many
 * are open as may be, an idle one is closed for a new one.
 */
import type { Endpoint } from '../endpoint.ts';
import { connectSocket } from './client-socket.ts';
import { HttpConnection, type ScratchSizes } from './http-connection.ts';

export interface PoolOptions extends ScratchSizes {
  /** Connections in use and idle ones, to all endpoints together. It may change. */
  readonly maxCount: number;
  /** Idle connections to one endpoint. */
  readonly idleMaxCount: number;
  /** To be shorter than servers keep an idle connection: then a request meets few closed ones. */
  readonly idleMaxMs: number;
  readonly nowMs: () => number;
  /** Called when a connection has become free after {@link ConnectionPool.hasRoom} was false. */
  readonly onRoom?: () => void;
}

interface IdleConnection {
  readonly connection: HttpConnection;
  readonly sinceMs: number;
}

export class ConnectionPool {
  readonly #options: PoolOptions;
  /** By name of the endpoint, the most recently used last. */
  readonly #idle = new Map<string, IdleConnection[]>();
  #idleCount = 0;
  #openCount = 0;
  #isRoomWanted = false;

  constructor(options: PoolOptions) {
    this.#options = options;
  }

  /** Idle connections to that endpoint, or to all. */
  idleCount(name?: string): number {
    return name === undefined ? this.#idleCount : (this.#idle.get(name)?.length ?? 0);
  }

  /** Whether one more connection may be in use. @param extraCount connections beyond the most */
  hasRoom(extraCount = 0): boolean {
    if (this.#openCount - this.#idleCount < this.#options.maxCount + extraCount) return true;
    this.#isRoomWanted = true;
    return false;
  }

  takeIdle(name: string): HttpConnection | undefined {
    const last = this.#idle.get(name)?.pop();
    if (last) this.#idleCount--;
    return last?.connection;
  }

  open(name: string, endpoint: Endpoint): HttpConnection {
    if (this.#openCount >= this.#options.maxCount) {
      const idle = [...this.#idle.values()].find(({ length }) => length > 0);
      idle?.[0]?.connection.close('its descriptor is needed for another endpoint');
    }
    const connection: HttpConnection = new HttpConnection(
      name,
      (reader) => connectSocket(endpoint, reader),
      this.#options,
      () => {
        this.#forget(connection);
      },
    );
    this.#openCount++;
    return connection;
  }

  /** Opens connections until so many are idle, as far as there is room. They can be taken at once. */
  openIdle(name: string, endpoint: Endpoint, count: number): void {
    const { maxCount } = this.#options;
    const missingCount = Math.min(count - this.idleCount(name), maxCount - this.#openCount);
    for (let left = missingCount; left > 0; left--) {
      const connection = this.open(name, endpoint);
      connection.markAsOpenedAhead();
      this.giveBack(connection);
    }
  }

  /** Takes back a connection whose response was read to the end, or that is closed. */
  giveBack(connection: HttpConnection): void {
    const idle = this.#idle.get(connection.endpoint) ?? [];
    if (connection.mayReuse) connection.rest();
    // Bytes that waited behind the response have closed it by now.
    if (!connection.mayReuse || idle.length >= this.#options.idleMaxCount) {
      connection.close('it is not kept');
      return;
    }
    idle.push({ connection, sinceMs: this.#options.nowMs() });
    this.#idle.set(connection.endpoint, idle);
    this.#idleCount++;
    this.#offerRoom();
  }

  /** Closes the connections that have been idle for too long, or are too many. To be called now and then. */
  closeIdle(idleMaxMs = this.#options.idleMaxMs): void {
    const nowMs = this.#options.nowMs();
    for (const [name, idle] of this.#idle) {
      for (const { connection, sinceMs } of [...idle]) {
        if (nowMs - sinceMs >= idleMaxMs) connection.close('it was idle for too long');
        else if (this.#openCount > this.#options.maxCount) connection.close('it is not kept');
      }
      if (idle.length === 0) this.#idle.delete(name);
    }
  }

  #forget(closed: HttpConnection): void {
    this.#openCount--;
    const idle = this.#idle.get(closed.endpoint) ?? [];
    const at = idle.findIndex(({ connection }) => connection === closed);
    if (at >= 0) this.#idleCount -= idle.splice(at, 1).length;
    this.#offerRoom();
  }

  /** Later, so that the owner of the free connection goes first. */
  #offerRoom(): void {
    const { onRoom } = this.#options;
    if (this.#isRoomWanted && onRoom) queueMicrotask(onRoom);
    this.#isRoomWanted = false;
  }
}
