/**
 * Whether this peer has all files of a path on its own disk, for the readiness probe of a program beside it.
 *
 * The ring's listing names the files, and skips the ranges that sums prove (`held-spans.ts`). The count of their
 * load shows whether it lacks some. The cache watches the segments that were found. A path stays ready while none
 * of them has gone and no change has touched it, also if the listing is slow or may lack files.
 *
 * A mixture of two loads is never ready (`unfinished-files.ts`). A guest that had all of a snapshot directory
 * stays ready for it while it copies another snapshot: its readers get the missing bytes from the ring. So does one
 * that had all of a tag's snapshot, while it copies the one to which that tag has moved.
 */
import { pollUntil, within, type Clock } from '../../base/clock.ts';
import { isInPart } from '../../base/model/part.ts';
import { errorText, RingloadError } from '../../base/errors.ts';
import type { FileRecord, Span } from '../../cache/file-catalog.ts';
import { hashSegmentKey } from '../../cache/index/key-hash.ts';
import type { SegmentCache } from '../../cache/segment-cache.ts';
import {
  type SpanList,
  isBefore,
  isInSpan,
  justBefore,
  nameAfter,
  spanBelow,
} from '../../cache/sums/spans.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { isWithin, reachOf } from '../../cluster/state/records/guests.ts';
import {
  activeJobsAround,
  isProved,
  mayHaveLost,
  provedLoadOf,
  recordsAround,
  touches,
  isForWholePaths,
  unfinishedLoadOf,
  type ProvedRecord,
} from '../../cluster/state/records/loaded-paths.ts';
import { isOnRing } from '../../cluster/state/records/member.ts';
import { setsAround, snapshotSetAt } from '../../cluster/state/snapshots/snapshot-record.ts';
import { placedIn } from '../../cluster/state/snapshots/placed-snapshots.ts';
import { resolveSnapshot } from '../../cluster/state/snapshots/snapshot-ids.ts';
import type { CompileChoice } from '../../versions/copies/copy-responder.ts';
import type { FileService, FilePage } from '../engine/door.ts';
import type { KnownNames } from '../engine/listing/known-names.ts';
import { keyOf } from '../engine/sources/segment-slice.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import {
  livePathOf,
  snapshotPathOf,
  snapshotPlaceOf,
} from '../../base/model/snapshots/snapshot-path.ts';
import type { UnderStores } from '../../stores/under-store.ts';
import type { ChangesInForce } from '../../versions/changes-in-force.ts';
import { HeldSpans, type HeldSpansOptions, type WatchedCache } from './held-spans.ts';
import { unfinishedAmong } from './unfinished-files.ts';
import { isFound, type ChangeMark } from '../../cluster/state/records/changes.ts';
import { changesWithin, marksAround } from '../../cluster/state/records/change-search.ts';

/** The first page tells who responds, and mostly whether this peer has nothing to do with the path. */
const PAGE = { firstCount: 4, factor: 8, maxCount: 1000 };
/** Of the paths that are remembered. */
const PATH_MAX_COUNT = 100;
/** Kubernetes gives a probe one second. */
const PATIENCE_MS = 300;

export interface GuestReadiness {
  /** Whether the guest reaches the ring, and is on its way to all selected files. */
  readonly isCopying: () => boolean;
  readonly hasAllNames: (path: string) => Promise<boolean>;
  readonly labels: readonly string[];
}

export interface PathReadinessOptions extends HeldSpansOptions {
  readonly names: Pick<KnownNames, 'wholenessOf'>;
  readonly files: Pick<FileService, 'list'>;
  readonly cache: Pick<SegmentCache, 'lookup' | 'confirmFiles'> & WatchedCache;
  readonly stores: Pick<UnderStores, 'storeOf'>;
  readonly changes: Pick<ChangesInForce, 'keepCurrent' | 'isWrittenSince'>;
  /** Absent on a member. */
  readonly guest: GuestReadiness | undefined;
  readonly compileFilters: CompileChoice;
  readonly clock: Clock;
}

interface Finding {
  /** Absent: this peer has the path. */
  readonly lack?: string;
  /** The listing may lack files. */
  readonly isUnsure?: true;
}

interface Probed {
  readonly path: string;
  /** A tag, an id or `current`. */
  readonly name: string;
  search?: Promise<Finding> | undefined;
  changeCount: number;
  /** No search has found a file missing since one has found all. */
  wasWhole: boolean;
  /** The snapshots that the path showed then. */
  wholeSnapshots?: string;
  /** The view in which that search began, and the members then. */
  whole?: { readonly view: string; readonly members: unknown } | undefined;
}

