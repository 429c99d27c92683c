/**
 * Serves the calls about moves on every peer: runs the round that the leader asks for, at most one for each
 * job, takes the offers of other peers, and tells a catch-up what is lacking. All end with the run of their job.
 */
import type { Call } from '../../../../base/calls/peer-call.ts';
import { within } from '../../../../base/clock.ts';
import { errorFields, RingloadError } from '../../../../base/errors.ts';
import type { JobId, PeerId } from '../../../../base/ids.ts';
import { StopController } from '../../../../base/stop-signal.ts';
import type {
  LackingReply,
  LackingRequest,
  MoveOffer,
  MoveReply,
  MoveRequest,
  OfferReply,
  PassRef,
} from '../../protocol.ts';
import { findLacking, type LackingParts } from './lacking-items.ts';
import { MoveRound, type RoundParts } from './move-round.ts';
import { takeOffer, type TakerParts } from './offer-taker.ts';
import type { StoppingPeers } from '../../../../cluster/membership/stopping.ts';
import type { Executor } from '../executor.ts';

export type MoverOptions = RoundParts &
  LackingParts &
  TakerParts & {
    readonly calls: {
      readonly taskMove: Call<MoveRequest, MoveReply>;
      readonly taskLacking: Call<LackingRequest, LackingReply>;
    };
    readonly executor: Executor;
    /** A peer that stops takes no copies, but offers its own. */
    readonly stopping: StoppingPeers;
  };

/** The moves of one run of a job on this peer. */
interface RunMoves {
  readonly run: number;
  readonly copying: StopController;
  /** The offers that are being taken. Their senders repeat them until they have ended. */
  readonly taking: Map<string, Promise<number[]>>;
  latest?: {
    readonly request: MoveRequest;
    readonly round: MoveRound;
    readonly stop: StopController;
    readonly ended: Promise<'done' | 'failed'>;
  };
}

/** A call returns after this time, so that its deadline need not cover the work. */
const WAIT_MAX_MS = 2000;
const ENDED = new RingloadError('cancelled', 'these moves have ended');

export class Mover {
  readonly #options: MoverOptions;
  readonly #runs = new Map<JobId, RunMoves>();

  constructor(options: MoverOptions) {
    this.#options = options;
    options.calls.taskMove.handle((request) => this.#move(request));
    options.calls.taskOffer.handle((offer, from) => this.#take(offer, from));
    options.calls.taskLacking.handle((request) => {
      if (options.executor.isOver(request.jobId, request.run)) throw ENDED;
      return findLacking(options, request);
    });
  }

  /** Must be called after every change of the replicated state. */
  sweep(): void {
    for (const [jobId, { run }] of this.#runs)
      if (this.#options.executor.isOver(jobId, run)) this.#end(jobId);
  }

  close(): void {
    for (const jobId of this.#runs.keys()) this.#end(jobId);
  }

  async #move(request: MoveRequest): Promise<MoveReply> {
    const { clock, logger } = this.#options;
    const moves = this.#movesOf(request);
    const known = moves.latest?.request;
    const lead = known ? request.term - known.term || request.round - known.round : 1;
    if (lead < 0) throw ENDED;
    if (lead > 0 || !moves.latest) {
      const stop = new StopController();
      const round = new MoveRound(this.#options, request, stop);
      moves.latest?.stop.abort(ENDED);
      const ended = round.run().then(
        (isPlaced) => (isPlaced ? 'done' : 'failed'),
        (thrown: unknown) => {
          if (!stop.aborted) logger.warn('copies of a load were not moved', errorFields(thrown));
          return 'failed' as const;
        },
      );
      moves.latest = { request, round, stop, ended };
    }
    const { round, ended } = moves.latest;
    const state = (await within(clock, WAIT_MAX_MS, ended)) ?? 'running';
    return { state, fullPeers: [...round.fullPeers] };
  }

  async #take(offer: MoveOffer, from: PeerId): Promise<OfferReply> {
    const { clock } = this.#options;
    if (this.#options.stopping.isStopping(this.#options.self))
      throw new RingloadError('cancelled', 'this peer is shutting down');
    const { taking, copying } = this.#movesOf(offer);
    const name = JSON.stringify([from, offer]);
    const taken =
      taking.get(name) ??
      takeOffer(this.#options, from, offer, copying).finally(() => taking.delete(name));
    taking.set(name, taken);
    const refused = await within(clock, WAIT_MAX_MS, taken);
    return refused ? { refused } : 'running';
  }

  /** @throws cancelled if the run has ended */
  #movesOf({ jobId, run }: PassRef): RunMoves {
    const known = this.#runs.get(jobId);
    if (this.#options.executor.isOver(jobId, run) || (known && known.run > run)) throw ENDED;
    if (known?.run === run) return known;
    this.#end(jobId);
    const moves: RunMoves = { run, copying: new StopController(), taking: new Map() };
    this.#runs.set(jobId, moves);
    return moves;
  }

  #end(jobId: JobId): void {
    const moves = this.#runs.get(jobId);
    this.#runs.delete(jobId);
    moves?.copying.abort(ENDED);
    moves?.latest?.stop.abort(ENDED);
  }
}
