/**
 * Finds files of the whole cluster on any peer: their size, version and attributes.
 *
 * It gathers the facts of a file, and does what `versions/decide.ts` says. `record-search.ts` chooses among
 * the records of several peers, and `checks/record-test.ts` tests the chosen one against the store's word.
 *
 * The finder keeps no metadata itself: see `head-cache.ts` for the two memories.
 */
import { hashOfText, type Mark } from '../../../base/collections/change-marks.ts';
import { withTimeout, type Clock } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { ObjectAttributes } from '../../../base/model/object-attributes.ts';
import { isRewrite, withTimedVersion } from '../../../base/model/timed-version.ts';
import type { Freshness } from '../../../base/model/path-rule.ts';
import { type FileRecord, type ScanRequest } from '../../../cache/file-catalog.ts';
import type { SharedRecords } from '../../../cache/index/shared-records.ts';
import { livePathOf } from '../../../base/model/snapshots/snapshot-path.ts';
import { comparePaths, isAtOrBelow } from '../../../stores/path.ts';
import type { ObjectPart, UfsObject, UnderStores } from '../../../stores/under-store.ts';
import type { Differences } from '../checks/differences.ts';
import { RecordTest, type RecordTestOptions } from '../checks/record-test.ts';
import type { SharedPages } from '../checks/shared-pages.ts';
import { shareFor, type Wanted } from './wanted.ts';
import { HeadCache } from './head-cache.ts';
import type { ReadThroughRecords, VersionRequest } from './read-through.ts';
import { RecordSearch, type RecordSearchOptions, type SearchResult } from './record-search.ts';
import type { StoreReach } from '../../../stores/reach.ts';
import type { LostVersions } from './lost-versions.ts';
import {
  decide,
  isInForce,
  recordFactOf,
  type Decision,
  type FileFacts,
} from '../../../versions/decide.ts';
import type { WaitMeter } from '../../../base/waits/wait-meter.ts';
import {
  asAbsence,
  StoreLookups,
  type FoundFile,
  type MarkedFile,
  directoryError,
} from './store-lookups.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import type { LookupBy } from '../../../base/http/lookup-by.ts';
import { kindOf } from '../../../stores/table.ts';
import { TIMED_FORMAT } from '../../../cluster/state/cluster-format.ts';
import type { KnowsLive } from '../../../cluster/state/live-stores.ts';

export interface ReadThroughVersions {
  readonly records: Pick<ReadThroughRecords, 'find' | 'scan' | 'tidy'>;
  /** Calls {@link FileFinder.keptVersionFor} at that peer. */
  readonly askHome: (peer: PeerId, request: VersionRequest) => Promise<FileRecord | undefined>;
}

export interface FileFinderOptions extends RecordSearchOptions {
  readonly stores: UnderStores;
  /** Segment size of files that were never loaded. */
  readonly segmentSizeBytes: number;
  readonly statTimeoutMs: number;
  /** Asks the store for a file: in another thread, or with `statHere`. */
  readonly stat: (path: string, statHere: () => Promise<UfsObject>) => Promise<UfsObject>;
  readonly clock: Clock;
  readonly reach: StoreReach;
  /**
   * The freshness rule of a path. Undefined: a loaded file never changes, and the metadata of other
   * files is trusted for `metadataMaxAgeMs`.
   */
  readonly freshnessOf: (path: string) => Freshness | undefined;
  readonly rules: KnowsLive;
  /**
   * How long the metadata of files that were never loaded is trusted, and that a file does not
   * exist. Default: 0.
   */
  readonly metadataMaxAgeMs?: number;
  readonly kept: ReadThroughVersions;
  /** The store was asked for a file that was never loaded and has no rule of freshness. */
  readonly onLookup: (path: string) => void;
  readonly waits: WaitMeter;
  readonly loaded: () => ClusterState;
  readonly lost: Pick<LostVersions, 'giveUp' | 'checkHolders'>;
  /** The store has answered for a file of which only members that do not respond may have a record. */
  readonly onUnanswered: () => void;
  /** Where a store with commits has the loaded version of a file. */
  readonly atLoadedCommit: (path: string) => string | undefined;
  /** The part that a load with `fit` has chosen, for a file whose record a change has taken since. */
  readonly partOf: (path: string) => number | undefined;
  /** Is told to forget files that are not to be served with their records any more. */
  readonly shared: SharedRecords;
  readonly pages: Pick<SharedPages, 'fetch' | 'renew'>;
  readonly differences: RecordTestOptions['differences'] &
    Pick<Differences, 'horizonAt' | 'inPage'>;
}

