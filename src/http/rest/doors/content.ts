/**
 * The response with the bytes of a file at the REST port and at the port for Alluxio's clients. Pure.
 */
import { copiesOf } from '../../../base/model/copies.ts';
import { RingloadError } from '../../../base/errors.ts';
import { parseRange, resolveRange } from '../../../base/http/byte-range.ts';
import {
  checkPreconditions,
  entityTagOf,
  ifRangeHolds,
  lastModifiedOf,
} from '../../../contract/conditions.ts';
import type { Field } from '../../../base/http/header-map.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import type { FileResponse } from '../../../read/engine/door.ts';
import { quoted } from '../../../load/job/spec/canonical-path.ts';
import { rangeIn, type Window } from '../../alluxio/worker/windows.ts';
import { RefusedRequest } from '../problem.ts';
import type { FileStat } from '../../../contract/values.ts';

export interface ContentRequest {
  readonly isHead: boolean;
  /** By lower-case name. Empty if absent. */
  readonly headers: { get(name: string): string };
  /** The range that the URL names. Such a request has no conditions and no Range header, and its status is 200. */
  readonly window?: Window | undefined;
}

const RANGES: Field = ['Accept-Ranges', 'bytes'];
const TYPE: Field = ['Content-Type', 'application/octet-stream'];

/** Follows RFC 9110. @throws conflict (412), range_not_satisfiable */
export function contentResponse(record: FileRecord, request: ContentRequest): FileResponse {
  const { isHead, window } = request;
  const { sizeBytes } = record;
  const fixed = fieldsOf(record);
  if (!window && !isModified(record, request)) return { status: 304, headers: [], fixed };
  const header = request.headers.get('range');
  const mayBePartial = !window && !isHead && ifRangeHolds(record, request.headers.get('if-range'));
  const asked = mayBePartial ? parseRange(header) : undefined;
  const whole = { offset: 0, length: sizeBytes };
  const range = window
    ? rangeIn(window, sizeBytes)
    : asked
      ? resolveRange(asked, sizeBytes)
      : whole;
  if (!range) {
    const message = `range ${quoted(header)} lies outside a file of ${sizeBytes} bytes`;
    throw new RingloadError('range_not_satisfiable', message);
  }
  const { offset, length } = range;
  const headers: Field[] = [TYPE, ['Content-Length', String(length)]];
  if (asked) headers.push(['Content-Range', `bytes ${offset}-${offset + length - 1}/${sizeBytes}`]);
  return { status: asked ? 206 : 200, headers, fixed, range: isHead ? undefined : range };
}

function fieldsOf(record: FileRecord): Field[] {
  const fields: Field[] = [['ETag', entityTagOf(record)]];
  const lastModified = lastModifiedOf(record);
  if (lastModified !== undefined) fields.push(['Last-Modified', lastModified]);
  fields.push(RANGES);
  return fields;
}

/** @throws conflict (412) */
function isModified(record: FileRecord, { headers }: ContentRequest): boolean {
  const verdict = checkPreconditions(record, {
    ifMatch: headers.get('if-match'),
    ifNoneMatch: headers.get('if-none-match'),
    ifUnmodifiedSince: headers.get('if-unmodified-since'),
    ifModifiedSince: headers.get('if-modified-since'),
  });
  if (verdict !== 'failed') return verdict === 'go-on';
  throw new RefusedRequest(
    412,
    'conflict',
    `file ${quoted(record.path)} has the version ${entityTagOf(record)}, not the requested one`,
  );
}

/** Whether the client needs only the fields that {@link minimalStat} keeps (RFC 7240). */
export function prefersMinimal(headers: ContentRequest['headers']): boolean {
  return /(?:^|,)\s*return\s*=\s*"?minimal\b/i.test(headers.get('prefer'));
}

/** The metadata of a file without its optional fields. */
export function minimalStat(
  record: FileRecord & Pick<FileStat, 'isLive' | 'checked'>,
  source: FileStat['source'],
): FileStat {
  const { path, sizeBytes, version, mtimeMs, segmentSizeBytes, segmented } = record;
  return {
    path,
    sizeBytes,
    version,
    mtimeMs,
    segmentSizeBytes,
    segmented,
    ...copiesOf(record),
    source,
    ...(record.isLive && { isLive: true }),
    ...(record.checked && { checked: record.checked }),
  };
}
