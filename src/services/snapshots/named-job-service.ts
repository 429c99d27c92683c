/** Training jobs with a name, offered by every peer. While this peer leads, it ends the holds of silent jobs. */
import { repeat, type Timer } from '../../base/clock.ts';
import type { NamedJobStart } from '../../cluster/state/snapshots/apply-named-job.ts';
import type { CommandOf } from '../../cluster/state/commands.ts';
import {
  isOver,
  snapshotOfJob,
  type NamedJob,
  type NamedJobKey,
} from '../../cluster/state/snapshots/named-jobs.ts';
import type { NamedJobList, NamedJobStatus } from '../../contract/values.ts';
import type { Coordinator } from '../../load/job/leader/coordinator.ts';
import type { ClusterParts } from '../../coordination/cluster-parts.ts';
import { NO_CLIENT } from '../../write/once/attempt.ts';
import { catchUp, type CatchUpOptions } from '../catch-up.ts';

export interface NamedJobServiceOptions
  extends CatchUpOptions, Pick<ClusterParts, 'proposer' | 'state'> {
  readonly coordinator: Pick<Coordinator, 'isLeading'>;
}

type Fields<Kind extends 'namedJob.start' | 'namedJob.report'> = Omit<
  CommandOf<Kind>,
  'kind' | 'atMs'
>;

const TICK_MS = 1000;
/** Nobody can show life without a leader, so a new one waits this long before it ends a hold. */
const GRACE_MS = 5 * 60_000;
/** A batch system gives an id to another job after a long time. */
const SUCCEEDED_KEEP_MS = 30 * 86_400_000;
const EXPIRED_AT_ONCE_MAX_COUNT = 100;

export class NamedJobService {
  readonly #options: NamedJobServiceOptions;
  #leadsSinceMs: number | undefined;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: NamedJobServiceOptions) {
    this.#options = options;
    const follow = (): void => {
      if (!options.state.current.namedJobs || this.#isClosed) return;
      this.#timer ??= repeat(options.clock, TICK_MS, () => this.#expire());
    };
    options.state.onChange(follow);
    follow();
  }

  /** Works without a quorum, and is stale then. */
  async list(isMeant: (job: NamedJobKey) => boolean): Promise<NamedJobList> {
    const stale = !(await catchUp(this.#options));
    const { namedJobs = [], snapshots } = this.#options.state.current;
    const statusOf = (job: NamedJob): NamedJobStatus => {
      const { name, by, root, choice, id, state, seenAtMs, keepMs, batch } = job;
      const gone = !snapshotOfJob(snapshots.get(root), job);
      return { name, by, root, choice, id, state, gone, seenAtMs, keepMs, ...(batch && { batch }) };
    };
    return { jobs: namedJobs.filter((it) => isMeant(it) && !isOver(it)).map(statusOf), stale };
  }

  /** @throws snapshot_lost if the job's snapshot is gone */
  async start(fields: Fields<'namedJob.start'>, attempt = NO_CLIENT): Promise<NamedJobStart> {
    const { proposer, clock } = this.#options;
    const command = { kind: 'namedJob.start', ...fields, atMs: clock.wallMs() } as const;
    return (await attempt.commit(proposer, command)) as NamedJobStart;
  }

  async report(fields: Fields<'namedJob.report'>, attempt = NO_CLIENT): Promise<void> {
    const { proposer, clock } = this.#options;
    await attempt.commit(proposer, { kind: 'namedJob.report', ...fields, atMs: clock.wallMs() });
  }

  async forget(jobs: readonly NamedJobKey[], attempt = NO_CLIENT): Promise<void> {
    const command = { kind: 'namedJob.forget', jobs: jobs.map(keyOf) } as const;
    await attempt.commit(this.#options.proposer, command);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  /** By the wall clock, because the time is longer than a leader may last. */
  async #expire(): Promise<void> {
    const { state, clock, proposer, coordinator } = this.#options;
    this.#leadsSinceMs = coordinator.isLeading ? (this.#leadsSinceMs ?? clock.nowMs()) : undefined;
    if (this.#leadsSinceMs === undefined) return;
    const [ledMs, wallMs] = [clock.nowMs() - this.#leadsSinceMs, clock.wallMs()];
    const isDue = ({ state: own, keepMs, seenAtMs }: NamedJob): boolean => {
      const lifeMs = own === 'open' ? keepMs : own === 'succeeded' ? SUCCEEDED_KEEP_MS : Infinity;
      return wallMs - seenAtMs >= lifeMs && ledMs >= Math.min(lifeMs, GRACE_MS);
    };
    const due = (state.current.namedJobs ?? []).filter(isDue).slice(0, EXPIRED_AT_ONCE_MAX_COUNT);
    // What is not committed is due again at the next tick.
    await Promise.allSettled(
      due.map((it) =>
        proposer.commitAsLeader({ kind: 'namedJob.expire', job: keyOf(it), seenAtMs: it.seenAtMs }),
      ),
    );
  }
}

function keyOf({ name, by, root, choice }: NamedJobKey): NamedJobKey {
  return { name, by, root, choice };
}
