/**
 * A response to a plain request: head and first bytes leave in one piece. It has the length that its
 * head promises, or its connection ends. One that begins without a length is sent in chunks.
 */
import { STATUS_CODES } from 'node:http';
import { fieldsOfLines, linesOfFields, SAFE_IN_HEAD } from '../../../../../base/http/header-map.ts';
import type { FixedFields, PlannedHead } from '../../../../read-plan.ts';
import { FileBytes } from '../sending/memory-file.ts';
import type { SocketWrite } from '../sending/socket-files.ts';
import type { RingloadError } from '../../../../../base/errors.ts';
import { KEEP_ALIVE_S } from '../../../../../base/http/closing.ts';

/** What responses are written to: a response of `node:http`, or one of our own. */
export interface ClientResponse {
  readonly headersSent: boolean;
  /** Whether `write` and `end` take {@link FileBytes}. */
  readonly takesFiles?: boolean;
  /** Time without progress after which the client is cut off; 0: it may take all the time. */
  readonly socket: { setTimeout(ms: number): unknown } | null;
  /** @param headers names and values in turn */
  writeHead(status: number, headers: string[]): unknown;
  /** The head has these fields, too. */
  useFixed?(fixed: FixedFields): void;
  /** `done` is called when the system has taken them; or never, or with an error. */
  write(bytes: Uint8Array | FileBytes, done: (error?: Error | null) => void): unknown;
  /** See `SendOutlet`. */
  lend?(write: SocketWrite): Promise<number>;
  /** The last bytes, if any. */
  end(bytes?: Uint8Array | FileBytes, done?: () => void): unknown;
  /** The next bytes follow on `room` in memory: the head may be put at its end. */
  useRoom?(room: Buffer): void;
  writeContinue(): void;
  destroy(): unknown;
  /** Is told why `destroy` follows. A connection cannot pass that on. */
  noteFailure?(failure: RingloadError): void;
  /** The response was sent, or the client is gone. */
  once(event: 'close', listener: () => void): unknown;
}

export function writeHead(response: ClientResponse, { status, headers, fixed }: PlannedHead): void {
  if (fixed) response.useFixed?.(fixed);
  // Node recodes a Content-Disposition that follows the Content-Length.
  const all = !fixed || response.useFixed ? headers : [...fieldsOf(fixed).flat(), ...headers];
  response.writeHead(status, all as string[]);
}

function fieldsOf(fixed: FixedFields): Exclude<FixedFields, string> {
  return typeof fixed === 'string' ? fieldsOfLines(fixed) : fixed;
}

/** Sends a body. Its head waits for the first bytes, so that until then an error can be the response. */
export class BodyWriter {
  sentBytes = 0;
  readonly response: ClientResponse;
  readonly #head: PlannedHead;
  readonly #length: number;
  readonly #stallMs: number;

  /** @param stallMs a client that takes no bytes for this time is cut off */
  constructor(response: ClientResponse, head: PlannedHead, length: number, stallMs: number) {
    this.response = response;
    this.#head = head;
    this.#length = length;
    this.#stallMs = stallMs;
  }

  get takesFiles(): boolean | undefined {
    return this.response.takesFiles;
  }

  get isComplete(): boolean {
    return this.sentBytes === this.#length;
  }

  async lend(write: SocketWrite): Promise<number> {
    const count = (await this.response.lend?.(write)) ?? 0;
    this.sentBytes += count;
    return count;
  }

