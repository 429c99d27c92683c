/** What a broken sender does to a message, and how a network cuts it. `damages.ts` has what disks do. */
import { type Random, randomInt } from '../../src/base/random.ts';

/** A short text in quotes, a word, the end of a line, or a byte. */
const TOKEN = /"[^"<\r\n]{0,80}"|\w+|\r\n|[^]/g;

export function oneOf<T>(random: Random, choices: readonly T[]): T {
  return choices[randomInt(random, choices.length)]!;
}

export function someOf<T>(random: Random, maxCount: number, draw: (index: number) => T): T[] {
  return Array.from({ length: 1 + randomInt(random, maxCount) }, (_, index) => draw(index));
}

/** The bytes with one change. @param words what means something to their parser, a byte for each character */
export function mutated(bytes: Buffer, random: Random, words: readonly string[]): Buffer {
  const { before, run, after } = drawnRun(bytes, random);
  const word = oneOf(random, words);
  const flipped = String.fromCharCode(run.charCodeAt(0) ^ (1 << randomInt(random, 8)));
  const middle = oneOf(random, [word, word, word + run, '', run + run, flipped + run.slice(1)]);
  return Buffer.from(before + middle + (randomInt(random, 8) === 0 ? '' : after), 'latin1');
}

/** A message in which something is repeated, one byte for each character. */
export interface Swelling {
  readonly before: string;
  readonly unit: string;
  readonly after: string;
}

/** Half of them lack their end, since a parser that searches for it in vain has most to do. */
export function swellingOf(bytes: Buffer, random: Random, words: readonly string[]): Swelling {
  const { before, run, after } = drawnRun(bytes, random);
  const word = oneOf(random, words);
  return {
    before,
    unit: oneOf(random, [run || word, word]),
    after: oneOf(random, [run + after, '']),
  };
}

export function swollen({ before, unit, after }: Swelling, addedBytes: number): Buffer {
  return Buffer.from(before + unit.repeat(Math.ceil(addedBytes / unit.length)) + after, 'latin1');
}

/** Pieces of drawn sizes, none of them empty. */
export function inPieces(bytes: Buffer, random: Random): Buffer[] {
  const maxBytes = oneOf(random, [1, 7, 60, 500]) * Math.ceil(bytes.length / 500);
  const pieces: Buffer[] = [];
  for (let at = 0; at < bytes.length;) {
    pieces.push(bytes.subarray(at, (at += 1 + randomInt(random, maxBytes))));
  }
  return pieces;
}

/** Some tokens in a row, and what is around them. */
function drawnRun(bytes: Buffer, random: Random): Record<'before' | 'run' | 'after', string> {
  const tokens = bytes.toString('latin1').match(TOKEN) ?? [];
  const from = randomInt(random, tokens.length);
  const to = from + oneOf(random, [1, 1, 1, 2, 3, 5, 8]);
  const text = (start: number, end?: number): string => tokens.slice(start, end).join('');
  return { before: text(0, from), run: text(from, to), after: text(to) };
}
