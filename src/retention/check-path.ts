/**
 * Reports how much of a path is cached: by file, by number of copies, by peer. The files come from
 * the listing of the under store. If the under store is not asked or does not respond, they come
 * from the catalogues. In a snapshot directory or a versioned path, they are the files that readers get.
 *
 * Memory is bounded: one page of the listing, one page of each catalogue, and the segments of one
 * request. A store with its own order also takes the memory of `sortedObjects`.
 */
import { copiesOf } from '../base/model/copies.ts';
import type { Owners, SelectedPeer } from '../base/model/placement.ts';
import { errorText } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import { compareUtf8 } from '../base/text/utf8-order.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import { segmentLengthOf } from '../cache/segment-cache.ts';
import type { FileService } from '../read/engine/door.ts';
import { Gaps, lookUp } from '../stores/absence.ts';
import { pagesOf, sortedObjects } from '../stores/browse.ts';
import type { LinkLimit, ListRequest, UfsObject, UnderStore } from '../stores/under-store.ts';
import {
  MergedCatalogue,
  type CatalogueNetwork,
  type CataloguePlacement,
} from '../repair/verify/merged-catalogue.ts';
import type {
  CheckedFile,
  CheckEvent,
  FileState,
  CheckList,
  CheckedDirectory,
} from './cache-report.ts';
import { isAmong } from '../stores/path.ts';
import { snapshotPlaceOf } from '../base/model/snapshots/snapshot-path.ts';
import { askHolders, holdersIn, isHeldAt, type AskedSegment } from '../repair/holders.ts';
import type { RepairNetwork } from '../repair/repair-network.ts';

export interface CheckOptions extends LinkLimit {
  readonly path: string;
  /** Whether a cached file is reported. Default: all are. */
  readonly shows?: ((record: FileRecord) => Promise<boolean>) | undefined;
  /** Absent: the under store is not asked. */
  readonly store?: UnderStore;
  /** The snapshot directories around the path, or the versioned path itself, and what lists their files. */
  readonly snapshots?: {
    readonly roots: readonly string[];
    readonly files: Pick<FileService, 'list'>;
  };
  readonly network: CatalogueNetwork & Pick<RepairNetwork, 'holds'>;
  readonly placement: CataloguePlacement & Pick<Owners, 'selected'>;
  /** The ended loads at, above or below the path, and whether members have gone since each. Default: none. */
  readonly loads?: readonly {
    readonly covers: (file: FileRecord) => boolean;
    readonly hasLostMembers: boolean;
  }[];
  /** Segment size of files that no load has stored. */
  readonly segmentSizeBytes: number;
  /** The record that is in force, if homes have different ones. */
  readonly newestOf: (records: readonly FileRecord[]) => FileRecord | undefined;
}

const PAGE_MAX_COUNT = 1000;
/** Maximum number of segments in one request to each peer. */
const KEYS_MAX_COUNT = 1000;

interface FoundFile {
  readonly record: FileRecord;
  readonly state: FileState;
}

export async function* checkPath(
  options: CheckOptions,
  signal: AbortSignal,
): AsyncGenerator<Exclude<CheckEvent, { readonly directory: object }>> {
  const query = new CopyQuery(options);
  const total = new CheckTotals(options.path);
  let storeError: string | undefined;
  const plain = foundFiles(options, query, signal, (reason) => {
    storeError = reason;
  });
  const files = options.snapshots
    ? withSnapshots(options.path, options.snapshots, plain, signal)
    : plain;
  // Only a versioned path needs no store to say that a file is as loaded.
  const isUnchecked = !options.store && !snapshotPlaceOf(options.path);
  for await (const each of files) {
    const found: FoundFile =
      isUnchecked && each.state === 'loaded' ? { ...each, state: 'unchecked' } : each;
    const isCached = found.state !== 'not-loaded';
    if (isCached && options.shows && !(await options.shows(found.record))) continue;
    for (const file of await query.add(found)) {
      total.add(file);
      yield { file };
    }
  }
  for (const file of await query.finish()) {
    total.add(file);
    yield { file };
  }
  yield {
    report: {
      ...total.sums(),
      unanswered: [...query.unanswered],
      ...(storeError !== undefined && { storeError }),
    },
  };
}

