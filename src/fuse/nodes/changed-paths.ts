/**
 * Tells any thread whether a path has changed since a peer was asked about it. Paths with the same hash share a
 * word, so it may say yes for an unchanged path, which costs a request.
 */
import { hashOfText } from '../../base/collections/change-marks.ts';
import { isAtOrBelow } from '../../stores/path.ts';

const WORD_COUNT = 2 ** 18;

export class ChangedPaths {
  /** By hash, the number of the last change. The last word counts all changes. */
  readonly words: Uint32Array;

  constructor(words: Uint32Array = new Uint32Array(new SharedArrayBuffer(4 * (WORD_COUNT + 1)))) {
    this.words = words;
  }

  /** Whoever asks a peer notes it first. */
  get count(): number {
    return Atomics.load(this.words, WORD_COUNT);
  }

  /** Something at or below the path has changed. Only for the request thread. */
  add(path: string): void {
    Atomics.store(this.words, hashOfText(path.replace(/\/$/, '')) % WORD_COUNT, this.count + 1);
    Atomics.add(this.words, WORD_COUNT, 1);
  }

  /** Whether the path, or a directory above it, has had a change after so many. */
  hasAfter(count: number, path: string): boolean {
    if (count === this.count) return false;
    const name = path.endsWith('/') ? path.slice(0, -1) : path;
    for (let end = name.length; end > 0; end = name.lastIndexOf('/', end - 1))
      if ((this.words[hashOfText(name.slice(0, end)) % WORD_COUNT] ?? 0) > count) return true;
    return false;
  }
}

/** Whether one of the paths is at, above or below `path`. */
export function touchesAny(paths: readonly string[], path: string): boolean {
  return paths.some((other) => isAtOrBelow(other, path) || isAtOrBelow(path, other));
}
