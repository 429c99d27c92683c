/**
 * What a guest has yet to check. No pass gives tasks to a guest, so it has missed every pass. The cluster state
 * names no guests, so each guest derives its marks from the log, and stores them with its state.
 *
 * | the log has | cause of the mark | a record of which the ring has none |
 * |---|---|---|
 * | the end of a pass, before whose verdict all holders of leases have applied it | `pass` | is doubted, and the store decides |
 * | a run that has stopped or failed, or whose passes the guest may not have seen | `run` | stays |
 * | more frees than the state keeps | `frees` | is doubted, and stays if its path is still loaded |
 *
 * Under any mark, the ring's record comes before the guest's.
 */
import type { JobId, PeerId } from '../../base/ids.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import { mayLackFreesAfter } from '../../cluster/state/apply/apply-free.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { Command } from '../../cluster/state/commands.ts';
import { LOADS_FORMAT } from '../../cluster/state/records/changes.ts';
import { reachOf } from '../../cluster/state/records/guests.ts';
import { isActiveState, type JobRecord } from '../../cluster/state/records/job-record.ts';
import { rulesOfMark, type LoadMark } from '../../cluster/state/records/load-marks.ts';
import {
  fewPathsAbove,
  loadedPathsOf,
  touches,
  type PathRecord,
} from '../../cluster/state/records/loaded-paths.ts';
import { snapshotRoots } from '../../cluster/state/records/snapshot-record.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import { scopeOfRun } from './mark-table.ts';

/** Of one cause. More are merged. */
const MARK_MAX_COUNT = 128;
const ANY_FILE = { filters: {}, keeps: 'pinned' } as const;

export interface GuestMark extends Pick<LoadMark, 'paths' | 'filters' | 'keeps'> {
  readonly cause: 'pass' | 'run' | 'frees';
  /** The mark lasts while this job is active: before `LOADS_FORMAT` the log lacks the ends of passes. */
  readonly during?: JobId;
  /** Absent: a load may have fetched other bytes for a version, so checksums have to be compared. */
  readonly keepsBytes?: true;
  /** No pass of the mark has a lower number. Absent: 0. */
  readonly fromPass?: number;
}

/** A path of which the guest has all names that the ring had. */
export interface ListedRoot {
  readonly root: string;
  readonly recordCount: number;
  /** At and below these paths the ring may have further names. */
  readonly except: readonly string[];
  /** The members that were down. */
  readonly unanswered: readonly PeerId[];
}

export interface GuestProgress {
  readonly marks: readonly GuestMark[];
  readonly listed: readonly ListedRoot[];
  /** Number of the last free that the guest has carried out. */
  readonly lastFree: number;
  /** The cache may have bytes of another cluster, of a disk that was away, or of frees that the state has dropped. */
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
  /** The active jobs whose latest ended pass has its mark. */
  readonly #marked = new Set<JobId>();

  /** @param stored as of the current state. Absent: the guest has no records. */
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
    this.#markUnnumbered();
    state.onChange((next, { isSnapshot }) => {
      if (isSnapshot) this.#markGap(before);
      else if (next.jobs !== before.jobs) this.#markEnded(before);
      if (next.jobs !== before.jobs) this.#markUnnumbered();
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

  /** Whether its job may still change records. */
  isOpen({ during }: GuestMark): boolean {
    return during !== undefined && isActive(this.#state.current.jobs.get(during));
  }

  /** All records under the mark are checked. The ring may have new names there. */
  end(mark: GuestMark): void {
    this.unlist(mark.paths);
    this.update({ marks: this.progress.marks.filter((each) => each !== mark) });
  }

  /** The guest may lack names at and below these paths. */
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
    const alike = others.filter((each) => each.cause === cause && !this.isOpen(each));
    const isFull = alike.length >= MARK_MAX_COUNT;
    const marks = isFull ? others.filter((each) => !alike.includes(each)) : others;
    if (isFull)
      marks.push({ cause, paths: fewPathsAbove(alike.flatMap(({ paths }) => paths)), ...ANY_FILE });
    this.update({ marks: [...marks, added] });
    if (added.paths.length > 0)
      this.#changes.notice({ roots: fewPathsAbove(added.paths), plainRoots: [] });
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
    // The loads of snapshots leave no record of their paths.
    const newestAt = (root: string, { snapshots }: ClusterState) =>
      snapshots.get(root)?.snapshots.at(-1)?.id;
    for (const root of new Set([...snapshotRoots(before), ...snapshotRoots(state)]))
      if (newestAt(root, before) !== newestAt(root, state))
        this.#add({ cause: 'pass', paths: [root], ...ANY_FILE });
    this.#marked.clear();
    for (const job of [...state.jobs.values()].filter(isActive)) this.#add(markOf(job, 'run'));
    this.#changes.notice({ roots: [''] });
  }

  #markUnnumbered(): void {
    const { format, jobs } = this.#state.current;
    for (const job of format < LOADS_FORMAT ? [...jobs.values()].filter(isActive) : [])
      if (!this.progress.marks.some(({ during }) => during === job.id))
        this.#add({ ...markOf(job, 'run'), during: job.id });
  }

  #markDroppedFrees(): void {
    if (!mayLackFreesAfter(this.#state.current.frees, this.progress.lastFree)) return;
    this.update({ hasUnknownBytes: true });
    this.#add({ cause: 'frees', paths: [''], ...ANY_FILE });
  }
}

/** An import changes nothing that a guest has. */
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
