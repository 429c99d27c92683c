/**
 * Finds the items of a long list of the cluster state by path, so that no work for a file or a request has to go
 * through the list. The empty path is above all others. Results keep the order of the list.
 */
import { pathsUpwards } from '../rule-book.ts';

type Places = Map<string, number[]>;

export class PathIndex {
  readonly #at: Places = new Map();
  /** An item is not below its own path. */
  readonly #below: Places = new Map();

  /** @param place in the list. It must not be lower than an earlier one. */
  add(place: number, path: string): void {
    note(this.#at, path, place);
    for (const above of pathsAbove(path)) note(this.#below, above, place);
  }

  at(path: string): readonly number[] {
    return this.#at.get(path) ?? [];
  }

  below(path: string): readonly number[] {
    return this.#below.get(path) ?? [];
  }

  atOrAbove(path: string): readonly number[] {
    return union([path, ...pathsAbove(path)].map((it) => this.at(it)));
  }

  /** At, above or below the path. */
  around(path: string): readonly number[] {
    return union([this.atOrAbove(path), this.below(path)]);
  }
}

/** Of lists that are in order. */
export function union(lists: readonly (readonly number[])[]): readonly number[] {
  const filled = lists.filter(({ length }) => length > 0);
  return filled.length > 1 ? [...new Set(filled.flat())].sort((a, b) => a - b) : (filled[0] ?? []);
}

function note(all: Places, path: string, place: number): void {
  const places = all.get(path);
  if (!places) all.set(path, [place]);
  else if (places.at(-1) !== place) places.push(place);
}

function pathsAbove(path: string): string[] {
  if (path === '') return [];
  const scheme = path.slice(0, path.indexOf('://') + 3);
  return scheme === path ? [''] : [...pathsUpwards(path).slice(1), scheme, ''];
}
