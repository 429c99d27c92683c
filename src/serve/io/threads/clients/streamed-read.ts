/**
 * One request that this thread answers by itself, segment by segment: from this cache or from the
 * segment's owner. What cannot be sent the main thread sends, from the byte that was reached: it
 * knows other sources, and what to do about damage.
 */
import type { FileBytes } from '../sending/memory-file.ts';
import type { SendOutlet } from '../sending/sender.ts';
import type { Resumed } from '../../../../data/pieces.ts';
import type { OwnAnswer, OwnPart, PeerPart } from '../../../read-plan.ts';
import type { ClientResponse } from './client-response.ts';
import { PartRelay, type RelayParts } from './part-relay.ts';
import { RangeSender, type SenderParts } from '../sending/range-sender.ts';

type OwnParts = SenderParts & RelayParts & { readonly writeStallMs: number };

/** An exchange calls exactly one of both, once. */
export interface OwnUses {
  /** The main thread is to answer. @param resumed present if a part was sent */
  readonly onForward: (resumed?: Resumed) => void;
  readonly onOver: () => void;
}

export class OwnExchange implements SendOutlet {
  readonly #response: ClientResponse;
  readonly #answer: OwnAnswer;
  readonly #parts: OwnParts;
  readonly #uses: OwnUses;
  #sentBytes = 0;
  #part: OwnPart | undefined;
  #sender: RangeSender | PartRelay | undefined;
  /** Answered, the client is gone, or the main thread answers. */
  #isOver = false;

  constructor(response: ClientResponse, answer: OwnAnswer, parts: OwnParts, uses: OwnUses) {
    this.#response = response;
    this.#answer = answer;
    this.#parts = parts;
    this.#uses = uses;
  }

  start(): void {
    const { status, headers, body } = this.#answer;
    const response = this.#response;
    response.on('error', ignore);
    response.once('close', () => {
      if (this.#isOver) return;
      this.#isOver = true;
      this.#sender?.stop();
      this.#part?.close();
      this.#uses.onOver();
    });
    if (body) {
      this.#send(body.first);
      return;
    }
    response.writeHead(status, headers as string[]);
    response.end();
  }

  write(bytes: Buffer | FileBytes, done: (error?: Error | null) => void, room?: Buffer): void {
    const { status, headers, body } = this.#answer;
    const response = this.#response;
    if (this.#sentBytes === 0) {
      response.socket?.setTimeout(this.#parts.writeStallMs);
      response.writeHead(status, headers as string[]);
      if (room) response.useRoom?.(room);
    }
    this.#sentBytes += bytes.length;
    if (this.#sentBytes === body?.length) response.end(bytes, done);
    else response.write(bytes, done);
  }

  get takesFiles(): boolean | undefined {
    return this.#response.takesFiles;
  }

  #send(part: OwnPart | PeerPart): void {
    if ('range' in part) this.#sendOwn(part);
    else this.#relay(part);
  }

  #relay(part: PeerPart): void {
    this.#sender = new PartRelay(part, (isSent) => {
      this.#sender = undefined;
      this.#goOn(isSent);
    });
    void this.#sender.start(this, this.#parts);
  }

  #sendOwn(part: OwnPart): void {
    this.#part = part;
    this.#sender = new RangeSender(this, { range: part.range }, this.#parts, (end) => {
      this.#part = undefined;
      part.close();
      if (end.kind === 'sent') part.onSent();
      this.#goOn(end.kind === 'sent');
    });
    this.#sender.start();
  }

  #goOn(isWhole: boolean): void {
    const { body } = this.#answer;
    if (this.#isOver || !body || this.#sentBytes === body.length) return;
    const next = isWhole ? body.next(this.#sentBytes) : undefined;
    if (next) {
      this.#send(next);
      return;
    }
    this.#isOver = true;
    const { version } = body;
    const sentBytes = this.#sentBytes;
    this.#uses.onForward(sentBytes > 0 ? { sentBytes, version } : undefined);
  }
}

function ignore(): void {
  // The error closes the connection, and the writer listens for that.
}
