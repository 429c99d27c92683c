/**
 * The operations of the engine as one principal may use them, for the time of one request. Every door
 * lists and finds files through these classes, so rights are checked in one place.
 *
 * {@link PermittedNames} runs in any thread: in a serving thread its source gets pages of names from the
 * main thread. {@link PermittedFiles} adds what only the main thread can do.
 */
import { LinkRights, type ResolveLinks } from '../rights/link-rights.ts';
import { partsOf, requireUse, type Principal } from '../rights/principal.ts';
import type { ByteRange } from '../../base/http/byte-range.ts';
import type { PeerId } from '../../base/ids.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import { LivePaths, type WrittenMount } from '../../stores/live-paths.ts';
import { isOwnFile } from '../../stores/table.ts';
import { HIGHEST, keptPage } from '../../stores/browse.ts';
import { comparePaths, isAmong, isAtOrBelow } from '../../stores/path.ts';
import type { BrowseRequest, ListingGap, UfsObject } from '../../stores/under-store.ts';
import type {
  FilePage,
  FilePlacement,
  FileResponse,
  FileService,
  FilesRequest,
  Layout,
  LevelRequest,
  ShownObject,
  NameLevel,
  NameSource,
  OpenRange,
} from './door.ts';
import type { MarkedFile } from './records/store-lookups.ts';
import { chosenPath } from '../../base/model/snapshots/chosen-snapshots.ts';
import { cursorIn, splitCursor } from '../../base/model/snapshots/snapshot-cursor.ts';
import { livePathOf, snapshotPlaceOf } from '../../base/model/snapshots/snapshot-path.ts';
import { checkedOfAll, type Checked } from '../../base/model/checked.ts';
import { withMarkerAttributes } from './records/markers.ts';
import { caveatsOf, parsedLevel, type Caveats } from './door.ts';

export interface ChildrenRequest extends Pick<
  LevelRequest,
  'after' | 'limit' | 'needsStore' | 'isLoadedOnly'
> {
  readonly path: string;
  /** True: the files at every depth, and no directories. */
  readonly isRecursive?: boolean;
  /** True: the files include an object with the name of the directory and a slash. */
  readonly withMarker?: boolean;
}

interface ChildFile extends Pick<UfsObject, 'path' | 'sizeBytes' | 'mtimeMs' | 'version'> {
  /** Present if the file is served as it was loaded. */
  readonly loaded?: Layout;
}

export interface ChildrenPage extends Caveats {
  readonly directories: readonly string[];
  readonly files: readonly ChildFile[];
  /** Of its loaded files. Absent: they hold until a peer reports a change. */
  readonly checked?: Checked;
  /** The page has that object, so the directory exists even if it is empty. */
  readonly hasMarker?: true;
  /** Only of a recursive listing: the time of that object, or of the directory in a file system. */
  readonly mtimeMs?: number;
  /** Only of a recursive listing: where it may lack files. */
  readonly gaps?: readonly ListingGap[];
  /** As a `NameLevel` has it, or the principal's own path below that. */
  readonly walkRoot?: string;
  /** As a `NameLevel` has it. */
  readonly written?: readonly string[];
  /** Absent on the last page. */
  readonly next?: string;
}

/** A listing as a door in a serving thread has parsed it. */
export interface ListingRequest {
  readonly principal: Principal;
  /** Lists, and formats the page or the error. Never rejects. */
  readonly list: (names: PermittedNames) => Promise<FileResponse>;
  /** Called when the response has ended. */
  readonly onDone?: () => void;
}

export class PermittedNames {
  readonly principal: Principal;
  readonly links: LinkRights;
  readonly #source: NameSource;

  constructor(source: NameSource, principal: Principal, resolveLinks: ResolveLinks) {
    this.#source = source;
    this.principal = principal;
    this.links = new LinkRights(principal, resolveLinks);
  }

