/**
 * Finds paths by file id, because older clients request pages only by id. Paths from earlier answers of
 * this peer are kept. If an id is unknown, the ids of all files in the catalogues of the cluster are
 * computed.
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { FileService } from '../../services.ts';
import { fileIdOf } from './file-id.ts';

const KNOWN_MAX_COUNT = 200_000;
const PAGE_MAX_COUNT = 1000;
/** Shortest time between two searches in the catalogues. */
const LOOK_INTERVAL_MS = 5_000;

export class KnownIds {
  readonly #files: FileService;
  readonly #mounts: () => readonly string[];
  readonly #nowMs: () => number;
  readonly #paths = new BoundedMap<string, string>(KNOWN_MAX_COUNT);
  #lookedMs = -Infinity;
  #looking: Promise<void> | undefined;

  constructor(files: FileService, mounts: () => readonly string[], nowMs: () => number) {
    this.#files = files;
    this.#mounts = mounts;
    this.#nowMs = nowMs;
  }

  remember(path: string): void {
    this.#paths.set(fileIdOf(path), path);
  }

  async pathOf(id: string): Promise<string | undefined> {
    const known = this.#paths.get(id);
    if (known !== undefined) return known;
    if (this.#nowMs() - this.#lookedMs >= LOOK_INTERVAL_MS) this.#looking ??= this.#look();
    await this.#looking;
    return this.#paths.get(id);
  }

  async #look(): Promise<void> {
    try {
      for (const root of this.#mounts()) await this.#lookBelow(root);
    } finally {
      this.#lookedMs = this.#nowMs();
      this.#looking = undefined;
    }
  }

  async #lookBelow(root: string): Promise<void> {
    let after: string | undefined;
    let count = 0;
    do {
      const request = { root, limit: PAGE_MAX_COUNT, ...(after !== undefined && { after }) };
      const { files, next } = await this.#files.list(request);
      for (const { path } of files) this.remember(path);
      count += files.length;
      after = next;
    } while (after !== undefined && count < KNOWN_MAX_COUNT);
  }
}
