/**
 * Gets one page of a listing by ListObjectsV2, and checks it. `listing-order.ts` continues a listing
 * from page to page.
 */
import {
  ListObjectsV2Command,
  type _Object,
  type ListObjectsV2CommandOutput,
  type S3Client,
} from '@aws-sdk/client-s3';
import { COMBINABLE_SUMS } from '../../base/checksums/crc-combine.ts';
import { parseXml, type XmlElement } from '../../base/text/xml-text.ts';
import type { UfsObject } from '../../ufs/under-store.ts';
import { BOUND_DOCUMENTS } from './client.ts';
import { badListing, type StorePage } from '../kit/listing-order.ts';
import { versionFrom } from '../kit/etags.ts';

export interface KeyRange {
  readonly bucket: string;
  readonly prefix: string;
  /** Only keys that the store lists after this one. Absent: from the start. */
  readonly after?: string;
  /** Continuation token of the page. It goes before `after`. */
  readonly token?: string;
  /** 1 to 1,000. */
  readonly limit: number;
}

/** @throws ufs_bad_response, and the errors of the SDK */
export async function fetchKeys(
  client: S3Client,
  range: KeyRange,
  signal: AbortSignal,
): Promise<StorePage<UfsObject>> {
  const command = new ListObjectsV2Command({
    Bucket: range.bucket,
    Prefix: range.prefix,
    StartAfter: range.after,
    ContinuationToken: range.token,
    MaxKeys: range.limit,
    EncodingType: 'url',
  });
  const taken = takesContentsOf(command);
  const output = await client.send(command, { abortSignal: signal });
  const where = placeOf(range);
  // The request had no delimiter. A group would hide its keys, so they would never be listed.
  if ((output.CommonPrefixes?.length ?? 0) > 0) {
    throw badListing(where, 'it has groups (CommonPrefixes) in place of keys');
  }
  const isLast = isLastPage(output, where);
  const decode = decoderOf(output);
  const entries = (taken() ?? output.Contents ?? []).map((content): UfsObject => {
    const key = content.Key === undefined ? undefined : decode(content.Key);
    if (key === undefined || key === '') {
      throw badListing(where, 'a key is missing or cannot be decoded');
    }
    if (!key.startsWith(range.prefix)) throw badListing(where, 'a key lies outside the prefix');
    const sizeBytes = content.Size;
    if (sizeBytes === undefined || !Number.isSafeInteger(sizeBytes) || sizeBytes < 0) {
      throw badListing(where, 'an object has no valid size');
    }
    const object = {
      path: `s3://${range.bucket}/${key}`,
      sizeBytes,
      version: versionFrom(content.ETag, content.LastModified),
      mtimeMs: content.LastModified?.getTime() ?? 0,
    };
    return isChecked(content) ? { mayHaveChecksum: true, ...object } : object;
  });
  return { entries, isLast, token: output.NextContinuationToken };
}

/** @throws ufs_bad_response */
export function isLastPage(
  { IsTruncated }: Pick<ListObjectsV2CommandOutput, 'IsTruncated'>,
  where: string,
): boolean {
  // Every S3 server sends IsTruncated. An HTML page or an error document with status 200 has none.
  if (IsTruncated !== undefined) return !IsTruncated;
  throw badListing(where, 'the answer is not a listing (no IsTruncated)');
}

/** How the keys of an answer are decoded. Undefined for a key that cannot be decoded. */
export function decoderOf(
  output: Pick<ListObjectsV2CommandOutput, 'EncodingType'>,
): (text: string) => string | undefined {
  return output.EncodingType === 'url' ? decodeUrlEncoded : (text) => text;
}

/** Whether the store has a checksum that can be computed from the checksums of the object's ranges. */
function isChecked({ ChecksumAlgorithm, ChecksumType }: _Object): boolean {
  if (ChecksumType === 'COMPOSITE') return false;
  return (ChecksumAlgorithm ?? []).some((name) =>
    COMBINABLE_SUMS.some((known) => known.toUpperCase() === name),
  );
}

/** Decodes EncodingType `url`. Servers use form encoding for it: a blank is `+` or `%20`. */
export function decodeUrlEncoded(text: string): string | undefined {
  if (!text.includes('%') && !text.includes('+')) return text;
  try {
    return decodeURIComponent(text.replaceAll('+', ' '));
  } catch {
    return undefined;
  }
}

function placeOf({ bucket, prefix, after }: KeyRange): string {
  const where = after === undefined ? '' : ` after ${JSON.stringify(after)}`;
  return `s3://${bucket}/${prefix}${where}`;
}