  /** The cached files at and below `root` that are the principal's. @throws forbidden if none can be */
  async list(asked: FilesRequest): Promise<FilePage> {
    const request = this.#inSnapshots(asked);
    const { root, limit } = request;
    const parts = partsOf(this.principal, root);
    if (parts.length === 0) requireUse(this.principal, root);
    const files: FileRecord[] = [];
    const unanswered = new Set<PeerId>();
    let next: string | undefined;
    let isComplete = true;
    const liveStores: Required<WrittenMount>[] = [];
    for (const part of parts) {
      const page = await this.#listPart({ ...request, root: part, limit: limit - files.length });
      isComplete &&= isWhole(page);
      files.push(...page.files);
      const around = page.liveStores ?? [];
      liveStores.push(...(part === root ? around : new LivePaths(around).within(part)));
      for (const peer of page.unanswered ?? []) unanswered.add(peer);
      const isFull = files.length >= limit && part !== parts.at(-1);
      next = page.next ?? (isFull ? files.at(-1)?.path : undefined);
      if (next !== undefined) break;
    }
    const last = files.at(-1);
    const endsIn = last && !snapshotPlaceOf(last.path) ? last.snapshot : undefined;
    return {
      files,
      ...(next !== undefined && { next: cursorIn(endsIn, next) }),
      ...(liveStores.length > 0 && { liveStores }),
      ...(unanswered.size > 0 && {
        unanswered: [...unanswered],
        ...(isComplete && { isComplete }),
      }),
    };
  }

  /**
   * One level of the names in the store, or of the cached names while the store is unreachable. Links
   * that lead outside the principal's paths are left out. @throws forbidden, path_not_mounted, ufs_*
   */
  async browse(request: LevelRequest): Promise<NameLevel> {
    const directory = request.prefix.slice(0, request.prefix.lastIndexOf('/'));
    const { paths } = this.principal;
    if (paths && !isAmong(paths, livePathOf(directory))) requireUse(this.principal, directory);
    const page = await this.#source.browse({
      ...this.#inSnapshots(request),
      by: this.principal.name,
      ...(await this.links.limit([request.mount ?? directory])),
    });
    return parsedLevel(page);
  }

  /**
   * The content of a directory. Above its own paths a principal sees the directories that lead to them,
   * one level at a time. @throws as {@link browse}
   */
  async children(request: ChildrenRequest): Promise<ChildrenPage> {
    const {
      path,
      after,
      limit,
      isRecursive = false,
      withMarker = false,
      needsStore = false,
    } = request;
    const parts = partsOf(this.principal, path);
    if (parts.length === 0 || isRecursive) requireUse(this.principal, path);
    const prefix = `${path}/`;
    if (parts[0] !== path) {
      const names = parts.map((part) => part.slice(prefix.length).split('/', 1)[0] ?? '');
      return { directories: [...new Set(names)].map((name) => prefix + name), files: [] };
    }
    const depth = isRecursive
      ? { delimiter: '', namesGaps: true, withTime: true }
      : { delimiter: '/' };
    const page = await this.browse({
      prefix,
      ...depth,
      limit,
      after,
      ...(needsStore && { needsStore }),
      ...(request.isLoadedOnly && { isLoadedOnly: true }),
    });
    const marker = page.objects.find((object) => object.path === prefix);
    const mtimeMs = isRecursive ? (marker ?? page).mtimeMs : undefined;
    // A file that is left out may be the only one of its directory, which a level would show.
    const isShownWhole = !isRecursive || !page.objects.some((object) => isOwnFile(object.path));
    const walkRoot =
      page.walkRoot !== undefined && isShownWhole
        ? partsOf(this.principal, page.walkRoot).find((part) => isAtOrBelow(part, path))
        : undefined;
    const checked = checkedOfAll(page.objects.map((object) => object.checked));
    return {
      directories: page.groups.map((group) => group.slice(0, -1)),
      files: page.objects
        .filter((object) => (withMarker || object.path !== prefix) && !isOwnFile(object.path))
        .map(childOf),
      ...(checked && { checked }),
      ...(marker && { hasMarker: true }),
      ...(mtimeMs !== undefined && { mtimeMs }),
      ...(page.gaps && { gaps: page.gaps }),
      ...caveatsOf(page),
      ...(walkRoot !== undefined && { walkRoot }),
      ...(page.written && { written: page.written }),
      ...(!page.done && { next: nextOf(page) }),
    };
  }

  #inSnapshots<Request extends FilesRequest | LevelRequest>(request: Request): Request {
    const { snapshots } = this.principal;
    const cursor = splitCursor(request.after);
    return { ...request, ...(cursor.continues && cursor), ...(snapshots && { snapshots }) };
  }

  #listPart(request: FilesRequest): Promise<FilePage> {
    const { root, after } = request;
    const read = (from: string | undefined): Promise<FilePage> =>
      this.#source.list({ ...request, after: from, by: this.principal.name });
    if (!this.links.concern(root)) return read(after);
    return keptPage(read, after, (files: FilePage['files']) => this.links.among(files));
  }
}

