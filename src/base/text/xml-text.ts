/** Reads XML: the requests of S3 clients, and the listings of stores. */

const REFERENCE = /&(?:(lt|gt|amp|quot|apos)|#(\d{1,7})|#x([0-9A-Fa-f]{1,6}));/g;
const NAMED: Readonly<Record<string, string>> = {
  lt: '<',
  gt: '>',
  amp: '&',
  quot: '"',
  apos: "'",
};

/** Far above any name or field. Each reference takes many times its length in memory. */
const ESCAPED_MAX_LENGTH = 1024 * 1024;

/**
 * Decodes the five entities of XML and references to characters. Undefined for any other `&`, and for a
 * huge text with one.
 */
export function decodeXmlText(given: string): string | undefined {
  if (!given.includes('&')) return given;
  if (given.length > ESCAPED_MAX_LENGTH) return undefined;
  // Most references are the quotes of ETags. Replacing them first is safe: a quote starts no reference.
  const text = given.replaceAll('&quot;', '"').replaceAll('&#34;', '"');
  if (!text.includes('&')) return text;
  const rest = text.replaceAll(REFERENCE, (...found: string[]) => (characterOf(found) ? '' : '&'));
  if (rest.includes('&')) return undefined;
  return text.replaceAll(REFERENCE, (...found: string[]) => characterOf(found) ?? '');
}

function characterOf([, named, decimal, hex]: readonly (string | undefined)[]): string | undefined {
  if (named !== undefined) return NAMED[named];
  const point = Number.parseInt(decimal ?? hex ?? '', decimal === undefined ? 16 : 10);
  const isCharacter = point > 0 && point <= 0x10ffff && (point < 0xd800 || point > 0xdfff);
  return isCharacter ? String.fromCodePoint(point) : undefined;
}

export interface XmlElement {
  /** Without its namespace prefix. */
  readonly name: string;
  /** Only meaningful if the element has no children. */
  text: string;
  /** As they are written. */
  readonly attributes: string | undefined;
  readonly children: XmlElement[];
}

const DEPTH_MAX = 8;
/** An element that has only text, a tag with its attributes, text, or a section of literal text. */
const TOKEN =
  /<([A-Za-z_][\w-]*)>([^<]*)<\/\1>|<(\/?)([A-Za-z_][\w.:-]*)((?:\s+[\w.:-]+\s*=\s*(?:"[^"<]*"|'[^'<]*'))*)\s*(\/?)>|([^<]+)|<!\[CDATA\[([^]*?)\]\]>/y;
const DECLARATION = /^(?:\uFEFF)?<\?xml\s[^?<>]*\?>/;

/**
 * The root element; undefined if the document is malformed. Comments, document types, processing
 * instructions and entities (except the five of XML) are refused, and the depth and the number of elements
 * are limited, so that a small document cannot need much memory or time. A section of literal text is
 * refused without `takesSections`.
 */
export function parseXml(
  document: string,
  limits: {
    readonly elementMaxCount: number;
    readonly takesSections?: true;
    /** Called before a document is refused for the number of its elements. */
    readonly onTooMany?: () => void;
  },
): XmlElement | undefined {
  const source = document.replace(DECLARATION, '').trim();
  const outside: XmlElement = { name: '', text: '', attributes: undefined, children: [] };
  const open = [outside];
  let count = 0;
  for (TOKEN.lastIndex = 0; TOKEN.lastIndex < source.length;) {
    const token = TOKEN.exec(source);
    const within = open.at(-1);
    if (!token || !within || (within === outside && count > 0)) return undefined;
    const [, leaf, leafText, slash, tag = leaf, attributes, selfClosing, content, literal] = token;
    if (literal !== undefined && !limits.takesSections) return undefined;
    const text = literal ?? decodeXmlText(leafText ?? content ?? '');
    if (text === undefined) return undefined;
    if (tag === undefined) {
      within.text += text;
      continue;
    }
    const name = leaf ?? tag.slice(tag.indexOf(':') + 1);
    if (slash === '/') {
      if (within === outside || within.name !== name || selfClosing === '/') return undefined;
      open.pop();
    } else {
      if (++count > limits.elementMaxCount) limits.onTooMany?.();
      if (count > limits.elementMaxCount || open.length > DEPTH_MAX) return undefined;
      const element = { name, text, attributes, children: [] };
      within.children.push(element);
      if (selfClosing === '') open.push(element);
    }
  }
  return open.length === 1 && outside.text === '' ? outside.children[0] : undefined;
}