  write(bytes: Buffer | FileBytes, done: (error?: Error | null) => void, room?: Buffer): void {
    const { response } = this;
    if (!response.headersSent) {
      response.socket?.setTimeout(this.#stallMs);
      writeHead(response, this.#head);
      if (room) response.useRoom?.(room);
    }
    this.sentBytes += bytes.length;
    if (this.isComplete) response.end(bytes, done);
    else response.write(bytes, done);
  }
}

/** What is needed of a connection. */
export interface ResponseOutlet {
  write(pieces: readonly Uint8Array[], done: (error?: Error | null) => void): void;
  readonly takesFiles: boolean;
  sendFile(head: string, bytes: FileBytes, done: (error?: Error | null) => void): void;
  lend(write: SocketWrite): Promise<number>;
  setTimeout(ms: number): void;
  destroy(): void;
  /** Whether the connection takes another request. */
  keepsAlive(): boolean;
  /** All of it was given to the system. */
  onResponded(): void;
}

const KEEP_ALIVE_LINES = `Connection: keep-alive\r\nKeep-Alive: timeout=${KEEP_ALIVE_S}\r\n`;
const DATE_MS = 1000;

export class PlainResponse implements ClientResponse {
  readonly socket: ResponseOutlet;
  readonly #isHead: boolean;
  #head: { readonly status: number; readonly headers: readonly string[] } | undefined;
  #fixed: FixedFields | undefined;
  #isHeadSent = false;
  #room: Buffer | undefined;
  #unsentBytes = 0;
  #isChunked = false;
  #onClose: (() => void)[] = [];
  #isOver = false;

  constructor(outlet: ResponseOutlet, isHead: boolean) {
    this.socket = outlet;
    this.#isHead = isHead;
  }

  /** The response was sent, or the client is gone. */
  get isOver(): boolean {
    return this.#isOver;
  }

  get headersSent(): boolean {
    return this.#head !== undefined;
  }

  get takesFiles(): boolean {
    return this.socket.takesFiles;
  }

  writeHead(status: number, headers: readonly string[]): void {
    this.#head ??= { status, headers };
  }

  write(bytes: Uint8Array | FileBytes, done: (error?: Error | null) => void): void {
    this.#send(bytes, false, done);
  }

  end(bytes?: Uint8Array | FileBytes, done?: () => void): void {
    this.#send(bytes, true, (error) => {
      if (error) return;
      done?.();
      if (this.#isOver) return;
      this.over();
      this.socket.onResponded();
    });
  }

  async lend(write: SocketWrite): Promise<number> {
    const count = await this.socket.lend(write);
    this.#unsentBytes -= count;
    return count;
  }

  useFixed(fixed: FixedFields): void {
    this.#fixed = fixed;
  }

  useRoom(room: Buffer): void {
    this.#room = room;
  }

  writeContinue(): void {
    // A plain request has no `Expect` field.
  }

  destroy(): void {
    this.socket.destroy();
  }

  once(_event: 'close', listener: () => void): void {
    this.#onClose.push(listener);
  }

  /** It is complete, or the connection is gone. */
  over(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    for (const listener of this.#onClose) listener();
    this.#onClose = [];
  }

  #send(
    bytes: Uint8Array | FileBytes | undefined,
    isLast: boolean,
    done: (error?: Error | null) => void,
  ): void {
    if (this.#isOver) return;
    const hasBody = this.#hasBody;
    const body = hasBody && bytes && bytes.length > 0 ? bytes : undefined;
    const head = this.#isHeadSent ? '' : this.#begin(isLast ? (body?.length ?? 0) : undefined);
    if (this.#isChunked && head !== undefined && !(body instanceof FileBytes)) {
      this.socket.write(chunkOf(head, body, isLast), done);
      return;
    }
    this.#unsentBytes -= body?.length ?? 0;
    // Why: a client that waits for promised bytes would take the next response for them.
    const hasOtherLength = this.#unsentBytes < 0 || (isLast && hasBody && this.#unsentBytes > 0);
    if (head === undefined || hasOtherLength) this.destroy();
    else if (body instanceof FileBytes) this.socket.sendFile(head, body, done);
    else this.socket.write(this.#withHead(head, body), done);
  }

  /** In one piece where there is room for that. */
  #withHead(head: string, body: Uint8Array | undefined): Uint8Array[] {
    if (head === '') return body ? [body] : [];
    const room = this.#room;
    if (!body || !room || room.length < head.length) {
      const bytes = Buffer.from(head, 'latin1');
      return body ? [bytes, body] : [bytes];
    }
    const begin = room.length - head.length;
    room.write(head, begin, 'latin1');
    return [Buffer.from(room.buffer, room.byteOffset + begin, head.length + body.length)];
  }

  get #hasBody(): boolean {
    const status = this.#head?.status ?? 0;
    return !this.#isHead && status >= 200 && status !== 204 && status !== 304;
  }

  /** Undefined: it cannot be sent. @param bodyBytes undefined: more may follow */
  #begin(bodyBytes: number | undefined): string | undefined {
    const { status, headers } = this.#head ?? { status: 200, headers: [] };
    let text = statusLine(status);
    let lengthBytes: number | undefined;
    let isClosed = false;
    for (let at = 0; at + 1 < headers.length; at += 2) {
      const name = headers[at] ?? '';
      const value = headers[at + 1] ?? '';
      const line = lineOf(at / 2, name, value);
      if (!line) return undefined;
      if (line.known === 'content-length') lengthBytes = Number(value);
      else if (line.known === 'connection') isClosed = true;
      text += line.text;
    }
    if (this.#fixed) {
      const lines = typeof this.#fixed === 'string' ? this.#fixed : linesOfFields(this.#fixed);
      if (lines === undefined) return undefined;
      text += lines;
    }
    if (lengthBytes === undefined && this.#hasBody) {
      lengthBytes = bodyBytes;
      this.#isChunked = bodyBytes === undefined;
      text += this.#isChunked
        ? 'transfer-encoding: chunked\r\n'
        : `content-length: ${bodyBytes}\r\n`;
    }
    this.#unsentBytes = this.#hasBody ? (lengthBytes ?? 0) : 0;
    this.#isHeadSent = true;
    const ends = endsOfHeads();
    return text + (isClosed ? ends.plain : this.socket.keepsAlive() ? ends.keptAlive : ends.last);
  }
}

