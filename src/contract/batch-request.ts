/** The body of `POST /v1/files/batch`. Serving threads parse it on the fast path of reads, without zod. */
import {
  invalidArgument,
  toRingloadError,
  toWireError,
  type RingloadError,
  type WireError,
} from '../base/errors.ts';
import type { WantedRange } from '../read/engine/gatherer.ts';
import { checkFilePath, quoted } from '../load/job/spec/canonical-path.ts';
import { type JsonObject, isJsonObject } from './strict-json.ts';
import {
  object,
  path,
  optional,
  count,
  named,
  listOf,
  either,
  text,
  choice,
} from '../base/model/json-schema.ts';

/** Most files of one request. */
export const BATCH_MAX_COUNT = 10_000;
const BATCH_FORMATS = ['tar', 'frames'] as const;
export type BatchFormat = (typeof BATCH_FORMATS)[number];

const part = object({ path, offset: optional(count), length: optional(count) });

export const batchRequest = named('BatchRequest', {
  files: {
    ...listOf(either(path, part), 'paths; an object asks for a part of a file, in bytes'),
    maxItems: BATCH_MAX_COUNT,
  },
  base: optional(
    { ...text, default: '' },
    'goes before each path: with s3://bucket/ the paths are S3 keys',
  ),
  format: optional({ ...choice(BATCH_FORMATS), default: 'tar' }),
});

export interface BatchItem {
  /** The file as the client named it. */
  readonly name: string;
  /** What to read; an error if the name cannot be a path. */
  readonly wanted: WantedRange | WireError;
}

/** Plain values. */
export interface BatchRequest {
  readonly format: BatchFormat;
  readonly items: readonly BatchItem[];
}

/** @throws invalid_argument naming the field; a name that is no path is an error of its item only */
export function parseBatchRequest(body: JsonObject): BatchRequest {
  const { files, base = '', format = 'tar', ...others } = body as Record<string, unknown>;
  const [stray] = Object.keys(others);
  if (stray !== undefined) {
    throw invalidArgument(`field ${quoted(stray)} is unknown: use files, base, format`);
  }
  if (!isFormat(format)) throw refused('format', BATCH_FORMATS.join(' or '));
  if (typeof base !== 'string') throw refused('base', 'text such as s3://bucket/');
  if (!Array.isArray(files)) throw refused('files', 'a list of paths');
  if (files.length > BATCH_MAX_COUNT) {
    const message = `field files has ${files.length} items: at most ${BATCH_MAX_COUNT} are allowed`;
    throw invalidArgument(message);
  }
  return { format, items: files.map((file: unknown, index) => itemOf(file, index, base)) };
}

function itemOf(file: unknown, index: number, base: string): BatchItem {
  if (typeof file === 'string') return { name: file, wanted: wantedOf(base + file) };
  const { path, offset, length, ...others } = (isJsonObject(file) ? file : {}) as Record<
    string,
    unknown
  >;
  const [stray] = Object.keys(others);
  if (typeof path !== 'string' || stray !== undefined) {
    throw refused(`files[${index}]`, 'a path, or an object with path, offset, length');
  }
  if (offset === undefined && length === undefined) {
    return { name: path, wanted: wantedOf(base + path) };
  }
  const range = {
    offset: wholeNumber(offset ?? 0, `files[${index}].offset`, 0),
    ...(length !== undefined && { length: wholeNumber(length, `files[${index}].length`, 1) }),
  };
  return { name: path, wanted: wantedOf(base + path, range) };
}

function wantedOf(path: string, range?: WantedRange['range']): BatchItem['wanted'] {
  try {
    return { path: checkFilePath(path), ...(range && { range }) };
  } catch (thrown) {
    return toWireError(toRingloadError(thrown));
  }
}

function wholeNumber(value: unknown, name: string, least: number): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= least) return value;
  throw refused(name, `a whole number of bytes, at least ${least}`);
}

function isFormat(value: unknown): value is BatchFormat {
  return BATCH_FORMATS.includes(value as BatchFormat);
}

function refused(name: string, wanted: string): RingloadError {
  return invalidArgument(`field ${name} must be ${wanted}`);
}
