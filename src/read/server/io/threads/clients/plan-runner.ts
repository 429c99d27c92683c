/** The requests that this thread serves by itself. */
import type { ReadBudget } from '../../../../../cache/read-budget.ts';
import { formatDataRequest } from '../../../../../load/fill/io/data-endpoint.ts';
import type {
  PeerConnections,
  TakenConnection,
} from '../../../../../load/fill/io/peer-connections.ts';
import type { Resumed } from '../../../../../load/fill/pieces.ts';
import { giveBackScratch, type HttpResponse } from '../../../../../base/net/io/http-connection.ts';
import type {
  ListingPlan,
  ReadPlan,
  RemotePlan,
  StreamedPlan,
  PlannedHead,
} from '../../../../read-plan.ts';
import type { SenderParts } from '../sending/range-sender.ts';
import type { ClientResponse } from '../http/plain-response.ts';
import { StreamedRead, type ReadEnds } from './streamed-read.ts';

/** Time between two checks for peers that take too long. */
const LOOK_MS = 50;
/** While clients have not taken so many bytes of listings, further ones are left to the main thread. */
const LISTED_MAX_BYTES = 16 * 1024 * 1024;

interface PlanEnds extends Pick<ReadEnds, 'onForward'> {
  /** The response has ended without the main thread. */
  readonly onDone?: (() => void) | undefined;
}

export class PlanRunner {
  readonly #parts: SenderParts & RemoteReadParts;
  readonly #onOver: () => void;
  #runningCount = 0;
  #listedBytes = 0;
  /**
   * Why no `Set`: one whose entries come and go with each request is copied every few requests, and each
   * copy keeps those before it from being collected with the young objects.
   */
  readonly #asking: RemoteRead[] = [];
  #looking: NodeJS.Timeout | undefined;

  constructor(parts: SenderParts & RemoteReadParts, onOver: () => void) {
    this.#parts = parts;
    this.#onOver = onOver;
  }

  get count(): number {
    return this.#runningCount + this.#asking.length;
  }

  run(response: ClientResponse, answer: ReadPlan | ListingPlan, ends: PlanEnds): void {
    if ('list' in answer) this.#list(response, answer, ends);
    else if ('peer' in answer) {
      const leave = (): void => {
        const last = this.#asking.pop();
        if (last && last !== exchange) this.#asking[this.#asking.indexOf(exchange)] = last;
      };
      const onInstead = (instead: ReadPlan): void => {
        leave();
        this.run(response, instead, ends);
      };
      const uses = { onInstead, ...this.#usesOf(leave, ends) };
      const exchange = new RemoteRead(response, answer, this.#parts, uses);
      this.#asking.push(exchange);
      this.#watch();
      exchange.start();
    } else {
      const release = answer.body?.keep?.();
      const uses = this.#usesOf(() => {
        this.#runningCount--;
        release?.();
      }, ends);
      this.#runningCount++;
      new StreamedRead(response, answer, this.#parts, uses).start();
    }
  }

  #list(response: ClientResponse, { list }: ListingPlan, ends: PlanEnds): void {
    if (this.#listedBytes >= LISTED_MAX_BYTES) {
      ends.onForward();
      return;
    }
    const { onOver } = this.#usesOf(() => this.#runningCount--, ends);
    let isOver = false;
    let heldBytes = 0;
    this.#runningCount++;
    response.once('close', () => {
      isOver = true;
      this.#listedBytes -= heldBytes;
      onOver();
    });
    void list().then(({ status, headers, bytes }) => {
      if (isOver) return;
      this.#listedBytes += heldBytes = bytes?.length ?? 0;
      response.socket?.setTimeout(this.#parts.writeStallMs);
      response.writeHead(status, headers as string[]);
      response.end(bytes);
    });
  }

  #usesOf(leave: () => void, { onForward, onDone }: PlanEnds): ReadEnds {
    return {
      onForward: (resumed?: Resumed) => {
        leave();
        onForward(resumed);
      },
      onOver: () => {
        leave();
        onDone?.();
        this.#onOver();
      },
    };
  }

