/** A port of a fake server, which can stop and come back. */
import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import { freePort } from '../free-port.ts';

export class FakePort {
  readonly port: number;
  readonly #server: Server;

  private constructor(port: number, listener: RequestListener) {
    this.port = port;
    this.#server = createServer({ keepAliveTimeout: 120_000 }, listener);
  }

  static async open(listener: RequestListener, port?: number): Promise<FakePort> {
    const opened = new FakePort(port ?? (await freePort()), listener);
    await opened.start();
    return opened;
  }

  get host(): string {
    return `127.0.0.1:${this.port}`;
  }

  async start(): Promise<void> {
    if (!this.#server.listening)
      await once(this.#server.listen(this.port, '127.0.0.1'), 'listening');
  }

  async stop(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}

/** The names in a directory of these paths. Those of directories end with a slash. */
export function namesBelow(directory: string, paths: Iterable<string>): string[] {
  const names = new Set<string>();
  for (const path of paths) {
    if (path.startsWith(directory)) names.add(path.slice(directory.length).replace(/\/.*/s, '/'));
  }
  names.delete('');
  return [...names];
}
