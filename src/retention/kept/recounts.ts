/**
 * The leader's duty to keep the holdings of the loaded paths current (`records/holdings.ts`). It counts the
 * names of a path again once nothing has changed there for a whole round. It also notes in the holding which
 * names may have gone with lost members.
 *
 * A new count must not hide a loss. So it is made only when repair has finished, and only if no name is lost.
 * A path with a loss keeps its old count until the files are restored, loaded again or freed.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import { errorText } from '../../base/errors.ts';
import type { JobId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { Proposer } from '../../cluster/membership/consensus/proposer.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import {
  currentCountOf,
  hasCatalogue,
  holdingOf,
  isBeingLoaded,
  lastChangeAt,
  overlap,
} from '../../cluster/state/records/holdings.ts';
import type { Recount } from '../../cluster/state/records/holding-record.ts';
import { loadedPathsOf, type PathRecord } from '../../cluster/state/records/loaded-paths.ts';
import { isOnRing } from '../../cluster/state/records/member.ts';
import { startsDigestOf } from '../../cluster/state/records/snapshot-record.ts';
import type { Duty, RepairLoop } from '../../repair/repair-loop.ts';
import type { RepairStatus } from '../../repair/repairer.ts';
import { areWitnessed, type WitnessCheck } from '../../versions/loads/witnesses.ts';
import { lossOf } from './name-verdict.ts';
import { PathCare, type PathCareOptions } from './path-care.ts';
import { watchedLoadOf } from './watched-paths.ts';

export interface RecountsOptions extends PathCareOptions {
  readonly calls: PathCareOptions['calls'] &
    WitnessCheck & { readonly repairStatus: Pick<Call<null, RepairStatus>, 'askAll'> };
  readonly proposer: Proposer;
  readonly loop: RepairLoop;
  readonly logger: Logger;
}

/** The most loads in one entry of the log. */
const BATCH_MAX_COUNT = 256;

export class Recounts {
  readonly #options: RecountsOptions;
  readonly #duty: Duty;
  /** The loads of which a count has shown more than their holdings say. */
  readonly #named = new Set<JobId>();
  /** The current state. Undefined unless this peer leads, and the cluster format has holdings. */
  #state: ClusterState | undefined;
  /** The newest change at the start of the last round. */
  #lastChange = 0;

  constructor(options: RecountsOptions) {
    this.#options = options;
    this.#duty = options.loop.add({ isRoutine: true, round: (_, signal) => this.#round(signal) });
  }

  /**
   * Starts a round if the state calls for one. Writes do not hurry the rounds, which get rarer while writes
   * go on.
   * @param state undefined if another peer leads
   */
  follow(state: ClusterState | undefined): void {
    const before = this.#state;
    this.#state = state;
    if (!state || isSame(before, state)) return;
    const hasLoadEnded = before?.loadedPaths !== state.loadedPaths && before?.jobs !== state.jobs;
    const isUrgent =
      hasLoadEnded || before?.epoch !== state.epoch || before.lastFree !== state.lastFree;
    if (isUrgent || this.#duty.isAtRest()) this.#duty.request();
  }

  request({ jobId }: PathRecord): void {
    if (!this.#state) return;
    this.#named.add(jobId);
    this.#duty.request();
  }

  async #round(signal: StopSignal): Promise<boolean> {
    const [state, restedUpTo] = [this.#state, this.#lastChange];
    if (!state) return true;
    this.#lastChange = state.changes.last;
    const due = loadedPathsOf(state).filter((load) => this.#isDue(load, state));
    for (const id of this.#named) if (!due.some((it) => it.jobId === id)) this.#named.delete(id);
    const resting = due.filter((load) => rests(load, state, restedUpTo));
    for (let at = 0; at < resting.length; at += BATCH_MAX_COUNT) {
      await this.#count(resting.slice(at, at + BATCH_MAX_COUNT), state, signal).catch(
        (thrown: unknown) =>
          this.#options.logger.debug('loaded paths are not counted yet', {
            reason: errorText(thrown),
          }),
      );
    }
    return due.length === 0 && state.changes.last === restedUpTo && isSame(this.#state, state);
  }

  #isDue(load: PathRecord, state: ClusterState): boolean {
    if (load.state !== 'SUCCEEDED') return false;
    const held = holdingOf(load, state);
    if (held.gone.length > 0 || this.#named.has(load.jobId)) return true;
    if (held.isWitnessed === false && [...state.members.values()].filter(isOnRing).length > 1)
      return true;
    return !held.loss && load.paths[0] !== '' && currentCountOf(load, held, state) === undefined;
  }

  async #count(
    loads: readonly PathRecord[],
    state: ClusterState,
    signal: StopSignal,
  ): Promise<void> {
    const { calls, proposer } = this.#options;
    const members = [...state.members.values()].filter(hasCatalogue).map(({ id }) => id);
    const { responses } = await calls.repairStatus.askAll(members, null);
    const isRepaired = (status?: RepairStatus): boolean =>
      status?.epoch === state.epoch && status.idle;
    if (!members.every((id) => isRepaired(responses.get(id)))) return;
    const witnessed = await areWitnessed(calls, members);
    const found: Recount[] = [];
    let repairedUpTo = 0;
    for (const load of loads) {
      const names = await new PathCare(this.#options, watchedLoadOf(load), signal).judgeNames(load);
      const { verdict, facts, fileCount, hasDoubts } = names;
      if (hasDoubts) continue;
      repairedUpTo = Math.max(repairedUpTo, names.repairedUpTo);
      // Only a loss that a count has shown needs its number stored. Witnesses can be asked again.
      const lost = verdict.names === 'lost' && !verdict.example && { fileCount: verdict.lostCount };
      found.push({
        jobId: load.jobId,
        ...(verdict.names === 'whole'
          ? fileCount !== undefined && { fileCount }
          : { loss: { ...lossOf(facts), ...lost } }),
      });
    }
    if (found.length === 0) return;
    await proposer.commitAsLeader({
      kind: 'paths.count',
      epoch: state.epoch,
      starts: startsDigestOf(state),
      afterChange: state.changes.last,
      areWitnessed: witnessed,
      repairedUpTo,
      found,
    });
    for (const { jobId } of found) this.#named.delete(jobId);
  }
}

/**
 * Whether the paths of the load are quiet: no change after `lastChange`, no active load, and no free that a
 * member has yet to carry out.
 */
function rests({ paths }: PathRecord, state: ClusterState, lastChange: number): boolean {
  const isOwed = ({ waitsFor }: Pick<ClusterState['frees'][number], 'waitsFor'>): boolean =>
    waitsFor.some((id) => hasCatalogue(state.members.get(id)));
  return (
    lastChangeAt(state.changes, paths) <= lastChange &&
    !isBeingLoaded(state, paths) &&
    !state.frees.some((free) => isOwed(free) && overlap([free.path], paths))
  );
}

function isSame(before: ClusterState | undefined, now: ClusterState): boolean {
  const { epoch, changes, loadedPaths } = now;
  return (
    before?.epoch === epoch &&
    before.changes.last === changes.last &&
    before.loadedPaths === loadedPaths
  );
}
