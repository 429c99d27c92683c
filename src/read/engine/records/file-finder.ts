/**
 * Finds files of the whole cluster on any peer: their size, version and attributes.
 *
 * A loaded file is served as it was loaded, without the under store and without a quorum. A file that
 * was never loaded is looked up in the under store, and only once if it is `immutable`
 * (`read-through.ts`). A path with a freshness rule is looked up as often
 * as the rule says. It is not served when the under store cannot be asked, so the promised bound on
 * its age holds. A version that a load has marked as corrupt is refused.
 *
 * A record counts only if the store confirms it while its file is written, when a change has overtaken
 * it, and while this peer may have missed a write. `record-search.ts` chooses among the records of several peers.
 *
 * The finder keeps no metadata itself: see `head-cache.ts` for the two memories.
 */
import { hashOfText, type Mark } from '../../../base/collections/change-marks.ts';
import { withTimeout, type Clock } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { ObjectAttributes } from '../../../base/model/object-attributes.ts';
import { withPart } from '../../../base/model/part.ts';
import type { Freshness } from '../../../base/model/path-rule.ts';
import {
  isCorrupt,
  withLinkTarget,
  withTimeOf,
  type FileRecord,
  type ScanRequest,
} from '../../../cache/file-catalog.ts';
import type { SharedRecords } from '../../../cache/index/shared-records.ts';
import { livePathOf } from '../../../base/model/snapshot-path.ts';
import { comparePaths, isAtOrBelow } from '../../../stores/path.ts';
import type { ObjectPart, UfsObject, UnderStores } from '../../../stores/under-store.ts';
import { checkValidatorKept } from '../../../stores/validators.ts';
import type { MissedWrites } from '../../../versions/leases/missed-writes.ts';
import { HeadCache } from './head-cache.ts';
import type { ReadThroughRecords, VersionRequest } from './read-through.ts';
import { RecordSearch, type RecordSearchOptions } from './record-search.ts';
import { StoreReach } from '../../../stores/reach.ts';
import type { LostVersions } from './lost-versions.ts';

export interface KeptVersions {
  readonly records: Pick<ReadThroughRecords, 'find' | 'scan' | 'tidy'>;
  /** Calls {@link FileFinder.keptVersionFor} at that peer. */
  readonly askHome: (peer: PeerId, request: VersionRequest) => Promise<FileRecord | undefined>;
}

export interface FileFinderOptions extends RecordSearchOptions {
  readonly stores: UnderStores;
  /** Segment size of files that were never loaded. */
  readonly segmentSizeBytes: number;
  readonly statTimeoutMs: number;
  readonly clock: Clock;
  /** Absent: the finder judges the stores by itself. */
  readonly reach?: StoreReach;
  /**
   * The freshness rule of a path. Undefined: a loaded file never changes, and the metadata of other
   * files is trusted for `metadataMaxAgeMs`.
   */
  readonly freshnessOf?: (path: string) => Freshness | undefined;
  /**
   * How long the metadata of files that were never loaded is trusted, and that a file does not
   * exist. Default: 0.
   */
  readonly metadataMaxAgeMs?: number;
  /** Absent: `immutable` says nothing of files that were never loaded. */
  readonly kept?: KeptVersions;
  /** The store was asked for a file that was never loaded and has no rule of freshness. */
  readonly onLookup?: (path: string) => void;
  /** Absent: all homes are reachable. */
  readonly admit?: LostVersions['admit'];
  /** Where a store with commits has the loaded version of a file. */
  readonly atLoadedCommit?: (path: string) => string | undefined;
  /** The part that a load with `fit` has chosen, for a file whose record a change has taken since. */
  readonly partOf?: (path: string) => number | undefined;
  /** Is told to forget files that are not to be served with their records any more. */
  readonly shared?: SharedRecords;
  /** Absent: this peer knows of all changes. */
  readonly missedWrites?: Pick<MissedWrites, 'isCurrent' | 'fromStore' | 'followsWrites'>;
}

