/** The requests that this thread is answering by itself. */
import type { Resumed } from '../../../../data/pieces.ts';
import type { ReadPlan } from '../../../read-plan.ts';
import type { ClientResponse } from './client-response.ts';
import { OwnExchange, type OwnUses } from './streamed-read.ts';
import { OwnPeerExchange, type OwnPeerParts } from './own-peer-exchange.ts';
import type { SenderParts } from '../sending/range-sender.ts';

/** Time between two checks for peers that take too long. */
const LOOK_MS = 50;

interface PlanEnds extends Pick<OwnUses, 'onForward'> {
  /** The response has ended without the main thread. */
  readonly onDone?: (() => void) | undefined;
}

export class OwnExchanges {
  readonly #parts: SenderParts & OwnPeerParts;
  readonly #onOver: () => void;
  #runningCount = 0;
  /**
   * Why no `Set`: one whose entries come and go with each request is copied every few requests, and each
   * copy keeps those before it from being collected with the young objects.
   */
  readonly #asking: OwnPeerExchange[] = [];
  #looking: NodeJS.Timeout | undefined;

  constructor(parts: SenderParts & OwnPeerParts, onOver: () => void) {
    this.#parts = parts;
    this.#onOver = onOver;
  }

  get count(): number {
    return this.#runningCount + this.#asking.length;
  }

  run(response: ClientResponse, answer: ReadPlan, ends: PlanEnds): void {
    if ('endpoint' in answer) {
      const leave = (): void => {
        const last = this.#asking.pop();
        if (last && last !== exchange) this.#asking[this.#asking.indexOf(exchange)] = last;
      };
      const onInstead = (instead: ReadPlan): void => {
        leave();
        this.run(response, instead, ends);
      };
      const uses = { onInstead, ...this.#usesOf(leave, ends) };
      const exchange = new OwnPeerExchange(response, answer, this.#parts, uses);
      this.#asking.push(exchange);
      this.#watch();
      exchange.start();
    } else {
      const uses = this.#usesOf(() => this.#runningCount--, ends);
      this.#runningCount++;
      new OwnExchange(response, answer, this.#parts, uses).start();
    }
  }

  #usesOf(leave: () => void, { onForward, onDone }: PlanEnds): OwnUses {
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
