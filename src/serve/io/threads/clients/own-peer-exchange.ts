/**
 * One request that this thread answers by itself with bytes of another peer. All of them are here
 * before anything leaves, so that until then the request can be given to the main thread, which knows
 * other sources. The peer has checked the bytes. A refusal of the peer is never an answer here.
 */
import type { ReadBudget } from '../../../../cache/read-budget.ts';
import type { DistantAnswer, OwnAnswer, OwnHead } from '../../../read-plan.ts';
import type { ClientResponse } from './client-response.ts';
import { formatDataRequest } from '../../../../data/io/data-endpoint.ts';
import { giveBackScratch, type HttpResponse } from '../../../../wire/io/http-connection.ts';
import type { PeerConnections, TakenConnection } from '../../../../data/io/peer-connections.ts';
import type { OwnUses } from './streamed-read.ts';

export interface OwnPeerParts {
  readonly peers: PeerConnections;
  readonly room: ReadBudget;
  readonly writeStallMs: number;
  /** Longest wait for the peer, in milliseconds. Then the main thread answers: it knows other sources. */
  readonly shortMaxMs: number;
  readonly nowMs: () => number;
}

interface PeerUses extends OwnUses {
  /** In place of both: the request is to be answered in that way. */
  readonly onInstead: (answer: OwnAnswer | DistantAnswer) => void;
}

export class OwnPeerExchange {
  readonly #response: ClientResponse;
  readonly #answer: DistantAnswer;
  readonly #parts: OwnPeerParts;
  readonly #uses: PeerUses;
  readonly #sinceMs: number;
  #taken: TakenConnection | undefined;
  /** On its way to the client. */
  #sending: Buffer | undefined;
  /** Answered, the client is gone, or the main thread answers. */
  #isOver = false;

  constructor(
    response: ClientResponse,
    answer: DistantAnswer,
    parts: OwnPeerParts,
    uses: PeerUses,
  ) {
    this.#response = response;
    this.#answer = answer;
    this.#parts = parts;
    this.#uses = uses;
    this.#sinceMs = parts.nowMs();
  }

  start(): void {
    const taken = this.#parts.peers.take(this.#answer.endpoint);
    if (!taken) {
      this.#forward();
      return;
    }
    this.#taken = taken;
    this.#response.once('close', () => {
      this.#closed();
    });
    taken.connection.begin(formatDataRequest(this.#answer), {
      isWhole: true,
      resolve: (answered) => {
        this.#answered(answered);
      },
      reject: () => {
        this.#failed('broken');
      },
    });
  }

  /** To be called now and then. */
  check(nowMs: number): void {
    if (this.#taken && nowMs - this.#sinceMs > this.#parts.shortMaxMs) this.#failed('slow');
  }

  #answered({ head: { status, headers }, bodyBytes, rest }: HttpResponse): void {
    const taken = this.#taken;
    if (!taken) return;
    this.#taken = undefined;
    const { peers, room, writeStallMs } = this.#parts;
    let head: OwnHead | undefined;
    let instead: OwnAnswer | DistantAnswer | undefined;
    try {
      if (status === 200) head = this.#answer.headOf(headers, bodyBytes);
      else instead = this.#answer.insteadOf?.(headers);
      if (!head && !instead) this.#answer.onFailed(status === 200 ? 'broken' : 'refused');
    } catch {
      // The client is to get an error.
    }
    if (!head) {
      peers.giveBack(taken);
      this.#forward(instead);
      return;
    }
    const scratch = taken.connection.takeScratch();
    peers.giveBack(taken);
    room.take(scratch.length);
    this.#sending = scratch;
    const response = this.#response;
    response.socket?.setTimeout(writeStallMs);
    response.on('error', ignore);
    response.writeHead(head.status, head.headers as string[]);
    // The head of the peer's answer is not needed any more, so its place is free.
    response.useRoom?.(scratch.subarray(0, rest.byteOffset - scratch.byteOffset));
    response.end(rest, () => {
      this.#sending = undefined;
      room.giveBack(scratch.length);
      giveBackScratch(scratch);
    });
    this.#answer.onSent();
  }

  #failed(why: 'broken' | 'slow'): void {
    if (!this.#taken) return;
    this.#letGo('it is asked for elsewhere');
    this.#answer.onFailed(why);
    this.#forward();
  }

  #forward(instead?: OwnAnswer | DistantAnswer): void {
    this.#isOver = true;
    if (instead) this.#uses.onInstead(instead);
    else this.#uses.onForward();
  }

  /** Answered, or the client is gone. */
  #closed(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#letGo('the client is gone');
    // Not used again: the system may still read it.
    if (this.#sending) this.#parts.room.giveBack(this.#sending.length);
    this.#uses.onOver();
  }

  #letGo(reason: string): void {
    const taken = this.#taken;
    this.#taken = undefined;
    taken?.connection.close(reason);
    taken?.lease.end();
  }
}

function ignore(): void {
  // The error closes the connection, and the writer listens for that.
}
