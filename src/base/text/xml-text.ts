/** Text in XML documents. */

const REFERENCE = /&(?:(lt|gt|amp|quot|apos)|#(\d{1,7})|#x([0-9A-Fa-f]{1,6}));/g;
const NAMED: Readonly<Record<string, string>> = {
  lt: '<',
  gt: '>',
  amp: '&',
  quot: '"',
  apos: "'",
};

/** Decodes the five entities of XML and references to characters. Undefined for any other `&`. */
export function decodeXmlText(given: string): string | undefined {
  if (!given.includes('&')) return given;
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
