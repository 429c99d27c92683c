/**
 * The files of the whole cluster in the main thread of any peer: it finds and lists them for the serving
 * threads and the routes, and reads the few that the peer needs for itself.
 */
import { asAtStore } from '../../base/model/timed-version.ts';
import { ownersOfCopies } from '../../base/model/copies.ts';
import { withTimeout } from '../../base/clock.ts';
import { SMALL_FILE_MAX_BYTES } from '../../base/model/small-file.ts';
import { ByteRoom } from '../../base/limits/byte-room.ts';
import { toWireError, type WireError } from '../../base/errors.ts';
import type { OpenedVersion } from '../../base/http/opened-version.ts';
import type { PeerId } from '../../base/ids.ts';
import type { ObjectAttributes } from '../../base/model/object-attributes.ts';
import type { FileCatalog, FileRecord, ScanRequest } from '../../cache/file-catalog.ts';
import { segmentKeyOf, segmentLengthOf } from '../../cache/segment-cache.ts';
import { livePathOf } from '../../base/model/snapshots/snapshot-path.ts';
import type { OpenStoreRange } from '../../transfer/pieces.ts';
import {
  versionGone,
  type AskedRange,
  type FilePage,
  type FilePlacement,
  type FileService,
  type FilesRequest,
  type LevelRequest,
  type OpenRange,
} from './door.ts';
import type { Wanted } from './records/wanted.ts';
import { FileFinder, type FileFinderOptions } from './records/file-finder.ts';
import type { MarkedFile } from './records/store-lookups.ts';
import { findOpened } from './records/opened-files.ts';
import { RangeReader, type Loss, type RangeWatch } from './range-reader.ts';
import { RangeBody } from './sources/range-pieces.ts';
import { AHEAD_MAX_BYTES } from './sources/ahead-room.ts';
import { hasRecords, listFiles, type SkippedMembers, hasFileBelow } from './records/names.ts';
import type { SegmentSources } from './sources/segment-sources.ts';
import type { UfsObject } from '../../stores/under-store.ts';
import { Lister, type ListerParts } from './listing/lister.ts';
import { decide } from '../../versions/decide.ts';
import { type EvictionsAt, withEvictions } from './evicted-segments.ts';
import { pagesOf } from '../../stores/browse.ts';
import { isTouchedByLoad } from '../../cluster/state/records/loaded-paths.ts';

export interface FileReaderOptions
  extends FileFinderOptions, RangeWatch, Omit<ListerParts, 'differences'> {
  readonly catalog: Pick<FileCatalog, 'get' | 'scan'>;
  readonly sources: SegmentSources;
  readonly openStoreRange: OpenStoreRange;
  readonly evictionsAt: EvictionsAt;
  /** Holds back what would show half a rename of a directory. */
  readonly renames: {
    find<T>(path: string, work: () => Promise<T>): Promise<T>;
    browse<T>(request: LevelRequest, work: () => Promise<T>): Promise<T>;
  };
  /** Called with each file that is found, and again with attributes that its record lacks. */
  readonly onFound: (found: MarkedFile, learned?: ObjectAttributes) => void;
}

/** Most segments of one page of `placement`. */
const PLACEMENT_MAX_COUNT = 10_000;

export class FileReader extends FileFinder implements FileService {
  readonly #lister: Lister;
  readonly #options: FileReaderOptions;
  readonly #ranges: RangeReader;

