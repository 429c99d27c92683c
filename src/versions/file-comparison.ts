/**
 * Compares two listings that are sorted by path. It keeps only one page of each in memory. A file counts as
 * replaced if its version or its size differs.
 */
import type { ChangeTotals, FileChange } from '../base/model/reports/file-changes.ts';
import { comparePaths } from '../stores/path.ts';

export interface ComparedFile {
  readonly path: string;
  readonly sizeBytes: number;
  readonly version: string;
}

export type FilePages = AsyncIterable<readonly ComparedFile[]>;

export class FileComparison {
  readonly totals = {
    added: { files: 0, bytes: 0 },
    removed: { files: 0, bytes: 0 },
    replaced: { files: 0, bytes: 0 },
  } satisfies ChangeTotals;

  readonly #pages: AsyncIterator<readonly ComparedFile[]>;
  /** The current page of the earlier listing. Undefined after its end. */
  #page: readonly ComparedFile[] | undefined = [];
  #at = 0;

  constructor(earlier: FilePages) {
    this.#pages = earlier[Symbol.asyncIterator]();
  }

  /**
   * Takes the next page of the later listing, and yields the changes up to its last file.
   * It yields at least once for each page of either listing, so a caller can stop at any time.
   */
  async *passOver(later: readonly ComparedFile[]): AsyncGenerator<FileChange[]> {
    let changes: FileChange[] = [];
    for (let at = 0, file = later[0]; file; file = later[at]) {
      const old = this.#page?.[this.#at];
      if (!old && this.#page) {
        yield changes;
        changes = [];
        await this.#turnPage();
        continue;
      }
      const order = old ? comparePaths(old.path, file.path) : 1;
      if (order <= 0) this.#at += 1;
      if (order >= 0) at += 1;
      if (!old || order > 0) changes.push(this.#counted('added', file));
      else if (order < 0) changes.push(this.#counted('removed', old));
      else if (old.version !== file.version || old.sizeBytes !== file.sizeBytes) {
        const earlier = { sizeBytes: old.sizeBytes, version: old.version };
        changes.push({ ...this.#counted('replaced', file), earlier });
      }
    }
    yield changes;
  }

  /** The later listing has ended, so the rest of the earlier one is removed. */
  async *finish(): AsyncGenerator<FileChange[]> {
    while (this.#page) {
      yield this.#page.slice(this.#at).map((old) => this.#counted('removed', old));
      await this.#turnPage();
    }
  }

  async #turnPage(): Promise<void> {
    const next = await this.#pages.next();
    this.#page = next.done ? undefined : next.value;
    this.#at = 0;
  }

  #counted(kind: FileChange['kind'], { path, sizeBytes, version }: ComparedFile): FileChange {
    this.totals[kind].files += 1;
    this.totals[kind].bytes += sizeBytes;
    return { kind, path, sizeBytes, version };
  }
}
