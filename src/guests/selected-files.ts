/**
 * Finds out which files are selected for a guest, and copies their records into its catalogue. It fetches
 * records only for the ranges in which its sums differ from the ring's. If the ring may have lost names, it
 * also asks other guests.
 */
import { RingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import { isSelected, type Copies, copiesOf } from '../base/model/copies.ts';
import type { Owners } from '../base/model/placement.ts';
import type { StopSignal } from '../base/stop-signal.ts';
import {
  nameOf,
  type FileCatalog,
  type FileRecord,
  type ScanRequest,
} from '../cache/file-catalog.ts';
import { isBefore, isInSpan, spanBelow, spansOf } from '../cache/sums/spans.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import type { Selection } from '../cluster/state/records/guests.ts';
import { isActiveState } from '../cluster/state/records/job-record.ts';
import { fewPathsAbove, mayHaveLost, provedLoadOf } from '../cluster/state/records/loaded-paths.ts';
import {
  currentOf,
  setsAround,
  snapshotSetAt,
  type SnapshotRecord,
} from '../cluster/state/snapshots/snapshot-record.ts';
import type { FilePage } from '../read/engine/door.ts';
import type { LaterWrites } from '../read/snapshots/later-writes.ts';
import { isAtOrBelow } from '../stores/path.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';
import { type CompileChoice, chooserOf } from '../versions/copies/copy-responder.ts';
import type { CopyShelf } from '../versions/copies/copy-shelf.ts';
import type { CopyQuery, OwnCopy } from '../versions/copies/own-copy.ts';
import { requestIn } from '../versions/copies/views.ts';
import type { GuestMarks } from '../versions/loads/guest-marks.ts';
import { listedIn } from '../versions/loads/whole-names.ts';
import { onRingAmong, type KeptNames } from './kept-names.ts';
import { type TakenRoot, namesStateOf } from './names-state.ts';
import type { OtherGuests } from './other-guests.ts';
import type { RingCopies } from './ring-copies.ts';
import type { CopyProgress } from './copy-progress.ts';
import type { SnapshotSharing } from './snapshots/snapshot-sharing.ts';

/** The plain records at some paths, or those of one snapshot. */
export interface Scope {
  /** An empty text stands for all mounts. */
  readonly paths: readonly string[];
  readonly space?: string | undefined;
  /** For a snapshot: its copies and its number of files. That number is known once the snapshot is published. */
  readonly copies?: Copies;
  readonly fileCount?: number;
  /** A load waits for these files. That load has checked them, and has used stand-ins for unreachable owners. */
  readonly isOfFill?: true;
  /** For a snapshot: the guest takes all its files, whatever the selections say. */
  readonly isWhole?: true;
}

export function scopeOfSnapshot(root: string, snapshot: SnapshotRecord): Scope {
  const { space, fileCount } = snapshot;
  return { paths: [root], space, fileCount, copies: copiesOf(snapshot) };
}

export interface SelectedFilesOptions {
  readonly progress: Pick<CopyProgress, 'stepped'>;
  readonly state: { readonly current: ClusterState };
  readonly changes: Pick<ChangesInForce, 'standingOf' | 'isWrittenSince' | 'isFreed'>;
  readonly labels: readonly string[];
  readonly compileFilters: CompileChoice;
  readonly ownCopy: OwnCopy;
  readonly sharing: SnapshotSharing;
  readonly placement: () => Pick<Owners, 'members' | 'isReachable'>;
  readonly catalog: Pick<FileCatalog, 'getAll'>;
  readonly names: KeptNames;
  readonly marks: GuestMarks;
  readonly ring: Pick<RingCopies, 'compareFiles'>;
  readonly others: Pick<OtherGuests, 'recordsBelow'>;
  /** Lists the records of this guest and of the ring together. */
  readonly listRecords: (request: ScanRequest) => Promise<FilePage>;
  readonly laterWrites: LaterWrites;
  readonly mounts: () => readonly string[];
}

/** An instance serves one walk through the selections. */
export class SelectedFiles {
  readonly #options: SelectedFilesOptions;
  readonly #signal: StopSignal;
  readonly #selections: Selection[];
  readonly #isChosen: (record: FileRecord) => boolean;

  constructor(options: SelectedFilesOptions, signal: StopSignal) {
    this.#options = options;
    this.#signal = signal;
    this.#selections = options.names.selections();
    this.#isChosen = chooserOf(
      options.names.choiceAt('', this.#selections),
      options.compileFilters,
    );
  }

  /** The snapshots and plain paths that readers get at the selected paths, the newest selection first. */
  async scopes(): Promise<Scope[]> {
    const state = this.#options.state.current;
    const scopes: Scope[] = [];
    for (const selection of this.#selections) {
      const paths: string[] = [];
      for (const root of this.#rootsOf(selection)) {
        for (const set of setsAround(state, root))
          scopes.push(scopeOfSnapshot(set.root, currentOf(set)));
        if (await this.#mayShowPlainFiles(root)) paths.push(root);
      }
      if (paths.length > 0) scopes.push({ paths });
    }
    return [...new Map(scopes.map((scope) => [JSON.stringify(scope), scope])).values()];
  }

  /**
   * Fetches the records that the guest lacks. It asks nobody if the guest has all names.
   * @throws if it may still lack some
   */
  async fetchNames(scope: Scope): Promise<void> {
    const { state, names } = this.#options;
    const { space, isOfFill } = scope;
    const roots = this.#rootsOf(scope);
    const known = await Promise.all(
      roots.map((path) => names.wholeAt(nameOf(placeIn(scope, path)))),
    );
    if (known.every(Boolean)) return;
    const hadRecords = await this.#hasRecords(scope);
    await this.#share(scope);
    let listed = await this.#takeFromRing(scope);
    const stateOf = () =>
      namesStateOf(this.#options, scope, listed, (it) => this.#queryOf(it, scope));
    let found = isOfFill ? 'whole' : await stateOf();
    const absent = (): PeerId[] => [...new Set(listed.flatMap((each) => each.unanswered))];
    const hasGone = absent().length > 0 || roots.some((root) => hasLostMember(state.current, root));
    const mayLack = found === 'short' || (found === 'unproved' && (hasGone || !hadRecords));
    if (mayLack && (await this.#takeFromGuests(scope))) {
      listed = await this.#takeFromRing(scope);
      found = await stateOf();
    }
    const silent = onRingAmong(state.current, absent());
    if (silent.length > 0 && isOfFill) return;
    if (silent.length > 0)
      throw new RingloadError('peer_unreachable', `no response from ${silent.join(', ')}`);
    if (found === 'short')
      throw new RingloadError(
        'not_found',
        `no peer knows some of the files of ${roots.join(', ')}`,
      );
    if (space === undefined) for (const each of listed) await names.noteListed(each);
  }

  /**
   * Yields the selected records of a scope from the guest's catalogue.
   * @param takesAll is offered each shelf whose files are all selected. If it returns true, their records are
   *   not read.
   * @throws after the last page, if the guest cannot serve a file
   */
  async *pagesOf(
    scope: Scope,
    takesAll: (shelf: CopyShelf) => boolean,
  ): AsyncGenerator<readonly FileRecord[]> {
    const { names, mounts, marks, ring, ownCopy } = this.#options;
    let outside: FileRecord | undefined;
    for (const root of this.#rootsOf(scope)) {
      const tree = { root, space: scope.space };
      const isUniform = this.#uniformAt(root, scope);
      for await (const { sum, ...span } of ownCopy.shelvesOf(tree)) {
        this.#step();
        if (sum.recordCount === 0 || (isUniform(sum) && takesAll(sum))) continue;
        const records: FileRecord[] = [];
        for await (const page of names.pagesIn(tree, span))
          records.push(...(await this.#shownAmong(this.#selectedAmong(page, scope), scope)));
        outside ??= records.find(({ path }) => !mounts().some((mount) => isAtOrBelow(mount, path)));
        if (marks.progress.hasUnknownBytes) await ring.compareFiles(records);
        yield records;
      }
    }
    if (!outside) return;
    // A guest does not know the stores that only the members' configuration files name.
    const message = `it cannot serve ${outside.path}, because it does not know that store: add the store with 'ringload mount add', or give the guest --mount`;
    throw new RingloadError('path_not_mounted', message);
  }

  /**
   * Makes a test for shelves that can be taken as a whole: {@link pagesOf} would yield all their records, and
   * would have to check none.
   */
  #uniformAt(root: string, { space, isOfFill }: Scope): (shelf: CopyShelf) => boolean {
    const { state, names, labels, marks, mounts } = this.#options;
    const takesAll = space !== undefined || (!isOfFill && !names.choiceAt(root, this.#selections));
    const sets = space === undefined && !isOfFill ? setsAround(state.current, root) : [];
    const covered = sets.flatMap((set) => spansOf(set.root));
    return ({ isSound, origins, firstPath, lastPath }) =>
      isSound &&
      !marks.progress.hasUnknownBytes &&
      (takesAll || origins.every(({ on = [] }) => isSelected(labels, on))) &&
      !covered.some(({ from, to }) => !isBefore(lastPath, from) && isBefore(firstPath, to)) &&
      mounts().some((it) => [firstPath, lastPath].every((path) => isInSpan(spanBelow(it), path)));
  }

  async #hasRecords(scope: Scope): Promise<boolean> {
    for (const root of this.#rootsOf(scope))
      for await (const { sum } of this.#options.ownCopy.shelvesOf({ root, space: scope.space }))
        if (sum.recordCount > 0) return true;
    return false;
  }

  /**
   * Lets the snapshot share this guest's plain records. The guest fetches the plain records below its root
   * only for this purpose.
   */
  async #share(scope: Scope): Promise<void> {
    const { sharing, names } = this.#options;
    const {
      space,
      copies,
      paths: [root = ''],
    } = scope;
    if (!space || !copies || !(await sharing.mayShare(space, root))) return;
    // Loads keep only those of a guest's plain records current that the selections have.
    const { isWhole: _, ...selected } = scope;
    await this.#takeFromRing({ ...selected, space: undefined });
    await sharing.share({ ...this.#queryOf(root, selected), space }, copies);
    names.recount(space);
  }

  async #takeFromRing(scope: Scope): Promise<TakenRoot[]> {
    const { listRecords, names, ownCopy, placement } = this.#options;
    const { space, isOfFill } = scope;
    const listed: TakenRoot[] = [];
    for (const root of this.#rootsOf(scope)) {
      const { members, isReachable } = placement();
      const unanswered = new Set(members.filter((peer) => !isReachable(peer)));
      const { unequal, others } = await ownCopy.differences({
        ...this.#queryOf(root, scope),
        space,
      });
      let except = others;
      const list = async (request: ScanRequest): Promise<FilePage> => {
        const page = await listRecords(requestIn(space, request));
        for (const peer of page.unanswered ?? []) unanswered.add(peer);
        return page;
      };
      for (const span of unequal) {
        for await (const files of listedIn(list, root, span)) {
          const lacking = space
            ? await this.#lackingAmong(files)
            : files.filter((it) => !names.isChecked(it));
          const ready = lacking.filter(
            (record) => !record.isGuestCopy && (isOfFill ?? !this.#isLoading(record)),
          );
          const taken = new Set(await this.#take(ready, scope));
          const left = lacking.flatMap((record) => (taken.has(record) ? [] : record.path));
          if (left.length > 0) except = fewPathsAbove([...except, ...left]);
        }
      }
      listed.push({ root, except, unanswered: [...unanswered] });
    }
    return listed;
  }

  #queryOf(root: string, { isWhole }: Scope): CopyQuery {
    return {
      root,
      choice: isWhole ? undefined : this.#options.names.choiceAt(root, this.#selections),
      onStep: this.#step,
    };
  }

  readonly #step = (): void => {
    this.#signal.throwIfAborted();
    this.#options.progress.stepped();
  };

  async #lackingAmong(records: readonly FileRecord[]): Promise<FileRecord[]> {
    const own = await this.#options.catalog.getAll(records.map(nameOf));
    return records.filter((_, at) => !own[at]);
  }

  /** Takes the records that only other guests have. @returns whether there were any */
  async #takeFromGuests(scope: Scope): Promise<boolean> {
    const { others } = this.#options;
    let count = 0;
    for (const root of this.#rootsOf(scope)) {
      for await (const offered of others.recordsBelow(placeIn(scope, root)))
        count += (await this.#take(await this.#lackingAmong(offered), scope)).length;
    }
    return count > 0;
  }

  async #take(records: readonly FileRecord[], scope: Scope): Promise<FileRecord[]> {
    this.#step();
    const selected = this.#selectedAmong(records, scope);
    await this.#options.ring.compareFiles(selected);
    await this.#options.names.keep(selected);
    return selected;
  }

  /**
   * A file is selected if the selectors in its record match this guest, or if it passes the filters of a
   * selection that follows its path.
   */
  #selectedAmong(records: readonly FileRecord[], { isOfFill, isWhole }: Scope): FileRecord[] {
    const { labels, changes } = this.#options;
    const selects = (record: FileRecord): boolean =>
      isWhole ?? (isSelected(labels, record.on ?? []) || (!isOfFill && this.#isChosen(record)));
    return records.filter((record) => selects(record) && !changes.isFreed(record));
  }

  /** Leaves out the plain records that a snapshot hides from readers. */
  async #shownAmong(records: FileRecord[], { space, isOfFill }: Scope): Promise<FileRecord[]> {
    const { state, laterWrites } = this.#options;
    if (space ?? isOfFill) return records;
    const shown: FileRecord[] = [];
    for (const record of records) {
      const set = snapshotSetAt(state.current, record.path);
      if (!set || (await laterWrites.has(currentOf(set), record.path))) shown.push(record);
    }
    return shown;
  }

  async #mayShowPlainFiles(root: string): Promise<boolean> {
    const { state, laterWrites } = this.#options;
    const set = snapshotSetAt(state.current, root);
    const later = set && (await laterWrites.list(currentOf(set), { root, limit: 1 }));
    return !later || later.items.length + later.trees.length > 0;
  }

  /** Whether the load of the record is still active. That load may yet find the file damaged. */
  #isLoading({ loadedBy, space }: FileRecord): boolean {
    const job = loadedBy && !space ? this.#options.state.current.jobs.get(loadedBy) : undefined;
    return job !== undefined && isActiveState(job.state);
  }

  #rootsOf({ paths }: Pick<Scope, 'paths'>): readonly string[] {
    return paths.includes('') ? this.#options.mounts() : paths;
  }
}

function placeIn({ space }: Scope, path: string): Pick<FileRecord, 'path' | 'space'> {
  return { path, ...(space && { space }) };
}

function hasLostMember(state: ClusterState, root: string): boolean {
  const load = provedLoadOf(state, root);
  return load !== undefined && mayHaveLost(load, state);
}
