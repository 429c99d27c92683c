/** A request for the bytes or the metadata of a file at the REST port or the worker port. */
import { toRingloadError } from '../../../base/errors.ts';
import { parseRange, type RangeSpec } from '../../../base/http/byte-range.ts';
import type { Field, HeaderMap } from '../../../base/http/header-map.ts';
import type { Logger } from '../../../base/logger.ts';
import type { DescribedFile, FileRecord } from '../../../cache/file-catalog.ts';
import type {
  FileRequest,
  FileResponse,
  FoundResponder,
  KeptFields,
} from '../../../read/engine/door.ts';
import type { MarkedFile } from '../../../read/engine/records/file-finder.ts';
import type { Principal } from '../../../read/rights/principal.ts';
import { pageError } from '../../alluxio/worker/windows.ts';
import { NOSNIFF, requestIdOf } from '../middleware.ts';
import { contentResponse, minimalStat, prefersMinimal, type ContentRequest } from './content.ts';
import { jsonResponse, problemResponse } from './listings.ts';

/** What a target asks for. */
export interface Named extends Pick<ContentRequest, 'window'> {
  /** For metrics. */
  readonly route: string;
  readonly path: string;
  /** Default: that of the Range header. */
  readonly range?: RangeSpec | undefined;
  /** The window is no range that a home could be asked for. */
  readonly isUnplaced?: true;
  /** The index of a page of Alluxio. */
  readonly page?: string | undefined;
  /** The file has to be in this version, which belongs to this commit. */
  readonly pinned?: { readonly version: string; readonly commit: string };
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
    this.path = named.path;
    this.principal = asker.principal;
    this.range = named.window ? named.range : parseRange(headers.get('range'));
    this.#isStat = named.route === '/v1/files' && !this.range;
    this.isHead = asker.isHead || this.#isStat;
    this.needsMainThread = named.isUnplaced === true;
    // The hub's route knows where else a commit has its files, and the errors that its clients expect.
    this.found = named.pinned ? undefined : this;
  }

  respond(record: DescribedFile, kept: KeptFields): FileResponse {
    const { pinned } = this.#named;
    if (pinned && pinned.version !== record.version) throw new Error('another commit');
    if (!this.#isStat) return this.#content(record, kept);
    return this.#sent(statResponse(record, prefersMinimal(this.#asker.headers)));
  }

  respondFound({ mark: _mark, ...found }: MarkedFile): FileResponse {
    this.#sizeBytes = found.sizeBytes;
    if (!this.#isStat) return this.#content(found);
    const isMinimal = prefersMinimal(this.#asker.headers);
    return this.#sent(jsonResponse(isMinimal ? minimalStat(found, found.source) : found));
  }

  refuse(thrown: unknown): FileResponse {
    const { path, page } = this.#named;
    const { principal: caller, isWorker: tellsMessage, logger } = this.#asker;
    const error = page === undefined ? thrown : pageError(thrown, path, page);
    const requestId = this.#requestId;
    const response = problemResponse(error, { requestId, caller, tellsMessage }, logger);
    const isOutside = toRingloadError(error).code === 'range_not_satisfiable';
    if (!isOutside || this.#sizeBytes === undefined) return this.#sent(response);
    const size: Field = ['Content-Range', `bytes */${this.#sizeBytes}`];
    return this.#sent({ ...response, headers: [size, ...response.headers] });
  }

  onDone(): void {
    if (this.#status !== undefined) this.#asker.onDone(this.#status);
  }

  #content(record: FileRecord, kept?: KeptFields): FileResponse {
    const { isHead, headers } = this.#asker;
    return this.#sent(
      contentResponse(record, { isHead, headers, window: this.#named.window }, kept),
    );
  }

  #sent({ status, headers, fixed, range, bytes }: FileResponse): FileResponse {
    const { pinned } = this.#named;
    const all: Field[] = [['X-Request-Id', this.#requestId], NOSNIFF];
    if (pinned) all.push(['X-Repo-Commit', pinned.commit]);
    all.push(...headers);
    this.#status = status;
    return { status, headers: all, fixed, range, bytes };
  }
}

/** @throws if only the main thread has the whole record */
function statResponse(record: DescribedFile, isMinimal: boolean): FileResponse {
  if (isMinimal) return jsonResponse(minimalStat(record, 'catalog'));
  const { hasOwnAttributes, attributes, ...rest } = record;
  if (hasOwnAttributes === undefined) throw new Error('the record is not whole');
  return jsonResponse({ ...rest, ...(hasOwnAttributes && { attributes }), source: 'catalog' });
}