export class PathReadiness {
  readonly #options: PathReadinessOptions;
  readonly #held: HeldSpans;
  readonly #probed = new BoundedMap<string, Probed>(PATH_MAX_COUNT);

  constructor(options: PathReadinessOptions) {
    this.#options = options;
    this.#held = new HeldSpans(options);
    const touch = (changed: string): void => {
      for (const [, probed] of this.#probed)
        if (touches([changed], livePathOf(probed.path))) probed.changeCount += 1;
    };
    options.changes.keepCurrent({ forget: touch, forgetBelow: touch });
  }

  /**
   * Undefined if this peer has the path. Probes that come together share one search. Never rejects.
   * @param name of the snapshot in which the path is meant
   */
  lackOf(path: string, name = 'current'): Promise<string | undefined> {
    return this.#lackOf(path, name).catch((thrown: unknown) => failureText(path, thrown));
  }

  async #lackOf(path: string, name: string): Promise<string | undefined> {
    const { stores, state, clock } = this.#options;
    const root = this.#rootOf({ path, name });
    // No file outside the mounts is served, even if it is cached.
    stores.storeOf(root);
    await this.#options.cache.confirmFiles();
    // The caller may have heard of the verdict before this peer.
    const isOver = (): boolean => firstLoadOf(state(), root)?.state !== 'VERIFYING';
    await pollUntil(clock, 2 * PATIENCE_MS, isOver);
    const job = firstLoadOf(state(), root);
    if (job) return `no load of ${root} has succeeded yet: job ${job.jobId} is ${job.state}`;
    const key = JSON.stringify([path, name]);
    const probed = this.#probed.use(key) ?? { path, name, changeCount: 0, wasWhole: false };
    this.#probed.set(key, probed);
    const search = (probed.search ??= this.#steadySearch(probed)
      .catch((thrown: unknown): Finding => ({ lack: failureText(root, thrown), isUnsure: true }))
      .finally(() => (probed.search = undefined)));
    const first = await within(clock, PATIENCE_MS, search);
    if (first && !first.isUnsure) return first.lack;
    return this.#isUnchanged(this.#rootOf(probed), probed) ? undefined : (await search).lack;
  }

