/**
 * Converts between file names, which are bytes, and keys, which are text.
 *
 * A name that is valid UTF-8 is its own key. Of other names, each byte that is not part of valid UTF-8
 * is written as U+201B (‛) and two upper-case hex digits: `latin‛E9.txt`. A ‛ in a name is doubled if
 * it stands before such a byte or before two digits that could be one (80 to FF). So each name has one
 * key, and each key leads back to exactly that name. rclone writes such names in the same way
 * (https://rclone.org/overview/#invalid-utf8).
 *
 * All functions take and return latin1 strings: one character for each byte, for a key for each byte of
 * its UTF-8 form. Comparing such strings with `<` compares bytes.
 */

/** U+201B in UTF-8. */
const QUOTE = '\xe2\x80\x9b';
const ASCII = /^[\0-\x7f]*$/;
/** A character of several bytes in valid UTF-8 (RFC 3629, section 4), or else one byte. */
const CHARACTER =
  /[\xc2-\xdf][\x80-\xbf]|\xe0[\xa0-\xbf][\x80-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]{2}|\xed[\x80-\x9f][\x80-\xbf]|\xf0[\x90-\xbf][\x80-\xbf]{2}|[\xf1-\xf3][\x80-\xbf]{3}|\xf4[\x80-\x8f][\x80-\xbf]{2}|[\x80-\xff]/g;
/** Added to a byte that is not part of valid UTF-8, to tell it from all others. */
const INVALID = 0x100;
const TO_QUOTE = /((?:\xe2\x80\x9b)*)(?:([\u0180-\u01ff])|(?=[89A-F][0-9A-F]))/g;
const QUOTED = /((?:\xe2\x80\x9b)+)([89A-F][0-9A-F])/g;

/** The key of a file name. Slashes stay, so a relative path can be converted as a whole. */
export function keyOfName(name: string): string {
  if (ASCII.test(name)) return name;
  const marked = name.replace(CHARACTER, (character) =>
    character.length > 1 ? character : String.fromCharCode(INVALID + character.charCodeAt(0)),
  );
  return marked.replace(TO_QUOTE, (_all, quotes: string, byte: string | undefined) => {
    if (byte === undefined) return quotes + quotes;
    const hex = (byte.charCodeAt(0) - INVALID).toString(16).toUpperCase();
    return quotes + quotes + QUOTE + hex;
  });
}

/** The file name of a key. Undefined if no name has this key, for example because it spells out `é`. */
export function nameOfKey(key: string): string | undefined {
  if (!key.includes(QUOTE)) return key;
  const name = key.replace(QUOTED, (_all, quotes: string, hex: string) => {
    const count = quotes.length / QUOTE.length;
    const isByte = count % 2 === 1;
    return QUOTE.repeat(count >> 1) + (isByte ? String.fromCharCode(parseInt(hex, 16)) : hex);
  });
  return keyOfName(name) === key ? name : undefined;
}

export function latin1(text: string): string {
  return ASCII.test(text) ? text : Buffer.from(text).toString('latin1');
}

/** The text of a key. */
export function textOf(key: string): string {
  return ASCII.test(key) ? key : Buffer.from(key, 'latin1').toString();
}
