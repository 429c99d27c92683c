/** A request for the bytes or the metadata of a file at the REST port or the worker port. */
import { toRingloadError } from '../../../base/errors.ts';
import { namesVersion, parseRange, type RangeSpec } from '../../../base/http/byte-range.ts';
import type { Field, HeaderMap } from '../../../base/http/header-map.ts';
import {
  OPENED_HEADER,
  parseOpened,
  type OpenedVersion,
} from '../../../base/http/opened-version.ts';
import { chosenPath } from '../../../base/model/snapshots/chosen-snapshots.ts';
import type { Logger } from '../../../base/logger.ts';
import type { DescribedFile, FileRecord } from '../../../cache/file-catalog.ts';
import type {
  FileRequest,
  FileResponse,
  FoundResponder,
  StoreFacts,
} from '../../../read/engine/door.ts';
import { type LookupBy, lookupByIn, maxAgeMsIn } from '../../../base/http/lookup-by.ts';
import type { MarkedFile } from '../../../read/engine/records/store-lookups.ts';
import type { Principal } from '../../../read/rights/principal.ts';
import { pageError } from '../../alluxio/worker/windows.ts';
import { hubErrorFields, whileUnreachable } from '../../hub/errors.ts';
import { ownFileIdOf } from '../../hub/own-file-id.ts';
import { NOSNIFF, requestIdOf } from '../middleware.ts';
import { contentResponse, minimalStat, prefersMinimal, type ContentRequest } from './content.ts';
import { jsonResponse, problemResponse } from './listings.ts';
import { isMarker, withMarkerAttributes } from '../../../read/engine/records/markers.ts';

/** What a target asks for. Plain values. */
export interface Named extends Pick<ContentRequest, 'window'> {
  /** For metrics. */
  readonly route: string;
  readonly path: string;
  /** The index of a page of Alluxio. */
  readonly page?: string | undefined;
  readonly hub?: HubFile;
}

/** A file of a repository at a commit. */
interface HubFile {
  readonly commit: string;
  /** The repository is a directory, so the file's ETag is not its version. */
  readonly isOwn: boolean;
  /** By the advice of a route: the file has to be in this version, or else the route has to find it. */
  readonly version?: string;
  /** As the route has found it. */
  readonly found?: MarkedFile;
  /** Its path in the repository's root, if the repository is of a hub and no directory. */
  readonly mirroredPath?: string | undefined;
  /** Further header fields of the response. */
  readonly fields?: readonly Field[];
}

interface Asker {
  readonly principal: Principal;
  readonly headers: HeaderMap;
  readonly isHead: boolean;
  readonly isWorker: boolean;
  readonly logger: Logger;
  readonly onDone: (status: number) => void;
}

export class RestFileRequest implements FileRequest, FoundResponder {
  readonly path: string;
  readonly principal: Principal;
  readonly range: RangeSpec | undefined;
  readonly isHead: boolean;
  readonly needsMainThread: boolean;
  readonly given: MarkedFile | undefined;
  readonly found: FoundResponder | undefined;
  readonly #named: Named;
  readonly #asker: Asker;
  readonly #isStat: boolean;
  readonly #requestId: string;
  #status: number | undefined;
  /** Of the version that was found last. */
  #sizeBytes: number | undefined;

  constructor(named: Named, asker: Asker) {
    const { headers } = asker;
    this.#named = named;
    this.#asker = asker;
    this.#requestId = requestIdOf(headers.get('x-request-id'));
    this.path = chosenPath(asker.principal.snapshots, named.path);
    this.principal = asker.principal;
    this.range = named.window ? named.window.range : parseRange(headers.get('range'));
    this.#isStat = named.route === '/v1/files' && !this.range;
    this.isHead = asker.isHead || this.#isStat;
    this.given = named.hub?.found;
    // An edge is no range that a home could be asked for.
    this.needsMainThread = named.window?.edge !== undefined || this.given !== undefined;
    // The hub's route knows where else a commit has its files.
    this.found = named.hub?.version === undefined ? this : undefined;
  }

