/**
 * Reads the index of a directory: the JSON of nginx, or the links of an HTML page, as nginx, Apache and
 * Python's http.server write it. Only what lies directly in the directory counts, so that no link leads
 * out of it.
 */
import { decodeXmlText } from '../../base/text/xml-text.ts';
import { jsonOf } from '../kit/json.ts';
import { splitPath } from '../path.ts';
import { pathFault, plainKey } from './kind.ts';

export interface IndexEntry {
  /** That of a directory ends with a slash. */
  readonly path: string;
  /** Only JSON has them exactly. */
  readonly facts?: { readonly sizeBytes: number; readonly mtimeMs: number };
}

const LINK = /<a\s(?:[^<>]*?\s)?href\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s"'<>]+))/gi;
const TITLE = /<(?:title|h1)>\s*(?:Index of|Directory listing for) /i;
/** It looks for the end of the tag first. Otherwise each `rel` in a tag without one would search anew. */
const NEXT = /<(?:a|link)\s(?=[^<>]*>)(?:[^<>]*?\s)?rel\s*=\s*["']?next\b[^<>]*>/i;
const PASSWORD = /<input\s(?:[^<>]*?\s)?type\s*=\s*["']?password\b/i;
const JSON_LIST = /^\s*\[/;
/** One name, which is no address with a scheme. */
const PLAIN_LINK = /^[\w~-][\w.~-]*\/?$/;

/**
 * Undefined if the page is no index.
 * @param directory its path, with a slash at the end @param url where the page was found
 */
export function entriesOf(page: string, directory: string, url: URL): IndexEntry[] | undefined {
  const isJson = JSON_LIST.test(page);
  const entries = isJson ? inJson(page, directory) : inHtml(page, directory, url);
  if (!isOfKnownServer(page) && (entries?.length === 0 || PASSWORD.test(page))) return undefined;
  return entries?.filter(({ path }) => {
    const parts = splitPath(path);
    return parts && /^[^/]+\/?$/.test(path.slice(directory.length)) && !pathFault(parts);
  });
}

/** Whether it has the form of nginx, Apache or Python's server. */
export function isOfKnownServer(page: string): boolean {
  return JSON_LIST.test(page) || TITLE.test(page);
}

/** Whether a page in HTML is an index of its own address, which may lack the slash at its end. */
export function isIndexOf(page: string, url: URL): boolean {
  if (TITLE.test(page)) return true;
  if (url.pathname.endsWith('/') || PASSWORD.test(page)) return false;
  const below = `${url.pathname}/`;
  return linksIn(page).some((link) => {
    const { origin, pathname = '' } = URL.parse(decodeXmlText(link) ?? link, url.href) ?? {};
    return origin === url.origin && pathname.startsWith(below) && pathname !== below;
  });
}

/** Whether a page in HTML ends within the element that holds its links. */
export function isUnclosed(page: string): boolean {
  if (JSON_LIST.test(page)) return false;
  if (/<(?:html|body)[\s>]/i.test(page)) return !/<\/(?:html|body)\s*>/i.test(page);
  return /<pre[\s>]/i.test(page) && !/<\/pre\s*>/i.test(page);
}

/** The link with `rel="next"`. */
export function nextPageIn(page: string): string | undefined {
  const [link] = linksIn(NEXT.exec(page)?.[0].replace(/^<link/i, '<a') ?? '');
  return link && (decodeXmlText(link) ?? link);
}

function linksIn(page: string): string[] {
  return Array.from(
    page.matchAll(LINK),
    ([, doubled, single, bare]) => doubled ?? single ?? bare ?? '',
  );
}

function inHtml(page: string, directory: string, url: URL): IndexEntry[] {
  const own = plainKey(url.pathname);
  const entries: IndexEntry[] = [];
  for (const written of linksIn(page)) {
    if (PLAIN_LINK.test(written)) {
      entries.push({ path: directory + written });
      continue;
    }
    const link = decodeXmlText(written) ?? written;
    if (!URL.canParse(link, url.href)) continue;
    const { origin, pathname, search } = new URL(link, url);
    const key = plainKey(pathname);
    if (origin !== url.origin || search !== '' || !key.startsWith(own) || key === own) continue;
    entries.push({ path: directory + key.slice(own.length) });
  }
  return entries;
}

function inJson(page: string, directory: string): IndexEntry[] | undefined {
  const entries: IndexEntry[] = [];
  for (const item of jsonOf({ text: page }) as (Record<string, unknown> | null)[]) {
    const { name, type, size, mtime } = item ?? {};
    if (typeof name !== 'string' || typeof type !== 'string') return undefined;
    const path = directory + plainKey(name.replaceAll('%', '%25').replaceAll('?', '%3F'));
    const facts = {
      sizeBytes: typeof size === 'number' ? size : -1,
      mtimeMs: typeof mtime === 'string' ? Date.parse(mtime) : -1,
    };
    const isExact = Number.isSafeInteger(size) && facts.sizeBytes >= 0 && facts.mtimeMs >= 0;
    if (type === 'directory') entries.push({ path: `${path}/` });
    else entries.push(type === 'file' && isExact ? { path, facts } : { path });
  }
  return entries;
}
