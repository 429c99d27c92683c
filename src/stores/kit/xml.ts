/** Reads the XML documents of stores. */
import { parseXml, type XmlElement } from '../../base/text/xml-text.ts';

/** A comment, or a section of literal text. One without its end reaches to the end of the document. */
const UNPARSED = /<!--.*?(?:-->|$)|<!\[CDATA\[.*?(?:\]\]>|$)/gs;

/** The root element. @throws SyntaxError, which `HttpStore.document` reports as a malformed response */
export function xmlOf({ text }: { readonly text: string }): XmlElement {
  const plain = text.replace(UNPARSED, (found) => (found.startsWith('<!--') ? '' : found));
  // A store that works for long sends white space meanwhile.
  const root = parseXml(plain.trimStart(), { elementMaxCount: Infinity, takesSections: true });
  if (root) return root;
  throw new SyntaxError('malformed XML');
}

export function escapeXml(text: string): string {
  return text.replace(/[<>&]/g, (mark) => `&#${mark.charCodeAt(0)};`);
}

export function childOf(element: XmlElement | undefined, name: string): XmlElement | undefined {
  return element?.children.find((child) => child.name === name);
}

export function childrenOf(element: XmlElement | undefined, name: string): XmlElement[] {
  return element?.children.filter((child) => child.name === name) ?? [];
}

/** Of the first child with this name. */
export function textIn(element: XmlElement | undefined, name: string): string | undefined {
  return childOf(element, name)?.text;
}
