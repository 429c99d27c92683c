/**
 * The one place that says whether the record of a file is still valid. It compares the record with the
 * changes that this peer has applied from the log. Whether this peer knows all changes is decided in `leases/currency.ts`.
 */
import type { PeerId } from '../base/ids.ts';
import type { StopSignal } from '../base/stop-signal.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import {
  isMarked,
  isOfFiles,
  isWrittenAfter,
  NO_CHANGES,
  type Change,
  type ChangeLog,
  type ChangeMark,
  type ListedAt,
  type Standing,
} from '../cluster/state/records/changes.ts';
import { FreeTable, type LoadedPath } from '../cluster/state/records/frees.ts';
import { pathsUpwards } from '../cluster/state/rule-book.ts';
import { isAtOrBelow } from '../stores/path.ts';
import { MarkTable, type CompileFilters } from './loads/mark-table.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import type { LoadMark } from '../cluster/state/records/load-marks.ts';
import {
  changesAfter,
  changesWithin,
  marksAround,
} from '../cluster/state/records/change-search.ts';

interface Source {
  readonly current: Pick<ClusterState, 'changes' | 'frees' | 'lastFree' | 'loadMarks'>;
  onChange(listener: () => void): () => void;
}

/** The fields of a `FileRecord` that say whether it is still valid. */
interface Stamped extends LoadedPath {
  readonly afterChange?: number;
  readonly isDoubted?: true;
  readonly isGuestCopy?: true | undefined;
  readonly linkTarget?: string | undefined;
}

export interface LaterChanges {
  readonly files: readonly Change[];
  /** Each mark stands for old changes in one directory, whose paths the state no longer has. */
  readonly marks: readonly ChangeMark[];
}

export interface ChangeNotice extends LaterChanges {
  /**
   * Any file below these paths may have changed, by a free or a missed load. An empty text stands for
   * all paths.
   */
  readonly roots: readonly string[];
  /** The same for paths at which no plain record changes: the marks of a guest. */
  readonly guestRoots?: readonly string[];
  /** These roots may show another snapshot. */
  readonly steps?: readonly string[];
}

export class ChangesInForce {
  /**
   * Each function says whether a mark that only this peer knows puts a record in doubt. See
   * `loads/guest-marks.ts` and `checks/repaired-catalog.ts`.
   */
  readonly ownDoubts: ((record: FileRecord) => boolean)[] = [];
  readonly #self: PeerId;
  readonly #source: Source;
  readonly #listeners = new Set<(news: ChangeNotice) => void>();
  readonly #compile: CompileFilters;
  #loadMarks: MarkTable;
  #log = NO_CHANGES;
  /** These four tables give the number of the newest change of a path. */
  readonly #files = new Map<string, number>();
  readonly #losses = new Map<string, number>();
  readonly #directories = new Map<string, number>();
  readonly #trees = new Map<string, number>();
  #frees = { of: undefined as unknown, table: new FreeTable(0, []) };

  /** @param compile turns the filters of a load into a test. Default: a mark covers all files at its paths. */
  constructor(self: PeerId, source: Source, compile: CompileFilters = () => () => true) {
    this.#self = self;
    this.#source = source;
    this.#compile = compile;
    this.#loadMarks = new MarkTable([], compile);
    source.onChange(() => this.#follow());
  }

  get log(): ChangeLog {
    this.#follow();
    return this.#log;
  }

  standingOf(record: Stamped): Standing {
    // No change alters a snapshot.
    if (record.space !== undefined) return 'holds';
    if (this.isFreed(record)) return 'freed';
    return this.doubts(record) ? 'doubted' : 'holds';
  }

  get loadMarks(): MarkTable {
    this.#follow();
    return this.#loadMarks;
  }

  /** Whether this peer's own record is in doubt, because the peer has missed a load of the file. */
  isBehind(record: FileRecord): boolean {
    return this.loadMarks.isBehind(this.#self, record) || this.ownDoubts.some((it) => it(record));
  }

  /**
   * Gives a record that is known to be valid the number of the last of these marks, so that they no longer
   * put it in doubt. A record that a write has put in doubt is returned unchanged.
   */
  confirmed(record: FileRecord, marks: readonly LoadMark[]): FileRecord {
    const last = marks.at(-1);
    return last && !this.doubts(record) ? { ...record, afterChange: last.number } : record;
  }

  /** The number of the newest change that may have affected this file; 0 if there is none. */
  numberOf(path: string, isGuestCopy = false): number {
    const { marks } = this.log;
    let number = this.#numberOfFile(path, isGuestCopy);
    if (marks.length === 0) return number;
    const above = pathsUpwards(path);
    number = Math.max(number, this.#directories.get(above[1] ?? '') ?? 0);
    for (const each of above) number = Math.max(number, this.#trees.get(each) ?? 0);
    return number;
  }

  /** Whether the log has a change that may have come after the load of the file. */
  doubts(record: Stamped): boolean {
    const { path, afterChange = 0, isDoubted, space } = record;
    if (space !== undefined) return false;
    if (isDoubted) return true;
    if (this.log.last <= afterChange) return false;
    return this.numberOf(path, record.isGuestCopy) > afterChange || this.doubtsTarget(record);
  }

  /** Whether the file that symbolic links lead to may have changed after the load. */
  doubtsTarget({ linkTarget, afterChange = 0 }: Stamped): boolean {
    return !!linkTarget && this.numberOf(linkTarget) > afterChange;
  }

  isFreed(record: LoadedPath): boolean {
    return this.#freeTable().isFreed(record);
  }

  /**
   * Whether the file was changed or freed after its load had begun. A mark of its directory does not count.
   * Repair gives such a record up.
   */
  isOvertaken(record: Stamped): boolean {
    this.#follow();
    return (
      this.#numberOfFile(record.path, record.isGuestCopy) > (record.afterChange ?? 0) ||
      this.isFreed(record)
    );
  }

  /** Whether a name at or below the path may have been written since a load has listed it. */
  isWrittenSince(load: ListedAt, path: string): boolean {
    const { log } = this;
    const isLater = (mark: ChangeMark): boolean => isWrittenAfter(mark, load);
    return (
      changesWithin(log, [path], load.afterChange).some(isLater) ||
      marksAround(log, [path]).some(
        (mark) => isLater(mark) && (isAtOrBelow(path, mark.path) || isMarked(mark, path)),
      )
    );
  }

  /**
   * Whether this peer may store a file that it was told to load. False if it first has to carry out a free of
   * the path, or has yet to apply a free that the sender knew.
   */
  mayStore(ordered: LoadedPath): boolean {
    return this.#freeTable().mayStore(this.#self, ordered);
  }

  /** Resolves when {@link mayStore} is true. @throws the signal's reason */
  whenMayStore(ordered: LoadedPath, signal: StopSignal): Promise<void> {
    if (this.mayStore(ordered)) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const end = (): void => {
        unfollow();
        signal.removeEventListener('abort', abort);
      };
      const abort = (): void => {
        end();
        reject(signal.reason);
      };
      const unfollow = this.#source.onChange(() => {
        if (!this.mayStore(ordered)) return;
        end();
        resolve();
      });
      signal.addEventListener('abort', abort);
      if (signal.aborted) abort();
    });
  }

