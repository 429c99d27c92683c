/**
 * What a thread of the data endpoint does: it listens for peers, reads what they ask for and sends
 * it. What it does not find by itself the main thread decides; see `thread-messages.ts`.
 */
import { createServer, type Socket } from 'node:net';
import { DescriptorGate } from '../../../../../base/limits/descriptors.ts';
import { RingloadError } from '../../../../../base/errors.ts';
import { SocketProgress } from '../../../../../base/http/closing.ts';
import { kernelNamesCallers, markOwnUser } from '../../../../../base/net/io/socket-owner.ts';
import { isOfOwnUser } from '../../../../../base/net/own-user.ts';
import { ReadBudget } from '../../../../../cache/read-budget.ts';
import { NICENESS, lowerPriority } from '../../../../../transfer/io/thread-priority.ts';
import { ConnectionForms } from '../../../../../base/tls/connection-forms.ts';
import { HOT_AGE_MS, HotBlocks } from '../sending/hot-blocks.ts';
import type { OwnSegments } from './own-segments.ts';
import { SendBuffers } from '../sending/send-buffers.ts';
import { listenInThread } from '../http/own-listener.ts';
import { ThreadBalance } from '../http/thread-balance.ts';
import { PlainConnection } from '../http/plain-connection.ts';
import { PeerExchange, peerRequestOf, refuseConnection } from './peer-exchange.ts';
import {
  hearMainThread,
  postToMainThread as tell,
  type PeerThreadOptions,
} from '../thread-messages.ts';
import { ServingTurns } from '../sending/serving-turns.ts';
import type { SourceFiles } from '../sending/source-files.ts';

/** How often the main thread is told what was read without it. */
const READS_MS = 1000;
/** From the first byte of a head to its last. */
const HEAD_MAX_MS = 10_000;
/** A refused connection that sends no request is closed after this time. */
const REFUSED_MAX_MS = 1000;
const OTHER_USER = new RingloadError(
  'unauthenticated',
  "without a secret, the data endpoint is only for the peer's own user and root",
);

export function servePeers(
  options: PeerThreadOptions,
  { own, files }: { readonly own: OwnSegments; readonly files: SourceFiles },
): void {
  lowerPriority(NICENESS.readers);
  const gate = new DescriptorGate(options.bounds);
  const balance = new ThreadBalance(options.place);
  const { threadCount } = balance;
  const connections = new Map<Socket, PlainConnection>();
  const progress = new SocketProgress();
  const asking = new Map<number, PeerExchange>();
  let lastId = 0;
  let isClosing = false;
  let watching: NodeJS.Timeout | undefined;
  const parts = {
    own,
    files,
    buffers: new SendBuffers(),
    room: new ReadBudget(),
    hot: new HotBlocks(options.hot, { number: options.place.number, threadCount }),
    turns: new ServingTurns(setImmediate),
    writeStallMs: options.writeStallMs,
    followStallMs: options.followStallMs,
    nowMs,
    newId: () => ++lastId,
    post: tell,
    asking,
  };

  const reportReads = (): void => {
    const entries = own.takeReads();
    if (entries.length > 0) tell({ kind: 'read', entries });
  };

  /** Runs only while there are connections, so that an idle thread sleeps. */
  const watch = (): void => {
    watching ??= setInterval(() => {
      for (const connection of connections.values()) connection.check(nowMs());
      reportReads();
      parts.hot.trim();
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
    const isStranger = options.asksForUser === true && !isOfOwnUser(socket);
    if (isRefused || isStranger) {
      socket.setTimeout(REFUSED_MAX_MS, () => socket.destroy()).on('error', () => undefined);
      socket.once('data', () => {
        refuseConnection(
          socket,
          isStranger ? OTHER_USER : new RingloadError('overloaded', gate.reason),
        );
      });
      return;
    }
    const leave = (): void => {
      connections.delete(socket);
      endIfDone();
    };
    const connection = new PlainConnection(socket, {
      headersTimeoutMs: HEAD_MAX_MS,
      nowMs,
      isOnlyParser: true,
      keepsAlive: () => !isClosing,
      onRequest: (head, response) => {
        if (balance.dismisses(socket)) connection.dismiss();
        const request = head.method === 'GET' && peerRequestOf(head);
        if (request) new PeerExchange(request, response, parts).start();
        else refuseConnection(socket, errorOf(head.method));
      },
      onOther: (bytes) => {
        leave();
        refuseConnection(socket, errorOf(METHOD.exec(bytes.toString('latin1'))?.[1]));
      },
      onClose: leave,
    });
    // A half-open connection counts as closed.
    socket.once('end', () => socket.destroy());
    socket.once('finish', () => isClosing && socket.destroy());
    connections.set(socket, connection);
    watch();
    if (isClosing) connection.closeIfIdle(true);
  };
  const forms = new ConnectionForms(options.tls, serve, 'peers');
  const server = createServer({ noDelay: true }, (socket) => {
    const verdict = gate.enter(socket);
    if (verdict !== 'use') {
      tell({ kind: 'turned-away' });
      for (const connection of connections.values()) connection.closeIfIdle(true);
    }
    if (verdict === 'drop') {
      socket.destroy();
      return;
    }
    if (options.asksForUser) markOwnUser(socket);
    balance.enter(socket, 'open');
    forms.enter(socket, verdict === 'refuse');
  });

  own.accept((options.news ?? []) as string[]);
  if (options.asksForUser) kernelNamesCallers();
  listenInThread(server, options);

  const close = (): void => {
    isClosing = true;
    server.close();
    reportReads();
    for (const connection of connections.values()) connection.closeIfIdle(true);
    endIfDone();
  };

  hearMainThread((order) => {
    if (order.kind === 'close') close();
    else if (order.kind === 'retire') {
      server.close();
      balance.retire(close);
    } else if (order.kind === 'news') own.accept(order.news as string[]);
    else if ('id' in order) asking.get(order.id)?.receive(order);
  });

  setInterval(() => {
    parts.hot.age();
  }, HOT_AGE_MS).unref();
}

const METHOD = /^([A-Z]{1,16}) [!-~]+ HTTP\/1\.1\r\n/;

/** For a request that is not served. */
function errorOf(method = 'GET'): RingloadError {
  return method === 'GET'
    ? new RingloadError('invalid_argument', 'the request is no plain GET of HTTP/1.1')
    : new RingloadError('method_not_allowed', 'the data endpoint takes GET only');
}

const nowMs = (): number => performance.now();
