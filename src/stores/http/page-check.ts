/**
 * Decides what a page in HTML is that comes for the name of a file: that file, the index of a directory,
 * or a page in the file's place, for signing in or for maintenance. Such a page has the status 200 and
 * a version of its own, so it would replace the cached file.
 *
 * A page is *static* if it has `Last-Modified` or a strong ETag. For a name such as `.html` or `.php`, a
 * page is refused if it comes from a redirect to another name, and that address has a query or the page is
 * not static. For a name with another extension, all HTML is refused. For a name without one, HTML is
 * refused unless it is static and comes from that name.
 *
 * Whatever the name, a page is refused if the server also sends one for a name that does not exist, unless
 * it is static and differs from that one. These checks cost one or two requests.
 */
import type { Scope } from '../cancel.ts';
import { refusedIn, type StoreClient, type StoreResponse } from '../kit/requests/store-client.ts';
import { hasPageType, isPageText } from '../kit/web-pages.ts';
import { isIndexOf } from './index-page.ts';
import { nameIn, requestFor, sizeIn } from './web-protocol.ts';

const READ_MAX_BYTES = 256 * 1024;
const PAGE_NAME = /\.(?:[sx]?html?|php|aspx?|jsp)$/i;
const EXTENSION = /\.[a-z]\w{0,11}$/i;
const REDIRECTS = 'redirects to a web page';
const NO_FILE = 'ringload-asks-for-no-file';

/** `finding` follows "the server". */
export type PageVerdict = 'file' | 'directory' | { readonly finding: string };

export function hasExtension(path: string): boolean {
  return EXTENSION.test(path);
}

/** @param response describes the path, and has the type of a page */
export async function judgePage(
  path: string,
  response: StoreResponse,
  client: StoreClient,
  scope: Scope,
): Promise<PageVerdict> {
  const { origin, target } = response.request;
  const isMoved = nameIn(target) !== nameIn(requestFor(path).target);
  const isStored = isStoredFile(response);
  if (PAGE_NAME.test(path)) {
    if (isMoved && (!isStored || target.includes('?'))) return { finding: REDIRECTS };
  } else {
    const text = await scope.race(beginOf(await client.send({ origin, target }, scope)));
    if (isIndexOf(text, new URL(origin + target))) return 'directory';
    if (isMoved && (text.includes('</') || target.endsWith('/'))) return { finding: REDIRECTS };
    const isPage = isPageText(text) || 'content-encoding' in response.headers;
    if (isPage && (isMoved || !isStored || hasExtension(path)))
      return { finding: 'sends a web page' };
  }
  const other = await pageForNoFile(path, response, client, scope);
  const isOwn =
    !other ||
    (isStored &&
      (other.headers['etag'] !== response.headers['etag'] || sizeIn(other) !== sizeIn(response)));
  return isOwn ? 'file' : { finding: 'sends such a web page for any name' };
}

/** Pages that a program makes for each request have no time and no strong ETag. */
function isStoredFile({ headers }: StoreResponse): boolean {
  return 'last-modified' in headers || headers['etag']?.startsWith('"') === true;
}

/** The page that the server sends for a name beside the path that does not exist. */
async function pageForNoFile(
  path: string,
  { request }: StoreResponse,
  client: StoreClient,
  scope: Scope,
): Promise<StoreResponse | undefined> {
  const name = NO_FILE + (EXTENSION.exec(path)?.[0] ?? '');
  const beside = requestFor(path.slice(0, path.lastIndexOf('/') + 1) + name);
  try {
    const response = await client.send({ ...request, ...beside }, scope);
    response.body.destroy();
    return hasPageType(response.headers) ? response : undefined;
  } catch (thrown) {
    const status = refusedIn(thrown)?.head.status ?? 0;
    if (status === 403 || status === 404 || status === 410) return undefined;
    throw thrown;
  }
}

async function beginOf({ body }: StoreResponse): Promise<string> {
  let text = '';
  for await (const chunk of body) {
    text += chunk.toString();
    if (text.length >= READ_MAX_BYTES) break;
  }
  return text;
}
