/**
 * Builds the commands that messages advise. People paste them into a shell, and their values come from
 * clients and stores, so each value becomes one quoted word. The lint rule `ringload/quoted-advice` refuses a
 * command with a value that is built in another way.
 */
import { CONTROL_CHARACTER } from './printable.ts';

/** A list gives one word for each item. */
type Value = string | number | readonly string[];

/** The tag of a template with a command or a part of one: shell`ringload load ${path} --snapshot`. */
export function shell(texts: TemplateStringsArray, ...values: readonly Value[]): string {
  const words = values.map((value) => [value].flat().map(String).map(shellWord).join(' '));
  return String.raw({ raw: texts }, ...words);
}

/** A command inside a sentence. Quotes around one that has quotes would undo those, if pasted with it. */
export function cited(built: string): string {
  return built.includes("'") ? built : `'${built}'`;
}

function shellWord(text: string): string {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(text)) return text;
  // A terminal shows no control character, and only this form of quotes can spell one.
  if (CONTROL_CHARACTER.test(text)) return `$'${text.replace(/[^]/gu, spelled)}'`;
  // Inside quotes, fish takes a backslash before a quote or a backslash for an escape.
  return `'${text.replace(/'|\\(?=['\\]|$)/g, "'\\$&'")}'`;
}

/** Also a quote is spelled, because dash does not know `$'…'` and would end the word there. */
function spelled(character: string): string {
  if (character === "'") return '\\x27';
  if (character !== '\\' && !CONTROL_CHARACTER.test(character)) return character;
  return encodeURIComponent(character).replaceAll('%', '\\x');
}
