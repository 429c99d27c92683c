/** They move the cursor, begin a line, or turn the direction of the text. */
export const CONTROL_CHARACTER = /[\p{Cc}\u2028\u2029\u202a-\u202e\u2066-\u2069]/u;

const CONTROL_CHARACTERS = new RegExp(CONTROL_CHARACTER, 'gu');

/** Makes text from outside safe for a terminal: control characters are shown as `\xNN`. */
export function printable(text: string): string {
  return text.replace(CONTROL_CHARACTERS, (character) => {
    const code = character.charCodeAt(0);
    return code < 256
      ? `\\x${code.toString(16).padStart(2, '0')}`
      : `\\u${code.toString(16).padStart(4, '0')}`;
  });
}
