/**
 * Keeps track of the records that a guest has yet to check. No pass gives tasks to a guest, so it has missed
 * every pass. The cluster state names no guests, so each guest derives its own marks from the log, and stores
 * them with its state.
 *
 * | the log has | cause of the mark | if the ring has no record of the file, the guest's record |
 * |---|---|---|
 * | the end of a pass. All peers with a lease apply it before the verdict. | `pass` | is doubted, and the store decides |
 * | a run that has stopped or failed, or whose passes the guest may not have seen | `run` | stays |
 * | more new frees than the state keeps | `frees` | is doubted, and stays if its path is still loaded |
 *
 * Under any mark, a record of the ring wins over that of the guest.
 */
import type { JobId, PeerId } from '../../base/ids.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import { mayLackFreesAfter } from '../../cluster/state/apply/apply-free.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { Command } from '../../cluster/state/commands.ts';
import { reachOf } from '../../cluster/state/records/guests.ts';
import { isActiveState, type JobRecord } from '../../cluster/state/records/job-record.ts';
import { rulesOfMark, type LoadMark } from '../../cluster/state/records/load-marks.ts';
import {
  fewPathsAbove,
  loadedPathsOf,
  touches,
  type PathRecord,
} from '../../cluster/state/records/loaded-paths.ts';
import { snapshotRoots } from '../../cluster/state/snapshots/snapshot-record.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import { scopeOfRun } from './mark-table.ts';

/** The most marks of one cause. If there are more, they are merged into one. */
const MARK_MAX_COUNT = 128;
const ANY_FILE = { filters: {}, keeps: 'pinned' } as const;

export interface GuestMark extends Pick<LoadMark, 'paths' | 'filters' | 'keeps'> {
  readonly cause: 'pass' | 'run' | 'frees';
  /** Absent: a load may have fetched other bytes for the same version, so the guest has to compare checksums. */
  readonly keepsBytes?: true;
  /** The lowest number that a pass of this mark can have. Absent: 0. */
  readonly fromPass?: number;
}

/** A path of which the guest has all names that the ring had. */
export interface ListedRoot {
  readonly root: string;
  readonly recordCount: number;
  /** At and below these paths the ring may have further names. */
  readonly except: readonly string[];
  /** The members that did not respond when the guest took the names. */
  readonly unanswered: readonly PeerId[];
}

export interface GuestProgress {
  readonly marks: readonly GuestMark[];
  readonly listed: readonly ListedRoot[];
  /** Number of the last free that the guest has carried out. */
  readonly lastFree: number;
  /**
   * The cache may have bytes that do not belong there: from another cluster, from a disk that was out of
   * service, or from before frees that the state no longer lists.
   */
  readonly hasUnknownBytes: boolean;
}

export interface FollowedState {
  readonly current: ClusterState;
  onChange(listener: (state: ClusterState, change: { isSnapshot: boolean }) => void): () => void;
  onCommand(listener: (command: Command) => void): void;
}

export class GuestMarks {
  readonly #progressListeners: (() => void)[] = [];
  onMark: (mark: GuestMark) => void = () => undefined;
  progress: GuestProgress;
  readonly #state: FollowedState;
  readonly #changes: ChangesInForce;
  /** The active jobs for which the end of a pass has already added a mark. */
  readonly #marked = new Set<JobId>();

  /** @param stored the saved progress, which must match the current state. Absent: the guest has no records. */
  constructor(state: FollowedState, changes: ChangesInForce, stored?: GuestProgress) {
    this.#state = state;
    this.#changes = changes;
    let before = state.current;
    this.progress = stored ?? {
      marks: [],
      listed: [],
      lastFree: before.lastFree,
      hasUnknownBytes: true,
    };
    changes.ownDoubts.push((record) => this.over(record).some(({ cause }) => cause !== 'run'));
    state.onChange((next, { isSnapshot }) => {
      if (isSnapshot) this.#markGap(before);
      else if (next.jobs !== before.jobs) this.#markEnded(before);
      if (next.frees !== before.frees) this.#markDroppedFrees();
      before = next;
    });
    state.onCommand((command) => {
      if (command.kind !== 'job.missed' || command.isUnfinished) return;
      const job = state.current.jobs.get(command.jobId);
      this.#marked.add(command.jobId);
      this.#add({ cause: 'pass', paths: command.paths, ...(job ? rulesOf(job) : ANY_FILE) });
    });
  }

  /** The listener is called when {@link progress} has changed. */
  onProgress(listener: () => void): void {
    this.#progressListeners.push(listener);
  }

