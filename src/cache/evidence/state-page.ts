/**
 * What a store has said about names, as hashes: 20 bytes for a name, whatever its length. Peers send each other
 * pages in this form, so another hash needs another call between them.
 */

/** A file of a store, or the record of one. */
export interface FileState {
  readonly path: string;
  readonly version: string;
  readonly sizeBytes: number;
  readonly mtimeMs: number;
}

/** The words of a state: two of the name, two of the version and the size, and the time in seconds. */
export const WORD = { name: 0, content: 2, time: 4 };
export const STATE_WORDS = 5;
const TIME_MAX_S = 2 ** 32 - 1;

/** @param file only a path if the store has no such file. Its other words are 0 then. */
export function writeState(words: Uint32Array, at: number, file: FileState | string): void {
  writeHash(words, at + WORD.name, typeof file === 'string' ? file : file.path, 0);
  if (typeof file === 'string') {
    words.fill(0, at + WORD.content, at + STATE_WORDS);
    return;
  }
  writeHash(words, at + WORD.content, file.version, file.sizeBytes);
  // Whole seconds, as `isLaterTime` compares them.
  words[at + WORD.time] = Math.min(TIME_MAX_S, Math.max(0, file.mtimeMs / 1000));
}

export function statePageOf(files: readonly FileState[]): Uint32Array {
  const page = new Uint32Array(STATE_WORDS * files.length);
  for (const [index, file] of files.entries()) writeState(page, STATE_WORDS * index, file);
  return page;
}

export function hasName(page: Uint32Array, path: string): boolean {
  const name = new Uint32Array(2);
  writeHash(name, 0, path, 0);
  for (let at = WORD.name; at < page.length; at += STATE_WORDS)
    if (page[at] === name[0] && page[at + 1] === name[1]) return true;
  return false;
}

/** Two words, of which the second is never 0. Each read pays for it, so it is no cryptographic hash. */
function writeHash(words: Uint32Array, at: number, text: string, number: number): void {
  let low = Math.imul(number | 0, 0x9e3779b1) ^ 0x243f6a88;
  let high = Math.imul((number / 2 ** 32) | 0, 0x85ebca77) ^ 0x13198a2e;
  for (let index = 0; index < text.length; index++) {
    low = Math.imul(low ^ text.charCodeAt(index), 0xcc9e2d51);
    low ^= low >>> 15;
    high = Math.imul(((high << 13) | (high >>> 19)) ^ low, 0x1b873593);
  }
  words[at] = mixed(low ^ high);
  words[at + 1] = mixed(high + text.length) || 1;
}

function mixed(word: number): number {
  const first = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return second ^ (second >>> 16);
}
