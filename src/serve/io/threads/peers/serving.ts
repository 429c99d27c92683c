/**
 * What the thread of the data endpoint does: it listens for peers, reads what they ask for and sends
 * it. What it does not find by itself the main thread decides; see `serving-messages.ts`.
 */
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { parentPort } from 'node:worker_threads';
import { DescriptorGate } from '../../../../base/descriptors.ts';
import { RingloadError } from '../../../../base/errors.ts';
import { SocketProgress } from '../../../../base/http/progress.ts';
import { ReadBudget } from '../../../../cache/read-budget.ts';
import type { CloseOrder, ThreadNews } from '../../serving-thread.ts';
import { NICENESS, lowerPriority } from '../../../../data/io/thread-priority.ts';
import { ConnectionForms } from '../../../../tls/connection-forms.ts';
import { HOT_AGE_MS, HotBlocks } from '../sending/hot-blocks.ts';
import { OwnSegments } from './own-segments.ts';
import { SendBuffers } from '../sending/send-buffers.ts';
import { ServingConnection } from './serving-connection.ts';
import type { FromServing, ServingOptions, ToServing } from './serving-messages.ts';
import { ServingTurns } from '../sending/serving-turns.ts';
import { SourceFiles } from '../sending/source-files.ts';

/** How often the main thread is told what was read without it. */
const READS_MS = 1000;

/** @param given.own absent: the main thread is asked for everything */
export function servePeers(
  options: ServingOptions,
  given: { readonly own?: OwnSegments; readonly files?: SourceFiles } = {},
): void {
  lowerPriority(NICENESS.readers);
  const { own = new OwnSegments(), files = new SourceFiles(options.openFileMaxCount, nowMs) } =
    given;
  const gate = new DescriptorGate(options.bounds);
  const connections = new Map<Socket, ServingConnection>();
  const progress = new SocketProgress();
  const asking = new Map<number, ServingConnection>();
  let lastId = 0;
  let isClosing = false;
  let watching: NodeJS.Timeout | undefined;
  const parts = {
    own,
    files,
    buffers: new SendBuffers(),
    room: new ReadBudget(),
    hot: new HotBlocks(options.hot),
    turns: new ServingTurns(setImmediate),
    writeStallMs: options.writeStallMs,
    followStallMs: options.followStallMs,
    nowMs,
    newId: () => ++lastId,
    tell,
    onAsking: (id: number, connection: ServingConnection | undefined) => {
      if (connection) asking.set(id, connection);
      else asking.delete(id);
    },
  };

  /** Runs only while there are connections, so that an idle thread sleeps. */
  const watch = (): void => {
    watching ??= setInterval(() => {
      const entries = own.takeReads();
      if (entries.length > 0) tell({ kind: 'read', entries });
      if (progress.check(connections.keys())) tell({ kind: 'progress' });
      if (connections.size > 0) return;
      clearInterval(watching);
      watching = undefined;
    }, READS_MS).unref();
  };

  const endIfDone = (): void => {
    if (isClosing && connections.size === 0) tell({ kind: 'closed' });
  };

  const serve = (socket: Socket, isRefused: boolean): void => {
    const refusal = isRefused ? new RingloadError('overloaded', gate.reason) : undefined;
    const connection = new ServingConnection(socket, parts, refusal);
    connections.set(socket, connection);
    watch();
    socket.once('close', () => {
      connections.delete(socket);
      endIfDone();
    });
    if (isClosing) connection.finish();
  };
  const forms = new ConnectionForms(options.tls, serve, 'peers');
  const server = createServer({ noDelay: true }, (socket) => {
    const verdict = gate.enter(socket);
    if (verdict !== 'use') {
      tell({ kind: 'turned-away' });
      for (const connection of connections.values()) if (connection.isIdle) connection.close();
    }
    if (verdict === 'drop') {
      socket.destroy();
      return;
    }
    forms.enter(socket, verdict === 'refuse');
  });

  server.on('error', (error: NodeJS.ErrnoException) => {
    if (!server.listening)
      tell({ kind: 'deaf', systemCode: error.code ?? '', message: error.message });
  });

  server.listen(options.port, options.host, () => {
    tell({ kind: 'listening', port: (server.address() as AddressInfo).port });
  });

  const close = (): void => {
    isClosing = true;
    server.close();
    for (const connection of connections.values()) connection.finish();
    endIfDone();
  };

  parentPort?.on('message', (orders: readonly (ToServing | CloseOrder)[]) => {
    for (const order of orders) {
      if (order.kind === 'close') close();
      else asking.get(order.id)?.hear(order);
    }
  });

  setInterval(() => {
    parts.hot.age();
  }, HOT_AGE_MS).unref();
}

const nowMs = (): number => performance.now();
let messages: (FromServing | ThreadNews)[] = [];

/** In groups: each message between threads has a price. */
function tell(message: FromServing | ThreadNews): void {
  if (messages.length === 0) {
    setImmediate(() => {
      parentPort?.postMessage(messages);
      messages = [];
    });
  }
  messages.push(message);
}
