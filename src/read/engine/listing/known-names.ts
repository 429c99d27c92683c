/**
 * The names of a loaded path, for the time in which its store is away: the files of its last successful
 * load, those that the load left out, and those that the log has as written since (`later-names.ts`).
 * A page is whole, or there is none. So the records on the reachable members have to add up to the load's
 * count, and no write with an unknown result may concern the page. Nor may a file in which this peer has seen the
 * store differ since.
 *
 * A member that has just fallen silent still counts as reachable. When it fails to list, it is left out
 * for a while and the records are counted again: other members may have copies of all that it has.
 */
import type { Clock } from '../../../base/clock.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { StoreStates } from '../../../cache/evidence/store-states.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { isMarked } from '../../../cluster/state/records/changes.ts';
import {
  provedLoadOf,
  recordsAround,
  type ProvedRecord,
} from '../../../cluster/state/records/loaded-paths.ts';
import {
  browseByList,
  directoryIn,
  groupOf,
  HIGHEST,
  isWithinLimit,
  keptPage,
} from '../../../stores/browse.ts';
import { comparePaths, isAtOrBelow } from '../../../stores/path.ts';
import { hasLinks } from '../../../stores/table.ts';
import type {
  BrowseRequest,
  ListPage,
  ListRequest,
  UfsObject,
} from '../../../stores/under-store.ts';
import type { ChangesInForce } from '../../../versions/changes-in-force.ts';
import type { FilePage, NameLevel } from '../door.ts';
import type { SkippedMembers } from '../records/names.ts';
import {
  wholenessOf,
  type NameQuery,
  type Wholeness,
  listedIn,
  type NameHolders,
} from '../../../versions/loads/whole-names.ts';
import { laterNamesOf, type LaterNames } from '../../../versions/loads/later-names.ts';
import { cursorOf } from '../permitted-files.ts';
import type { DirectoryLevel, LevelScan } from '../records/level-scan.ts';

export interface KnownNamesOptions {
  readonly state: () => ClusterState;
  readonly changes: Pick<ChangesInForce, 'isWrittenSince' | 'numberOf'>;
  readonly states: Pick<StoreStates, 'isContradicted'>;
  /** Records of the whole cluster below a path, in order, 1,000 at most. */
  readonly list: (request: LevelScan, leftOut?: SkippedMembers) => Promise<FilePage>;
  /** The same for a page that a client is shown. */
  readonly listAsRead: KnownNamesOptions['list'];
  /** Sums of the records that `list` gives. */
  readonly ranges: (
    query: NameQuery & { readonly peers: readonly PeerId[] },
  ) => ReturnType<NameHolders['ranges']>;
  /** The members whose names `list` would lack at a path, if it asks only these. */
  readonly absentAt: (path: string, asked: readonly PeerId[]) => Promise<readonly PeerId[]>;
  /** The members that `list` asks. */
  readonly reachable: () => readonly PeerId[];
  /** Whether `changes` may lack a write at or below the path that came after the load. */
  readonly mayLackWrites: (load: ProvedRecord, path: string) => boolean;
  /** Learns of writes that the changes lack. */
  readonly askForWrites: () => Promise<void>;
  /** Whether a cached response may be given for a path although the store cannot be asked. */
  readonly mayTell: (path: string) => boolean;
  readonly clock: Clock;
  /** A page was made from the caches. */
  readonly onBrowse: () => void;
}

/** How long a count holds. Only damage to a catalogue takes records without a change of the state. */
const COUNT_KEPT_MS = 30_000;
/** How often a listing begins, if members fail or come back during it. */
const ATTEMPT_MAX_COUNT = 3;

interface Count {
  readonly view: string;
  /** Infinity while it runs. */
  untilMs: number;
  readonly isComplete: Promise<boolean>;
}

