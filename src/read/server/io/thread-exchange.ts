/** One request that a serving thread has forwarded, and its response, as the main thread sees them. */
import type { MessagePort } from 'node:worker_threads';
import { fromWireError } from '../../../base/errors.ts';
import type { Field } from '../../../base/http/header-map.ts';
import { GONE, RemoteChunks } from '../../../load/fill/io/store-thread/chunk-port.ts';
import type { PieceFlow } from '../../../load/fill/pieces.ts';
import { pairsOf, type ThreadResponse, type ThreadRead } from '../../read-plan.ts';
import { PieceExchange, type ExchangeUses } from './piece-exchange.ts';
import type { FromThread, WholeResponse } from './threads/thread-messages.ts';

export interface ThreadRequest extends ThreadRead {
  readonly method: string;
  readonly headers: readonly Field[];
  /** Absent where the request has none. Ends early with an error when the client leaves. */
  readonly body?: AsyncIterable<Uint8Array>;
}

type Head = Pick<ThreadResponse, 'status' | 'headers'>;

export class ThreadExchange extends PieceExchange {
  readonly request: ThreadRequest;

  constructor(message: Extract<FromThread, { kind: 'request' }>, uses: ExchangeUses) {
    const { id, method, target, hasBody } = message;
    super(id, uses);
    const handOver = (port: MessagePort): void => {
      this.post({ kind: 'body', id, port });
    };
    const body = hasBody ? new RemoteChunks(handOver, GONE) : undefined;
    const headers = pairsOf(message.headers);
    this.request = { method, target, headers, via: uses.via, ...(body && { body }) };
  }

  /** @param responding never rejects */
  async respondWith(responding: Promise<ThreadResponse>): Promise<void> {
    const response = await responding;
    if (response.rest) {
      this.post({ kind: 'begin', id: this.id, response: plainOf(response) });
      this.finish(await response.rest);
    } else this.sendWhole(response);
  }

  sendWhole(response: ThreadResponse): void {
    this.post({ kind: 'response', id: this.id, response: plainOf(response) });
  }

  /** @throws the error of a source that fails before any byte has left. Later ones cut the connection. */
  async sendRange(
    head: Head,
    { length, pieces }: { readonly length: number; readonly pieces: PieceFlow },
  ): Promise<void> {
    this.begin(head, length);
    if (length === 0) this.sendWhole(head);
    await this.sendPieces(pieces, length);
  }

  /** Lets the thread make the body. @throws as {@link sendRange} */
  async produce(head: Head, order: unknown): Promise<void> {
    const ended = this.nextEnd();
    this.post({ kind: 'produce', id: this.id, head: plainOf(head), order });
    const end = await ended;
    if (end === 'gone') return;
    if (end.fault?.kind === 'broken') this.fail(fromWireError(end.fault.error), end.sentBytes);
    else this.finish();
  }

  /** The head leaves with the first bytes. @param length Infinity: the body ends with {@link finish} */
  begin(head: Head, length: number): void {
    this.head = { status: head.status, headers: head.headers.flat(), length };
  }

  finish(bytes: Uint8Array = new Uint8Array()): void {
    this.post({ kind: 'finish', id: this.id, bytes });
  }

  advise(advice: unknown): void {
    this.uses.post({ kind: 'advice', advice });
  }
}

function plainOf({ status, headers, body }: ThreadResponse): WholeResponse {
  return { status, headers: headers.flat(), ...(body && { body }) };
}