  constructor(options: FileReaderOptions) {
    super(options);
    this.#options = options;
    this.#lister = new Lister({
      ...options,
      reach: this.reach,
      states: options.shared.states,
      hasRecentLookups: () => this.hasRecentLookups(),
      list: (...asked) => listFiles(options, ...asked),
      find: (path) => super.find(path),
      decisionOf: (...facts) => this.decisionOf(...facts),
      maxAgeMs: options.metadataMaxAgeMs ?? 0,
      mayRemember: (prefix) =>
        this.mayTrustCaches(prefix) && options.rules.live.among(prefix) === 'none',
    });
    this.#ranges = new RangeReader({
      ...options,
      ahead: new ByteRoom(AHEAD_MAX_BYTES),
      reads: options.shared.reads,
      explainLoss: (loss) => this.explainLoss(loss),
    });
  }

  browse(request: LevelRequest): ReturnType<FileService['browse']> {
    const browse = () => this.#lister.browse(request);
    return this.#options.renames.browse(request, browse);
  }

  /** The only version that a copy may take. Undefined: whichever the store has. @throws as `find` */
  async versionOfCopy(path: string): Promise<string | undefined> {
    return this.isLive(path) ? undefined : asAtStore(await this.find(path)).version;
  }

  protected lookUp(
    path: string,
    stat: () => Promise<UfsObject>,
    wasSeen: boolean,
  ): Promise<UfsObject> {
    return this.#lister.lookUp(path, stat, wasSeen);
  }

  protected unlessAbsent<T>(path: string, stat: () => Promise<T>): Promise<T> {
    return this.#lister.absent.unlessAbsent(path, stat);
  }

  protected async isLoadedDirectory(path: string): Promise<boolean> {
    const state = this.#options.loaded();
    if (!isTouchedByLoad(state, path) || this.#lister.absent.browse({ prefix: `${path}/` }))
      return false;
    return hasFileBelow(
      this.#options,
      path,
      (record) => this.decisionOf(record.path, record) === 'serve',
    );
  }

  protected mayBeLoaded(path: string): Promise<boolean> {
    return this.#lister.mayBeLoaded(path);
  }

  override forget(path: string, removed?: string): void {
    super.forget(path, removed);
    this.#lister.forget(path);
  }

  override forgetBelow(root: string): void {
    super.forgetBelow(root);
    this.#lister.forget(root);
  }

  override async find(path: string, wanted?: Wanted): Promise<MarkedFile> {
    const { renames, onFound } = this.#options;
    const find = () => super.find(path, wanted);
    const found = await renames.find(path, find);
    onFound(found);
    return found;
  }

  findOpened(path: string, opened: OpenedVersion): Promise<MarkedFile> {
    return findOpened(this, this.#options, path, opened);
  }

  /** The version that a live store has now, with its bytes. Undefined: it is not small. @throws as `find` */
  async readLatest(path: string): Promise<{ found: MarkedFile; bytes: Uint8Array } | undefined> {
    const { renames, stores, clock, statTimeoutMs } = this.#options;
    const read = () =>
      withTimeout(clock, statTimeoutMs, async (signal) =>
        stores.storeOf(path).readLatest?.(path, SMALL_FILE_MAX_BYTES, signal),
      );
    const whole = await renames.find(path, read);
    if (!whole) return undefined;
    this.#options.onPassedThrough(whole.bytes.length);
    return { found: { ...this.store.fileOf(whole.object), isLive: true }, bytes: whole.bytes };
  }

  protected onKept(found: MarkedFile): void {
    this.#options.onFound(found);
  }

  override async attributesAtStore(found: MarkedFile): Promise<ObjectAttributes | undefined> {
    const attributes = await super.attributesAtStore(found);
    if (attributes && attributes !== found.attributes) this.#options.onFound(found, attributes);
    return attributes;
  }

  async open(
    { source: _source, attributes: _attributes, mark: _mark, isLive: _live, ...record }: MarkedFile,
    { isBareRange, ...range }: AskedRange,
    reader?: string,
  ): Promise<OpenRange> {
    const skipsCaches = this.skipsCaches(record);
    const pieces = await this.#ranges.open({
      file: record,
      range,
      skipsCaches,
      reader,
      isBareRange,
    });
    return { record, ...range, body: new RangeBody(pieces) };
  }

  /**
   * A reader has found that the store lacks this version. If the cluster keeps the file on that version, it
   * gives the version up. A bare range then gets a final error, because its client may have other bytes of
   * the old version. A bare range that has begun gives up nothing: its repeat would get the new bytes.
   * @returns the error that the reader is to get
   */
  async explainLoss({ file, index, error, isBareRange, hasBegun }: Loss): Promise<WireError> {
    if (error.code !== 'ufs_changed') return this.#explainAbsence({ file, index, error });
    const { path, version } = file;
    this.forget(path);
    if (isBareRange && hasBegun) return error;
    const wasAtGuest = await this.#options.guest?.giveUp(file);
    const kept = await this.keptRecordOf(path).catch(() => undefined);
    if (wasAtGuest && isBareRange && kept?.version !== version)
      return toWireError(versionGone(path));
    if (kept?.version !== version) return error;
    const givingUp =
      kept.source === 'catalog'
        ? this.#giveUp(kept, index, isBareRange)
        : this.dropKeptVersion(kept);
    const obstacle = await givingUp.then(() => undefined, toWireError);
    if (!isBareRange) return obstacle ?? error;
    return toWireError(versionGone(path, obstacle?.message));
  }

  /** The store has no such file. A reader may learn that only if no member brings the file back. */
  async #explainAbsence({ file, index, error }: Loss): Promise<WireError> {
    const kept = await this.keptRecordOf(file.path).catch(() => undefined);
    if (kept?.source !== 'catalog' || kept.version !== file.version) return error;
    return this.#giveUp(kept, index).then(() => error, toWireError);
  }

  /** The client of a bare range would repeat it, and get new bytes, although the old ones may come back. */
  async #giveUp(record: FileRecord, index: number, isBareRange = false): Promise<void> {
    const { differences, lost } = this.#options;
    if (isBareRange) await lost.checkHolders(record, index);
    if (!(await differences.inRead(record))) await lost.giveUp(record, index);
  }

  /** Whether the bytes have to come from the store, by the rule of the path. */
  skipsCaches({ path, snapshot, ifMissing }: FileRecord): boolean {
    const freshness = this.#options.freshnessOf(path);
    return !ifMissing && decide({ freshness, ...(snapshot && { snapshot: 'shown' }) }) === 'bypass';
  }

  /** A serving thread has read `count` ranges of a segment from another peer by itself. */
  noteRead(read: {
    readonly record: FileRecord;
    readonly index: number;
    readonly count: number;
    readonly bytes: number;
  }): void {
    const { record, index, count, bytes: length } = read;
    this.#options.sources.noteRead({ record, index, offset: 0, length }, count);
  }

  /** Cached files of the cluster at or below `root`, in order of UTF-8 bytes, 1,000 at most. */
  async list(request: FilesRequest): Promise<FilePage> {
    const page = await this.listWith(request, (asked) => this.listShown(asked));
    const liveStores = request.after ? [] : this.#options.rules.live.around(request.root);
    return liveStores.length > 0 ? { ...page, liveStores } : page;
  }

  protected async listWith(
    { check, ...asked }: FilesRequest,
    list: (asked: ScanRequest) => Promise<FilePage>,
  ): Promise<FilePage> {
    const read = (): Promise<FilePage> => list(asked);
    const page = await read();
    if (!check || !page.unanswered) return page;
    const known = await this.#options.names.ifKnown(asked.root, read);
    return known ? { ...known, isComplete: true } : page;
  }

  /** The records that readers see. */
  protected listShown(asked: ScanRequest): Promise<FilePage> {
    return this.listRecords(asked);
  }

  /** The same as the catalogues have them, whatever readers see. */
  listRecords(asked: ScanRequest, leftOut?: SkippedMembers): Promise<FilePage> {
    return listFiles(this.#options, asked, leftOut);
  }

  /** The same, each as a read gets it. */
  recordsAsRead(asked: ScanRequest, leftOut?: SkippedMembers): Promise<FilePage> {
    return this.#lister.recordsAsRead(asked, leftOut);
  }

  /** The paths of those records, page by page. */
  async *cachedBelow(directory: string): AsyncGenerator<readonly string[]> {
    const read = (after?: string) =>
      this.listRecords({ root: `${directory}/`, after, limit: Infinity });
    for await (const { files } of pagesOf(read)) yield files.map(({ path }) => path);
  }

  /** As {@link hasRecords}. */
  hasRecords(root: string): Promise<boolean> {
    return hasRecords(this.#options, root);
  }

  /**
   * The owners of each segment, and the peers that hold it: one page.
   * @param from index of the first segment
   */
  async placement(path: string, from = 0, maxCount = PLACEMENT_MAX_COUNT): Promise<FilePlacement> {
    const record = await this.recordOrMark(path);
    const { network } = this.#options;
    const placement = this.#options.placement();
    const segmentCount = Math.ceil(record.sizeBytes / record.segmentSizeBytes);
    const next = Math.min(from + maxCount, segmentCount);
    const keys = Array.from({ length: Math.max(0, next - from) }, (_unused, position) =>
      segmentKeyOf(record, from + position),
    );
    const { members } = placement;
    const held = new Map<PeerId, readonly boolean[]>();
    await Promise.all(
      members.map(async (peer) => {
        if (peer !== placement.self && !placement.isReachable(peer)) return;
        const response = await network.holds(peer, keys).catch(() => undefined);
        if (response) held.set(peer, response);
      }),
    );
    const segments = keys.map(({ index }, position) => ({
      index,
      lengthBytes: segmentLengthOf(record, index),
      owners: ownersOfCopies(
        placement,
        { path: livePathOf(path), index, segmented: record.segmented },
        record,
      ),
      residentOn: members.filter((peer) => held.get(peer)?.[position] === true),
    }));
    const unanswered = members.filter((peer) => !held.has(peer));
    return {
      record,
      segmentCount,
      segments: await withEvictions(this.#options.evictionsAt, record, { segments, unanswered }),
      unanswered,
      ...(this.isLive(path) && { isLive: true }),
      ...(next < segmentCount && { next }),
    };
  }
}