function childOf(object: ShownObject): ChildFile {
  const { path, sizeBytes, mtimeMs, version } = object;
  const file = { path, sizeBytes, mtimeMs, version };
  if (object.loadedBy === undefined) return file;
  const { segmentSizeBytes = 0, segmented = false, replicaCount = 1, on } = object;
  return { ...file, loaded: { segmentSizeBytes, segmented, replicaCount, ...(on && { on }) } };
}

/** Whether no file is missing because a member did not respond. */
function isWhole({ unanswered, isComplete }: FilePage): boolean {
  return unanswered === undefined || isComplete === true;
}

/** The object or group after which the next page begins. */
export function cursorOf({ cursor, objects, groups }: NameLevel): string {
  const [object, group] = [objects.at(-1)?.path ?? '', groups.at(-1) ?? ''];
  return cursor ?? (comparePaths(object, group) < 0 ? group : object);
}

/** The cursor with which a client gets the next page, of the same snapshot. */
export function nextOf(page: NameLevel): string {
  const after = cursorOf(page);
  const endsWithGroup = page.endsIn !== undefined && after === page.groups.at(-1);
  return cursorIn(page.endsIn, endsWithGroup ? after + HIGHEST : after);
}

/** False if the page shows that its store lists in an order of its own. */
export function isInOrder(
  { objects, groups, cursor }: NameLevel,
  { after = '' }: BrowseRequest,
): boolean {
  const ascends = (paths: readonly string[]): boolean =>
    paths.every((path, at) => comparePaths(paths[at - 1] ?? '', path) <= 0);
  const end = cursor === undefined ? [] : [cursor];
  return (
    ascends([after, ...objects.map(({ path }) => path), ...end]) && ascends([...groups, ...end])
  );
}

export class PermittedFiles extends PermittedNames implements FileService {
  readonly #files: FileService;

  constructor(files: FileService, principal: Principal, resolveLinks: ResolveLinks) {
    super(files, principal, resolveLinks);
    this.#files = files;
  }

  /** A file of a chosen snapshot has its path in that snapshot. */
  async find(path: string): Promise<MarkedFile> {
    requireUse(this.principal, path);
    return this.links.found(path, () => this.#files.find(this.#chosen(path)));
  }

  /** As {@link find}, for a client that asks for the metadata. */
  async stat(path: string): Promise<MarkedFile> {
    return { ...(await withMarkerAttributes(await this.find(path), this.#files)), path };
  }

  /** The rights were checked when that version of the file was found. */
  open(found: MarkedFile, range: ByteRange): Promise<OpenRange> {
    return this.#files.open(found, range, this.principal.name);
  }

  async placement(path: string, from?: number): Promise<FilePlacement> {
    const { links } = this;
    requireUse(this.principal, path);
    const chosen = this.#chosen(path);
    const placement = await this.#files.placement(chosen, from).catch(async (thrown: unknown) => {
      // The error could reveal the size of a foreign file, or that there is none.
      if (links.concern(path)) {
        await links.require(await this.#files.find(chosen).catch(() => ({ path })));
      }
      throw thrown;
    });
    await links.require(placement.record);
    return { ...placement, record: { ...placement.record, path } };
  }

  #chosen(path: string): string {
    return chosenPath(this.principal.snapshots, path);
  }
}
