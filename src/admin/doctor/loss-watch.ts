/**
 * When members have gone and repair has ended, the leader counts the lost files, for its log and for
 * `cluster status`. While some are lost it counts again, because a load or a verification may bring them back.
 */
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { LostFiles } from '../../base/model/lost-files.ts';
import type { ClusterParts } from '../../peers/cluster-parts.ts';
import { Patrol } from '../../repair/snapshots/patrol.ts';
import { countLostFiles, loadsToCount } from './lost-files.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { RepairReport } from '../../peers/peer-calls.ts';
import { countPartsOf } from '../../repair/verify/file-count.ts';

/** A count is repeated after so many times its own duration, at the earliest. */
const REST_FACTOR = 30;

interface Options extends Pick<ClusterParts, 'self' | 'state' | 'calls' | 'ring' | 'leader'> {
  readonly clock: Clock;
  readonly logger: Logger;
}

export class LossWatch {
  readonly #options: Options;
  readonly #patrol: Patrol;
  /** The last epoch in which this peer has begun to watch as the leader. */
  #epoch: number | undefined;
  #losses: readonly LostFiles[] = [];
  #isCounted = true;
  #dueMs = 0;

  constructor(options: Options) {
    this.#options = options;
    this.#patrol = new Patrol({ ...options, round: (_, signal) => this.#count(signal) });
    options.state.onChange(() => this.#follow());
  }

  /** Empty unless this peer leads. */
  report(): Pick<RepairReport, 'losses' | 'lossesUncounted'> {
    this.#follow();
    return { losses: this.#losses, ...(!this.#isCounted && { lossesUncounted: true }) };
  }

  close(): void {
    this.#patrol.close();
  }

  #follow(): void {
    const { self, state, leader } = this.#options;
    const epoch = leader() === self ? state.current.epoch : undefined;
    if (epoch === this.#epoch) return;
    [this.#epoch, this.#losses, this.#dueMs] = [epoch, [], 0];
    this.#isCounted = epoch === undefined || loadsToCount(state.current).length === 0;
    if (!this.#isCounted) this.#patrol.request();
  }

  /** False: it has to be repeated. */
  async #count(signal: StopSignal): Promise<boolean> {
    const { self, state, calls, clock, logger } = this.#options;
    const [epoch, beganMs] = [this.#epoch, clock.nowMs()];
    if (epoch === undefined || this.#dueMs === Infinity) return true;
    if (beganMs < this.#dueMs) return false;
    if (!(await calls.placementInOrder.ask(self, null).catch(() => false))) return false;
    const options = { ...countPartsOf(this.#options), state: state.current, clock };
    const isOver = (): boolean => signal.aborted || epoch !== this.#epoch;
    const { losses, isUnsure, uncounted } = await countLostFiles(options, isOver);
    if (isUnsure || uncounted !== undefined || isOver()) return false;
    for (const loss of losses) {
      if (!this.#losses.some(({ path }) => path === loss.path))
        logger.warn('files were lost with members that are gone: load the path again', { ...loss });
    }
    [this.#losses, this.#isCounted] = [losses, true];
    this.#dueMs = losses.length > 0 ? beganMs + REST_FACTOR * (clock.nowMs() - beganMs) : Infinity;
    return losses.length === 0;
  }
}