/** Merges the files of snapshots into the listing, in place of the plain files that the snapshots hide. */
async function* withSnapshots(
  path: string,
  snapshots: NonNullable<CheckOptions['snapshots']>,
  plain: AsyncIterable<FoundFile>,
  signal: AbortSignal,
): AsyncGenerator<FoundFile> {
  const { roots, files } = snapshots;
  const isInside = isAmong(roots, path);
  const waiting = isInside ? [path] : roots.toSorted((a, b) => compareUtf8(`${a}/`, `${b}/`));
  for await (const found of isInside ? [] : plain) {
    for (; waiting[0] && compareUtf8(`${waiting[0]}/`, found.record.path) < 0; waiting.shift())
      yield* snapshotFiles(files, waiting[0], signal);
    if (!isAmong(roots, found.record.path)) yield found;
  }
  for (const root of waiting) yield* snapshotFiles(files, root, signal);
}

async function* snapshotFiles(
  snapshot: Pick<FileService, 'list'>,
  root: string,
  signal: AbortSignal,
): AsyncGenerator<FoundFile> {
  for await (const page of pagesOf((after) =>
    snapshot.list({ root, after, limit: PAGE_MAX_COUNT }),
  )) {
    signal.throwIfAborted();
    for (const record of page.files) yield { record, state: 'loaded' };
  }
}

/** Files in order of paths. */
async function* foundFiles(
  options: CheckOptions,
  query: CopyQuery,
  signal: AbortSignal,
  onStoreError: (reason: string) => void,
): AsyncGenerator<FoundFile> {
  const catalogue = new MergedCatalogue([options.path], options.network, options.placement);
  let isListed = options.store !== undefined;
  const gaps = new Gaps();
  const isGone = async (path: string): Promise<boolean> => {
    const gap = gaps.around(path);
    if (gap?.needsLookup !== true) return !gap;
    const list = async (request: ListRequest) =>
      options.store?.list(request, signal).catch(() => undefined);
    return (await lookUp(list, path)) === 'absent';
  };
  async function* listing(): AsyncGenerator<UfsObject> {
    try {
      yield* listedObjects(options, gaps, signal);
    } catch (thrown) {
      signal.throwIfAborted();
      onStoreError(errorText(thrown));
      isListed = false;
    }
  }
  for await (const { known, object } of catalogue.beside(listing())) {
    const record = known && options.newestOf([...known.records.values()]);
    if (object) yield foundObject(options, object, record);
    else if (record)
      yield { record, state: isListed && (await isGone(record.path)) ? 'gone' : 'unchecked' };
  }
  for (const peer of catalogue.unread) query.unanswered.add(peer);
}

function listedObjects(
  { store, path, linksWithin }: CheckOptions,
  gaps: Gaps,
  signal: AbortSignal,
): AsyncIterable<UfsObject> {
  const request = { root: path, limit: PAGE_MAX_COUNT, linksWithin, namesGaps: true };
  return sortedObjects(async (after) => {
    const page = await store?.list(after === undefined ? request : { ...request, after }, signal);
    gaps.add(page?.gaps);
    return page ?? { objects: [], done: true };
  });
}

function foundObject(
  { segmentSizeBytes }: CheckOptions,
  object: UfsObject,
  record: FileRecord | undefined,
): FoundFile {
  if (record?.version === object.version && record.sizeBytes === object.sizeBytes)
    return { record, state: 'loaded' };
  const { path, sizeBytes, version, mtimeMs } = object;
  const plain = { path, sizeBytes, version, mtimeMs, segmentSizeBytes };
  return {
    record: { ...plain, segmented: true, ...copiesOf(record ?? { replicaCount: 1 }) },
    state: record ? 'outdated' : 'not-loaded',
  };
}

