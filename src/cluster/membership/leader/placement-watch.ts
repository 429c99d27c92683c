/**
 * Whether placement is in order: every segment lies on the peers that own it under the current ring, and
 * repair has nothing left to do.
 *
 * The leader asks each member whether its repair is idle. The responses do not come at the same moment, and
 * a peer can hand work to another one that has responded already, so one round of responses proves nothing.
 * Two rounds in a row prove it, when every member was idle in both and received no work in between.
 *
 * In a large cluster the rounds run in the background, with pauses that grow with the cluster: the
 * leader's other duties do not wait for its slowest member, and the polls cost the same in all.
 */
import type { Clock } from '../../../base/clock.ts';
import type { Epoch } from '../../../base/ids.ts';
import { FAN_OUT } from '../../../base/calls/relay-tree.ts';
import type { ClusterState } from '../../state/cluster-state.ts';
import { activeJobsIn, type JobRecord } from '../../state/records/job-record.ts';
import type { Member } from '../../state/records/member.ts';
import type { Call } from '../../../base/calls/peer-call.ts';
import { hasEndedLoads } from '../../state/records/loaded-paths.ts';

const PAUSE_MS_PER_MEMBER = 2;

/** The fields of a member's `RepairReport` that show whether its repair has ended. */
interface RepairState {
  readonly epoch: number | undefined;
  readonly idle: boolean;
  readonly requestCount: number;
  readonly appliedIndex: number;
}

export interface PlacementWatchOptions {
  readonly clock: Clock;
  readonly calls: { readonly repairStatus: Pick<Call<null, RepairState>, 'askAll'> };
  readonly state: () => ClusterState;
  readonly report: () => RepairState;
}

export class PlacementWatch {
  readonly #options: PlacementWatchOptions;
  /** Summary of the last round of responses; undefined when some member was not idle. */
  #quiet: string | undefined;
  /** Epoch and start generations of the members when placement was last found in order. */
  #inOrder: string | undefined;
  /** The last state with placement in order. Most rounds of the leader meet the same state again. */
  #stateInOrder: ClusterState | undefined;
  /** Infinite while a round runs in the background. */
  #nextRoundMs = 0;
  /** The last round in the background has proved the order, and `check` has not said so yet. */
  #isProved = false;
  #disturbedCount = 0;

  constructor(options: PlacementWatchOptions) {
    this.#options = options;
  }

  /**
   * True when placement was found in order, and since then the ring has not changed and no member has
   * started: a member may have lost its data before it started. Also true before the first job has ended,
   * because there is nothing to repair yet.
   */
  wasInOrder(): boolean {
    const state = this.#options.state();
    if (state === this.#stateInOrder) return true;
    const isInOrder = this.#inOrder === placeOf(state) || !hasEndedLoads(state);
    this.#stateInOrder = isInOrder ? state : undefined;
    return isInOrder;
  }

  /** A load has left copies on peers that are not their owners: placement has to be proved again. */
  disturb(): void {
    this.#quiet = this.#inOrder = this.#stateInOrder = undefined;
    this.#disturbedCount += 1;
  }

  /** Asks all members. True when the last two rounds prove that placement is in order. */
  async check(): Promise<boolean> {
    const { clock } = this.#options;
    const state = this.#options.state();
    if (state.members.size <= FAN_OUT) return this.#round(state);
    if (this.#isProved) {
      this.#isProved = false;
      return this.#inOrder === placeOf(state) && !needsFormerOwners(state);
    }
    if (clock.nowMs() < this.#nextRoundMs) return false;
    this.#nextRoundMs = Infinity;
    void this.#round(state).then((isProved) => {
      this.#isProved = isProved;
      this.#nextRoundMs = clock.nowMs() + PAUSE_MS_PER_MEMBER * state.members.size;
    });
    return false;
  }

  /** Never rejects. */
  async #round(state: ClusterState): Promise<boolean> {
    const [before, disturbedCount] = [this.#quiet, this.#disturbedCount];
    const quiet = await this.#askAll(state);
    this.#quiet = disturbedCount === this.#disturbedCount ? quiet : undefined;
    if (this.#quiet === undefined || this.#quiet !== before) return false;
    this.#inOrder = placeOf(state);
    return true;
  }

  /** Summary of the responses; undefined when some member is not idle or does not respond. */
  async #askAll(state: ClusterState): Promise<string | undefined> {
    const { members, epoch } = state;
    if (needsFormerOwners(state)) return undefined;
    const asked = [...members.values()].filter(isAwaited);
    // Why: a suspect member owns keys, and others may wait to hand data over to it.
    if (asked.some((member) => member.state === 'suspect')) return undefined;
    const { calls, report } = this.#options;
    const { appliedIndex } = report();
    const { responses, failed } = await calls.repairStatus.askAll(
      asked.map(({ id }) => id),
      null,
    );
    const reports = [...responses.values()];
    const isInOrder = reports.every(
      (each) => each.idle && each.epoch === epoch && each.appliedIndex >= appliedIndex,
    );
    if (failed.length > 0 || !isInOrder) return undefined;
    return `${placeOf(state)} ${reports.map(({ requestCount }) => requestCount).join(' ')}`;
  }
}

function placeOf({ members, epoch }: ClusterState): string {
  const starts = [...members.values()]
    .filter(isAwaited)
    .map(({ id, generation }) => [id, generation]);
  return JSON.stringify([epoch, starts]);
}

function needsFormerOwners({ jobs, epoch }: ClusterState): boolean {
  return activeJobsIn(jobs).some((job) => mayNeedFormerOwners(job, epoch));
}

function isAwaited({ state }: Member): boolean {
  return state === 'up' || state === 'suspect' || state === 'draining';
}

/**
 * Whether the job may still need segments that lie on former owners. Repair leaves the files of active
 * jobs alone. Only a job that began under the current ring needs no former owner.
 */
function mayNeedFormerOwners({ run, checkpoint }: JobRecord, epoch: Epoch): boolean {
  return !(run === 1 && checkpoint?.pass === 1 && checkpoint.epoch === epoch);
}
