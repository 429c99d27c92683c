/**
 * What the leader does before it commits the stop or the failure of a run. It has the owners send out their
 * new records (`run-news.ts`). The members that miss those get a mark, as they would after a successful pass.
 *
 * A run that fails without having loaded anything leaves no mark. The store is usually unreachable then, so a
 * member could not confirm its files.
 */
import { gather, type Call } from '../../base/calls/peer-call.ts';
import { within, type Clock } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { JobId } from '../../base/ids.ts';
import { withoutSlow } from '../../base/model/placement.ts';
import type { Command } from '../../cluster/state/commands.ts';
import { isActiveState, rootsOf, type JobRecord } from '../../cluster/state/records/job-record.ts';
import { fewPathsAbove } from '../../cluster/state/records/loaded-paths.ts';
import type { Untold } from './run-news.ts';
import type { RingView } from '../../cluster/membership/ring-view.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import type { Proposer } from '../../cluster/membership/consensus/proposer.ts';

export interface UnfinishedRunsOptions {
  readonly call: Call<JobId, Untold>;
  readonly state: ReplicatedState;
  readonly proposer: Proposer;
  readonly ring: RingView;
  readonly clock: Clock;
}

/**
 * This is shorter than the time after which a peer proposes a stop again, so only one of its attempts is
 * committed.
 */
const ATTEMPT_MAX_MS = 2000;

export class UnfinishedRuns {
  readonly #options: UnfinishedRunsOptions;
  readonly #marking = new Map<JobId, Promise<void>>();

  constructor(options: UnfinishedRunsOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the command may be committed.
   * @throws an error that makes the sender propose the command again
   */
  prepare(command: Command): Promise<void> | undefined {
    const isStop = command.kind === 'job.stop';
    if (!isStop && (command.kind !== 'job.finish' || command.state !== 'FAILED')) return undefined;
    const { state, clock } = this.#options;
    const job = state.current.jobs.get(command.jobId);
    if (!job?.numbers || !isActiveState(job.state)) return undefined;
    const mayHaveLoaded = isStop || (command.checkpoint.counters['loadedFiles'] ?? 0) > 0;
    const marking =
      this.#marking.get(job.id) ??
      this.#mark(job, mayHaveLoaded).finally(() => this.#marking.delete(job.id));
    this.#marking.set(job.id, marking);
    if (!isStop) return marking;
    const marked = marking.then(() => true);
    return within(clock, ATTEMPT_MAX_MS, marked).then((isMarked) => {
      if (!isMarked)
        throw new RingloadError('deadline_exceeded', `the stop of ${job.id} waits for a member`);
    });
  }

  async #mark({ id: jobId, run, spec }: JobRecord, mayHaveLoaded: boolean): Promise<void> {
    const { call, state, proposer } = this.#options;
    const { members, isReachable } = withoutSlow(this.#options.ring.readPlacement());
    const { responses } = await gather(members.filter(isReachable), (peer) =>
      call.askTogether(peer, jobId).catch((thrown: unknown): Untold => {
        if (toRingloadError(thrown).code !== 'method_not_allowed') throw thrown;
        return { peers: [], within: [] };
      }),
    );
    const reports = [...responses.values()];
    const replaced = reports.flatMap((report) => report.within);
    // The state does not have the paths of an index file, so the owners' reports have to supply them.
    const isIndexed = spec.index !== undefined;
    if (replaced.length === 0 && (isIndexed || !mayHaveLoaded)) return;
    const paths = isIndexed ? fewPathsAbove(replaced) : rootsOf(spec);
    const silent = members.filter((peer) => !responses.has(peer));
    const missed = [...new Set([...silent, ...reports.flatMap(({ peers }) => peers)])];
    const term = state.current.jobs.get(jobId)?.term;
    if (missed.length === 0 || term === undefined) return;
    try {
      await proposer.commitAsLeader({
        kind: 'job.missed',
        jobId,
        run,
        term,
        paths,
        missed,
        isUnfinished: true,
      });
    } catch (thrown) {
      // The run has ended meanwhile.
      if (toRingloadError(thrown).code !== 'stale_term') throw thrown;
    }
  }
}
