/**
 * Makes sure that a run which stops or fails leaves no older record where readers look. A successful run does
 * that at its end (`other-holders.ts`), but a stop cannot wait so long.
 *
 * So each owner notes the files whose new versions it has stored, and sends their records to the peers near
 * each file. It sends the oldest ones whenever its backlog is full, and the rest when the run ends without
 * success. The owner itself remembers the members that it could not reach, so a change of leader loses none
 * of them. If the owner restarts, repair does this work.
 */
import type { JobId, PeerId } from '../../base/ids.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import type { Owners } from '../../base/model/placement.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import { reachOf } from '../../cluster/state/records/guests.ts';
import { isActiveState } from '../../cluster/state/records/job-record.ts';
import {
  fewPathsAbove,
  loadedPathsOf,
  type LoadedState,
} from '../../cluster/state/records/loaded-paths.ts';
import { RootSearch } from '../../cluster/state/root-set.ts';
import { updateNear, type OtherHoldersOptions } from './other-holders.ts';
import { passNumberOf } from './pass-number.ts';
import { peersNearFile } from './records-near.ts';

export interface RunNewsOptions extends Omit<OtherHoldersOptions, 'placement'> {
  readonly placement: () => Owners;
  readonly state: () => LoadedState;
}

export interface Untold {
  readonly peers: readonly PeerId[];
  /** The files that the owner has replaced are at or below these. */
  readonly within: readonly string[];
}

interface Backlog {
  readonly paths: string[];
  readonly untold: Set<PeerId>;
  within: readonly string[];
  /** Resolves when the batches that are under way have been sent. */
  sent: Promise<unknown>;
}

const BACKLOG_MAX_COUNT = 4000;
const BATCH_MAX_COUNT = 1000;

export class RunNews {
  readonly #options: RunNewsOptions;
  readonly #backlogs = new Map<JobId, Backlog>();

  constructor(options: RunNewsOptions) {
    this.#options = options;
  }

  /** Adds stored records to the backlog. Resolves when the backlog has room again. Never rejects. */
  async note(records: readonly FileRecord[]): Promise<void> {
    const byJob = groupBy(records, ({ loadedBy, space }) => (loadedBy && !space ? [loadedBy] : []));
    for (const [job, stored] of byJob) {
      const backlog = this.#backlogOf(job);
      for (const { path } of stored) backlog.paths.push(path);
      await this.#send(job, backlog, BACKLOG_MAX_COUNT);
    }
    this.sweep();
  }

  /** Sends the whole backlog of a run that is about to end without success. */
  async flush(job: JobId): Promise<Untold> {
    const backlog = this.#backlogOf(job);
    await this.#send(job, backlog, 0);
    return { peers: [...backlog.untold], within: backlog.within };
  }

  /**
   * Sends or drops the backlogs of jobs that have ended. Must be called after every change of the state,
   * because tasks go on until their owner learns of the end.
   */
  sweep(): void {
    for (const [job, backlog] of this.#backlogs) {
      const state = this.#options.state().jobs.get(job)?.state;
      if (state && isActiveState(state)) continue;
      this.#backlogs.delete(job);
      backlog.untold.clear();
      if (state !== 'SUCCEEDED') void this.#send(job, backlog, 0);
    }
  }

  #backlogOf(job: JobId): Backlog {
    let backlog = this.#backlogs.get(job);
    backlog ??= { paths: [], untold: new Set(), within: [], sent: Promise.resolve() };
    this.#backlogs.set(job, backlog);
    return backlog;
  }

  #send(job: JobId, backlog: Backlog, keptCount: number): Promise<unknown> {
    while (backlog.paths.length > keptCount) {
      const paths = backlog.paths.splice(0, BATCH_MAX_COUNT);
      if (keptCount > 0 && isFirstLoad(this.#options.state(), job)) continue;
      backlog.sent = backlog.sent.then(() => this.#tell(job, backlog, paths));
    }
    return backlog.sent;
  }

  /** Sends one batch. A member that has failed once is not asked again. */
  async #tell(job: JobId, backlog: Backlog, paths: readonly string[]): Promise<void> {
    const { untold } = backlog;
    const all = this.#options.placement();
    const isReachable = (peer: PeerId): boolean => all.isReachable(peer) && !untold.has(peer);
    const options = { ...this.#options, placement: { ...all, isReachable } };
    const away = paths.flatMap((path) => peersNearFile(all, path)).filter((it) => !isReachable(it));
    const failed = await updateNear(options, paths, passNumberOf(this.#options.state(), job));
    for (const peer of [...away, ...failed]) untold.add(peer);
    backlog.within = fewPathsAbove([...backlog.within, ...paths]);
  }
}

/** Whether no other load has left records of the job's files. */
function isFirstLoad(state: LoadedState, id: JobId): boolean {
  const job = state.jobs.get(id);
  if (!job) return false;
  const own = reachOf(job.spec);
  const search = new RootSearch(own);
  const others = [...state.jobs.values()].filter(
    (it) => it !== job && (isActiveState(it.state) || it.spec.snapshot),
  );
  return ![
    ...loadedPathsOf(state).map(({ paths }) => paths),
    ...others.map(({ spec }) => reachOf(spec)),
  ].some((paths) => own.includes('') || paths.includes('') || search.overlaps(paths));
}
