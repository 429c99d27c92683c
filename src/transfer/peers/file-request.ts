/**
 * How a peer asks a home of a file for its record and for bytes of it at once: `/file?p=…`. The home
 * responds only if it holds all of the bytes in one segment; otherwise its refusal has the record.
 */
import { parseRange, type RangeSpec } from '../../base/http/byte-range.ts';

const FILE_START = '/file?';
/** Response header: the record of the file, as `record-text.ts` writes it, in base64url. */
export const RECORD_HEADER = 'x-ringload-record';

export interface FileRequest {
  readonly path: string;
  /** What the asking peer knows of the cluster: see `SharedRecords`. */
  readonly view: string;
  /** Absent: the whole file. */
  readonly range?: RangeSpec | undefined;
  /** Only the record is wanted. */
  readonly isHead: boolean;
}

export function formatFileRequest({ path, view, range, isHead }: FileRequest): string {
  const parts = [`${FILE_START}p=${Buffer.from(path).toString('base64url')}`, `v=${view}`];
  if (isHead) parts.push('h=1');
  else if (range?.kind === 'from') parts.push(`r=${range.first}-${range.last ?? ''}`);
  else if (range) parts.push(`r=-${range.length}`);
  return parts.join('&');
}

const TARGET = /^\/file\?p=([\w-]+)&v=([\d.]+)(?:&r=(\d*-\d*)|&h=(1))?$/;

/** Undefined for anything that {@link formatFileRequest} does not write. */
export function parseFileRequest(target: string): FileRequest | undefined {
  const [, path, view, text, isHead] = TARGET.exec(target) ?? [];
  if (path === undefined || view === undefined) return undefined;
  const range = text === undefined ? undefined : parseRange(`bytes=${text}`);
  if (text !== undefined && !range) return undefined;
  return {
    path: Buffer.from(path, 'base64url').toString(),
    view,
    isHead: isHead !== undefined,
    ...(range && { range }),
  };
}

export function isFileRequest(target: string): boolean {
  return target.startsWith(FILE_START);
}
