/**
 * Reads the objects of a listing page from its XML and leaves only the rest to the SDK. Objects are
 * nearly all of a page, and the SDK's parser needs 20 µs for each of them.
 *
 * This reader accepts only the usual form. If a page has attributes, comments, CDATA, a repeated field
 * or an unusual number or time, the SDK parses the whole page.
 */
import type { _Object, ListObjectsV2Command } from '@aws-sdk/client-s3';

import { decodeXmlText } from '../../../base/text/xml-text.ts';
import { BOUND_DOCUMENTS } from './client.ts';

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
const FIELD = /\s*<(\w+)(?:>([^<]*)<\/\1>|\s*\/>)/y;
/** Elements with child elements that are not needed. */
const IGNORED = /\s*<(Owner|RestoreStatus)>(?:\s*<(\w+)>[^<]*<\/\2>|\s*<\w+\s*\/>)*\s*<\/\1>/y;
const SPACE = /\s*/y;
const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,9})?Z$/;
const SIZE = /^\d{1,15}$/;

/** Undefined if the SDK has to parse the whole document. */
export function takeContents(document: string): TakenContents | undefined {
  const first = document.indexOf(START);
  if (first < 0 || document.includes('<!')) return undefined;
  const head = document.slice(0, first);
  if (!HEAD.test(head)) return undefined;
  const contents: _Object[] = [];
  let at = first;
  while (document.startsWith(START, at)) {
    const read = readContent(document, at + START.length);
    if (!read) return undefined;
    contents.push(read.content);
    at = skip(SPACE, document, read.end);
  }
  const tail = document.slice(at);
  return tail.includes('<Contents') ? undefined : { contents, rest: head + tail };
}

/**
 * Removes the objects from the answer to this command before the SDK parses it, so the SDK's output
 * has no objects.
 * @returns a function that gives the removed objects; undefined if the SDK parsed the whole answer
 */
export function takesContentsOf(
  command: ListObjectsV2Command,
): () => readonly _Object[] | undefined {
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

function readContent(
  document: string,
  start: number,
): { readonly content: _Object; readonly end: number } | undefined {
  const content: Mutable<_Object> = {};
  let at = start;
  for (;;) {
    FIELD.lastIndex = at;
    const field = FIELD.exec(document);
    if (field) {
      at = FIELD.lastIndex;
      const text = decodeXmlText(field[2] ?? '');
      if (text === undefined || !setField(content, field[1] ?? '', text)) return undefined;
      continue;
    }
    const ignored = skip(IGNORED, document, at);
    if (ignored > at) {
      at = ignored;
      continue;
    }
    at = skip(SPACE, document, at);
    return document.startsWith(END, at) ? { content, end: at + END.length } : undefined;
  }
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

function skip(pattern: RegExp, document: string, at: number): number {
  pattern.lastIndex = at;
  return pattern.test(document) ? pattern.lastIndex : at;
}
