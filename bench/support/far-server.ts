/**
 * The sample store as if it were in a cloud: each response begins late, a connection has a top rate, and
 * some connections crawl. It shares the processor with what is measured, so it speaks HTTP on bare
 * sockets, and all objects are views of one buffer. It ends TLS itself, since a proxy would copy every byte
 * once more. Requests have no body.
 */
import { once } from 'node:events';
import { type IncomingMessage, STATUS_CODES } from 'node:http';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import * as tls from 'node:tls';
import { KIB } from '../../src/base/units.ts';
import { ObjectSet } from '../../src/cli/sample/object-set.ts';
import { respond, type Bucket, type SampleReply } from '../../src/cli/sample/s3-response.ts';
import { readRequest } from '../../src/cli/sample/s3-request.ts';
import { crc64Of, s3Checksum, sameBytes } from './contents.ts';
import { type KeyFiles, tlsOptionsOf } from './node-server.ts';

export interface FarStoreOptions {
  readonly bucket: string;
  readonly count: number;
  readonly sizeBytes: number;
  /** A further bucket with so many objects of that size. */
  readonly other?: { readonly bucket: string; readonly count: number } | undefined;
  /** Until the head of a response about an object. */
  readonly responseMs: number;
  /** Until a page of a listing. */
  readonly listMs: number;
  /** Of one connection. */
  readonly bytesPerSecond: number;
  /** Every so many connections one has this rate, for as long as it lives. */
  readonly bad?: { readonly every: number; readonly bytesPerSecond: number } | undefined;
}

export interface FarConditions {
  /** Undefined: it has no TLS. */
  readonly keyFiles: KeyFiles | undefined;
  readonly hasChecksum: boolean;
}

/** Since the last request for them, which also lets the count of connections begin anew. */
export interface FarTotals {
  /** Bytes of objects that were written to sockets. */
  sentBytes: number;
  /** For objects. */
  requestCount: number;
  /** Most requests for objects under way at the same time. */
  atOnceCount: number;
  /** Bad connections that were asked for bytes. */
  badCount: number;
  cpuSeconds: number;
}

export const TOTALS_PATH = '/_totals';
/** One write has what a connection may send in this time. */
const PIECE = { ms: 50, minBytes: 8 * KIB };
/** A shorter wait is not worth a timer. */
const WAIT_MIN_MS = 2;
const BACKLOG = 4096;

export function keyOf(number: number): string {
  return `object-${String(number).padStart(10, '0')}`;
}

