/**
 * Files of any web server.
 *
 * A key is the plain name of the file: `a%20b` is another spelling of `a b`. An escape stays in the key
 * only where decoding would lose something: `%2F`, `%3F`, `%00`, bytes that are not UTF-8, and `%25`
 * before two hex digits. So a canonical path respells to itself, and is requested with those escapes.
 *
 * A `#` is part of the name. A URL with a query, a password, an IPv6 address, or `.` or `..` in its path is
 * refused.
 */
import type { PathParts, StoreKind } from '../kind.ts';

const HOST = String.raw`(?:\*\.)?[a-z0-9_-]+(?:\.[a-z0-9_-]+)*(?::\d{1,5})?`;

const settings = {
  redirectHosts: {
    description:
      'the other hosts to which the server may redirect, joined by +; *.example.org stands for all hosts of that domain',
    pattern: new RegExp(String.raw`^${HOST}(?:\+${HOST})*$`),
    expected: 'host[:port] in lower case, several joined by +',
  },
  html: {
    description:
      'checked (the default): a page in HTML that may stand in for a file, such as one for signing in, is refused; trusted: every such page is the file',
    values: ['checked', 'trusted'],
  },
} as const;

export type HttpSettings = typeof settings;

export const HTTP: StoreKind<HttpSettings> = {
  title: 'a web server',
  schemes: ['https', 'http'],
  form: 'https://host[:port][/prefix]',
  mayRefuseListing: true,
  pathFault,
  respell,
  settings,
  credentials: {
    absent: 'no credentials',
    one: 'a bearer token',
    two: 'a user name and its password, for basic authentication',
  },
  listsPartly: true,
  caveats: [
    "the web server's index is all that the load knows: it may leave out files, such as those whose names begin with a dot, so a cached file counts as deleted only after a 404 for the file itself",
    'a web server has no checksums, and its ETag may not show a rewrite of equal length within one second',
  ],
  advice: {
    ufs_credentials:
      'set credentials=env:TOKEN for a bearer token, or credentials=env:USER:PASSWORD',
    ufs_forbidden:
      'check credentials= of the store; a server without an index serves single files, and lists of URLs by --index-file',
    ufs_bad_response:
      'if the server redirects to another host, name it in redirectHosts= of the store',
  },
};

const ADDRESS = /^(https?):\/\/([^/?]*@)?([^/?]*)([^?]*)(\?)?/i;
/** The escapes of one character of UTF-8, or of one byte, or a percent sign that begins none. */
const ESCAPED =
  /%[cd][\da-f]%[89ab][\da-f]|%e[\da-f](?:%[89ab][\da-f]){2}|%f[0-4](?:%[89ab][\da-f]){3}|%[\da-f]{2}|%/gi;
/** Servers decode `%2F`, and some take a backslash for a slash. */
const DOT_SEGMENT = /(?:^|[/\\]|%2F)\.\.?(?:$|[/\\]|%2F)/;

/** A password and a query may be secrets. Only their marks stay, for which the path is refused. */
function respell(text: string): string | undefined {
  const [, typed, user, authority = '', path = '', query = ''] = ADDRESS.exec(text) ?? [];
  if (typed === undefined) return undefined;
  const scheme = typed.toLowerCase();
  const host = authority.toLowerCase().replace(scheme === 'https' ? /:443$/ : /:80$/, '');
  return `${scheme}://${user === undefined ? '' : '@'}${host}${plainKey(path)}${query}`;
}

/** The key for the path of a URL, or for a part of it. */
export function plainKey(encoded: string): string {
  if (!encoded.includes('%') || encoded.includes('\0')) return encoded;
  // NUL stands for a percent sign of the name until it is known what follows it.
  const decoded = encoded.replace(ESCAPED, (escaped) => {
    if (escaped === '%' || escaped === '%25') return '\0';
    try {
      if (!/^%(?:2f|3f|00)$/i.test(escaped)) return decodeURIComponent(escaped);
    } catch {
      // These bytes are not UTF-8.
    }
    return escaped.toUpperCase();
  });
  return decoded.replace(/\0(?=[\da-f]{2})/gi, '%25').replaceAll('\0', '%');
}

export function pathFault({ scheme, authority, key }: PathParts): string | undefined {
  if (authority.includes('@'))
    return 'has a user or password: name them in credentials= of the store';
  if (authority.includes('?') || key.includes('?')) {
    return 'has a query, which no path may have: leave it out, or write %3F for a ? in a name';
  }
  const [, port = ''] = /^[a-z0-9._-]+(?::([1-9]\d{0,4}))?$/.exec(authority) ?? ['', '99999'];
  if (Number(port) > 65_535) return 'needs host[:port] in lower case after the scheme';
  if (port === (scheme === 'https' ? '443' : '80'))
    return `has the default port: leave :${port} out`;
  if (DOT_SEGMENT.test(key)) return "has a '.' or '..' segment";
  const plain = plainKey(key);
  return plain === key ? undefined : `is percent-encoded: its key is ${JSON.stringify(plain)}`;
}
