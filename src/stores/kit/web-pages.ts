/**
 * Tells a page for people, such as a proxy's sign-in or maintenance page, from what a store sends.
 *
 * Such a page has the status 200. The request then fails, and cached data stays.
 */
import type { Headers } from './protocol.ts';

export const WEB_PAGE =
  'the response is a web page, such as that of a proxy for signing in or for maintenance';

export function hasPageType(headers: Headers): boolean {
  return /^\s*(?:text\/html|application\/xhtml\+xml)\b/i.test(headers['content-type'] ?? '');
}

/** Some servers give the type of a page to documents of any kind, so the text decides. */
export function isPageText(text: string): boolean {
  const start = text.slice(0, 4096).replace(/<\?xml.*?\?>|<!--.*?-->/gs, '');
  return /^\s*<(?:!doctype\s+html|html|head|body|meta|title|script|form|div|h1|p)[\s>]/i.test(
    start,
  );
}
