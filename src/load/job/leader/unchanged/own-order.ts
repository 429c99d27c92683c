/**
 * Compares a page of a store that lists directory by directory, as ADLS Gen2 and SeaweedFS do. Pure.
 *
 * Such a page has nearly all files of a span of names: only `a/1` and `a-b` change places. Owners hold no file
 * that they are not asked for, so the page can be compared in the order of its bytes. The pass then gets the
 * equal files in the store's order again, because its cursor is a place in that order.
 */
import { justBefore } from '../../../../cache/sums/spans.ts';
import { comparePaths } from '../../../../stores/path.ts';
import type { UfsObject } from '../../../../stores/under-store.ts';
import { type ListedFile, type ListedRange, type RangeRules, rangesOf } from './listed-ranges.ts';
import type { EqualFiles } from './range-questions.ts';

export class OwnOrderPage {
  readonly #objects: readonly UfsObject[];
  readonly #places: ReadonlyMap<UfsObject, number>;

  /** @param objects those that the load takes */
  constructor(objects: readonly UfsObject[]) {
    this.#objects = objects;
    this.#places = new Map(objects.map((object, at) => [object, at]));
  }

  /** None for a page in any other order: for each such page, the owners would read all records of the load. */
  *ranges(after: string | undefined, rules: RangeRules): Generator<ListedRange[]> {
    const paths = [after ?? '', ...this.#objects.map(({ path }) => path)];
    if (!ascends(paths) && !ascends(paths.map((path) => path.replaceAll('/', '\0')))) return;
    const sorted = this.#objects.toSorted((a, b) => comparePaths(a.path, b.path));
    for (const ranges of rangesOf(sorted, justBefore(sorted[0]?.path ?? ''), rules))
      yield ranges.map((it) => ({ ...it, isSummed: it.isSummed && this.#areTogether(it.files) }));
  }

  inListedOrder(equal: readonly EqualFiles[]): EqualFiles[] {
    return equal
      .map((each) => ({ ...each, files: this.#ordered(each.files) }))
      .sort((a, b) => this.#placeOf(a.files[0]) - this.#placeOf(b.files[0]));
  }

  /** The files of one sum settle in one step, so no other file may be listed between them. */
  #areTogether(files: readonly ListedFile[]): boolean {
    const ordered = this.#ordered(files);
    return this.#placeOf(ordered.at(-1)) - this.#placeOf(ordered[0]) < files.length;
  }

  #ordered(files: readonly ListedFile[]): ListedFile[] {
    return files.toSorted((a, b) => this.#placeOf(a) - this.#placeOf(b));
  }

  #placeOf(file: ListedFile | undefined): number {
    return (file && this.#places.get(file.object)) ?? 0;
  }
}

function ascends(names: readonly string[]): boolean {
  return names.every((name, at) => at === 0 || comparePaths(names[at - 1] ?? '', name) < 0);
}
