/** Tells the states of loads and snapshots, at the leader. The count of a large load serves many callers. */
import type { Call } from '../base/calls/peer-call.ts';
import { within, type Clock } from '../base/clock.ts';
import type { JobId } from '../base/ids.ts';
import {
  SILENCE,
  UNCOUNTED,
  unproved,
  type LoadCondition,
} from '../base/model/reports/path-state.ts';
import { loadedPathsOf, type PathRecord } from '../cluster/state/records/loaded-paths.ts';
import type { RepairStatus } from '../repair/repairer.ts';
import { isRepaired, peersOn } from '../repair/ring-moves.ts';
import { countLoad, type LoadCountOptions } from './load-count.ts';
import type { SnapshotWatch } from './snapshots/snapshot-watch.ts';

export interface LoadStatesOptions extends LoadCountOptions {
  readonly snapshots: Pick<SnapshotWatch, 'conditionOf'>;
  readonly clock: Clock;
  readonly calls: LoadCountOptions['calls'] & {
    readonly repairStatus: Pick<Call<null, RepairStatus>, 'askAll'>;
  };
}

interface Count {
  readonly epoch: number;
  /** Infinite while it runs. */
  freshUntilMs: number;
  readonly condition: Promise<LoadCondition>;
}

/** The result of a count stays fresh for this many times as long as the count took. */
const REST_FACTOR = 30;
/** How long a caller that asks for states waits for their counts. */
const PATIENCE_MS = 1000;

export class LoadStates {
  readonly #options: LoadStatesOptions;
  #counts = new WeakMap<PathRecord, Count>();

  constructor(options: LoadStatesOptions) {
    this.#options = options;
  }

  /** Forgets all counts, because data may be lost. */
  doubt(): void {
    this.#counts = new WeakMap();
  }

  /** A count that takes too long is reported as `unproved`, and goes on for the next caller. */
  async conditionsOf(jobIds: readonly JobId[]): Promise<LoadCondition[]> {
    const { clock, state, snapshots, placement, calls } = this.#options;
    const loads = new Map(loadedPathsOf(state.current).map((load) => [load.jobId, load]));
    const told = jobIds.map((id) => snapshots.conditionOf(id));
    const untilMs = clock.nowMs() + PATIENCE_MS;
    const countAll = async (): Promise<void> => {
      let isSettled: Promise<boolean> | undefined;
      for (const [at, id] of jobIds.entries()) {
        const load = !told[at] && loads.get(id);
        if (!load) continue;
        const known = this.#freshCountOf(load);
        if (load.state !== 'SUCCEEDED') told[at] = unproved(`its load is ${load.state}`);
        else if (known) told[at] = await known.condition;
        else if (clock.nowMs() < untilMs && (await (isSettled ??= isRepaired(calls, placement()))))
          told[at] = await (this.#freshCountOf(load) ?? this.#count(load)).condition;
      }
    };
    await within(clock, PATIENCE_MS, countAll());
    const isSilent = !peersOn(placement()).every(placement().isReachable);
    return told.map((it = UNCOUNTED) =>
      isSilent && it.pathState === 'whole' ? unproved(SILENCE) : it,
    );
  }

  #freshCountOf(load: PathRecord): Count | undefined {
    const { clock, placement } = this.#options;
    const count = this.#counts.get(load);
    const isFresh = count?.epoch === placement().epoch && clock.nowMs() < count.freshUntilMs;
    return isFresh ? count : undefined;
  }

  #count(load: PathRecord): Count {
    const { clock, placement } = this.#options;
    const beganMs = clock.nowMs();
    const condition = countLoad(this.#options, load).then(
      (found) => {
        count.freshUntilMs = beganMs + REST_FACTOR * (clock.nowMs() - beganMs);
        return found;
      },
      () => {
        count.freshUntilMs = 0;
        return UNCOUNTED;
      },
    );
    const count: Count = { epoch: placement().epoch, freshUntilMs: Infinity, condition };
    this.#counts.set(load, count);
    return count;
  }
}