  get isBareRange(): boolean {
    const { window } = this.#named;
    // A window has no conditions.
    if (window) return (window.range ?? window.edge) !== undefined;
    return this.range !== undefined && !namesVersion(this.#asker.headers);
  }

  get lookupBy(): LookupBy | undefined {
    return this.#isStat ? lookupByIn(this.#asker.headers.get('prefer')) : undefined;
  }

  get maxAgeMs(): number | undefined {
    return maxAgeMsIn(this.#asker.headers.get('prefer'));
  }

  get opened(): OpenedVersion | undefined {
    const { headers } = this.#asker;
    const text = headers.find(OPENED_HEADER.toLowerCase());
    const applies = this.range && !this.isHead && !this.isBareRange;
    return applies && text !== undefined ? parseOpened(text) : undefined;
  }

  respond(record: DescribedFile): FileResponse {
    const { hub } = this.#named;
    if (hub && hub.version !== record.version) throw new Error('another commit');
    if (!this.#isStat) return this.#content(record);
    return this.#sent(statResponse(this.#asNamed(record), prefersMinimal(this.#asker.headers)));
  }

  async respondFound(given: MarkedFile, store: StoreFacts): Promise<FileResponse> {
    const { mark: _mark, ...found } = this.#isStat
      ? await withMarkerAttributes(given, store)
      : given;
    this.#sizeBytes = found.sizeBytes;
    if (!this.#isStat) return this.#content(found);
    const isMinimal = prefersMinimal(this.#asker.headers);
    const stat = this.#asNamed(found);
    return this.#sent(jsonResponse(isMinimal ? minimalStat(stat, stat.source) : stat));
  }

  refuse(thrown: unknown): FileResponse {
    const { path, page, hub } = this.#named;
    const { principal: caller, isWorker: tellsMessage, logger } = this.#asker;
    const error =
      page === undefined
        ? whileUnreachable(thrown, hub?.mirroredPath)
        : pageError(thrown, path, page);
    const requestId = this.#requestId;
    const response = problemResponse(error, { requestId, caller, tellsMessage }, logger);
    const headers = [...(hub ? hubErrorFields(caller, error) : []), ...response.headers];
    const isOutside = toRingloadError(error).code === 'range_not_satisfiable';
    if (isOutside && this.#sizeBytes !== undefined) {
      headers.unshift(['Content-Range', `bytes */${this.#sizeBytes}`]);
    }
    return this.#sent({ ...response, headers });
  }

  onDone(): void {
    if (this.#status !== undefined) this.#asker.onDone(this.#status);
  }

  /** A record of a chosen snapshot has the path in that snapshot. */
  #asNamed<Found extends FileRecord>(record: Found): Found {
    const { path } = this.#named;
    return path === this.path ? record : { ...record, path };
  }

  #content(record: FileRecord): FileResponse {
    const { isHead, headers } = this.#asker;
    const { hub, window } = this.#named;
    const tagged = hub?.isOwn ? { ...record, version: ownFileIdOf(record) } : record;
    return this.#sent(contentResponse(tagged, { isHead, headers, window }));
  }

  #sent({ status, headers, fixed, range, bytes }: FileResponse): FileResponse {
    const { hub } = this.#named;
    const all: Field[] = [['X-Request-Id', this.#requestId], NOSNIFF];
    if (hub) all.push(['X-Repo-Commit', hub.commit], ...(hub.fields ?? []));
    all.push(...headers);
    this.#status = status;
    return { status, headers: all, fixed, range, bytes };
  }
}

/** @throws if only the main thread has the whole record */
function statResponse(record: DescribedFile, isMinimal: boolean): FileResponse {
  const { hasOwnAttributes, lacksAttributes: _, attributes, source = 'catalog', ...rest } = record;
  if (isMinimal) return jsonResponse(minimalStat(record, source));
  if (hasOwnAttributes === undefined) throw new Error('the metadata is incomplete');
  const isTold = hasOwnAttributes || isMarker(record);
  return jsonResponse({ ...rest, ...(isTold && { attributes }), source });
}
