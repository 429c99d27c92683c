/**
 * Judges whether an empty directory of a `file://` store is what remains of a file system that is not mounted.
 * It is if this process has seen a file system there that is gone. Of the time before its start, only the
 * caches tell: the directory has been empty all along, although files below it are cached.
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { listMounts } from '../../../base/io/mount-table.ts';
import type { EmptyDirectory } from '../../../stores/dependencies.ts';

/** A host of containers has ever new mount points. */
const SEEN_MAX_COUNT = 20_000;

export class MountPoints {
  readonly #isCached: (path: string) => Promise<boolean>;
  readonly #startedAtMs: number;
  readonly #seen = new BoundedMap<string, true>(SEEN_MAX_COUNT);
  #mounted = new Set<string>();

  constructor(isCached: (path: string) => Promise<boolean>, startedAtMs: number) {
    this.#isCached = isCached;
    this.#startedAtMs = startedAtMs;
    this.look();
  }

  look(): void {
    try {
      this.#mounted = new Set(listMounts().map(({ mountpoint }) => mountpoint));
    } catch {
      // Without `/proc`, or a free descriptor, the last look stands.
    }
    for (const location of this.#mounted)
      if (!this.#seen.use(location)) this.#seen.set(location, true);
  }

  async isUnmounted({ path, location, mtimeMs }: EmptyDirectory): Promise<boolean> {
    if (this.#seen.has(location)) {
      this.look();
      if (!this.#mounted.has(location)) return true;
    }
    // In a container, the bare mount point of the host is itself mounted.
    return mtimeMs < this.#startedAtMs && this.#isCached(path);
  }
}