export class KnownNames {
  readonly #options: KnownNamesOptions;
  readonly #counts = new WeakMap<ProvedRecord, Count>();
  /** Members that have failed to list, and until when they are left out. */
  readonly #silentUntilMs = new Map<PeerId, number>();
  readonly #leftOut: SkippedMembers = {
    has: (peer) => this.#options.clock.nowMs() < (this.#silentUntilMs.get(peer) ?? -Infinity),
    add: (peer) => this.#silentUntilMs.set(peer, this.#options.clock.nowMs() + COUNT_KEPT_MS),
  };

  constructor(options: KnownNamesOptions) {
    this.#options = options;
  }

  /** A link to the member has opened. */
  noteAlive(peer: PeerId): void {
    this.#silentUntilMs.delete(peer);
  }

  /** One level of the names, as a store tells it. Undefined: the page might lack names. */
  async browse(request: BrowseRequest): Promise<NameLevel | undefined> {
    const { prefix, delimiter, linksWithin, after = '' } = request;
    const page = await this.#ifCounted(directoryIn(prefix), async (load, later) => {
      const list = (asked: ListRequest): Promise<ListPage> =>
        this.#page({ ...asked, limit: request.limit + 1 }, later, {
          prefix,
          delimiter,
          linksWithin,
        });
      const level = await browseByList(list, request);
      const isOpen = (path: string): boolean => {
        if (!path.startsWith(prefix)) return false;
        const group = groupOf(path, request);
        if (group === undefined) return true;
        // A group that an earlier or later page has to show is the concern of that page.
        const last = level.done ? undefined : cursorOf(level);
        const isElsewhere =
          comparePaths(group + HIGHEST, after) < 0 ||
          group === after ||
          comparePaths(last ?? group, group) < 0;
        return !isElsewhere && !level.groups.includes(group);
      };
      const isOpenMark = later.directories.some(
        (mark) => isMarked(mark, prefix) || isOpen(`${mark.path}/`),
      );
      const outdated = [...level.objects, ...later.unrecorded].flatMap((file) =>
        file.path.startsWith(prefix) && this.#isOutdated(file, load) ? file.path : [],
      );
      const isSure = ![...unsurePathsOf(later), ...outdated].some(isOpen);
      return isSure && !isOpenMark ? level : undefined;
    });
    if (page) this.#options.onBrowse();
    return page && { ...page, isCached: true };
  }

  #isOutdated(file: UfsObject & Pick<FileRecord, 'loadNumber'>, load: ProvedRecord): boolean {
    const { changes, states } = this.#options;
    const number = Math.max(file.loadNumber ?? load.number, changes.numberOf(file.path));
    return states.isContradicted(file, number);
  }

  /** Whether it is known that there is no file of this name. */
  async lacks(path: string): Promise<boolean> {
    const lacks = await this.#ifCounted(path, async (_, later) => {
      const { objects } = await this.#page({ root: path, limit: 1 }, later);
      const isOpen =
        unsurePathsOf(later).includes(path) ||
        later.directories.some((mark) => isMarked(mark, path));
      return !isOpen && objects[0]?.path !== path;
    });
    return lacks === true;
  }

  /** What `read` gives while every file at `path` has its record, else undefined. @throws as `read` */
  ifKnown<T>(path: string, read: () => Promise<T>): Promise<T | undefined> {
    return this.#ifCounted(path, async ({ proof }, { unrecorded }) => {
      const value = await read();
      const hasOthers = unrecorded.some((file) => isAtOrBelow(path, file.path));
      return hasOthers || this.#options.changes.isWrittenSince(proof, path) ? undefined : value;
    });
  }

  /** Of the names that this peer would list. @throws when a member fails */
  async wholenessOf(load: ProvedRecord): Promise<Wholeness> {
    const { state, ranges, list, absentAt } = this.#options;
    const peers = this.#asked();
    const absent = await Promise.all(load.paths.map((path) => absentAt(path, peers)));
    return wholenessOf(load, state(), {
      ranges: (query) => ranges({ ...query, peers }),
      pagesIn: (root, span) => listedIn((request) => list(request, this.#leftOut), root, span),
      absent: () => absent.flat(),
    });
  }

  /** The files at and below a path that have records. */
  list(request: ListRequest): Promise<ListPage> {
    return this.#page(request);
  }

  /** A written file has a record only if it was loaded afterwards, so the record comes first. */
  async #page(
    { root, after, limit, linksWithin }: ListRequest,
    later?: LaterNames,
    level?: DirectoryLevel,
  ): Promise<ListPage> {
    const isShown = (file: UfsObject): boolean => isWithinLimit(file, { linksWithin });
    const { list, listAsRead } = this.#options;
    const { files, next } = await keptPage(
      (from) =>
        (level ? listAsRead : list)(
          { root, limit, after: from, level, needsEachGroup: true },
          later && this.#leftOut,
        ),
      after,
      (records: FilePage['files']) => records.filter(isShown),
    );
    const recorded = new Set(files.map(({ path }) => path));
    const isInPage = ({ path }: UfsObject): boolean =>
      isAtOrBelow(root, path) &&
      comparePaths(after ?? '', path) < 0 &&
      comparePaths(path, next ?? path) <= 0 &&
      !recorded.has(path);
    const others = later?.unrecorded.filter(isInPage).filter(isShown) ?? [];
    return {
      objects: [...files, ...others].sort((a, b) => comparePaths(a.path, b.path)),
      done: next === undefined,
      ...(next !== undefined && { cursor: next }),
    };
  }

  /** What `read` gets from the members that were counted. Undefined: the count did not hold until it ended. */
  async #ifCounted<T>(
    path: string,
    read: (load: ProvedRecord, later: LaterNames) => Promise<T>,
  ): Promise<T | undefined> {
    for (let attempt = 0; attempt < ATTEMPT_MAX_COUNT; attempt++) {
      const load = this.#loadOf(path);
      if (!load) return undefined;
      const view = this.#view(load);
      const result = (await this.#counted(load, view)) ? read(load, this.#later(load)) : undefined;
      await result?.catch(() => undefined);
      if (this.#loadOf(path) === load && this.#view(load) === view) return result;
    }
    return undefined;
  }

  /** The load that has seen all names at the path but the written ones. */
  #loadOf(path: string): ProvedRecord | undefined {
    const { state, mayTell, mayLackWrites } = this.#options;
    const load = mayTell(path) ? provedLoadOf(state(), path) : undefined;
    if (!load?.proof.leftOut || mayLackWrites(load, path)) return undefined;
    if (load.proof.addedCount === 0) return load;
    // Another load may have brought names that this one did not count, unless it has loaded written files.
    const { written } = this.#later(load);
    const around = recordsAround(state(), path);
    const addsNothing = around
      .slice(around.indexOf(load) + 1)
      .every(
        ({ isScattered, fileCount, paths }) =>
          isScattered ?? (fileCount === 0 || paths.every((each) => written.has(each))),
      );
    return addsNothing ? load : undefined;
  }

  #later(load: ProvedRecord): LaterNames {
    return laterNamesOf(load, this.#options.state().changes);
  }

  /** All that a count depends on. A change elsewhere may outdate a symbolic link. */
  #view(load: ProvedRecord): string {
    const { lastFree, changes, loadMarks, members } = this.#options.state();
    const asked = this.#asked();
    const lastChange = load.paths.some(hasLinks) ? changes.last : this.#later(load).lastChange;
    const marks = loadMarks.flatMap(({ number, waitsFor }) => [number, waitsFor.length]);
    const starts = asked.map((peer) => members.get(peer)?.generation);
    return [lastFree, lastChange, ...marks, ...asked, ...starts].join(' ');
  }

  #counted(load: ProvedRecord, view: string): Promise<boolean> {
    const { clock } = this.#options;
    const kept = this.#counts.get(load);
    if (kept?.view === view && clock.nowMs() < kept.untilMs) return kept.isComplete;
    // A member that has come back meanwhile may have had some of the records.
    const isComplete = this.#options
      .askForWrites()
      .then(() => this.wholenessOf(load))
      .then(
        ({ state }) => state === 'whole' && this.#view(load) === view,
        () => false,
      );
    const count = { view, untilMs: Infinity, isComplete };
    this.#counts.set(load, count);
    void isComplete.then(() => (count.untilMs = clock.nowMs() + COUNT_KEPT_MS));
    return isComplete;
  }

  #asked(): PeerId[] {
    return this.#options.reachable().filter((peer) => !this.#leftOut.has(peer));
  }
}

/** The files that may or may not exist. */
function unsurePathsOf({ written }: LaterNames): string[] {
  return [...written.keys()].filter((path) => written.get(path) === undefined);
}