export interface TakenContents {
  readonly contents: readonly _Object[];
  /** The document without its objects. */
  readonly rest: string;
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

const START = '<Contents>';
const END = '</Contents>';
/** The part before the first object: the root element and elements without child elements. */
const HEAD =
  /^\uFEFF?\s*(?:<\?xml[^<>]*\?>\s*)?<ListBucketResult(?:\s[^<>]*)?>\s*(?:<(\w+)>[^<]*<\/\1>\s*|<\w+\s*\/>\s*)*$/;
/** Fields with child elements that are not needed. */
const IGNORED = ['Owner', 'RestoreStatus'];
const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,9})?Z$/;
const SIZE = /^\d{1,15}$/;

/**
 * Reads the objects of a listing page from its XML and leaves only the rest to the SDK. Objects are
 * nearly all of a page, and the SDK's parser needs 20 µs for each of them.
 *
 * This reader accepts only the usual form. If a page has attributes, comments, CDATA, a repeated field
 * or an unusual number or time, the SDK parses the whole page.
 *
 * Undefined if the SDK has to parse the whole document.
 */
export function takeContents(document: string): TakenContents | undefined {
  const first = document.indexOf(START);
  if (first < 0 || document.includes('<!')) return undefined;
  const head = document.slice(0, first);
  if (!HEAD.test(head)) return undefined;
  const end = document.lastIndexOf(END) + END.length;
  const tail = document.slice(end);
  const limits = { elementMaxCount: Infinity, isPlain: true };
  const contents = parseXml(`<_>${document.slice(first, end)}</_>`, limits)?.children.map(
    contentOf,
  );
  if (end < first || tail.includes('<Contents')) return undefined;
  return contents?.every((each) => each !== undefined)
    ? { contents, rest: head + tail }
    : undefined;
}

/**
 * Removes the objects from the answer to this command before the SDK parses it, so the SDK's output
 * has no objects.
 * @returns a function that gives the removed objects; undefined if the SDK parsed the whole answer
 */
function takesContentsOf(command: ListObjectsV2Command): () => readonly _Object[] | undefined {
  let taken: TakenContents | undefined;
  const take =
    <Args, Result extends { readonly response: unknown }>(next: (args: Args) => Promise<Result>) =>
    async (args: Args): Promise<Result> => {
      taken = undefined;
      const result = await next(args);
      const response = result.response as { statusCode?: number; body?: unknown };
      if (response.statusCode !== 200 || !isStream(response.body)) return result;
      const bytes = await collect(response.body);
      taken = takeContents(bytes.toString());
      response.body = taken ? Buffer.from(taken.rest) : bytes;
      return result;
    };
  // The SDK's parser runs after this middleware and gets only the rest of the document.
  const place = { relation: 'before', toMiddleware: BOUND_DOCUMENTS } as const;
  command.middlewareStack.addRelativeTo(take, { name: 'ringloadTakeContents', ...place });
  return () => taken?.contents;
}

async function collect(body: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of body) chunks.push(chunk);
  return Buffer.concat(chunks);
}

function isStream(body: unknown): body is AsyncIterable<Uint8Array> {
  return typeof body === 'object' && body !== null && Symbol.asyncIterator in body;
}

/** Undefined if the element is not an object in the usual form. */
function contentOf(element: XmlElement): _Object | undefined {
  const content: Mutable<_Object> = {};
  const isUsual = ({ name, text, children }: XmlElement): boolean =>
    children.length === 0 ? setField(content, name, text) : IGNORED.includes(name);
  return element.name === 'Contents' && element.children.every(isUsual) ? content : undefined;
}

/** Returns false if the field does not have the usual form. */
function setField(content: Mutable<_Object>, name: string, text: string): boolean {
  switch (name) {
    case 'Key':
      if (content.Key !== undefined) return false;
      content.Key = text;
      return true;
    case 'ETag':
      if (content.ETag !== undefined) return false;
      content.ETag = text;
      return true;
    case 'Size':
      if (content.Size !== undefined || !SIZE.test(text)) return false;
      content.Size = Number(text);
      return true;
    case 'LastModified':
      if (content.LastModified !== undefined || !TIME.test(text)) return false;
      content.LastModified = new Date(text);
      return !Number.isNaN(content.LastModified.getTime());
    case 'ChecksumAlgorithm':
      (content.ChecksumAlgorithm ??= []).push(text as never);
      return true;
    case 'ChecksumType':
      if (content.ChecksumType !== undefined) return false;
      content.ChecksumType = text as never;
      return true;
    default:
      return name !== 'Contents';
  }
}