  /** While any peer is waited for: a timer for each request would cost more than the request. */
  #watch(): void {
    this.#looking ??= setInterval(() => {
      const nowMs = this.#parts.nowMs();
      for (const exchange of [...this.#asking]) exchange.check(nowMs);
      if (this.#asking.length > 0) return;
      clearInterval(this.#looking);
      this.#looking = undefined;
    }, LOOK_MS);
  }
}

export interface RemoteReadParts {
  readonly peers: PeerConnections;
  readonly room: ReadBudget;
  readonly writeStallMs: number;
  /** Longest wait for the peer, in milliseconds. Then the main thread takes over: it knows other sources. */
  readonly shortMaxMs: number;
  readonly nowMs: () => number;
}

interface PeerUses extends ReadEnds {
  /** In place of both: the request is to follow that plan. */
  readonly onInstead: (answer: StreamedPlan | RemotePlan) => void;
}

/**
 * One request that this thread serves by itself with bytes of another peer. All of them are here
 * before anything leaves, so that until then the request can be given to the main thread, which knows
 * other sources. The peer has checked the bytes. A refusal of the peer is never a response here.
 *
 * Longer ranges are relayed by `PeerRead`, which cannot do this job: here the head of the response is made
 * of the peer's record, which arrives with the bytes, and the bytes leave from the buffer that received
 * them. A timer, a signal and promises for each request would cost more than such a request.
 */
class RemoteRead {
  readonly #response: ClientResponse;
  readonly #answer: RemotePlan;
  readonly #parts: RemoteReadParts;
  readonly #uses: PeerUses;
  readonly #sinceMs: number;
  #taken: TakenConnection | undefined;
  #request: { ended(): void } | undefined;
  /** On its way to the client. */
  #sending: Buffer | undefined;
  /** The response is complete, the client is gone, or the main thread has taken over. */
  #isOver = false;

  constructor(
    response: ClientResponse,
    answer: RemotePlan,
    parts: RemoteReadParts,
    uses: PeerUses,
  ) {
    this.#response = response;
    this.#answer = answer;
    this.#parts = parts;
    this.#uses = uses;
    this.#sinceMs = parts.nowMs();
  }

  start(): void {
    const { peer, target } = this.#answer;
    const { endpoint, token } = peer;
    const taken = this.#parts.peers.take(endpoint);
    if (!taken) {
      this.#forward();
      return;
    }
    this.#taken = taken;
    this.#request = peer.begin();
    this.#response.once('close', () => {
      this.#closed();
    });
    taken.connection.begin(formatDataRequest({ endpoint, target, token }), {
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
    this.#request?.ended();
    const { peers, room, writeStallMs } = this.#parts;
    let head: PlannedHead | undefined;
    let instead: StreamedPlan | RemotePlan | undefined;
    try {
      if (status === 200) head = this.#answer.headOf(headers, bodyBytes);
      else instead = this.#answer.insteadOf?.(headers);
      if (!head && !instead) this.#answer.peer.onFailed(status === 200 ? 'broken' : 'refused');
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
    response.writeHead(head.status, head.headers as string[]);
    // The head of the peer's response is not needed any more, so its place is free.
    if (!head.bytes) response.useRoom?.(scratch.subarray(0, rest.byteOffset - scratch.byteOffset));
    response.end(head.bytes ?? rest, () => {
      this.#sending = undefined;
      room.giveBack(scratch.length);
      giveBackScratch(scratch);
    });
    this.#answer.onSent();
  }

  #failed(why: 'broken' | 'slow'): void {
    if (!this.#taken) return;
    this.#letGo('it is asked for elsewhere');
    this.#answer.peer.onFailed(why);
    this.#forward();
  }

  #forward(instead?: StreamedPlan | RemotePlan): void {
    this.#isOver = true;
    if (instead) this.#uses.onInstead(instead);
    else this.#uses.onForward();
  }

  /** The response is complete, or the client is gone. */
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
    this.#request?.ended();
    taken?.connection.close(reason);
    taken?.lease.end();
  }
}
