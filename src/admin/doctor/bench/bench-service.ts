/** Begins and ends the runs of `ringload bench`. The peer that is asked leads the run, so it needs no quorum. */
import { repeat, sleep, type Clock } from '../../../base/clock.ts';
import { toRingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import {
  joinedUse,
  type BenchEvent,
  type BenchRequest,
  type BenchUse,
} from '../../../contract/schemas/bench.ts';
import { HOLD_MS } from './bench-host.ts';
import { BenchRun, type BenchPeer, type RunParts } from './bench-run.ts';

export interface BenchServiceOptions extends RunParts {
  /** This peer first, and then the other members. */
  readonly peers: () => readonly BenchPeer[];
  readonly newId: () => string;
  readonly clock: Clock;
}

export class BenchService {
  readonly #options: BenchServiceOptions;

  constructor(options: BenchServiceOptions) {
    this.#options = options;
  }

  /** The events end with `conflict` while another run lasts. */
  async *run(request: BenchRequest, gone: AbortSignal): AsyncIterable<BenchEvent> {
    const { calls, clock, newId } = this.#options;
    const peers = this.#options.peers();
    const ids = peers.map(({ id }) => id);
    const hold = { run: newId(), leader: peers[0]?.address ?? '' };
    const run = new BenchRun(this.#options, request, hold.run, gone);
    const renewing = repeat(clock, HOLD_MS / 10, () => void calls.hold.askAll(ids, hold));
    try {
      const join = (peer: BenchPeer) =>
        calls.hold.ask(peer.id, hold).catch((thrown: unknown) => {
          const error = toRingloadError(thrown);
          if (error.code === 'conflict') throw error;
          return error;
        });
      yield* run.events(peers, join);
      if (!request.holds) return;
      yield { step: 'reads' };
      await sleep(clock, request.timeMs + 2 * HOLD_MS, gone);
    } finally {
      renewing.cancel();
      void calls.end.askAll(ids, hold);
    }
  }

  /** Over the next milliseconds. @param peer absent: this peer and all members */
  async watch(ms: number, peer?: PeerId): Promise<BenchUse> {
    const { calls, peers } = this.#options;
    const ids = peer === undefined ? peers().map(({ id }) => id) : [peer];
    const { responses } = await calls.watch.askAll(ids, { ms }, ms + calls.watch.deadlineMs);
    return joinedUse([...responses.values()]);
  }
}
