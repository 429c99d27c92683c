/**
 * Serves clients over HTTP in threads of their own, so that neither their bytes nor their slowness
 * touch the main thread.
 *
 * One thread is enough for most peers. When it has too much to do another one is started, which listens
 * on the same port; see `thread-loads.ts` for how clients get to it.
 */
import type { Socket } from 'node:net';
import { toRingloadError } from '../../base/errors.ts';
import { guestCountOf, newThreadLoads, SERVING_THREAD_MAX_COUNT } from '../thread-loads.ts';
import type { ClientServerOptions, GuestPort } from './client-options.ts';
import { ClientThread } from './client-thread.ts';
import { copyDescriptor } from './kernel.ts';

/** @throws address_in_use */
export async function startClientServer(options: ClientServerOptions): Promise<ClientServer> {
  const server = new ClientServer(options);
  await server.start();
  return server;
}

export class ClientServer {
  readonly #options: ClientServerOptions;
  readonly #maxCount: number;
  readonly #loads = newThreadLoads();
  readonly #threads: ClientThread[] = [];
  readonly #guestPorts = new Map<string, GuestPort>();
  #handedCount = 0;
  #port = 0;
  #news: unknown;
  #isStarting = false;
  #isClosed = false;

  constructor(options: ClientServerOptions) {
    this.#options = options;
    this.#maxCount = Math.min(options.threadMaxCount ?? 1, SERVING_THREAD_MAX_COUNT);
  }

  get port(): number {
    return this.#port;
  }

  /** Open connections that were adopted. */
  get guestCount(): number {
    return guestCountOf(this.#loads);
  }

  async start(): Promise<void> {
    this.#port = await this.#add().start(this.#options.port ?? 0);
  }

  /** Gives news to the engine of each thread, also of one that starts later. Plain values. */
  tell(news: unknown): void {
    this.#news = news;
    for (const thread of this.#threads) thread.post({ kind: 'news', news });
  }

  /**
   * Moves a connection of the main thread to a serving thread, and closes it here.
   * @param bytes all that was read of it since its last request
   * @returns false if it has to stay
   */
  adopt(socket: Socket, bytes: Uint8Array, port: GuestPort): boolean {
    const ready = this.#threads.filter(({ isReady }) => isReady);
    const thread = ready[this.#handedCount++ % ready.length];
    const { _handle: handle } = socket as { _handle?: { readonly fd?: number } | null };
    if (!thread || socket.readableLength + socket.writableLength > 0) return false;
    // Node passes no socket to another thread, and two threads cannot share a descriptor.
    const fd = copyDescriptor(handle?.fd ?? -1);
    if (fd < 0) return false;
    const { name, rules } = port;
    const { remoteAddress = '', localAddress = '' } = socket;
    this.#guestPorts.set(name, port);
    socket.destroy();
    const guest = { port: name, remoteAddress, localAddress };
    // A copy, because a message would take all the memory along that the bytes are a part of.
    thread.adopt({ fd, bytes: new Uint8Array(bytes), guest, rules });
    return true;
  }

  /** Closes the connections that wait for a further request. */
  closeIdle(): void {
    for (const thread of this.#threads) thread.post({ kind: 'close-idle' });
  }

  /** Accepts no new requests, and waits for running ones for files as long as `grace` allows. */
  async drain(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#threads.map((thread) => thread.drain()));
  }

  /** Drains, and ends the threads. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#threads.map((thread) => thread.close()));
  }

  #add(): ClientThread {
    const { busyShare } = this.#options;
    const place = { number: this.#threads.length, loads: this.#loads, busyShare };
    const thread: ClientThread = new ClientThread(this.#options, {
      place,
      news: () => this.#news,
      // Why not by the port again: while another thread listens, the port is taken.
      listenerFd: () =>
        this.#threads.find((other) => other !== thread && other.listenerFd !== undefined)
          ?.listenerFd,
      guestPorts: this.#guestPorts,
      onBusy: () => {
        void this.#help();
      },
    });
    this.#threads.push(thread);
    return thread;
  }

  /** Starts one more thread. */
  async #help(): Promise<void> {
    if (this.#isStarting || this.#isClosed || this.#threads.length >= this.#maxCount) return;
    this.#isStarting = true;
    const thread = this.#add();
    try {
      await thread.start(this.#port);
      this.#isStarting = false;
    } catch (thrown) {
      // The running threads go on, and no further thread is started.
      this.#complain(thrown);
      await thread.close();
    }
  }

  #complain(thrown: unknown): void {
    if (this.#isClosed) return;
    const { logger, what } = this.#options;
    logger.warn(`the ${what} gets no further thread`, { reason: toRingloadError(thrown).message });
  }
}
