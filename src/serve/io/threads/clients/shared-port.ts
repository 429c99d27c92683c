/**
 * One of several threads that listen on the same port: it takes its share of the clients, and passes on
 * what is too much for it; see `thread-loads.ts`.
 */
import { spawn } from 'node:child_process';
import type { AddressInfo, Server, Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { ThreadLoads, type ThreadPlace } from '../../../thread-loads.ts';

/** The part of a client's connection that is used here. */
interface Client {
  /** Whether it asked for something since the last call. */
  takeActive(): boolean;
  /** The next response is to be the last one of the connection. */
  dismiss(): void;
}

interface Options {
  readonly host: string;
  /** Undefined: the thread listens nowhere. */
  readonly port: number | undefined;
  readonly place: ThreadPlace;
  readonly listenerFd?: number | undefined;
}

/** Not 0, which would mean that the thread has never been ready. */
const NO_PORT = -1;

export class SharedPort {
  readonly #options: Options;
  readonly #loads: ThreadLoads;
  #lastUse = performance.eventLoopUtilization();

  constructor(options: Options) {
    this.#options = options;
    this.#loads = new ThreadLoads(options.place);
  }

  get threadCount(): number {
    return this.#loads.threadCount;
  }

  /** Connections of the other threads. */
  get openElsewhere(): number {
    return this.#loads.openElsewhere;
  }

  /** Errors are events of the server. */
  listen(server: Server, onListening: (listening: { port: number; fd?: number }) => void): void {
    const { host, port, listenerFd } = this.#options;
    const listening = (): void => {
      this.#loads.listens();
      const { _handle: handle } = server as { _handle?: { readonly fd?: number } };
      onListening({ port: (server.address() as AddressInfo).port, fd: handle?.fd ?? -1 });
    };
    if (port === undefined) {
      this.#loads.listens();
      onListening({ port: NO_PORT });
      return;
    }
    if (listenerFd === undefined) {
      server.listen(port, host, listening);
      return;
    }
    ownListener(listenerFd).then(
      (listener) => server.listen(listener, listening),
      (error: unknown) => server.emit('error', error),
    );
  }

  enter(socket: Socket): void {
    this.#loads.opened();
    socket.once('close', () => {
      this.#loads.closed();
    });
  }

  /** To be called several times a second. @returns whether one more thread would help */
  look(clients: Iterable<Client>): boolean {
    const use = performance.eventLoopUtilization();
    const { utilization } = performance.eventLoopUtilization(use, this.#lastUse);
    this.#lastUse = use;
    const active = [...clients].filter((client) => client.takeActive());
    const { needsHelp, surplusCount } = this.#loads.look(active.length, utilization);
    for (const client of active.slice(0, surplusCount)) client.dismiss();
    return needsHelp;
  }
}

/** Number of the socket in the child process, behind its standard streams and the channel. */
export const LISTENER_FD = 4;
const TIMEOUT_MS = 10_000;

/**
 * Gives this thread a descriptor of its own for a socket on which another thread listens.
 *
 * Two threads cannot share a descriptor: when one of them closes it, the event loop of the other one
 * aborts the process. Node has no call that copies a descriptor. But a child process inherits a copy,
 * and what a process sends to another one arrives as a new copy.
 * @param fd of the other thread
 * @returns what `server.listen` takes. @throws Error if the child process does not respond
 */
function ownListener(fd: number): Promise<object> {
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
  const program = fileURLToPath(new URL(`./socket-copier.${extension}`, import.meta.url));
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [program], {
      stdio: ['ignore', 'ignore', 'ignore', 'ipc', fd],
      env: { ...process.env, NODE_OPTIONS: '' },
      timeout: TIMEOUT_MS,
    });
    child.once('error', reject);
    child.once('exit', (code, signal) => {
      reject(new Error(`the process that copies a socket ended with ${signal ?? String(code)}`));
    });
    child.once('message', (_message, handle) => {
      if (handle) resolve(handle);
      child.disconnect();
    });
  });
}