  /** The path, or the same in the snapshot that the name means now. @throws not_found */
  #rootOf({ path, name }: Pick<Probed, 'path' | 'name'>): string {
    if (name === 'current') return path;
    for (const set of this.#options.state().snapshots.covering(path)) {
      const { id } = resolveSnapshot(set, name) ?? {};
      if (id !== undefined) return snapshotPathOf(set.root, id) + path.slice(set.root.length);
    }
    throw new RingloadError('not_found', `it has no snapshot ${name}`);
  }

  /** A search across a switch of snapshots may have compared the files of one with the count of another. */
  async #steadySearch(probed: Probed): Promise<Finding> {
    for (;;) {
      const root = this.#rootOf(probed);
      const shown = this.#snapshotsAt(root);
      const finding = await this.#search(root, probed);
      if (shown === this.#snapshotsAt(this.#rootOf(probed))) return finding;
    }
  }

  async #search(root: string, probed: Probed): Promise<Finding> {
    const { state } = this.#options;
    const shown = this.#snapshotsAt(root);
    const whole = { view: this.#viewOf(root, probed), members: state().members };
    const { wasWhole } = probed;
    let [isEmpty, hasCopies, hasGaps, isSwitching] = [true, false, false, false];
    for await (const page of this.#pagesOf(root, !wasWhole)) {
      // A member that returns may bring further names.
      if (probed.whole?.members === whole.members && this.#isUnchanged(root, probed)) return {};
      const silent = page.unanswered?.map((id) => state().members.get(id));
      const member = page.isComplete ? undefined : silent?.find((each) => each && isOnRing(each));
      const mixture = await this.#mixtureAmong(root, page.files);
      if (mixture !== undefined) {
        probed.whole = undefined;
        return { lack: mixture };
      }
      for (const record of page.files) {
        if (await this.#has(record)) continue;
        // The copy may have ended since the look at the file.
        isSwitching =
          record.snapshot !== undefined &&
          (this.#isSwitching(root, probed) || (await this.#has(record)));
        if (isSwitching) continue;
        [probed.wasWhole, probed.whole] = [false, undefined];
        return { lack: `this peer does not have all of ${record.path}` };
      }
      if (member && !wasWhole) {
        const lack = `peer ${member.address} does not respond, and may know further files of ${root}`;
        return { lack, isUnsure: true };
      }
      hasGaps ||= member !== undefined;
      isEmpty &&= page.files.length === 0;
      hasCopies ||= page.files.some(({ isGuestCopy }) => isGuestCopy);
    }
    if (isEmpty) return { lack: `no file of ${root} is loaded`, isUnsure: true };
    const loss = await this.#lossAt(root, hasCopies, probed);
    if (loss !== undefined) return { lack: `${loss}: load ${root} again`, isUnsure: true };
    if (isSwitching) return {};
    [probed.wasWhole, probed.wholeSnapshots] = [true, shown];
    if (!hasGaps) probed.whole = whole;
    return {};
  }

  /** The files that have to be looked at by name, and a few more. */
  async *#pagesOf(root: string, check: boolean): AsyncGenerator<FilePage> {
    const live = livePathOf(root);
    let held: SpanList<Span> | undefined;
    for (let after: string | undefined, limit = PAGE.firstCount; ;) {
      const page = await this.#options.files.list({ root, after, limit, check });
      yield page;
      if (page.next === undefined) return;
      if (page.files.length > 0) held ??= await this.#held.below(root);
      const next = nameAfter(live + page.next.slice(root.length));
      const span = held?.from(next);
      [after, limit] = [page.next, Math.min(PAGE.maxCount, PAGE.factor * limit)];
      if (!span || !isInSpan(span, next)) continue;
      if (span.to === spanBelow(live).to) return;
      const end = root + justBefore(span.to).slice(live.length);
      if (isBefore(after, end)) [after, limit] = [end, PAGE.firstCount];
    }
  }

  /** The listing of a snapshot is whole, or fails. */
  async #lossAt(
    root: string,
    hasCopies: boolean,
    { wasWhole }: Probed,
  ): Promise<string | undefined> {
    const { state: stateNow, guest, names } = this.#options;
    if (snapshotPlaceOf(root)) return undefined;
    const replaced = this.#replacedAt(root);
    if (replaced) return replaced;
    const counted = this.#countedLoadAt(root);
    if (counted) {
      const found = await names.wholenessOf(counted);
      if (found.state !== 'short') return undefined;
      const { fileCount, jobId } = counted;
      return `only ${String(fileCount - found.lackingCount)} of the ${String(fileCount)} files that job ${jobId} has loaded are still cached`;
    }
    const state = stateNow();
    const load = snapshotSetAt(state, root) ? undefined : provedLoadOf(state, root);
    if (!load) return undefined;
    const lost = changesWithin(state.changes, [root]).filter(
      ({ isLoss, path, number }) => isLoss && number > (provedLoadOf(state, path)?.number ?? 0),
    );
    if (!guest || !hasCopies)
      return lost[0] && `the caches have lost the loaded version of ${lost[0].path}`;
    const mayLack = !wasWhole && (lost.length > 0 || mayHaveLost(load, state));
    if (!mayLack || (await guest.hasAllNames(root))) return undefined;
    return `files of job ${load.jobId} may be lost with a member`;
  }

  /** A file that the store has replaced is read through, so no listing of the caches has it. */
  #replacedAt(root: string): string | undefined {
    const state = this.#options.state();
    if (snapshotSetAt(state, root)) return undefined;
    const isUnloaded = ({ path, lastWrite = 0 }: ChangeMark): boolean =>
      !snapshotSetAt(state, path) &&
      lastWrite > (provedLoadOf(state, isWithin(root, path) ? path : root)?.number ?? Infinity);
    const seen = changesWithin(state.changes, [root]).filter(isFound);
    const file = seen.find((change) => change.kind === 'write' && isUnloaded(change));
    if (file) return `the store has replaced ${file.path}`;
    const isLive = this.#options.stores.storeOf(root).writer !== undefined;
    const hasMany = !isLive && marksAround(state.changes, [root]).some(isUnloaded);
    return hasMany ? 'the store has changed files since the last load' : undefined;
  }

  async #mixtureAmong(root: string, files: readonly FileRecord[]): Promise<string | undefined> {
    const { state, clock } = this.#options;
    const find = () => unfinishedAmong(state(), root, files, this.#options.compileFilters);
    const first = find();
    if (!first) return undefined;
    if (first.load?.state === 'VERIFYING') await pollUntil(clock, 2 * PATIENCE_MS, () => !find());
    const file = find();
    const cause = file?.load ? `job ${file.load.jobId} is ${file.load.state}` : 'a load runs';
    return file && `${root} is a mixture of two loads: ${file.path} is new, and ${cause}`;
  }

  #isSwitching(root: string, { wasWhole, wholeSnapshots }: Probed): boolean {
    const { state, guest } = this.#options;
    if (!wasWhole || guest?.isCopying() !== true) return false;
    const place = snapshotPlaceOf(root);
    if (place) {
      const placed = placedIn(state().snapshots.get(place.root), guest.labels);
      return wholeSnapshots !== place.id && placed.some(({ snapshot }) => snapshot.id === place.id);
    }
    // On a small disk the next snapshot takes the room of the current one.
    const isNextComing = activeJobsAround(state(), root).some(({ spec }) => spec.snapshot);
    return isNextComing || wholeSnapshots !== this.#snapshotsAt(root);
  }

  #snapshotsAt(root: string): string {
    const shown = setsAround(this.#options.state(), root).map(({ current }) => current);
    return snapshotPlaceOf(root)?.id ?? shown.join();
  }

  /** Whether what the last search has found still holds. It asks nobody. */
  #isUnchanged(root: string, probed: Probed): boolean {
    const state = this.#options.state();
    // A load replaces files without a change of the state.
    if (!snapshotSetAt(state, root) && activeJobsAround(state, root).length > 0) return false;
    return probed.whole?.view === this.#viewOf(root, probed);
  }

  /** Changes with each load, write, free and snapshot that touches the path, and when a watched segment goes. */
  #viewOf(root: string, { changeCount }: Probed): string {
    const state = this.#options.state();
    const live = livePathOf(root);
    const jobs = activeJobsAround(state, live).flatMap((job) => [job.id, job.run, job.state]);
    const loads = recordsAround(state, live).flatMap((it) => [it.jobId, it.number, it.state]);
    const { watchedLossCount } = this.#options.cache;
    const place = snapshotPlaceOf(root);
    // A snapshot may be removed, or get new records.
    const named = place && resolveSnapshot(state.snapshots.get(place.root), place.id);
    const snapshots = [this.#snapshotsAt(root), named?.snapshot.space];
    return [changeCount, watchedLossCount, ...jobs, ...loads, ...snapshots].join();
  }

  /** Undefined if the last load has also counted files outside the path, or a client has written there since. */
  #countedLoadAt(root: string): ProvedRecord | undefined {
    const state = this.#options.state();
    if (setsAround(state, root).length > 0) return undefined;
    const around = recordsAround(state, root).filter((each) => each.state === 'SUCCEEDED');
    const load = provedLoadOf(state, root) ?? around.findLast(isProved);
    if (!load?.paths.every((path) => isWithin(root, path))) return undefined;
    return this.#options.changes.isWrittenSince(load.proof, root) ? undefined : load;
  }

  async #has(record: FileRecord): Promise<boolean> {
    const { cache } = this.#options;
    for (let index = 0; index * record.segmentSizeBytes < record.sizeBytes; index++) {
      if (!isInPart(record, index)) continue;
      const key = keyOf({ record, index });
      // After a start, a look-up brings the segment into the index.
      if (!(await cache.lookup(key)) || !cache.watch(hashSegmentKey(key))) return false;
    }
    return true;
  }
}

function failureText(path: string, thrown: unknown): string {
  return `${path} cannot be served: ${errorText(thrown)}`;
}

/** Until a load of the path has succeeded, the caches may know only some of its names. */
function firstLoadOf(state: ClusterState, path: string): ReturnType<typeof unfinishedLoadOf> {
  if (snapshotPlaceOf(path)) return undefined;
  const records = recordsAround(state, path).filter(isForWholePaths);
  const loaded = [
    ...setsAround(state, path).map(({ root }) => root),
    ...records.flatMap((each) => (each.state === 'SUCCEEDED' ? each.paths : [])),
  ];
  // Loaded parts stand for the path only until somebody asks for all of it.
  const isAsked =
    records.some(({ paths }) => paths.includes(path)) ||
    activeJobsAround(state, path).some(({ spec }) => reachOf(spec).includes(path));
  const hasSucceeded = loaded.some((root) => !isAsked || isWithin(root, path));
  return hasSucceeded ? undefined : unfinishedLoadOf(state, path);
}