  /**
   * Calls `walk` once this peer has carried out all frees of the path, so that it sees no records that are
   * about to be deleted.
   */
  afterFrees(path: string, walk: () => void): void {
    if (this.mayStore({ path })) walk();
    else void this.whenMayStore({ path }, new AbortController().signal).then(walk);
  }

  /** Whether this peer knows the free with that number, and has carried out all frees up to it. */
  hasLetGo(number: number): boolean {
    const { lastFree, frees } = this.#source.current;
    if (number > lastFree) return false;
    return !frees.some((free) => free.number <= number && free.waitsFor.includes(this.#self));
  }

  since(number: number): LaterChanges {
    const { log } = this;
    const marks = log.marks.filter((mark) => mark.number > number);
    return { files: changesAfter(log, number).filter(isOfFiles), marks };
  }

  /** Calls the listener for each new state of the log, before any method of this class uses that state. */
  onChange(listener: (news: ChangeNotice) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Makes `memory` forget each file and directory that changes from now on. */
  keepCurrent(memory: {
    forget(path: string, removed?: string): void;
    forgetBelow(root: string): void;
    /** True if `memory` has nothing of snapshots, and so can ignore steps. Default false. */
    readonly isPlain?: boolean;
  }): void {
    this.onChange(({ files, marks, roots: plain, guestRoots = [], steps = [] }) => {
      const roots = memory.isPlain ? plain : [...plain, ...guestRoots, ...steps];
      for (const { path, version } of files) memory.forget(path, version);
      for (const path of [...marks.map((mark) => mark.path), ...roots]) memory.forgetBelow(path);
    });
  }

  /** Tells the listeners of changes that have no number in the log. */
  notice(news: Partial<Omit<ChangeNotice, keyof LaterChanges>>): void {
    for (const listener of this.#listeners) listener({ files: [], marks: [], roots: [], ...news });
  }

  #numberOfFile(path: string, isGuestCopy = false): number {
    return Math.max(this.#files.get(path) ?? 0, isGuestCopy ? 0 : (this.#losses.get(path) ?? 0));
  }

  #freeTable(): FreeTable {
    const { lastFree, frees } = this.#source.current;
    if (frees !== this.#frees.of)
      this.#frees = { of: frees, table: new FreeTable(lastFree, frees) };
    return this.#frees.table;
  }

  /** Rebuilds the table of marks. @returns the paths of the loads that this peer has newly missed */
  #takeMarks(marks: readonly LoadMark[]): readonly string[] {
    if (marks === this.#loadMarks.marks) return [];
    const known = new Set(this.#loadMarks.of(this.#self).map(({ filters }) => filters));
    this.#loadMarks = new MarkTable(marks, this.#compile);
    return this.#loadMarks
      .of(this.#self)
      .flatMap(({ paths, filters }) => (known.has(filters) ? [] : paths));
  }

  #follow(): void {
    const before = this.#log;
    const { changes: log, loadMarks } = this.#source.current;
    if (log === before && loadMarks === this.#loadMarks.marks) return;
    this.#log = log;
    const missed = this.#takeMarks(loadMarks);
    const added = changesAfter(log, before.last);
    const isFolded = log.marks !== before.marks;
    const later = isFolded
      ? this.since(before.last)
      : { files: added.filter(isOfFiles), marks: [] };
    if (isFolded) {
      for (const table of [this.#files, this.#losses, this.#directories, this.#trees])
        table.clear();
      for (const { path, number, isDeep } of log.marks)
        (isDeep ? this.#trees : this.#directories).set(path, number);
    }
    for (const { path, number, isLoss } of isFolded ? log.recent.filter(isOfFiles) : later.files)
      (isLoss ? this.#losses : this.#files).set(path, number);
    const steps = added.flatMap(({ kind, path }) => (kind === 'step' ? path : []));
    const roots = added.flatMap((it) => (isOfFiles(it) || it.kind === 'step' ? [] : it.path));
    // The log has been folded past this peer's position, so frees and steps of any path may be missing from
    // it.
    if (before.recent.length > 0 && added.length === log.recent.length) roots.push('');
    for (const root of missed) roots.push(root);
    const news = { ...later, roots, steps };
    for (const listener of this.#listeners) listener(news);
  }
}
