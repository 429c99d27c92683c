/** Options of a server that answers clients, and the requests and answers that it passes on. */
import type { RingloadError } from '../../base/errors.ts';
import type { GateBounds } from '../../base/descriptors.ts';
import type { Grace } from '../../base/http/progress.ts';
import type { Logger } from '../../base/logger.ts';
import type { TlsPort } from '../../base/tls-files.ts';
import type { HeldReads, PieceFlow } from '../../data/pieces.ts';
import type { HotMemory } from '../hot-memory.ts';
import type { OwnReads, Resumed } from '../own-answers.ts';
import type { PeerReadBounds } from './threads/clients/answer-messages.ts';

type Field = readonly [name: string, value: string];

export interface ThreadRequest {
  readonly method: string;
  /** As received. */
  readonly target: string;
  readonly headers: readonly Field[];
  /** Absent where the request has none. Ends early with an error when the client leaves. */
  readonly body?: AsyncIterable<Uint8Array>;
  /** Other peers are read by the thread that serves the client. */
  readonly via: HeldReads;
  /** A part of the answer was sent: the body of this one is the rest. Its head is not sent. */
  readonly resumed?: Resumed;
}

export interface ThreadAnswer {
  readonly status: number;
  /** With `content-length` where there is a body. */
  readonly headers: readonly Field[];
  readonly body?: Uint8Array | { readonly length: number; readonly pieces: PieceFlow };
  /**
   * Present if `body` is only the beginning, of an unknown length: blanks follow, so that the client
   * waits on, and then these bytes. Never rejects.
   */
  readonly rest?: Promise<Uint8Array>;
}

export interface ShortAnswer extends ThreadAnswer {
  readonly body?: Uint8Array;
}

/** What one thread is given for itself. */
export interface ThreadShare {
  /** Plain values. */
  readonly data: object;
  /** The thread has ended. It may be started again with the same data. */
  readonly onLost?: () => void;
}

export interface AnswerServerOptions {
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  /** For logs and errors: `S3 endpoint`. */
  readonly what: string;
  /** Never rejects. */
  readonly answer: (request: ThreadRequest) => Promise<ThreadAnswer>;
  /** In place of an answer whose body failed before a byte of it had left. */
  readonly failed: (error: RingloadError, request: ThreadRequest) => ThreadAnswer;
  /** The answer to connections beyond the bounds. */
  readonly tooMany: ShortAnswer;
  /** The answer to a request whose head is larger than {@link HEAD_MAX_BYTES}. */
  readonly headTooLarge: ShortAnswer;
  /** The answer to bytes that are not HTTP. */
  readonly notHttp: ShortAnswer;
  readonly bounds: GateBounds;
  /** Files that the thread keeps open. */
  readonly openFileMaxCount: number;
  /** Memory for blocks that are read again and again. Default: nothing is kept. */
  readonly hot?: HotMemory;
  readonly peers: PeerReadBounds & { readonly token: () => string | undefined };
  readonly headersTimeoutMs: number;
  /** A client is cut off when the body of its request stands still for this time while it is read. */
  readonly requestTimeoutMs: number;
  /** A client that takes no bytes for this time is cut off. Default a minute. */
  readonly writeStallMs?: number;
  /** Absent: `close` cuts open responses at once. */
  readonly grace?: Grace;
  /** Absent: connections without TLS only. */
  readonly tls?: TlsPort | undefined;
  /** Called for each connection that the gate refused. */
  readonly onRefused: () => void;
  /** Called for each chunk that was sent. */
  readonly recycle?: (chunk: Uint8Array) => void;
  /** Largest number of threads. Those after the first are started when it has too much to do. Default 1. */
  readonly threadMaxCount?: number;
  /** A thread that waits for less than the rest of the time has too much to do. Default 0.75. */
  readonly busyShare?: number;
  /** Threads that know the protocol, in place of this module's own. */
  readonly thread?: { readonly file: URL; readonly share: () => ThreadShare };
  /** Called with the reads that a thread answered by itself. */
  readonly onOwnReads?: (reads: OwnReads) => void;
  readonly logger: Logger;
}

/** Largest head of a request. Presigned URLs with long keys need more than most requests. */
export const HEAD_MAX_BYTES = 32 * 1024;