  over(record: FileRecord): GuestMark[] {
    const { loadMarks } = this.#changes;
    return record.space === undefined
      ? this.progress.marks.filter((mark) => loadMarks.names(mark, record))
      : [];
  }

  /**
   * Removes a mark whose records are all checked. Its paths no longer count as listed, because the ring may
   * have new names there.
   */
  end(mark: GuestMark): void {
    this.unlist(mark.paths);
    this.update({ marks: this.progress.marks.filter((each) => each !== mark) });
  }

  /** Notes that the guest may lack names at and below these paths. */
  unlist(paths: readonly string[]): void {
    const listed = this.progress.listed.map((each) => {
      const near = paths.filter((path) => touches([path], each.root));
      return near.length > 0 ? { ...each, except: fewPathsAbove([...each.except, ...near]) } : each;
    });
    this.update({ listed: listed.filter(({ root, except }) => !except.includes(root)) });
  }

  update(fields: Partial<GuestProgress>): void {
    this.progress = { ...this.progress, ...fields };
    for (const listener of this.#progressListeners) listener();
  }

  #add(mark: GuestMark): void {
    const { cause } = mark;
    const textOf = (each: GuestMark): string => JSON.stringify({ ...each, fromPass: undefined });
    const same = this.progress.marks.find((each) => textOf(each) === textOf(mark));
    const added = { ...mark, fromPass: Math.min(mark.fromPass ?? 0, (same ?? mark).fromPass ?? 0) };
    const others = this.progress.marks.filter((each) => each !== same);
    const alike = others.filter((each) => each.cause === cause);
    const isFull = alike.length >= MARK_MAX_COUNT;
    const marks = isFull ? others.filter((each) => !alike.includes(each)) : others;
    if (isFull)
      marks.push({ cause, paths: fewPathsAbove(alike.flatMap(({ paths }) => paths)), ...ANY_FILE });
    this.update({ marks: [...marks, added] });
    if (added.paths.length > 0) this.#changes.notice({ guestRoots: fewPathsAbove(added.paths) });
    this.onMark(added);
  }

  #markEnded(before: ClusterState): void {
    for (const old of [...before.jobs.values()].filter(isActive)) {
      const job = this.#state.current.jobs.get(old.id);
      if (isActive(job)) continue;
      const [isMarked, hasSucceeded] = [this.#marked.delete(old.id), job?.state === 'SUCCEEDED'];
      if (!isMarked || !hasSucceeded) this.#add(markOf(job ?? old, hasSucceeded ? 'pass' : 'run'));
    }
  }

  #markGap(before: ClusterState): void {
    const state = this.#state.current;
    const keyOf = (run: PathRecord): string =>
      [run.jobId, run.number, run.state, run.fileCount].join();
    const known = new Set(loadedPathsOf(before).map(keyOf));
    for (const run of loadedPathsOf(state).filter((each) => !known.has(keyOf(each)))) {
      this.#add({ cause: run.state === 'SUCCEEDED' ? 'pass' : 'run', ...scopeOfRun(state, run) });
    }
    // The load of a snapshot leaves no entry among the loaded paths, so compare the snapshots themselves.
    const newestAt = (root: string, each: ClusterState) =>
      each.snapshots.get(root)?.snapshots.findLast((it) => it.imported === undefined)?.id;
    for (const root of new Set([...snapshotRoots(before), ...snapshotRoots(state)]))
      if (newestAt(root, before) !== newestAt(root, state))
        this.#add({ cause: 'pass', paths: [root], ...ANY_FILE });
    this.#marked.clear();
    for (const job of [...state.jobs.values()].filter(isActive)) this.#add(markOf(job, 'run'));
    this.#changes.notice({ roots: [''] });
  }

  #markDroppedFrees(): void {
    if (!mayLackFreesAfter(this.#state.current.frees, this.progress.lastFree)) return;
    this.update({ hasUnknownBytes: true });
    this.#add({ cause: 'frees', paths: [''], ...ANY_FILE });
  }
}

/** An import does not count, because it changes nothing that a guest has. */
function isActive(job: JobRecord | undefined): boolean {
  return job !== undefined && isActiveState(job.state) && !job.spec.from;
}

function markOf(job: JobRecord, cause: GuestMark['cause']): GuestMark {
  return { cause, paths: job.checkpoint?.indexWithin ?? reachOf(job.spec), ...rulesOf(job) };
}

function rulesOf({ spec, numbers }: JobRecord): Omit<GuestMark, 'cause' | 'paths'> {
  return {
    ...rulesOfMark(spec),
    fromPass: numbers?.first ?? 0,
    ...(!spec.reload && { keepsBytes: true }),
  };
}
