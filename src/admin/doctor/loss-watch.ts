/**
 * Finds loads that have lost whole files with members. Repair cannot see such a file, because its metadata is
 * gone too.
 *
 * When members have gone and repair has ended, the leader counts the lost files, for its log and for
 * `cluster status`. While some are lost it counts again, because a load or a verification may bring them back.
 */
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import { type LostFiles, lossText } from '../../base/model/lost-files.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import {
  type ProvedRecord,
  isProved,
  loadedPathsOf,
  mayHaveLost,
  provedLoadOf,
} from '../../cluster/state/records/loaded-paths.ts';
import type { ClusterParts } from '../../peers/cluster-parts.ts';
import { wholenessOf } from '../../versions/loads/whole-names.ts';
import { note } from './check.ts';
import type { CheckResult } from '../../http/contract/services.ts';
import type { Duty, RepairLoop } from '../../repair/repair-loop.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { RepairReport } from '../../peers/peer-calls.ts';
import { countPartsOf, type CountParts, ringNamesOf } from '../../repair/verify/ring-names.ts';

/** A count is repeated after so many times its own duration, at the earliest. */
const REST_FACTOR = 30;
/** What `doctor` spends on all loads together. */
const CHECK_MAX_MS = 3000;

interface Options extends Pick<ClusterParts, 'self' | 'state' | 'calls' | 'ring' | 'leader'> {
  readonly loop: RepairLoop;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class LossWatch {
  readonly #options: Options;
  readonly #duty: Duty;
  /** The last epoch in which this peer has begun to watch as the leader. */
  #epoch: number | undefined;
  #losses: readonly LostFiles[] = [];
  #isCounted = true;
  #dueMs = 0;

  constructor(options: Options) {
    this.#options = options;
    this.#duty = options.loop.add({ isRoutine: true, round: (_, signal) => this.#count(signal) });
    options.state.onChange(() => this.#follow());
  }

  /** Empty unless this peer leads. */
  report(): Pick<RepairReport, 'losses' | 'lossesUncounted'> {
    this.#follow();
    return { losses: this.#losses, ...(!this.#isCounted && { lossesUncounted: true }) };
  }

  #follow(): void {
    const { self, state, leader } = this.#options;
    const epoch = leader() === self ? state.current.epoch : undefined;
    if (epoch === this.#epoch) return;
    [this.#epoch, this.#losses, this.#dueMs] = [epoch, [], 0];
    this.#isCounted = epoch === undefined || loadsToCount(state.current).length === 0;
    if (!this.#isCounted) this.#duty.request();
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
    const { losses, isUnsure, uncounted } = await lossesOf(options, isOver);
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

interface CheckOptions extends CountParts {
  readonly state: ClusterState;
  readonly clock: Pick<Clock, 'nowMs'>;
}

export async function checkLostFiles(options: CheckOptions): Promise<readonly CheckResult[]> {
  const { clock } = options;
  const untilMs = clock.nowMs() + CHECK_MAX_MS;
  const { losses, uncounted: path } = await lossesOf(options, () => clock.nowMs() > untilMs);
  const results = losses.map((loss) => ({
    ...note('loads', lossText(loss), 'load the path again'),
    path: loss.path,
  }));
  if (path === undefined) return results;
  const text = `${path}: members have gone since its load, and there was no time to check that this load and the larger ones still have all files`;
  return [...results, { ...note('loads', text, `ringload cache check ${path}`), path }];
}

/** The small loads come first, so that a large one cannot take the time of all. */
function loadsToCount(state: ClusterState): ProvedRecord[] {
  return loadedPathsOf(state)
    .filter(isProved)
    .filter((load) => mayHaveLost(load, state))
    .sort((a, b) => a.fileCount - b.fileCount);
}

/** Needs a cluster whose repair has ended: metadata that moves may be missed. */
async function lossesOf(
  options: CheckOptions,
  isOver: () => boolean,
): Promise<{ losses: LostFiles[]; uncounted?: string; isUnsure?: true }> {
  const { state } = options;
  const losses: LostFiles[] = [];
  for (const load of loadsToCount(state)) {
    const { paths, fileCount, jobId } = load;
    const [path = ''] = paths;
    const names = await wholenessOf(load, state, ringNamesOf(options), isOver);
    if (names.state === 'unproved' && isOver()) return { losses, uncounted: path };
    if (names.state !== 'short') continue;
    if (names.cause === 'silence') return { losses, isUnsure: true };
    if (names.cause === 'loss' && paths.some((it) => provedLoadOf(state, it)?.jobId === jobId))
      losses.push({ path, fileCount, lostFiles: names.lackingCount });
  }
  return { losses };
}
