/**
 * A short response with bytes of another peer. All of them are here before anything leaves, so that until
 * then another plan can take its place. The peer has checked the bytes. A refusal of the peer is never a
 * response here.
 *
 * Longer ranges are relayed by `PeerRead`, which cannot do this job: here the head of the response is made
 * of the peer's record, which arrives with the bytes, and the bytes leave from the buffer that received
 * them. A timer, a signal and promises for each request would cost more than such a request.
 */
import { giveBackScratch, type HttpResponse } from '../../../../../base/net/io/http-connection.ts';
import type { ReadBudget } from '../../../../../cache/read-budget.ts';
import { formatDataRequest } from '../../../../../transfer/io/data-endpoint.ts';
import type {
  PeerConnections,
  TakenConnection,
} from '../../../../../transfer/io/peer-connections.ts';
import type { PlannedHead, ReadPlan, RemotePlan } from '../../../../read-plan.ts';
import { writeHead, type ClientResponse } from '../http/plain-response.ts';
import type { ShortTimers } from '../../../../../base/short-timers.ts';

export interface RemoteReadParts {
  readonly peers: PeerConnections;
  readonly room: ReadBudget;
  readonly writeStallMs: number;
  /** Longest wait for the peer, in milliseconds. Then other sources are tried. */
  readonly timers: ShortTimers;
  readonly nowMs: () => number;
}

/** `over`: the response is complete, or the client is gone. Undefined: the plan has failed. */
type OnEnd = (instead: ReadPlan | 'over' | undefined) => void;

export class RemoteRead {
  readonly #response: ClientResponse;
  readonly #plan: RemotePlan;
  readonly #parts: RemoteReadParts;
  readonly #onEnd: OnEnd;
  readonly #sinceMs: number;
  #taken: TakenConnection | undefined;
  #request: { ended(): void } | undefined;
  /** On its way to the client. */
  #sending: Buffer | undefined;
  /** The response is complete, the client is gone, or the plan has failed. */
  #isOver = false;

  constructor(response: ClientResponse, plan: RemotePlan, parts: RemoteReadParts, onEnd: OnEnd) {
    this.#response = response;
    this.#plan = plan;
    this.#parts = parts;
    this.#onEnd = onEnd;
    this.#sinceMs = parts.nowMs();
  }

  start(): void {
    const { peer, target } = this.#plan;
    const { endpoint, token } = peer;
    const taken = this.#parts.peers.take(endpoint);
    if (!taken) {
      this.#giveUp();
      return;
    }
    this.#taken = taken;
    this.#request = peer.begin();
    this.#response.once('close', () => {
      this.#closed();
    });
    taken.connection.begin(formatDataRequest({ endpoint, target, token }), {
      isWhole: true,
      resolve: (received) => {
        this.#received(received);
      },
      reject: () => {
        this.#failed('broken');
      },
    });
  }

  /** To be called now and then. */
  check(nowMs: number): void {
    if (this.#taken && nowMs - this.#sinceMs > this.#parts.timers.shortRangeMs)
      this.#failed('slow');
  }

  #received({ head: { status, headers }, bodyBytes, rest }: HttpResponse): void {
    const taken = this.#taken;
    if (!taken) return;
    this.#taken = undefined;
    this.#request?.ended();
    const { peers, room, writeStallMs } = this.#parts;
    let head: PlannedHead | undefined;
    let instead: ReadPlan | undefined;
    try {
      if (status === 200) head = this.#plan.headOf(headers, bodyBytes);
      else instead = this.#plan.insteadOf?.(headers);
      if (!head && !instead) this.#plan.peer.onFailed(status === 200 ? 'broken' : 'refused');
    } catch {
      // The next plan is made with the record of the main thread.
    }
    if (!head) {
      peers.giveBack(taken);
      this.#giveUp(instead);
      return;
    }
    const scratch = taken.connection.takeScratch();
    peers.giveBack(taken);
    room.take(scratch.length);
    this.#sending = scratch;
    const response = this.#response;
    response.socket?.setTimeout(writeStallMs);
    writeHead(response, head);
    // The head of the peer's response is not needed any more, so its place is free.
    if (!head.bytes) response.useRoom?.(scratch.subarray(0, rest.byteOffset - scratch.byteOffset));
    response.end(head.bytes ?? rest, () => {
      this.#sending = undefined;
      room.giveBack(scratch.length);
      giveBackScratch(scratch);
    });
    this.#plan.onSent();
  }

  #failed(why: 'broken' | 'slow'): void {
    if (!this.#taken) return;
    this.#letGo('it is asked for elsewhere');
    this.#plan.peer.onFailed(why);
    this.#giveUp();
  }

  #giveUp(instead?: ReadPlan): void {
    this.#isOver = true;
    this.#onEnd(instead);
  }

  /** The response is complete, or the client is gone. */
  #closed(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#letGo('the client is gone');
    // Not used again: the system may still read it.
    if (this.#sending) this.#parts.room.giveBack(this.#sending.length);
    this.#onEnd('over');
  }

  #letGo(reason: string): void {
    const taken = this.#taken;
    this.#taken = undefined;
    this.#request?.ended();
    taken?.connection.close(reason);
    taken?.lease.end();
  }
}
