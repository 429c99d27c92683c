/** Real serving threads for tests without a cache. */
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { silentLogger } from '../../src/base/logger.ts';
import type { ThreadCalls } from '../../src/transfer/io/store-thread/thread-calls.ts';
import { acceptPorts } from '../../src/transfer/io/store-thread/store-ports.ts';
import { handleRanges } from '../../src/transfer/io/store-thread/thread-ranges.ts';
import type { PortRole } from '../../src/http/rest/context.ts';
import { fileHandlers } from '../../src/peer/ports/file-calls.ts';
import { systemClock } from '../../src/peer/system.ts';
import { handleSources, type MainSources } from '../../src/peer/ports/source-calls.ts';
import type { FileSource } from '../../src/read/engine/door.ts';
import type { MarkedFile } from '../../src/read/engine/records/store-lookups.ts';
import type { RangeRequest } from '../../src/stores/range-reads.ts';
import type { UnderStores } from '../../src/stores/under-store.ts';
import { portRules } from '../../src/http/server.ts';
import {
  startClientServer,
  type ClientServer,
  type ClientServerOptions,
} from '../../src/read/server/io/client-server.ts';
import { Handover, httpReaderOf } from '../../src/read/server/io/handover.ts';
import type { ClientThreadData } from './client-thread.ts';
import { DEFAULT_TIMERS } from '../../src/base/short-timers.ts';
import type { HttpServices } from '../../src/http/rest/services.ts';
import { CLIENT_SERVER_STAND_INS } from './stand-ins/ports.ts';

const share = () => ({ data: {} });
export const DATA_THREAD = { file: new URL('data-thread.js', import.meta.url), share };

export function clientThread(data: ClientThreadData = {}): ClientServerOptions['thread'] {
  return { file: new URL('client-thread.js', import.meta.url), share: () => ({ data }) };
}

function unused(): never {
  throw new Error('the thread of this test has no use for that');
}

/** The main thread's part for a thread without a cache: it reads every range from this source. */
export function handleReads(
  thread: ThreadCalls,
  readRange: (range: RangeRequest) => AsyncIterable<Uint8Array>,
  open: MainSources['cache']['open'] = unused,
): void {
  const stores = { storeOf: () => ({ readRange }) } as unknown as UnderStores;
  acceptPorts(thread);
  handleRanges(
    thread,
    () => Promise.resolve(stores),
    () => undefined,
  );
  handleSources(thread, {
    cache: { open, lookup: unused },
    loader: { load: unused },
    network: { holds: unused, isLoading: unused },
    files: { explainLoss: ({ error }) => Promise.resolve(error) },
    watch: {},
  });
}

/** Lets such a thread find and read these files. */
export function filesForThread(
  files: FileSource & Partial<Parameters<typeof fileHandlers>[0]>,
  resolveLinks: HttpServices['resolveLinks'],
): (thread: ThreadCalls) => void {
  const found = new Map<string, MarkedFile>();
  const handleFiles = fileHandlers(
    {
      list: (request) => files.list?.(request) ?? unused(),
      browse: (request) => files.browse?.(request) ?? unused(),
      attributesAtStore: (file) => files.attributesAtStore?.(file) ?? unused(),
      partAtStore: (...input) => files.partAtStore?.(...input) ?? unused(),
      find: (path) => files.find(path),
      findAgain: (path) => files.find(path),
      findOpened: (path) => files.find(path),
      readLatest: () => Promise.resolve(undefined),
      skipsCaches: (file) => {
        found.set(`${file.path} ${file.version}`, file as MarkedFile);
        return true;
      },
    },
    resolveLinks,
    { clock: systemClock, timers: DEFAULT_TIMERS },
  );
  return (thread) => {
    handleFiles(thread);
    handleReads(thread, async function* ({ path, version, offset, length }) {
      yield* (await files.open(found.get(`${path} ${version}`) ?? unused(), { offset, length }))
        .body;
    });
  };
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
  const refusal = { status: 500, headers: [] };
  let started: Promise<ClientServer> | undefined;
  const handover = new Handover(server, { name: role, rules: portRules(role) });
  handover.threads = {
    isClosed: false,
    adopt: (socket, port) => {
      started ??= startClientServer({
        ...CLIENT_SERVER_STAND_INS,
        ...{ host: '127.0.0.1', port: undefined, what: 'test thread', thread: clientThread() },
        ...(services && { handleCalls: filesForThread(services.files, services.resolveLinks) }),
        ...{ respond: unused, onRefused: unused, logger: silentLogger },
        ...{ tooMany: refusal, headTooLarge: refusal, notHttp: refusal, openFileMaxCount: 1 },
        ...{ headersTimeoutMs: 10_000, requestTimeoutMs: 30_000, writeStallMs },
        bounds: { limit: 1e6, refuseFrom: 1e6, dropFrom: 1e6 },
        peers: { socketMaxCount: 1, headTimeoutMs: 1, stallTimeoutMs: 1 },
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
