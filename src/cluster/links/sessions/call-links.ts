/**
 * Short-lived links for a single request: dial, ask, close. Used by joiners, which have no link
 * yet, and for addresses whose peer id is unknown. They are separate from the one lasting link
 * between two peers.
 */
import { RingloadError } from '../../../base/errors.ts';
import { countDialFailure } from '../counters.ts';
import { unreachable } from '../../refusal.ts';
import type { LinkSession } from './session.ts';
import type { SessionContext, SessionRole } from './session-context.ts';
import type { Dialler, Hello, RemotePeer, Wire } from '../frames/wire.ts';

/** Peers of other clusters refuse a caller that names its own. */
export type Reach = 'cluster' | 'outside';

export interface CallLinksOptions extends Pick<SessionContext, 'clock' | 'limits' | 'counters'> {
  readonly dialler: Dialler;
  readonly hello: (reach: Reach) => Hello;
  readonly startSession: (remote: RemotePeer, wire: Wire, role: SessionRole) => LinkSession;
  /** Whether a caller may send requests of a type. */
  readonly mayRequest: (caller: Hello, type: string) => boolean;
}

export class CallLinks {
  readonly #options: CallLinksOptions;
  /** Calls from this peer whose dial is not finished; each entry aborts one. */
  readonly #aborts = new Set<() => void>();
  #acceptedCount = 0;

  constructor(options: CallLinksOptions) {
    this.#options = options;
  }

  get isFull(): boolean {
    return this.#acceptedCount >= this.#options.limits.callsMax;
  }

  accept(hello: Hello, wire: Wire): void {
    this.#acceptedCount++;
    this.#options.startSession(hello, wire, {
      purpose: 'call',
      dialledBySelf: false,
      dialNumber: hello.dialNumber,
      mayRequest: (type) => this.#options.mayRequest(hello, type),
      mayMessage: false,
    });
  }

  sessionEnded(session: LinkSession): void {
    if (!session.dialledBySelf) this.#acceptedCount--;
  }

  /** @throws peer_unreachable, peer_refused, deadline_exceeded, or the handler's error. */
  async request(
    address: string,
    type: string,
    payload: unknown,
    deadlineMs: number,
    reach: Reach,
  ): Promise<unknown> {
    const { clock } = this.#options;
    const dueMs = clock.nowMs() + deadlineMs;
    const session = await this.#open(address, deadlineMs, reach);
    try {
      return await session.request(type, payload, Math.max(0, dueMs - clock.nowMs()));
    } finally {
      session.close('closed');
    }
  }

  abortAll(): void {
    for (const abort of [...this.#aborts]) abort();
  }

  /** Dials `address` and opens a link to the peer that responds, within `deadlineMs`. */
  #open(address: string, deadlineMs: number, reach: Reach): Promise<LinkSession> {
    const { clock, counters, dialler, hello, startSession } = this.#options;
    counters.dials++;
    return new Promise((resolve, reject) => {
      const finish = (): void => {
        timer.cancel();
        this.#aborts.delete(abort);
      };
      const giveUp = (error: RingloadError): void => {
        finish();
        dial.abort();
        reject(error);
      };
      const abort = (): void => {
        giveUp(unreachable(address, 'this peer is closing'));
      };
      const timer = clock.setTimer(deadlineMs, () => {
        giveUp(
          new RingloadError('deadline_exceeded', `reach ${address}: not within ${deadlineMs} ms`),
        );
      });
      this.#aborts.add(abort);
      const said = hello(reach);
      const dial = dialler.dial(
        { address, hello: said },
        {
          onOpen: (remote, wire) => {
            finish();
            resolve(startSession(remote, wire, { ...CALLER, dialNumber: said.dialNumber }));
          },
          onFailure: (error) => {
            finish();
            countDialFailure(counters, error);
            reject(error);
          },
        },
      );
    });
  }
}

/** The called peer may respond to the request; it may not send requests or messages. */
const CALLER: Omit<SessionRole, 'dialNumber'> = {
  purpose: 'call',
  dialledBySelf: true,
  mayRequest: () => false,
  mayMessage: false,
};
