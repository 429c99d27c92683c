/**
 * What the main thread and a thread that serves clients or other peers say to each other. Plain values:
 * they are cloned.
 *
 * The thread speaks HTTP, reads, checks and sends. It forwards the requests that it does not serve. The main
 * thread gives it their bodies piece by piece, and the thread reports how each ended. Heads wait in the
 * thread for the first bytes, so that until then another response may take their place.
 */
import { parentPort, type MessagePort } from 'node:worker_threads';
import type { GateBounds } from '../../../../base/limits/descriptors.ts';
import type { WireError } from '../../../../base/errors.ts';
import { setFailpointHook, type Step } from '../../../../base/failpoint.ts';
import { inGroups } from '../../../../base/threads/in-groups.ts';
import type { TlsPort } from '../../../../base/tls-files.ts';
import type { SegmentKey } from '../../../../cache/segment-cache.ts';
import {
  MessageCalls,
  type CallMessage,
} from '../../../../transfer/io/store-thread/thread-calls.ts';
import type { HotMemory } from '../../hot-memory.ts';
import type { PeerConnectionsOptions } from '../../../../transfer/io/peer-connections.ts';
import type { MainPortClient, ThreadReport, PortRules, ServedRange } from '../../../read-plan.ts';
import type { ThreadPlace } from '../../thread-loads.ts';
import type { SendEnd } from './sending/sender.ts';
import type { ShortTimers } from '../../../../base/short-timers.ts';

/** What every thread that serves is started with. */
export interface ThreadOptions {
  readonly host: string;
  /** Undefined: the thread listens nowhere. */
  readonly port: number | undefined;
  readonly bounds: GateBounds;
  /** Most files that stay open while they are not read. */
  readonly openFileMaxCount: number;
  /** Memory for blocks that are read again and again; see `hot-blocks.ts`. */
  readonly hot: HotMemory;
  /** A client that takes no bytes for this time is cut off. */
  readonly writeStallMs: number;
  /** Absent: connections without TLS only. */
  readonly tls?: TlsPort | undefined;
  /** Whether the kernel is asked for the user of each connection. The data port then serves only the peer's own. */
  readonly asksForUser?: boolean | undefined;
  readonly hasFailpoints: boolean;
  readonly place: ThreadPlace;
  /** Of another thread that listens on the port; absent: there is none. */
  readonly listenerFd?: number | undefined;
  /** The last news; absent: there was none. */
  readonly news?: unknown;
}

export interface PeerThreadOptions extends ThreadOptions {
  /** A fill that stands still for this time is not followed any longer. */
  readonly followStallMs: number;
}

export interface ClientThreadOptions extends ThreadOptions {
  readonly rules: PortRules;
  /** The raw response to connections beyond the bounds. */
  readonly tooMany: string;
  readonly headersTimeoutMs: number;
  readonly requestTimeoutMs: number;
  readonly peers: PeerReadBounds;
}

/** A connection that the main thread has accepted. */
export interface HandedConnection {
  /** A descriptor that the thread owns, with what the main thread has read of it; or a relay, without TLS. */
  readonly via: { readonly fd: number; readonly bytes: Uint8Array } | MessagePort;
  readonly client: MainPortClient;
  readonly rules: PortRules;
}

/** How this thread reads from other peers. */
export interface PeerReadBounds extends PeerConnectionsOptions {
  readonly timers?: ShortTimers;
}

export interface WholeResponse {
  readonly status: number;
  /** Names and values in turn. */
  readonly headers: readonly string[];
  readonly body?: Uint8Array;
}

/** Part of a body. */
export type SentPiece =
  /** Of a resident segment: to be read from its file and checked. */
  | { readonly kind: 'place'; readonly range: ServedRange }
  | { readonly kind: 'chunk'; readonly bytes: Uint8Array };

export type ToThread =
  /** The thread is to accept no further requests. */
  | { readonly kind: 'close' }
  /** The thread is to accept no further connections, and to close when it has none left. */
  | { readonly kind: 'retire' }
  | { readonly kind: 'connection'; readonly connection: HandedConnection }
  | { readonly kind: 'response'; readonly id: number; readonly response: WholeResponse }
  /** The beginning of a response. Blanks follow it until `finish` brings the rest. */
  | { readonly kind: 'begin'; readonly id: number; readonly response: WholeResponse }
  | { readonly kind: 'finish'; readonly id: number; readonly bytes: Uint8Array }
  /** `head`: comes with the first piece, and says how long the body is. Infinity: until `finish`. */
  | {
      readonly kind: 'piece';
      readonly id: number;
      readonly piece: SentPiece;
      readonly head?: WholeResponse & { readonly length: number };
    }
  /** The thread makes the body, and sends `ended` for all of it. */
  | {
      readonly kind: 'produce';
      readonly id: number;
      readonly head: WholeResponse;
      readonly order: unknown;
    }
  /** The thread is to respond by itself, with the file that the route has named. */
  | { readonly kind: 'read'; readonly id: number; readonly named: unknown }
  /** What was sent cannot be completed. */
  | { readonly kind: 'cut'; readonly id: number }
  /** The request's body goes into this port, see `chunk-port.ts`. */
  | { readonly kind: 'body'; readonly id: number; readonly port: MessagePort }
  /** See `PortThreads.notify`. */
  | { readonly kind: 'news'; readonly news: unknown }
  /** A port needs room for new connections. */
  | { readonly kind: 'close-idle' }
  | { readonly kind: 'call'; readonly call: CallMessage }
  | { readonly kind: 'advice'; readonly advice: unknown };