/** A file whose bytes are being added up. */
interface FileSum extends Omit<CheckedFile, 'peerBytes'> {
  readonly replicaBytes: number[];
  readonly peerBytes: Map<PeerId, number>;
  /** The peers that the file's selectors match. Undefined: it has no selectors. */
  readonly selected: readonly SelectedPeer[] | undefined;
}

/** Collects segments for one request to all peers, and adds up the responses by file. */
class CopyQuery {
  readonly unanswered = new Set<PeerId>();
  readonly #options: CheckOptions;
  #segments: (AskedSegment & { readonly file: FileSum })[] = [];
  #files: FileSum[] = [];

  constructor(options: CheckOptions) {
    this.#options = options;
    const { members, isReachable } = options.placement;
    for (const peer of members) if (!isReachable(peer)) this.unanswered.add(peer);
  }

  /** Adds a file. Returns the files that are complete now. */
  async add({ record, state }: FoundFile): Promise<readonly CheckedFile[]> {
    const { path, sizeBytes, replicaCount, on } = record;
    const selected = on && this.#options.placement.selected?.(on);
    const length = Math.max(replicaCount, selected?.length ?? 0);
    const replicaBytes = Array.from({ length }, () => 0);
    const mayBeLost =
      state === 'not-loaded' &&
      this.#options.loads?.some(
        (it) => (it.hasLostMembers || this.unanswered.size > 0) && it.covers(record),
      );
    const file = {
      path,
      sizeBytes,
      state,
      ...(mayBeLost && { mayBeLost }),
      replicaBytes,
      peerBytes: new Map<PeerId, number>(),
      selected,
    };
    this.#files.push(file);
    for (let index = 0; index * record.segmentSizeBytes < record.sizeBytes; index += 1) {
      this.#segments.push({ file, record, index, copies: new Map() });
      if (this.#segments.length >= KEYS_MAX_COUNT) await this.#ask();
    }
    if (this.#files.length >= KEYS_MAX_COUNT) return this.finish();
    // Only files before the first pending one are returned, so that files stay in order.
    const [pending] = this.#segments;
    return this.#take(pending ? this.#files.indexOf(pending.file) : this.#files.length);
  }

  async finish(): Promise<readonly CheckedFile[]> {
    await this.#ask();
    return this.#take(this.#files.length);
  }

  #take(count: number): readonly CheckedFile[] {
    return this.#files.splice(0, count).map(({ selected = [], ...file }) => {
      const lacking = selected
        .map(({ id }) => [id, file.sizeBytes - (file.peerBytes.get(id) ?? 0)] as const)
        .filter(([id, bytes]) => bytes > 0 && !this.unanswered.has(id));
      return { ...file, peerBytes: Object.fromEntries(file.peerBytes), ...lackingOf(lacking) };
    });
  }

  async #ask(): Promise<void> {
    const segments = this.#segments.splice(0);
    const { network, placement } = this.#options;
    const peers = placement.members.filter(placement.isReachable);
    for (const peer of await askHolders(segments, () => peers, isHeldAt(network)))
      this.unanswered.add(peer);
    for (const segment of segments) {
      const { file, record, index } = segment;
      const [holders, lengthBytes] = [holdersIn(segment), segmentLengthOf(record, index)];
      for (const peer of holders)
        file.peerBytes.set(peer, (file.peerBytes.get(peer) ?? 0) + lengthBytes);
      // A segment may also be at its owner on the ring, which makes one copy more than there are selected
      // peers.
      const count = Math.min(holders.length, file.selected ? file.replicaBytes.length : Infinity);
      for (let copy = 0; copy < count; copy += 1)
        file.replicaBytes[copy] = (file.replicaBytes[copy] ?? 0) + lengthBytes;
    }
  }
}