interface Lookup extends SearchResult {
  readonly path: string;
  readonly facts: FileFacts;
  readonly mark: Mark | undefined;
  readonly wanted: Wanted;
}

export abstract class FileFinder {
  readonly #options: FileFinderOptions;
  readonly #heads: HeadCache;
  readonly #test: RecordTest;
  readonly #records: RecordSearch;
  protected readonly reach: StoreReach;
  protected readonly store: StoreLookups;

  constructor(options: FileFinderOptions) {
    this.#options = options;
    const { stores, clock, statTimeoutMs } = options;
    this.reach = options.reach;
    const { states } = options.shared;
    const stat = async (path: string): Promise<UfsObject> => {
      const [askedMs, horizon] = [states.stamp(), options.differences.horizonAt(path)];
      const answer = await options
        .stat(path, () =>
          withTimeout(clock, statTimeoutMs, (signal) => stores.storeOf(path).stat(path, signal)),
        )
        .catch(asAbsence);
      const isAbsent = answer instanceof RingloadError;
      // The threads may have the record with a time that the store has taken back.
      if (!isAbsent && states.hasLaterTime(answer)) options.shared.forget(path);
      states.noteLookup(isAbsent ? path : answer, askedMs, horizon);
      if (isAbsent) throw answer;
      return answer;
    };
    this.#heads = new HeadCache(clock, states, (path) =>
      this.lookUp(
        path,
        async () => options.waits.checking(path, stat(path)),
        this.#heads.seenVersionOf(path) !== undefined,
      ),
    );
    const lastChange = (): number => options.loaded().changes.last;
    this.#test = new RecordTest({ ...options, states, lastChange }, this.#heads);
    this.store = new StoreLookups(
      this.#heads,
      options.segmentSizeBytes,
      ({ path, mtimeMs }, record) =>
        // A written file has the time of a peer's clock, and its ETag goes into conditions.
        this.mayKeepVersion(path) &&
        (!this.isLive(path) || isRewrite(record.version, record.mtimeMs, mtimeMs)),
    );
    this.#records = new RecordSearch(
      options,
      (path) => this.#heads.peek(path) !== undefined,
      (path) => this.mayBeLoaded(path),
    );
  }

  /** @throws path_not_mounted, ufs_not_found, ufs_* */
  async stat(path: string): Promise<FoundFile> {
    const { mark: _mark, ...found } = await this.find(path);
    return found;
  }

  /** As `stat`, with marks that tell how long the result stays true. */
  async find(path: string, wanted: Wanted = {}): Promise<MarkedFile> {
    // First: a path outside the mounts is refused, even if it is cached.
    this.#options.stores.storeOf(path);
    // Before the search, so that every later change raises the mark.
    const mark = this.#options.shared.marks.now(hashOfText(path));
    const ofPath = this.#factsOf(path);
    const search = decide(ofPath) === 'bypass' ? {} : await this.#records.find(path);
    const facts = { ...ofPath, record: this.#recordFactOf(search.record) };
    const found = await this.#carryOut({ ...search, path, facts, mark, wanted });
    if (!this.isLive(path)) return found;
    const isShared = search.isOwn && facts.record === 'holds' && found.source === 'catalog';
    return withMark({ ...found, isLive: true }, isShared ? mark : undefined);
  }

  isLive(path: string): boolean {
    return this.#options.rules.live.has(path);
  }

  /** Whether the file may get a version that has its time (`base/model/timed-version.ts`). */
  mayKeepVersion(path: string): boolean {
    const isKnown = this.#options.loaded().format >= TIMED_FORMAT;
    return isKnown && kindOf(path)?.mayKeepVersions === true;
  }

  /**
   * For a client that got this version when it opened the file, so it is not tested. A live store is not asked again if the version is
   * the loaded one, or that of the store's last answer. Otherwise as `find`.
   */
  async findAgain(path: string, version: string): Promise<MarkedFile> {
    if (!this.isLive(path))
      return this.#asOpened(await this.find(path, { opened: version }), version);
    const { record } = await this.#records.find(path);
    const fact = this.#recordFactOf(record);
    if (fact === 'holds' && record?.version === version) return { ...record, source: 'catalog' };
    const seen = this.#heads.peek(path);
    const isKnown = seen?.version === version && fact !== 'corrupt';
    return isKnown ? this.store.confirmed(seen, record) : this.find(path);
  }

  /** A load that has compared a rewritten file gives it back the store's version. Its readers go on. */
  #asOpened(found: MarkedFile, version: string): MarkedFile {
    if (found.version === version) return found;
    const opened = withTimedVersion(found, 'unchecked');
    return opened.version === version ? this.store.fileOf(opened, found.part) : found;
  }

  /** What a read does if this is the best record of the file. */
  decisionOf(path: string, record?: FileRecord, more?: FileFacts): Decision {
    return decide({ ...this.#factsOf(path), record: this.#recordFactOf(record), ...more });
  }

  #factsOf(path: string): FileFacts {
    return { freshness: this.#options.freshnessOf(path) };
  }

  #recordFactOf(record: FileRecord | undefined): FileFacts['record'] {
    return record && recordFactOf(record, this.#options.changes);
  }

  async #carryOut(lookup: Lookup): Promise<MarkedFile> {
    const { metadataMaxAgeMs = 0, atLoadedCommit } = this.#options;
    const { path, facts, record, wanted } = lookup;
    const decision = decide(facts);
    const confirm = (maxAgeMs = 0) => this.store.confirm(path, record, maxAgeMs);
    if (decision === 'serve' && record) return this.#tested(record, lookup);
    if (decision === 'avoid' && record) return this.store.avoid(record);
    if (decision === 'bypass') return confirm();
    if (decision === 'revalidate' && typeof facts.freshness === 'object')
      return confirm(facts.freshness.revalidateAfterMs);
    if (decision === 'confirm') return confirm(metadataMaxAgeMs);
    if (wanted.by && !this.#heads.seenVersionOf(path) && (await this.isLoadedDirectory(path)))
      throw directoryError(path);
    if (lookup.isIncomplete) this.#options.onUnanswered();
    const atCommit = atLoadedCommit(path);
    const loaded = atCommit === undefined ? undefined : await this.#asAt(atCommit, path);
    return loaded ?? this.#lookUp(lookup, decision === 'remember');
  }

  async #tested(record: FileRecord, { wanted, isOwn, mark }: Lookup): Promise<MarkedFile> {
    const share = shareFor(record, wanted, this.#options.shared.states.bounds);
    const state =
      wanted.opened === record.version ? record : await this.#test.stateOf(record, share);
    const found: FoundFile =
      state === record ? { ...record, source: 'catalog' } : this.store.confirmed(state, record);
    return withMark(found, found.source === 'catalog' ? isOwn && mark : undefined);
  }

  async #lookUp(
    { path, mark, wanted: { by }, isIncomplete }: Lookup,
    isRemembered: boolean,
  ): Promise<MarkedFile> {
    const { onLookup, partOf } = this.#options;
    const kept = isRemembered && (await this.#keptVersion({ path, isIncomplete }, mark, by));
    if (kept) return kept;
    const object = await this.#objectAt(path, by, isRemembered ? undefined : onLookup);
    return this.store.fileOf(object, partOf(path));
  }

  /** Of a file without a record. */
  #objectAt(
    path: string,
    by: LookupBy | undefined,
    onAsked?: (path: string) => void,
  ): Promise<UfsObject> {
    const { metadataMaxAgeMs = 0 } = this.#options;
    const stat = () => this.#heads.get(path, metadataMaxAgeMs, { onAsked });
    return by === 'writer' || this.#heads.knows(path, metadataMaxAgeMs)
      ? stat()
      : this.unlessAbsent(path, stat);
  }

  /** Whether a reader may yet get the answer of a lookup that is older than this moment. */
  protected hasRecentLookups(): boolean {
    return this.#heads.isInUse(this.#options.metadataMaxAgeMs ?? 0);
  }

  /** For a peer that has found no record of a loaded file. Undefined: it has to ask the store itself. */
  async keptVersionFor(request: VersionRequest): Promise<FileRecord | undefined> {
    const { path } = request;
    const { freshnessOf, placement, shared } = this.#options;
    const isRemembered = decide({ freshness: freshnessOf(path) }) === 'remember';
    if (!isRemembered || this.#firstHomeOf(path) !== placement().self) return undefined;
    const mark = shared.marks.now(hashOfText(path));
    const record = await this.#keptHere(request);
    if (record && !request.isIncomplete) this.onKept(this.#asReadThrough(record, mark));
    return record;
  }

  /** Each question to the store about a file passes here. @param wasSeen the store's last answer had the file */
  protected abstract lookUp(
    path: string,
    stat: () => Promise<UfsObject>,
    wasSeen: boolean,
  ): Promise<UfsObject>;

  /** As `AbsentNames` has it. */
  protected abstract unlessAbsent<T>(path: string, stat: () => Promise<T>): Promise<T>;

  protected abstract isLoadedDirectory(path: string): Promise<boolean>;

  /** False if no member has a record in the directory of the file. */
  protected abstract mayBeLoaded(path: string): Promise<boolean>;

  /** Another peer has asked for a file that was read through. */
  protected abstract onKept(found: MarkedFile): void;

  /**
   * The attributes of a version whose record lacks some. Undefined if the store has another version or
   * is away: cached bytes never depend on it.
   */
  async attributesAtStore(found: FoundFile): Promise<ObjectAttributes | undefined> {
    const { stores } = this.#options;
    const { path, version } = found;
    if (stores.storeOf(path).hasAttributes !== true) return found.attributes ?? [];
    const ask = () => this.#heads.get(path, 0, { loaded: found });
    const object =
      this.#heads.uploadOf(found) ??
      (await this.reach.ifReachable(path, ask).catch(() => undefined));
    return object?.version === version ? (object.attributes ?? []) : undefined;
  }

  /**
   * Where a part of a multipart upload lies in this version. `whole`: the store has no objects of parts.
   * Undefined: it does not say. @throws range_not_satisfiable, ufs_*
   */
  async partAtStore(
    { path: given, version }: Pick<FileRecord, 'path' | 'version'>,
    partNumber: number,
  ): Promise<ObjectPart | 'whole' | undefined> {
    const path = livePathOf(given);
    const store = this.#options.stores.storeOf(path);
    const { signal } = new AbortController();
    return store.part ? store.part({ path, version, partNumber }, signal) : 'whole';
  }

  /** The record that `stat` finds, or the mark for which it refuses the file. */
  protected async recordOrMark(path: string): Promise<FileRecord> {
    try {
      const { source: _, isLive: _live, ...record } = await this.stat(path);
      return record;
    } catch (thrown) {
      const isRefused = toRingloadError(thrown).code === 'ufs_corrupt';
      const mark = isRefused ? (await this.#records.find(path)).record : undefined;
      if (!mark) throw thrown;
      return mark;
    }
  }

  /** Whether the rules for a path let cached files be served without asking the store. */
  mayTrustCaches(path: string): boolean {
    return decide({ record: 'holds', freshness: this.#options.freshnessOf(path) }) === 'serve';
  }

  /**
   * Whether every read of the file is served with this record, until {@link SharedRecords} forgets it.
   * `live`: each read for which the store has its version.
   * @param record a plain one in the catalogue of this peer, or one that a snapshot shows at its path
   */
  isServed(record: FileRecord): boolean | 'live' {
    const { stores } = this.#options;
    const { path } = record;
    if (!stores.mounts.some((mount) => isAtOrBelow(mount, path))) return false;
    if (record.snapshot !== undefined) return true;
    if (record.space !== undefined) return false;
    const decision = this.decisionOf(path, record);
    if (decision === 'serve') return this.#records.isOwn(record);
    const isLive = decision === 'revalidate' && this.isLive(path);
    const holds = isLive && this.#recordFactOf(record) === 'holds';
    return holds && this.#records.isOwn(record) && 'live';
  }

  /** In no order: the first files whose versions this peer keeps, and all that it has lately looked up. */
  async readThroughBelow(request: ScanRequest): Promise<FileRecord[]> {
    const { root, after = '' } = request;
    const recent = this.#heads.below(root).filter(({ path }) => comparePaths(path, after) > 0);
    const kept = await this.#options.kept.records.scan(request);
    return [...kept, ...recent.map((object) => this.store.fileOf(object))];
  }

  /** The file was written or deleted: the remembered version is no longer valid. */
  forget(path: string, removed?: string): void {
    this.#options.shared.forget(path);
    this.#heads.forget(path, removed);
  }

  /** Files at or below `root` were freed or changed: forgets what is known of them. */
  forgetBelow(root: string): void {
    this.#heads.forgetBelow(root);
  }

  /** Undefined if the first home is away, keeps none, or knows of fewer changes than this peer. */
  async #keptVersion(
    request: VersionRequest,
    mark?: Mark,
    by?: LookupBy,
  ): Promise<MarkedFile | undefined> {
    const placement = this.#options.placement();
    const home = this.#firstHomeOf(request.path);
    if (home === placement.self) {
      const record = await this.#keptHere(request, by);
      return record && this.#asReadThrough(record, request.isIncomplete ? undefined : mark);
    }
    if (home === undefined || !placement.isReachable(home)) return undefined;
    // Also "not found" may be older than a write that this peer knows.
    const record = await this.#options.kept.askHome(home, request).catch(() => undefined);
    return record && isInForce(record, this.#options.changes)
      ? this.#asReadThrough(record)
      : undefined;
  }

  async #keptHere(request: VersionRequest, by?: LookupBy): Promise<FileRecord | undefined> {
    const { kept, catalog } = this.#options;
    const { path } = request;
    if (await catalog.get(path)) return undefined;
    return kept.records.find(request, async () => {
      if (request.lost !== undefined) this.forget(path);
      const { source: _, ...record } = this.store.fileOf(await this.#objectAt(path, by));
      return record;
    });
  }

  #asReadThrough(
    { afterChange: _change, afterFree: _free, ...record }: FileRecord,
    mark?: Mark,
  ): MarkedFile {
    return withMark({ ...record, source: 'ufs' }, mark);
  }

  #firstHomeOf(path: string): PeerId | undefined {
    return this.#options.placement().ownersOf({ path, index: 0, segmented: true }, 1)[0];
  }

  /** The file in the version that another path of its store has. Undefined if there is none. */
  async #asAt(other: string, path: string): Promise<FoundFile | undefined> {
    const { stores, clock, statTimeoutMs } = this.#options;
    const object = await withTimeout(clock, statTimeoutMs, (signal) =>
      stores.storeOf(path).stat(other, signal),
    ).catch(asAbsence);
    return object instanceof RingloadError ? undefined : this.store.fileOf({ ...object, path });
  }

  /** The version on which the cluster keeps a file, whatever the store has. Undefined: it follows the store. */
  async keptRecordOf(path: string): Promise<FoundFile | undefined> {
    if (!this.mayTrustCaches(path)) return undefined;
    const { record } = await this.#records.find(path);
    const decision = this.decisionOf(path, record, { snapshot: undefined });
    if (decision === 'serve' && record) return { ...record, source: 'catalog' };
    return decision === 'remember' ? this.#keptVersion({ path }) : undefined;
  }

  /** Makes the first home of a file that was read through ask the store again. It decides for all peers. */
  protected async dropKeptVersion({ path, version }: FileRecord): Promise<void> {
    await this.#keptVersion({ path, lost: version });
  }
}

function withMark(found: FoundFile, mark: Mark | undefined): MarkedFile {
  return mark ? { ...found, mark } : found;
}
