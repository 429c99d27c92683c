/**
 * Fetches the index of a directory, with all its pages.
 *
 * An index fails as truncated if it has no length, is not chunked, and leaves its `<html>`, `<body>` or
 * `<pre>` open.
 */
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { RingloadError } from '../../base/errors.ts';
import { MIB } from '../../base/units.ts';
import type { Scope } from '../cancel.ts';
import { nextLinkIn } from '../repository-index.ts';
import { badResponse, statusOf, unusable } from '../kit/failures.ts';
import type { HttpStore } from '../kit/http-store.ts';
import { bodyOf } from '../kit/requests/store-client.ts';
import {
  entriesOf,
  isOfKnownServer,
  isUnclosed,
  nextPageIn,
  type IndexEntry,
} from './index-page.ts';
import { nameIn, requestFor } from './web-protocol.ts';

/** Of all its pages: about a million names. */
const INDEX_MAX_BYTES = 128 * MIB;
const STALE_PAGE_MAX_COUNT = 8;

export interface WebIndex {
  readonly entries: readonly IndexEntry[];
  /** Whether the server is known to end the link to a directory with a slash. */
  readonly marksDirectories: boolean;
}

interface IndexPage extends WebIndex {
  readonly sizeBytes: number;
  /** The query of the next page. */
  readonly next: string | undefined;
}

/** @throws ufs_not_found; ufs_forbidden if the server has no index there */
export async function readIndex(
  store: HttpStore,
  directory: string,
  signal: AbortSignal,
): Promise<WebIndex> {
  const action = `list ${directory}`;
  const fetch = (query: string): Promise<IndexPage> =>
    store.calls.document(action, signal, (scope) => readPage(store, directory, query, scope));
  const first = await fetch('');
  if (first.next === undefined) return first;
  const entries = new Map(first.entries.map((entry) => [entry.path, entry]));
  let { sizeBytes, marksDirectories } = first;
  for (let query: string | undefined = first.next, staleCount = 0; query !== undefined;) {
    const page: IndexPage = await fetch(query);
    const knownCount = entries.size;
    for (const entry of page.entries) entries.set(entry.path, entry);
    staleCount = entries.size === knownCount ? staleCount + 1 : 0;
    sizeBytes += page.sizeBytes;
    if (staleCount > STALE_PAGE_MAX_COUNT || sizeBytes > INDEX_MAX_BYTES) {
      throw unusable(action, 'the pages of its index do not end');
    }
    marksDirectories ||= page.marksDirectories;
    query = page.next;
  }
  return { entries: [...entries.values()], marksDirectories };
}

async function readPage(
  { client, mount }: HttpStore,
  directory: string,
  query: string,
  scope: Scope,
): Promise<IndexPage> {
  const asked = requestFor(directory);
  const headers = { accept: 'text/html, */*;q=0.5', 'accept-encoding': 'gzip' };
  const response = await client
    .send({ ...asked, target: asked.target + query, headers }, scope)
    .catch((thrown: unknown) => {
      const status = statusOf(thrown);
      if (status === 403) throw noIndex(directory, 'refuses its index (HTTP 403)');
      if (status !== 404) throw thrown;
      if (query !== '') throw unusable(scope.action, 'a page of its index is missing (HTTP 404)');
      if (directory !== `${mount.path}/`) throw thrown;
      throw noIndex(directory, "lacks the store's directory, or an index of it (HTTP 404)");
    });
  const url = new URL(response.request.origin + response.request.target);
  const bytes = await bodyOf(response, INDEX_MAX_BYTES, scope);
  const isPacked = response.headers['content-encoding'] === 'gzip';
  const page = isPacked
    ? await promisify(gunzip)(bytes, { maxOutputLength: INDEX_MAX_BYTES })
    : bytes;
  const text = page.toString();
  // Otherwise only the end of the connection ends the body, and a break looks the same.
  const isFramed =
    isPacked || 'content-length' in response.headers || 'transfer-encoding' in response.headers;
  if (!isFramed && isUnclosed(text)) throw badResponse(scope.action, 'its index breaks off');
  let entries: IndexEntry[] | undefined;
  try {
    entries = entriesOf(text, directory, url);
  } catch {
    throw badResponse(scope.action, 'its index is malformed');
  }
  const isKnown = isOfKnownServer(text);
  const isMoved = nameIn(url.pathname) !== nameIn(asked.target);
  if (!entries || !url.pathname.endsWith('/') || (isMoved && !isKnown)) {
    throw noIndex(directory, 'sends a page that is no index');
  }
  const own = new URL(asked.origin + asked.target);
  if (
    url.host === own.host &&
    own.pathname.startsWith(url.pathname) &&
    own.pathname !== url.pathname
  ) {
    throw noIndex(directory, `redirects to ${url.pathname}, a directory above it`);
  }
  const link = nextLinkIn(response.headers) ?? nextPageIn(text);
  const next = link === undefined ? undefined : URL.parse(link, url.href);
  return {
    entries,
    marksDirectories: isKnown || entries.some(({ path }) => path.endsWith('/')),
    sizeBytes: page.length,
    next: next?.pathname === url.pathname && next.search !== '' ? next.search : undefined,
  };
}

function noIndex(directory: string, finding: string): RingloadError {
  const message = `cannot list ${directory}: the server ${finding}; load single files or a list of URLs by --index-file, or check credentials= of the store`;
  return new RingloadError('ufs_forbidden', message);
}