export class FarServer implements AsyncDisposable {
  readonly #options: FarStoreOptions & FarConditions;
  readonly #checksums: Bucket['checksums'];
  readonly #objects: ObjectSet;
  readonly #otherObjects: ObjectSet;
  readonly #sockets = new Set<Socket>();
  readonly #server: Server;
  #totals: FarTotals = {
    sentBytes: 0,
    requestCount: 0,
    atOnceCount: 0,
    badCount: 0,
    cpuSeconds: 0,
  };
  #cpuBefore = process.cpuUsage();
  #connectionCount = 0;
  #runningCount = 0;

  constructor(options: FarStoreOptions & FarConditions) {
    this.#options = options;
    const accept = (socket: Socket): void => {
      this.#accept(socket);
    };
    this.#server = options.keyFiles
      ? tls.createServer({ ...tlsOptionsOf(options.keyFiles), noDelay: true }, accept)
      : createServer({ noDelay: true }, accept);
    const value = options.hasChecksum ? crc64Of(sameBytes(0, options.sizeBytes)) : undefined;
    const checksum = value === undefined ? undefined : s3Checksum(() => value);
    this.#checksums = () => checksum;
    this.#objects = objectsOf(options.count, options.sizeBytes);
    this.#otherObjects = objectsOf(options.other?.count ?? 0, options.sizeBytes);
  }

  /** @returns the endpoint */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1', BACKLOG), 'listening');
    const { port } = this.#server.address() as AddressInfo;
    return `${this.#options.keyFiles ? 'https' : 'http'}://127.0.0.1:${port}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await once(this.#server.close(), 'close');
  }

  #accept(socket: Socket): void {
    const { bucket: name, other, bad, bytesPerSecond, responseMs, listMs } = this.#options;
    const isBad = ++this.#connectionCount % (bad?.every ?? Infinity) === 0;
    const sender = new Sender(socket, isBad && bad ? bad.bytesPerSecond : bytesPerSecond);
    const [{ contentOf }, checksums] = [sender, this.#checksums];
    const buckets: readonly [Bucket, Bucket] = [
      { name, objects: this.#objects, contentOf, checksums },
      { name: other?.bucket ?? '', objects: this.#otherObjects, contentOf, checksums },
    ];
    let text = '';
    let isMet = false;
    let isRunning = false;
    const ended = (): void => {
      if (isRunning) this.#runningCount--;
      isRunning = false;
    };
    const count = (byteCount: number): void => void (this.#totals.sentBytes += byteCount);
    this.#sockets.add(socket);
    socket.on('error', () => undefined);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      ended();
    });
    socket.on('data', (bytes) => {
      text += bytes.toString('latin1');
      if (!text.endsWith('\r\n\r\n')) return;
      const incoming = parseRequest(text);
      text = '';
      const request = readRequest(incoming);
      const bucket = buckets[other && request?.bucket === other.bucket ? 1 : 0];
      if (incoming.url === TOTALS_PATH) socket.end(this.#takeTotals());
      else if (!request) socket.destroy();
      else if (request.key === '') {
        sender.send(respond(request, bucket), request.operation === 'list' ? listMs : 0);
      } else {
        ended();
        isRunning = true;
        this.#totals.requestCount++;
        this.#totals.atOnceCount = Math.max(this.#totals.atOnceCount, ++this.#runningCount);
        if (isBad && !isMet && request.operation === 'get') {
          isMet = true;
          this.#totals.badCount++;
        }
        sender.send(respond(request, bucket), responseMs, { count, ended });
      }
    });
  }

  #takeTotals(): string {
    const { user, system } = process.cpuUsage(this.#cpuBefore);
    const body = JSON.stringify({ ...this.#totals, cpuSeconds: (user + system) / 1e6 });
    this.#totals = { sentBytes: 0, requestCount: 0, atOnceCount: 0, badCount: 0, cpuSeconds: 0 };
    this.#cpuBefore = process.cpuUsage();
    this.#connectionCount = 0;
    const headers = { connection: 'close', 'content-length': String(body.length) };
    return headOf({ status: 200, headers }) + body;
  }
}

function objectsOf(count: number, sizeBytes: number): ObjectSet {
  const objects = new ObjectSet();
  // As after an upload in parts, so that no client takes it for an MD5.
  const etag = `${'0'.repeat(32)}-2`;
  for (let number = 0; number < count; number++) objects.put(keyOf(number), sizeBytes, etag);
  return objects;
}

interface PacedBody {
  readonly count: (byteCount: number) => void;
  readonly ended: () => void;
}

/** The responses of one connection. A piece is written when the rate has allowed all of it. */
class Sender {
  readonly #socket: Socket;
  readonly #bytesPerMs: number;

  constructor(socket: Socket, bytesPerSecond: number) {
    this.#socket = socket;
    this.#bytesPerMs = bytesPerSecond / 1000;
  }

  readonly contentOf: Bucket['contentOf'] = (_object, offset, length) =>
    sameBytes(offset, length, Math.max(PIECE.minBytes, Math.ceil(this.#bytesPerMs * PIECE.ms)));

  /** @param paced absent for a document, which has no limit of rate */
  send(reply: SampleReply, delayMs: number, paced?: PacedBody): void {
    const socket = this.#socket;
    const pieces = (reply.body as Iterable<Uint8Array>)[Symbol.iterator]();
    let dueMs = 0;
    const write = (piece: Uint8Array): void => {
      if (socket.destroyed) return;
      paced?.count(piece.length);
      socket.write(piece, next);
    };
    const next = (): void => {
      const step = pieces.next();
      if (step.done === true) {
        paced?.ended();
        return;
      }
      if (paced) dueMs += step.value.length / this.#bytesPerMs;
      const waitMs = dueMs - performance.now();
      if (waitMs > WAIT_MIN_MS) setTimeout(write, waitMs, step.value).unref();
      else write(step.value);
    };
    setTimeout(() => {
      dueMs = performance.now();
      // The head and a short body leave in one system call.
      socket.cork();
      socket.write(headOf(reply), 'latin1');
      next();
      socket.uncork();
    }, delayMs);
  }
}

function parseRequest(head: string): IncomingMessage {
  const [first = '', ...lines] = head.slice(0, -4).split('\r\n');
  const [method, url] = first.split(' ');
  const headers: Record<string, string> = {};
  for (const line of lines) {
    const colon = line.indexOf(':');
    headers[line.slice(0, colon).toLowerCase()] = line.slice(colon + 1).trim();
  }
  return { method, url, headers } as IncomingMessage;
}

function headOf({ status, headers }: Omit<SampleReply, 'body'>): string {
  let head = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n`;
  for (const name in headers) head += `${name}: ${headers[name] ?? ''}\r\n`;
  return `${head}\r\n`;
}
