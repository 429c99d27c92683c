/**
 * Guesses where keys lie that were not listed yet. It reads a page of neighbouring keys like an
 * odometer: letters and digits are wheels, and they show the distance from one key to the next.
 *
 * A guess is only a place to split the listing. No key is lost there, however wrong the guess is.
 * Only letters and digits are counted; all other characters stay the same.
 */
import { comparePaths } from '../../../stores/path.ts';

const DIGITS = '0123456789';
const LOWER = 'abcdefghijklmnopqrstuvwxyz';
const UPPER = LOWER.toUpperCase();
/** In byte order. The first alphabet with all characters seen at a position is used. */
const ALPHABETS = [
  DIGITS,
  `${DIGITS}abcdef`,
  `${DIGITS}ABCDEF`,
  LOWER,
  UPPER,
  DIGITS + LOWER,
  DIGITS + UPPER,
  DIGITS + UPPER + LOWER,
];

/** Number of wheels that count, from the first position where the keys of the page differ. */
const FINE_COUNT = 6;
/** Guesses that may lie before the wanted path: all parallel pages, and some more. */
const TRY_MAX_COUNT = 32;
/** Number of keys of a page that are examined to find the alphabets. */
const SAMPLE_COUNT = 64;

interface Wheel {
  /** Position in the key. */
  readonly at: number;
  readonly alphabet: string;
}

export class KeyGuesser {
  readonly #last: string;
  /** The most significant wheel comes first. */
  readonly #wheels: readonly Wheel[];
  /** Number of wheels, at the end of the list, that differ within the page. */
  readonly #fineCount: number;
  readonly #lastValue: number;
  /** Distance from one guess to the next. */
  readonly #step: number;
  #guessCount = 0;

  private constructor(last: string, wheels: readonly Wheel[], fineCount: number, step: number) {
    this.#last = last;
    this.#wheels = wheels;
    this.#fineCount = fineCount;
    this.#lastValue = valueOf(last, wheels.slice(-fineCount));
    this.#step = step;
  }

  /**
   * @param paths neighbouring paths, in order.
   * @param fixedLength length of the part of the paths that never changes.
   * @param stride number of keys that shall lie between two guesses.
   * @returns undefined when the keys have no letters or digits that differ.
   */
  static from(
    paths: readonly string[],
    { fixedLength, stride }: { readonly fixedLength: number; readonly stride: number },
  ): KeyGuesser | undefined {
    const [first] = paths;
    const last = paths.at(-1);
    if (first === undefined || last === undefined || paths.length < 2) return undefined;
    const common = Math.max(fixedLength, commonLength(first, last));
    const every = Math.ceil(paths.length / SAMPLE_COUNT);
    const sample = paths.filter((_, index) => index % every === 0);
    const wheels: Wheel[] = [];
    let fineCount = 0;
    for (let at = fixedLength; at < last.length && fineCount < FINE_COUNT; at++) {
      if (!isWheel(last.charAt(at))) continue;
      const isFine = at >= common;
      const alphabet = alphabetOf(isFine ? sample : [], last, at);
      wheels.push({ at, alphabet });
      if (isFine) fineCount += 1;
    }
    if (fineCount === 0) return undefined;
    const fine = wheels.slice(-fineCount);
    const span = valueOf(last, fine) - valueOf(first, fine);
    if (span <= 0) return undefined;
    return new KeyGuesser(last, wheels, fineCount, (span * stride) / (paths.length - 1));
  }

  /**
   * The next guess greater than `path`. Undefined when `path` is too far away for a guess. Each
   * guess is greater than the previous one.
   */
  guessBehind(path: string): string | undefined {
    for (let tries = 0; tries < TRY_MAX_COUNT; tries++) {
      this.#guessCount += 1;
      const guess = this.#guess(this.#guessCount);
      if (guess === undefined) return undefined;
      if (comparePaths(guess, path) > 0) return guess;
    }
    return undefined;
  }

  /** The last key of the page, `count` steps further. Undefined when all its wheels overflow. */
  #guess(count: number): string | undefined {
    const chars = this.#last.slice(0, (this.#wheels.at(-1)?.at ?? 0) + 1).split('');
    let rest = Math.ceil(this.#lastValue + this.#step * count);
    this.#wheels.toReversed().forEach(({ at, alphabet }, index) => {
      // Wheels in the common part of the page's keys turn only when a later wheel overflows.
      const before = index < this.#fineCount ? 0 : rankOf(this.#last.charAt(at), alphabet);
      const turned = before + rest;
      chars[at] = alphabet.charAt(turned % alphabet.length);
      rest = Math.floor(turned / alphabet.length);
    });
    return rest > 0 ? undefined : chars.join('');
  }
}

function isWheel(char: string): boolean {
  return /^[0-9A-Za-z]$/.test(char);
}

function alphabetOf(sample: readonly string[], last: string, at: number): string {
  const seen = new Set([last, ...sample].map((path) => path.charAt(at)).filter(isWheel));
  const fits = (alphabet: string): boolean => [...seen].every((char) => alphabet.includes(char));
  return ALPHABETS.find(fits) ?? DIGITS + UPPER + LOWER;
}

function valueOf(path: string, wheels: readonly Wheel[]): number {
  return wheels.reduce(
    (value, { at, alphabet }) => value * alphabet.length + rankOf(path.charAt(at), alphabet),
    0,
  );
}

/** Position of a character in the alphabet. If it is missing there, the next lower position. */
function rankOf(char: string, alphabet: string): number {
  const rank = alphabet.indexOf(char);
  if (rank >= 0) return rank;
  let lower = 0;
  while (lower + 1 < alphabet.length && alphabet.charAt(lower + 1) < char) lower += 1;
  return lower;
}

function commonLength(left: string, right: string): number {
  let length = 0;
  while (length < left.length && left.charCodeAt(length) === right.charCodeAt(length)) length += 1;
  return length;
}