function lackingOf(
  lacking: readonly (readonly [PeerId, number])[],
): Pick<CheckedFile, 'lackingBytes'> {
  return lacking.length > 0 ? { lackingBytes: Object.fromEntries(lacking) } : {};
}

function addByPeer(sums: Map<PeerId, number>, more: Readonly<Record<PeerId, number>>): void {
  for (const [peer, bytes] of Object.entries(more) as [PeerId, number][])
    sums.set(peer, (sums.get(peer) ?? 0) + bytes);
}

/** The running totals of a large directory are reported after each this many files. */
const REPORT_EVERY_COUNT = 10_000;

/** What a check tells before its report: every file, the children of the path, or nothing. */
export async function* listed(
  { path, list }: { readonly path: string; readonly list: CheckList },
  events: AsyncIterable<CheckEvent>,
): AsyncGenerator<CheckEvent> {
  let directory: { readonly path: string; readonly total: CheckTotals; count: number } | undefined;
  for await (const event of events) {
    const file = 'file' in event ? event.file : undefined;
    if (file && list === 'none') continue;
    const child = file && list === 'children' ? directoryOf(path, file) : undefined;
    // Files come in order, so that those of a directory come one after the other.
    if (directory && directory.path !== child) {
      yield { directory: directory.total.sums() };
      directory = undefined;
    }
    if (!file || child === undefined) {
      yield event;
      continue;
    }
    directory ??= { path: child, total: new CheckTotals(child), count: 0 };
    directory.total.add(file);
    directory.count += 1;
    if (directory.count % REPORT_EVERY_COUNT === 0) yield { directory: directory.total.sums() };
  }
}

/** The directory in `root` that the file is in. Undefined for a file directly in `root`. */
function directoryOf(root: string, file: CheckedFile): string | undefined {
  const end = file.path.indexOf('/', root.length + 1);
  return end === -1 ? undefined : file.path.slice(0, end);
}

/** Sums over checked files. */
class CheckTotals {
  readonly #path: string;
  #files = 0;
  #sizeBytes = 0;
  #residentFiles = 0;
  #mayBeLostFiles = 0;
  readonly #states = { loaded: 0, outdated: 0, 'not-loaded': 0, gone: 0, unchecked: 0 };
  readonly #replicaBytes: number[] = [];
  readonly #peerBytes = new Map<PeerId, number>();
  readonly #lackingBytes = new Map<PeerId, number>();

  constructor(path: string) {
    this.#path = path;
  }

  add({ sizeBytes, state, mayBeLost, replicaBytes, peerBytes, lackingBytes }: CheckedFile): void {
    this.#files += 1;
    this.#sizeBytes += sizeBytes;
    this.#states[state] += 1;
    if ((replicaBytes[0] ?? 0) === sizeBytes) this.#residentFiles += 1;
    else if (mayBeLost) this.#mayBeLostFiles += 1;
    for (const [copy, bytes] of replicaBytes.entries())
      this.#replicaBytes[copy] = (this.#replicaBytes[copy] ?? 0) + bytes;
    addByPeer(this.#peerBytes, peerBytes);
    if (lackingBytes) addByPeer(this.#lackingBytes, lackingBytes);
  }

  sums(): CheckedDirectory {
    return {
      path: this.#path,
      files: this.#files,
      sizeBytes: this.#sizeBytes,
      residentFiles: this.#residentFiles,
      residentBytes: this.#replicaBytes[0] ?? 0,
      states: { ...this.#states },
      ...(this.#mayBeLostFiles > 0 && { mayBeLostFiles: this.#mayBeLostFiles }),
      replicaBytes: [...this.#replicaBytes],
      peerBytes: Object.fromEntries(this.#peerBytes),
      ...lackingOf([...this.#lackingBytes]),
    };
  }
}
