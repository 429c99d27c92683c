/**
 * Says which files select a guest, and brings their records into its catalogue. They come from the ring, and
 * from other guests unless the count of the load shows that the ring has them all.
 */
import { RingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import { isSelected } from '../base/model/copies.ts';
import type { StopSignal } from '../base/stop-signal.ts';
import {
  nameOf,
  type FileCatalog,
  type FileRecord,
  type ScanRequest,
} from '../cache/file-catalog.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { isWithin, type Selection } from '../cluster/state/records/guests.ts';
import { isActiveState, type LastingFilters } from '../cluster/state/records/job-record.ts';
import {
  activeJobsAround,
  fewPathsAbove,
  loadedPathsOf,
  selectionsOf,
} from '../cluster/state/records/loaded-paths.ts';
import { currentOf, setsAround, snapshotSetAt } from '../cluster/state/records/snapshot-record.ts';
import type { FilePage } from '../read/engine/door.ts';
import { scanIn } from '../read/snapshots/spaces.ts';
import type { LaterWrites } from '../read/snapshots/written-files.ts';
import { pagesOf } from '../stores/browse.ts';
import { isAtOrBelow } from '../stores/path.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';
import type { GuestMarks, ListedRoot } from '../versions/loads/guest-marks.ts';
import { onRingAmong, type KeptNames } from './kept-names.ts';
import type { OtherGuests } from './other-guests.ts';
import type { RingCopies } from './ring-copies.ts';
import type { CopyProgress } from './copy-progress.ts';

const PAGE_MAX_COUNT = 1000;

/** The plain records at some paths, or those of one snapshot. */
export interface Scope {
  /** An empty text stands for all mounts. */
  readonly paths: readonly string[];
  readonly space?: string | undefined;
  /** It has at least so many files. Undefined: unknown. */
  readonly fileCount?: number | undefined;
  /** A load waits for these files. It has checked them, and has stood in for silent owners. */
  readonly isOfFill?: true;
}

export interface SelectedFilesOptions {
  readonly progress: Pick<CopyProgress, 'stepped'>;
  readonly state: { readonly current: ClusterState };
  readonly changes: Pick<ChangesInForce, 'isWrittenSince' | 'isFreed'>;
  readonly labels: readonly string[];
  readonly compileFilters: (filters: LastingFilters) => (record: FileRecord) => boolean;
  readonly catalog: Pick<FileCatalog, 'getAll'>;
  readonly names: KeptNames;
  readonly marks: GuestMarks;
  readonly ring: Pick<RingCopies, 'compareFiles'>;
  readonly others: Pick<OtherGuests, 'recordsBelow'>;
  /** Those of this guest and of the ring. */
  readonly listRecords: (request: ScanRequest) => Promise<FilePage>;
  readonly laterWrites: LaterWrites;
  readonly mounts: () => readonly string[];
}

/** The newest first. */
export function selectionsFor(labels: readonly string[], state: ClusterState): Selection[] {
  return selectionsOf(state)
    .filter(({ on }) => isSelected(labels, on))
    .reverse();
}

/** For one walk. */
export class SelectedFiles {
  readonly #options: SelectedFilesOptions;
  readonly #signal: StopSignal;
  readonly #selections: readonly Selection[];
  readonly #followed: readonly ((record: FileRecord) => boolean)[];

  constructor(options: SelectedFilesOptions, signal: StopSignal) {
    this.#options = options;
    this.#signal = signal;
    this.#selections = selectionsFor(options.labels, options.state.current);
    this.#followed = this.#selections.flatMap(({ paths, follows }) => {
      if (!follows) return [];
      const accepts = options.compileFilters(follows);
      return (record: FileRecord) =>
        paths.some((path) => isWithin(path, record.path)) && accepts(record);
    });
  }

  /** What readers see at the selected paths, the newest selection first. */
  async scopes(): Promise<Scope[]> {
    const state = this.#options.state.current;
    const scopes: Scope[] = [];
    for (const selection of this.#selections) {
      const paths: string[] = [];
      for (const root of this.#rootsOf(selection)) {
        for (const set of setsAround(state, root)) {
          const { space, fileCount } = currentOf(set);
          scopes.push({ paths: [set.root], space, fileCount });
        }
        if (await this.#mayShowPlainFiles(root)) paths.push(root);
      }
      if (paths.length > 0) scopes.push({ paths, fileCount: this.#loadedCountOf(paths) });
    }
    return [...new Map(scopes.map((scope) => [JSON.stringify(scope), scope])).values()];
  }

  /** Asks nobody if the guest has all names. @throws if it may still lack some */
  async fetchNames(scope: Scope): Promise<void> {
    const { state, names } = this.#options;
    const { space, fileCount, isOfFill } = scope;
    const roots = this.#rootsOf(scope);
    const known = await Promise.all(
      roots.map((path) => names.wholeAt(nameOf(placeIn(scope, path)))),
    );
    if (known.every(Boolean)) return;
    let { listed, count, unanswered } = await this.#takeFromRing(scope);
    const mayLack = !isOfFill && (count < (fileCount ?? Infinity) || unanswered.length > 0);
    if (mayLack && (await this.#takeFromGuests(scope)))
      ({ listed, count, unanswered } = await this.#takeFromRing(scope));
    const silent = onRingAmong(state.current, unanswered);
    if (silent.length > 0 && isOfFill) return;
    if (silent.length > 0)
      throw new RingloadError('peer_unreachable', `no response from ${silent.join(', ')}`);
    if (count < (fileCount ?? 0))
      throw new RingloadError(
        'not_found',
        `no peer knows some of the files of ${roots.join(', ')}`,
      );
    if (space === undefined) for (const each of listed) names.noteListed(each);
  }

  /** From the catalogue. @throws after the last page, if the guest cannot serve a file */
  async *pagesOf(scope: Scope): AsyncGenerator<readonly FileRecord[]> {
    const { names, mounts, marks, ring } = this.#options;
    let outside: FileRecord | undefined;
    for (const root of this.#rootsOf(scope)) {
      for await (const page of names.below(nameOf(placeIn(scope, root)))) {
        const records = await this.#selectedAmong(page, scope);
        outside ??= records.find(({ path }) => !mounts().some((mount) => isAtOrBelow(mount, path)));
        if (marks.progress.hasUnknownBytes) await ring.compareFiles(records);
        yield records;
      }
    }
    if (!outside) return;
    // A guest lacks the stores in the members' configuration files.
    const message = `it cannot serve ${outside.path}, because it does not know that store: add the store with 'ringload mount add', or give the guest --mount`;
    throw new RingloadError('path_not_mounted', message);
  }

  async #takeFromRing(scope: Scope) {
    const { listRecords, names } = this.#options;
    const { space, isOfFill } = scope;
    const listed: ListedRoot[] = [];
    let count = 0;
    for (const root of this.#rootsOf(scope)) {
      const unanswered = new Set<PeerId>();
      let [recordCount, except] = [0, [] as string[]];
      const list = (after?: string): Promise<FilePage> => {
        const request = { root, after, limit: PAGE_MAX_COUNT };
        return listRecords(space ? scanIn(space, request) : request);
      };
      for await (const page of pagesOf(list)) {
        const others = page.files.filter((record) => !names.isChecked(record));
        const ready = others.filter(
          (record) => !record.isGuestCopy && (isOfFill ?? !this.#isLoading(record)),
        );
        const taken = new Set(await this.#take(ready, scope));
        const left = others.flatMap((record) => (taken.has(record) ? [] : record.path));
        if (left.length > 0) except = fewPathsAbove([...except, ...left]);
        count += page.files.length;
        recordCount += page.files.length - left.length;
        for (const peer of page.unanswered ?? []) unanswered.add(peer);
      }
      listed.push({ root, recordCount, except, unanswered: [...unanswered] });
    }
    return { listed, count, unanswered: [...new Set(listed.flatMap((each) => each.unanswered))] };
  }

  /** @returns whether they had further names */
  async #takeFromGuests(scope: Scope): Promise<boolean> {
    const { others, catalog } = this.#options;
    let count = 0;
    for (const root of this.#rootsOf(scope)) {
      for await (const offered of others.recordsBelow(placeIn(scope, root))) {
        const own = await catalog.getAll(offered.map(nameOf));
        count += (
          await this.#take(
            offered.filter((_, at) => !own[at]),
            scope,
          )
        ).length;
      }
    }
    return count > 0;
  }

  async #take(records: readonly FileRecord[], scope: Scope): Promise<FileRecord[]> {
    this.#signal.throwIfAborted();
    const selected = await this.#selectedAmong(records, scope);
    await this.#options.ring.compareFiles(selected);
    await this.#options.names.keep(selected);
    return selected;
  }

  /** A file selects this guest by its record, or is one that a selection follows. */
  async #selectedAmong(records: readonly FileRecord[], { isOfFill }: Scope): Promise<FileRecord[]> {
    const { labels, state, changes, laterWrites, progress } = this.#options;
    progress.stepped();
    const selected: FileRecord[] = [];
    for (const record of records) {
      const { path, space, on = [] } = record;
      const isFollowed = !isOfFill && this.#followed.some((follows) => follows(record));
      if (!(isFollowed || isSelected(labels, on)) || changes.isFreed(record)) continue;
      const set = space === undefined && !isOfFill ? snapshotSetAt(state.current, path) : undefined;
      if (!set || (await laterWrites.has(currentOf(set), path))) selected.push(record);
    }
    return selected;
  }

  async #mayShowPlainFiles(root: string): Promise<boolean> {
    const { state, laterWrites } = this.#options;
    const set = snapshotSetAt(state.current, root);
    const later = set && (await laterWrites.list(currentOf(set), { root, limit: 1 }));
    return !later || later.items.length + later.trees.length > 0;
  }

  /** Undefined unless a load has counted the files of exactly these paths, and none may have gone since. */
  #loadedCountOf(paths: readonly string[]): number | undefined {
    const { state, changes } = this.#options;
    const isSame = (others: readonly string[]): boolean =>
      others.length === paths.length && others.every((path) => paths.includes(path));
    const load = loadedPathsOf(state.current).findLast((each) => each.proof && isSame(each.paths));
    if (!load?.proof || load.proof.lastFree > 0) return undefined;
    const { proof, fileCount } = load;
    const mayDiffer = (path: string): boolean =>
      changes.isWrittenSince(proof, path) ||
      activeJobsAround(state.current, path).some(({ spec }) => spec.index === undefined);
    return paths.some(mayDiffer) ? undefined : fileCount - proof.removedCount;
  }

  /** Its load may yet find it damaged. */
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
