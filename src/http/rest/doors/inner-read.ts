/** Reads a range of a file through the engine, for a body that the serving thread makes itself. */
import { errorFor, type Principal } from '../../../read/rights/principal.ts';
import {
  fromWireError,
  RingloadError,
  toRingloadError,
  toWireError,
  type WireError,
} from '../../../base/errors.ts';
import { chosenPath } from '../../../base/model/snapshots/chosen-snapshots.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { rangeOf, type FileRequest, type FileResponse } from '../../../read/engine/door.ts';
import type { GatheredRange, WantedRange } from '../../../read/engine/gatherer.ts';
import type { MarkedFile } from '../../../read/engine/records/store-lookups.ts';
import type { FileRead, InnerRequest } from '../../../read/read-plan.ts';

export interface InnerEngine {
  readonly readOf: (request: FileRequest) => FileRead;
  readonly request: InnerRequest;
  /** Takes a chunk of an inner response that was used. */
  readonly recycle: (chunk: Uint8Array) => void;
}

/**
 * @param given the version that a route has found; no other is read
 * @param admits whether the record may be read
 * @throws ufs_changed if that version is gone or the record is not admitted, and any error of a read
 */
export async function readInner(
  { request, readOf }: InnerEngine,
  principal: Principal,
  { path, range: part }: WantedRange,
  { given, admits }: { given?: MarkedFile; admits?: (record: FileRecord) => boolean } = {},
): Promise<GatheredRange> {
  const last = part?.length === undefined ? {} : { last: part.offset + part.length - 1 };
  const range = part && ({ kind: 'from', first: part.offset, ...last } as const);
  // The first header field of an inner response has its facts, or its error.
  const respond = (record: FileRecord): FileResponse => {
    if ((given && given.version !== record.version) || admits?.(record) === false) {
      throw new RingloadError('ufs_changed', `${path} has changed while it was read`);
    }
    const range = rangeOf(record, part);
    const facts = JSON.stringify([range.length, record.version, record.mtimeMs]);
    return { status: 200, headers: [['entry', facts]], range };
  };
  const refuse = (thrown: unknown): FileResponse => {
    const error = errorFor(principal, toRingloadError(thrown));
    return { status: error.httpStatus, headers: [['error', JSON.stringify(toWireError(error))]] };
  };
  const found = { respondFound: respond, refuse };
  const needsMainThread = given !== undefined;
  const isBareRange = part !== undefined && !given;
  const { status, headers, chunks } = await request(() =>
    readOf({
      path: chosenPath(principal.snapshots, path),
      principal,
      range,
      isBareRange,
      isHead: false,
      needsMainThread,
      given,
      respond,
      found,
    }),
  );
  const text = headers[1];
  if (text === undefined) throw new RingloadError('cancelled', 'the request has ended');
  if (status !== 200) throw fromWireError(JSON.parse(text) as WireError);
  const [length, version, mtimeMs] = JSON.parse(text) as [number, string, number];
  return { record: { version, mtimeMs }, length, chunks };
}
