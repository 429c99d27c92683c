/**
 * Keeps pages of other web sites out. A browser that shows such a page sends its requests to any
 * address that the browser can reach, also to loopback, and a peer would carry them out.
 *
 * - Browsers tell where a request comes from: `Sec-Fetch-Site` (W3C Fetch Metadata) and `Origin`
 *   (RFC 6454).
 * - A site can give its own name the address 127.0.0.1. Its pages then seem to come from here, but the
 *   browser still names that site in `Host`.
 */
/** Headers of a request; empty or undefined if absent. */
export interface PageHeaders {
  readonly host: string | undefined;
  readonly origin: string | undefined;
  readonly site: string | undefined;
}

const OWN_SITES = new Set(['', 'same-origin', 'none']);
/** IPv4 or IPv6. No name consists of digits alone. */
const ADDRESS = /^[\d.]+$|^[\da-f]*:[\da-f:.]*(?:%|$)/;

/** Whether a page that does not come from this port caused the request. */
export function isFromForeignPage({ host = '', origin = '', site = '' }: PageHeaders): boolean {
  const source = origin.toLowerCase().replace(/^https?:\/\//, '');
  return !OWN_SITES.has(site) || (origin !== '' && source !== host.toLowerCase());
}

/**
 * The name in `Host`, if a client on this machine would not use it for this peer.
 * @param known names of this peer in lower case; those below them are its names too
 */
export function foreignNameIn(
  host: string | undefined = '',
  known: readonly string[],
): string | undefined {
  const name = host
    .toLowerCase()
    .replace(/:\d*$/, '')
    .replace(/^\[|\]$/g, '');
  if (name === '' || ADDRESS.test(name)) return undefined;
  const isKnown = ['localhost', ...known].some((own) => name === own || name.endsWith(`.${own}`));
  return isKnown ? undefined : name.slice(0, 100);
}

export function unknownNameMessage(name: string): string {
  return `this peer is not known as '${name}': use its address, or add the name to http.hosts`;
}
