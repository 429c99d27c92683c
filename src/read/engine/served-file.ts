/** One version of a file as a serving thread has it, and a range of it as the body of a response. */
import type { ByteRange } from '../../base/http/byte-range.ts';
import type { DescribedFile, FileRecord } from '../../cache/file-catalog.ts';
import type { OpenReads } from '../../cache/index/open-reads.ts';
import type { FoundRecord } from '../../cache/index/shared-records.ts';
import type { PieceFlow } from '../../transfer/pieces.ts';
import type { LocalPart, PlannedBody, RemotePart } from '../read-plan.ts';
import { UNTESTED_FIELD } from '../../base/http/untested.ts';
import type { StoreStates, TestedFile } from '../../cache/evidence/store-states.ts';
import { wantedBy, type FileRequest, type FileResponse } from './door.ts';
import { shareFor } from './records/wanted.ts';
import { staysWithin } from '../rights/link-rights.ts';
import type { WantedRange } from './range-reader.ts';

/** A range of bytes that begins in that segment. */
export interface Within {
  readonly index: number;
  readonly from: number;
  readonly length: number;
}

export function withinOf({ segmentSizeBytes }: FileRecord, offset: number, length: number): Within {
  const index = Math.floor(offset / segmentSizeBytes);
  return { index, from: offset - index * segmentSizeBytes, length };
}

/** A record, with what the shared memory has prepared for it. */
export interface ServedFile<Record extends FileRecord = FileRecord> extends Partial<
  Pick<FoundRecord, 'lines' | 'firstHash'>
> {
  readonly record: Record;
}

export type Tests = Pick<StoreStates, 'confirmedMs' | 'untestedMs' | 'checkedOf' | 'bounds'>;

/**
 * Each record that a thread finds by itself passes here.
 * @throws as `respond` does, if a link may lead the file outside the paths of the principal, and if the store has
 *   to be asked first
 */
export function responseOf(
  file: ServedFile<DescribedFile>,
  request: FileRequest,
  states: Tests,
): FileResponse {
  const { record } = file;
  if (!staysWithin(request.principal, record)) throw new Error('the links have to be resolved');
  const wanted = wantedBy(request);
  const isExempt = wanted.opened === record.version || request.isTrial === true;
  const isConfirmed =
    isExempt || states.confirmedMs(record, shareFor(record, wanted, states.bounds)) > 0;
  if (!isConfirmed && states.untestedMs(record) === 0)
    throw new Error('the store has to confirm the record');
  const response = request.respond(
    wanted.by ? withChecked(record, states) : record,
    file.lines ?? '',
  );
  return isConfirmed ? response : asUntested(response);
}

export function withChecked<File extends TestedFile>(
  file: File,
  states: Pick<Tests, 'checkedOf'>,
): File {
  const checked = states.checkedOf(file);
  return checked ? Object.assign({}, file, { checked }) : file;
}

export function asUntested(response: FileResponse): FileResponse {
  return { ...response, headers: [...response.headers, UNTESTED_FIELD] };
}

/** The sources that a serving thread may use for a body. */
export interface BodySources {
  /** The part of the range that is in its first segment, from this cache or from an owner. */
  partAt(file: ServedFile, within: Within, reader: string): LocalPart | RemotePart | undefined;
  readonly reads: Pick<OpenReads, 'begin'> | undefined;
  /** A range from any source. */
  open(wanted: Omit<WantedRange, 'skipsCaches'>): Promise<PieceFlow>;
}

export class FileBody implements PlannedBody {
  readonly length: number;
  first: LocalPart | RemotePart | undefined;
  readonly #file: ServedFile;
  readonly #range: ByteRange;
  readonly #request: FileRequest;
  readonly #sources: BodySources;

  constructor(file: ServedFile, range: ByteRange, request: FileRequest, sources: BodySources) {
    this.length = range.length;
    this.#file = file;
    this.#range = range;
    this.#request = request;
    this.#sources = sources;
  }

  keep(): (() => void) | undefined {
    return this.#sources.reads?.begin(this.#file.record, this.#range);
  }

  next(sentBytes: number): LocalPart | RemotePart | undefined {
    const within = withinOf(
      this.#file.record,
      this.#range.offset + sentBytes,
      this.length - sentBytes,
    );
    return this.#sources.partAt(this.#file, within, this.#request.principal.name);
  }

  rest(sentBytes: number): Promise<PieceFlow> {
    const range = { offset: this.#range.offset + sentBytes, length: this.length - sentBytes };
    const { principal, isBareRange } = this.#request;
    const file = this.#file.record;
    return this.#sources.open({
      file,
      range,
      reader: principal.name,
      isBareRange,
      hasBegun: sentBytes > 0,
    });
  }
}
