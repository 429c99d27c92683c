/**
 * Collects what a load leaves out, so that its directories can be listed without the store. The names go
 * into each checkpoint and into the record of the loaded path. If they take too much room, only their number
 * is kept.
 */
import { KIB } from '../../../base/units.ts';
import { sizeOf } from '../../../cluster/state/record-size.ts';
import type { LeftOut, LeftOutFile } from '../../../cluster/state/records/job-record.ts';
import { comparePaths } from '../../../stores/path.ts';

export const LEFT_OUT_MAX_BYTES = 32 * KIB;

/** What a filtered entry is in the store's listings: a file, nothing (a dangling link), or not known. */
export type FilteredEntry = 'file' | 'nothing' | 'unknown';

export function entryOf({ mayHideFiles }: { readonly mayHideFiles?: boolean }): FilteredEntry {
  return mayHideFiles === true ? 'unknown' : 'nothing';
}

export class LeftOutFiles {
  #count: number;
  #files: LeftOutFile[] | undefined;
  #bytes: number;

  constructor({ count, files }: LeftOut = { count: 0, files: [] }) {
    this.#count = count;
    this.#files = files?.slice();
    this.#bytes = files?.reduce((sum, file) => sum + sizeOf(file), 0) ?? 0;
  }

  add({ path, sizeBytes, version, mtimeMs, linkTarget }: LeftOutFile, entry: FilteredEntry): void {
    this.#count += 1;
    if (!this.#files || entry === 'nothing') return;
    const link = linkTarget !== undefined && { linkTarget };
    // A copy, since the texts may be slices that keep the whole text of their page.
    const file = structuredClone({ path, sizeBytes, version, mtimeMs, ...link });
    this.#bytes += sizeOf(file);
    if (entry === 'unknown' || this.#bytes > LEFT_OUT_MAX_BYTES) this.#files = undefined;
    else this.#files.push(file);
  }

  toJSON(): LeftOut {
    const files = this.#files?.toSorted((a, b) => comparePaths(a.path, b.path));
    return { count: this.#count, ...(files && { files }) };
  }
}
