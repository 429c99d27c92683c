/** Real serving threads for tests without a cache. */
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { silentLogger } from '../../src/base/logger.ts';
import type { PieceFlow } from '../../src/load/fill/pieces.ts';
import type { PortRole } from '../../src/http/rest/context.ts';
import type { HttpServices } from '../../src/http/contract/services.ts';
import { fileHandlers } from '../../src/node/ports/file-calls.ts';
import { systemClock } from '../../src/node/system.ts';
import { openOrdered } from '../../src/read/engine/door.ts';
import { portRules } from '../../src/http/server.ts';
import {
  startClientServer,
  type ClientServer,
  type ClientServerOptions,
} from '../../src/read/server/io/client-server.ts';
import { Handover, httpReaderOf } from '../../src/read/server/io/handover.ts';
import type { ClientThreadData } from './client-thread.ts';

const share = () => ({ data: {} });
export const DATA_THREAD = { file: new URL('data-thread.js', import.meta.url), share };

export function clientThread(data: ClientThreadData = {}): ClientServerOptions['thread'] {
  return { file: new URL('client-thread.js', import.meta.url), share: () => ({ data }) };
}

/**
 * Gives a server's connections that ask for files to a serving thread, which starts with the first one.
 * @returns ends the thread
 */
export function leaveFilesToThread(
  server: Server,
  role: PortRole = 'rest',
  writeStallMs = 60_000,
  services?: Pick<HttpServices, 'files' | 'resolveLinks'>,
): () => Promise<void> {
  const unused = (): never => {
    throw new Error('the thread has no port of its own');
  };
  const refusal = { status: 500, headers: [] };
  let started: Promise<ClientServer> | undefined;
  const handover = new Handover(server, {
    ...{ name: role, rules: portRules(role) },
    ...{ enter: unused, listenerFd: unused, onThreadAccepts: unused },
  });
  const batches: Partial<ClientServerOptions> | undefined = services && {
    openRange: (order, via) => openOrdered(services.files, order, via),
    handleCalls: fileHandlers(
      {
        ...{ list: unused, browse: unused, attributesAtStore: unused, partAtStore: unused },
        find: (path) => services.files.find(path),
        skipsCaches: () => false,
      },
      services.resolveLinks,
      systemClock,
    ),
  };
  handover.threads = {
    isClosed: false,
    adopt: (socket, port) => {
      started ??= startClientServer({
        ...{ host: '127.0.0.1', port: undefined, what: 'test thread', thread: clientThread() },
        ...batches,
        ...{ respond: unused, onRefused: unused, logger: silentLogger },
        ...{ tooMany: refusal, headTooLarge: refusal, notHttp: refusal, openFileMaxCount: 1 },
        ...{ headersTimeoutMs: 10_000, requestTimeoutMs: 30_000, writeStallMs },
        bounds: { limit: 1e6, refuseFrom: 1e6, dropFrom: 1e6 },
        peers: { token: unused, socketMaxCount: 1, headTimeoutMs: 1, stallTimeoutMs: 1 },
      });
      void started.then((threads) => {
        if (threads.isClosed) socket.destroy();
        else threads.adopt(socket, port);
      });
    },
  };
  const readAsHttp = httpReaderOf(server);
  server.on('connection', (socket: Socket) => {
    readAsHttp(socket);
    handover.watch(socket);
  });
  return async () => (await started)?.close();
}

/** A range that is one piece with these chunks. */
export function piecesOf(length: number, body: AsyncIterable<Uint8Array>): PieceFlow {
  let isGiven = false;
  return {
    next: (report) => {
      if (report?.failure) return Promise.reject(report.failure);
      if (isGiven) return Promise.resolve({ done: true, value: undefined });
      isGiven = true;
      return Promise.resolve({ value: { length, chunks: () => body, close: () => undefined } });
    },
    return: () => Promise.resolve(),
  };
}
