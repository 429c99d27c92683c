/** Options of the threads that serve clients. */
import type { GateBounds } from '../../base/descriptors.ts';
import type { Grace } from '../../base/http/closing.ts';
import type { Logger } from '../../base/logger.ts';
import type { TlsPort } from '../../base/tls-files.ts';
import type { HotMemory } from '../hot-memory.ts';
import type { GuestClient, ThreadResponse, ThreadReport } from '../read-plan.ts';
import type { PortRules } from '../read-plan.ts';
import type { Responder, ThreadExchange } from './thread-exchange.ts';
import type { PeerReadBounds } from './threads/thread-messages.ts';

export interface ShortResponse extends ThreadResponse {
  readonly body?: Uint8Array;
}

/** What one thread is given for itself. */
export interface ThreadShare {
  /** Plain values. */
  readonly data: object;
  /** The thread has ended. It may be started again with the same data. */
  readonly onLost?: () => void;
}

/** A port of the main thread whose connections are handed to the serving threads. */
export interface GuestPort {
  readonly name: string;
  readonly rules: PortRules;
  /** Called for each request that the thread does not serve by itself. */
  readonly respond: (exchange: ThreadExchange, client: GuestClient) => void;
}

export interface ClientServerOptions extends Responder {
  readonly host: string;
  /** 0: any free port. Undefined: the threads only serve connections that are handed to them. */
  readonly port: number | undefined;
  /** For logs and errors: `S3 endpoint`. */
  readonly what: string;
  /** The response to connections beyond the bounds. */
  readonly tooMany: ShortResponse;
  /** The response to a request whose head is larger than {@link HEAD_MAX_BYTES}. */
  readonly headTooLarge: ShortResponse;
  /** The response to bytes that are not HTTP. */
  readonly notHttp: ShortResponse;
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
  /** Largest number of threads. Those after the first are started when it has too much to do. Default 1. */
  readonly threadMaxCount?: number;
  /** A thread that waits for less than the rest of the time has too much to do. Default 0.75. */
  readonly busyShare?: number;
  /** Threads that know the protocol, in place of this module's own. */
  readonly thread?: { readonly file: URL; readonly share: () => ThreadShare };
  /** Called with what a thread has served by itself. */
  readonly onReport?: (report: ThreadReport) => void;
  readonly logger: Logger;
}

/** Largest head of a request. Presigned URLs with long keys need more than most requests. */
export const HEAD_MAX_BYTES = 32 * 1024;