function chunkOf(head: string, body: Uint8Array | undefined, isLast: boolean): Uint8Array[] {
  const end = isLast ? '0\r\n\r\n' : '';
  if (!body) return [Buffer.from(head + end, 'latin1')];
  const start = Buffer.from(`${head}${body.length.toString(16)}\r\n`, 'latin1');
  return [start, body, Buffer.from(`\r\n${end}`)];
}

const statusLines: (string | undefined)[] = [];

export function statusLine(status: number): string {
  return (statusLines[status] ??= flat(
    `HTTP/1.1 ${status} `,
    STATUS_CODES[status] ?? 'unknown',
    '\r\n',
  ));
}

interface Line {
  readonly name: string;
  /** The name in lower case. */
  readonly known: string;
  value: string | undefined;
  /** With its end. */
  text: string;
}

/** By their places in the head: most lines of a response are those of the response before. */
const recentLines: Line[] = [];

/** Valid until the next call. Undefined: it cannot be sent. */
function lineOf(place: number, name: string, value: string): Line | undefined {
  let line = recentLines[place];
  if (line?.name !== name) {
    if (!SAFE_IN_HEAD.test(name)) return undefined;
    line = recentLines[place] = { name, known: name.toLowerCase(), value: undefined, text: '' };
  }
  if (line.value === value) return line;
  if (!SAFE_IN_HEAD.test(value)) return undefined;
  line.value = value;
  line.text = `${name}: ${value}\r\n`;
  return line;
}

/** In one piece of memory. V8 keeps a sum of texts as a tree, and walks it for every copy. */
function flat(...texts: string[]): string {
  return texts.join('');
}

let ends = { atMs: 0, plain: '', keptAlive: '', last: '' };

/** The date, what becomes of the connection, and the empty line: the same texts for a second. */
function endsOfHeads(): typeof ends {
  const nowMs = Date.now();
  if (Math.abs(nowMs - ends.atMs) >= DATE_MS) {
    const atMs = nowMs - (nowMs % DATE_MS);
    const endWith = (lines: string): string =>
      flat('Date: ', new Date(atMs).toUTCString(), '\r\n', lines, '\r\n');
    const last = endWith('Connection: close\r\n');
    ends = { atMs, plain: endWith(''), keptAlive: endWith(KEEP_ALIVE_LINES), last };
  }
  return ends;
}