export type FromThread =
  | { readonly kind: 'listening'; readonly port: number; readonly fd: number }
  | { readonly kind: 'listen-failed'; readonly systemCode: string; readonly message: string }
  /** A response has sent or received bytes. Sent up to four times a second. */
  | { readonly kind: 'progress' }
  /** After `close`: the last response has ended. */
  | { readonly kind: 'closed' }
  /** The thread is busy with several connections. Sent up to four times a second. */
  | { readonly kind: 'busy' }
  | { readonly kind: 'call'; readonly call: CallMessage; readonly port?: MessagePort | undefined }
  | { readonly kind: 'turned-away' }
  | { readonly kind: 'failpoint'; readonly name: Step }
  | {
      readonly kind: 'request';
      readonly id: number;
      readonly method: string;
      readonly target: string;
      /** Names and values in turn, as received. */
      readonly headers: readonly string[];
      readonly isOwnUser?: boolean | undefined;
      readonly hasBody: boolean;
      /** The whole body, if it is small and has come with its head. */
      readonly bytes?: Uint8Array | undefined;
      /** Absent at the thread's own port. */
      readonly client?: MainPortClient | undefined;
    }
  /** A piece has ended. */
  | { readonly kind: 'ended'; readonly id: number; readonly end: PieceEnd }
  /** The client has closed its side of the connection. */
  | { readonly kind: 'left'; readonly id: number }
  /** The response was sent, or the client is gone. The last message about this request. */
  | { readonly kind: 'over'; readonly id: number }
  /** Reads of other peers that the thread has served by itself: one entry of the index for each. */
  | { readonly kind: 'read'; readonly entries: Uint32Array }
  /** A block of a segment that the thread found by itself does not match its checksum. */
  | { readonly kind: 'corrupt'; readonly key: SegmentKey }
  /** A fill was followed to its end: bytes that came from the ring, and those from the disk. */
  | { readonly kind: 'followed'; readonly ringBytes: number; readonly diskBytes: number }
  /** What the thread has served to clients by itself. */
  | { readonly kind: 'report'; readonly report: ThreadReport };

export interface PieceEnd {
  readonly sentBytes: number;
  /** Absent: all of it was sent. */
  readonly fault?:
    | Exclude<SendEnd, { kind: 'sent' }>
    | { readonly kind: 'broken'; readonly error: WireError };
}

/** The port that a message takes along. Whoever drops the message has to close it. */
export function portOf(message: ToThread | FromThread): MessagePort | undefined {
  if (message.kind === 'connection' && !('fd' in message.connection.via))
    return message.connection.via;
  return message.kind !== 'listening' && 'port' in message ? message.port : undefined;
}

/**
 * Makes a thread end itself between two turns of its event loop. `Worker.terminate` aborts the whole
 * process if it meets the thread while `koffi` loads or declares a function.
 */
export const END_OF_THREAD = 'end';

export function hearMainThread(listener: (message: ToThread) => void): void {
  parentPort?.on('message', (messages: readonly ToThread[] | typeof END_OF_THREAD) => {
    if (messages === END_OF_THREAD) process.exit();
    for (const message of messages) listener(message);
  });
}

export const postToMainThread = inGroups<FromThread>(setImmediate, (messages) =>
  parentPort?.postMessage(
    messages,
    messages.flatMap((message) => portOf(message) ?? []),
  ),
);

/** The main thread counts the steps of this one, and acts on them. */
export function reportFailpoints({ hasFailpoints }: ThreadOptions): void {
  if (!hasFailpoints) return;
  setFailpointHook((name): undefined => {
    parentPort?.postMessage([{ kind: 'failpoint', name: name as Step }] satisfies FromThread[]);
  });
}

/** The calls of this thread's engine. */
export const mainThreadCalls = new MessageCalls((call, port) => {
  postToMainThread({ kind: 'call', call, port });
});
