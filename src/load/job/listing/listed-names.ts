/**
 * The names that a pass has listed, in four bytes each, so that a later listing can leave out the new ones.
 *
 * If no file was deleted, the names of the pass come again in the same order, with the new ones between them.
 * A hash that matches by chance lets a new name pass. The sum of the listing is then not that of the pass.
 */
import { hashOfText } from '../../../base/collections/change-marks.ts';

interface Named {
  readonly path: string;
}

export class ListedNames {
  readonly #pages: Uint32Array[] = [];

  add(files: readonly Named[]): void {
    if (files.length > 0) this.#pages.push(Uint32Array.from(files, ({ path }) => hashOfText(path)));
  }

  /** For one later listing. Call the result once with each of its files, in order. */
  matcher(): (file: Named) => boolean {
    let [page, at] = [0, 0];
    return ({ path }) => {
      const hashes = this.#pages[page];
      if (hashes?.[at] !== hashOfText(path) >>> 0) return false;
      if (++at === hashes.length) [page, at] = [page + 1, 0];
      return true;
    };
  }
}
