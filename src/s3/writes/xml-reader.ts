/**
 * Parses the XML documents of clients into a tree of elements. Document types, processing instructions
 * and entities (except the five of XML) are refused, and the depth and the number of elements are
 * limited, so that a small document cannot need much memory or time.
 */
import { decodeXmlText } from '../../base/text/xml-text.ts';
import { S3Error } from '../s3-error.ts';

export interface XmlElement {
  /** Without its namespace prefix. */
  readonly name: string;
  /** The text of the element. Only meaningful if the element has no children. */
  readonly text: string;
  readonly children: readonly XmlElement[];
}

interface OpenElement {
  readonly name: string;
  text: string;
  readonly children: XmlElement[];
}

const DEPTH_MAX = 8;
/** A tag with its attributes, which are ignored, or text. */
const TOKEN =
  /<(\/?)([A-Za-z_][\w.:-]*)((?:\s+[\w.:-]+\s*=\s*(?:"[^"<]*"|'[^'<]*'))*)\s*(\/?)>|([^<]+)/y;
const DECLARATION = /^(?:\uFEFF)?<\?xml\s[^?<>]*\?>/;

/** Returns the root element. @throws S3Error MalformedXML */
export function readXml(document: Uint8Array, elementMaxCount: number): XmlElement {
  const text = decodeUtf8(document).replace(DECLARATION, '').trim();
  const open: OpenElement[] = [];
  let root: XmlElement | undefined;
  let count = 0;
  let at = 0;
  while (at < text.length) {
    TOKEN.lastIndex = at;
    const token = TOKEN.exec(text);
    if (!token || root) throw malformed();
    at = TOKEN.lastIndex;
    const [, slash, tag, , selfClosing, content] = token;
    const within = open.at(-1);
    if (content !== undefined) {
      const decoded = decodeXmlText(content);
      if (!within || decoded === undefined) throw malformed();
      within.text += decoded;
      continue;
    }
    const name = localName(tag ?? '');
    if (slash === '/') {
      if (within?.name !== name || selfClosing === '/') throw malformed();
      open.pop();
      root = place(within, open.at(-1));
      continue;
    }
    if (++count > elementMaxCount || open.length >= DEPTH_MAX) throw malformed();
    const element = { name, text: '', children: [] };
    if (selfClosing === '/') root = place(element, within);
    else open.push(element);
  }
  if (!root) throw malformed();
  return root;
}

/** The text of the first child with this name. */
export function childText({ children }: XmlElement, name: string): string | undefined {
  return children.find((child) => child.name === name)?.text;
}

/** Adds an element to its parent. Returns the element if it has no parent: it is the root. */
function place(element: XmlElement, parent: OpenElement | undefined): XmlElement | undefined {
  if (!parent) return element;
  parent.children.push(element);
  return undefined;
}

function localName(name: string): string {
  return name.slice(name.indexOf(':') + 1);
}

function decodeUtf8(document: Uint8Array): string {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(document);
  } catch (cause) {
    throw new S3Error('MalformedXML', undefined, { cause });
  }
}

function malformed(): S3Error {
  return new S3Error('MalformedXML');
}