export interface FoundFile extends FileRecord {
  /** Present when the under store was asked now or a short time ago. */
  readonly attributes?: ObjectAttributes;
  readonly source: 'catalog' | 'ufs';
}

export interface MarkedFile extends FoundFile {
  /**
   * Present if every read of the file is served like this, as long as the mark of the path in
   * {@link SharedRecords} is the same.
   */
  readonly mark?: Mark;
  /** This very lookup has given up the loaded version. */
  readonly hasSwitched?: true;
}

export abstract class FileFinder {
  readonly #options: FileFinderOptions;
  readonly #heads: HeadCache;
  readonly #records: RecordSearch;
  protected readonly reach: StoreReach;

  constructor(options: FileFinderOptions) {
    this.#options = options;
    const { stores, clock, statTimeoutMs } = options;
    this.reach = options.reach ?? new StoreReach(options);
    this.#heads = new HeadCache(clock, (path) =>
      this.lookUp(
        path,
        () =>
          withTimeout(clock, statTimeoutMs, (signal) => stores.storeOf(path).stat(path, signal)),
        this.#heads.peek(path) !== undefined,
      ),
    );
    this.#records = new RecordSearch(
      options,
      (path) => this.#heads.peek(path) !== undefined,
      (path) => this.mayBeLoaded(path),
    );
  }

  /** @throws path_not_mounted, ufs_not_found, ufs_* */
  async stat(path: string): Promise<FoundFile> {
    const { mark: _mark, hasSwitched: _switched, ...found } = await this.find(path);
    return found;
  }

  /** As `stat`, with marks that tell how long the result stays true. */
  async find(path: string): Promise<MarkedFile> {
    // First: a path outside the mounts is refused, even if it is cached.
    this.#options.stores.storeOf(path);
    const said = this.#options.freshnessOf?.(path);
    if (said === 'skip') return this.fromStore(await this.#heads.get(path, 0));
    // Before the search, so that every later change raises the mark.
    const mark = this.#options.shared?.marks.now(hashOfText(path));
    const { changes, missedWrites } = this.#options;
    const isCurrent = missedWrites?.isCurrent(path) !== false;
    const { record, isOwn, wasSilent } = await this.#records.find(path);
    if (record && isCorrupt(record)) return this.#otherVersionThan(record);
    const standing = record && this.#records.standingOf(record);
    if (standing === 'changing' || changes?.isChanging(path))
      return this.#validate(path, record, 0);
    if (!isCurrent) {
      const found = await missedWrites.fromStore(path, () => this.#validate(path, record, 0));
      if (found) return found;
    }
    if (typeof said === 'object') return this.#validate(path, record, said.revalidateAfterMs);
    if (standing === 'doubted')
      return this.#validate(path, record, this.#options.metadataMaxAgeMs ?? 0);
    const atCommit = record ? undefined : this.#options.atLoadedCommit?.(path);
    const loaded = atCommit && (await this.#asAt(atCommit, path));
    if (loaded) return loaded;
    const kept =
      said === 'immutable' && !record ? await this.#keptVersion({ path }, mark) : undefined;
    const found = kept ?? (await this.#statImmutable(path, record, said === undefined, wasSilent));
    if (!record && (await this.#options.admit?.(found, wasSilent)))
      return { ...this.fromStore(found, found.part), hasSwitched: true };
    const isLinked = record !== undefined && missedWrites?.followsWrites(record) === true;
    const isServed = isOwn && !isLinked;
    return mark && isServed ? { ...found, mark } : found;
  }

  /** For a peer that has found no record of a loaded file. Undefined: it has to ask the store itself. */
  async keptVersionFor(request: VersionRequest): Promise<FileRecord | undefined> {
    const { path } = request;
    const { freshnessOf, placement, shared } = this.#options;
    if (freshnessOf?.(path) !== 'immutable' || this.#firstHomeOf(path) !== placement().self)
      return undefined;
    const mark = shared?.marks.now(hashOfText(path));
    const record = await this.#keptHere(request);
    if (record) this.onKept(this.#asReadThrough(record, mark));
    return record;
  }

  /** Each question to the store about a file passes here. @param wasSeen the store's last answer had the file */
  protected abstract lookUp(
    path: string,
    stat: () => Promise<UfsObject>,
    wasSeen: boolean,
  ): Promise<UfsObject>;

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
    let object = this.#heads.peek(path);
    if (object?.version !== version) {
      const ask = () => this.#heads.get(path, 0);
      object = await this.reach.ifReachable(path, ask).catch(() => undefined);
    }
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
      const { source: _, ...record } = await this.stat(path);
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
    const said = this.#options.freshnessOf?.(path);
    return said === undefined || said === 'immutable';
  }

  /**
   * Whether every read of the file is served with this record, which is in the catalogue of this
   * peer, until {@link SharedRecords} forgets it.
   */
  isServed(record: FileRecord): boolean {
    const { missedWrites, stores } = this.#options;
    const { path } = record;
    if (!stores.mounts.some((mount) => isAtOrBelow(mount, path))) return false;
    if (!this.mayTrustCaches(path) || isCorrupt(record)) return false;
    // A change makes the threads forget its own path only.
    if (missedWrites?.followsWrites(record)) return false;
    if (this.#records.standingOf(record) !== 'holds') return false;
    return this.#records.isOwn(record);
  }

  /** In no order: the first files whose versions this peer keeps, and all that it has lately looked up. */
  async readThroughBelow(request: ScanRequest): Promise<FileRecord[]> {
    const { root, after = '' } = request;
    const recent = this.#heads.below(root).filter(({ path }) => comparePaths(path, after) > 0);
    const kept = (await this.#options.kept?.records.scan(request)) ?? [];
    return [...kept, ...recent.map((object) => this.fromStore(object))];
  }

  /** The file was written or deleted: the remembered version is no longer valid. */
  forget(path: string): void {
    this.#options.shared?.forget(path);
    this.#heads.forget(path);
  }

  /** Files at or below `root` were freed or changed: forgets what is known of them. */
  forgetBelow(root: string): void {
    this.#heads.forgetBelow(root);
  }

  /** Undefined if the first home is away, keeps none, or knows of fewer changes than this peer. */
  async #keptVersion(request: VersionRequest, mark?: Mark): Promise<MarkedFile | undefined> {
    const placement = this.#options.placement();
    const home = this.#firstHomeOf(request.path);
    if (home === placement.self) {
      const record = await this.#keptHere(request);
      return record && this.#asReadThrough(record, mark);
    }
    if (home === undefined || !placement.isReachable(home)) return undefined;
    // Also "not found" may be older than a write that this peer knows.
    const record = await this.#options.kept?.askHome(home, request).catch(() => undefined);
    return record && this.#records.standingOf(record) === 'holds'
      ? this.#asReadThrough(record)
      : undefined;
  }

  async #keptHere(request: VersionRequest): Promise<FileRecord | undefined> {
    const { kept, catalog, metadataMaxAgeMs = 0 } = this.#options;
    const { path } = request;
    if (!kept || (await catalog.get(path))) return undefined;
    return kept.records.find(request, async () => {
      if (request.lost !== undefined) this.forget(path);
      const { source: _, ...record } = this.fromStore(
        await this.#heads.get(path, metadataMaxAgeMs),
      );
      return record;
    });
  }

  #asReadThrough(
    { afterChange: _change, afterFree: _free, ...record }: FileRecord,
    mark?: Mark,
  ): MarkedFile {
    const isServed = this.#options.missedWrites?.followsWrites(record) !== true;
    return { ...record, source: 'ufs', ...(mark && isServed && { mark }) };
  }

  #firstHomeOf(path: string): PeerId | undefined {
    return this.#options.placement().ownersOf({ path, index: 0, segmented: true }, 1)[0];
  }

  /** The file in the version that another path of its store has. Undefined if there is none. */
  async #asAt(other: string, path: string): Promise<FoundFile | undefined> {
    const { stores, clock, statTimeoutMs } = this.#options;
    try {
      const object = await withTimeout(clock, statTimeoutMs, (signal) =>
        stores.storeOf(path).stat(other, signal),
      );
      return this.fromStore({ ...object, path });
    } catch (thrown) {
      if (toRingloadError(thrown).code === 'ufs_not_found') return undefined;
      throw thrown;
    }
  }

  async #statImmutable(
    path: string,
    record: FileRecord | undefined,
    hasNoRule: boolean,
    wasSilent?: (peer: PeerId) => boolean,
  ): Promise<FoundFile> {
    if (record) return { ...record, source: 'catalog' };
    const { metadataMaxAgeMs = 0, onLookup, partOf, admit } = this.#options;
    const limits = { onAsked: hasNoRule ? onLookup : undefined };
    try {
      return this.fromStore(await this.#heads.get(path, metadataMaxAgeMs, limits), partOf?.(path));
    } catch (thrown) {
      if (toRingloadError(thrown).code === 'ufs_not_found') await admit?.({ path }, wasSilent);
      throw thrown;
    }
  }

  /** @throws ufs_corrupt unless the store has replaced or deleted the marked version */
  async #otherVersionThan({ path, version, part }: FileRecord): Promise<FoundFile> {
    const object = await this.#heads.get(path, 0).catch((thrown: unknown) => {
      if (toRingloadError(thrown).code === 'ufs_not_found') throw thrown;
    });
    if (object && object.version !== version) return this.fromStore(object, part);
    const message = `${path} did not match the checksum of its store when it was loaded: load it again when the store has the right bytes`;
    throw new RingloadError('ufs_corrupt', message, { details: { final: true } });
  }

  async #validate(
    path: string,
    record: FileRecord | undefined,
    maxAgeMs: number,
  ): Promise<FoundFile> {
    const object = await this.#heads.get(path, maxAgeMs, { loadedVersion: record?.version });
    if (record?.version === object.version && record.sizeBytes === object.sizeBytes)
      return {
        ...withLinkTarget(withTimeOf(record, object), object.linkTarget),
        ...attributesIn(object),
        source: 'catalog',
      };
    checkValidatorKept(path, record?.version, object.version);
    return this.fromStore(object, record?.part);
  }

  /** @param part of the version that was loaded: a changed file keeps its place in it */
  protected fromStore(found: UfsObject, part?: number): FoundFile {
    const { path, sizeBytes, version, mtimeMs } = found;
    const { segmentSizeBytes } = this.#options;
    const object = { path, sizeBytes, version, mtimeMs, ...attributesIn(found) };
    const file: FoundFile = {
      ...object,
      segmentSizeBytes,
      segmented: true,
      replicaCount: 1,
      source: 'ufs',
    };
    return withLinkTarget(withPart(file, part), found.linkTarget);
  }

  /** The version on which the cluster keeps a file, whatever the store has. Undefined: it follows the store. */
  protected async keptRecordOf(path: string): Promise<FoundFile | undefined> {
    if (!this.mayTrustCaches(path)) return undefined;
    const { record } = await this.#records.find(path);
    if (record)
      return this.#records.standingOf(record) === 'holds'
        ? { ...record, source: 'catalog' }
        : undefined;
    return this.#options.freshnessOf?.(path) === 'immutable'
      ? this.#keptVersion({ path })
      : undefined;
  }

  /** Makes the first home of a file that was read through ask the store again. It decides for all peers. */
  protected async dropKeptVersion({ path, version }: FileRecord): Promise<void> {
    await this.#keptVersion({ path, lost: version });
  }
}

function attributesIn({ attributes }: UfsObject): Pick<FoundFile, 'attributes'> {
  return attributes === undefined ? {} : { attributes };
}
