/**
 * Judges whether a directory of a `file://` store is what remains of a file system that is not mounted. It is if
 * this process has seen a file system at or above it that is gone, and nobody has changed that mount point since.
 * Of the time before its start, only the caches tell: the directory has been empty all along, although files
 * below it are cached. That is enough to refuse a write, but not to hide from readers that files are deleted.
 */
import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { listMounts } from '../../../base/io/mount-table.ts';
import type { NearestEntry } from '../../../stores/dependencies.ts';

/** A host of containers has ever new mount points. */
const SEEN_MAX_COUNT = 20_000;

export class MountPoints {
  readonly #isCached: (path: string) => Promise<boolean>;
  readonly #startedAtMs: number;
  /** When each mount point was last seen in use. */
  readonly #seen = new BoundedMap<string, number>(SEEN_MAX_COUNT);
  #mounted = new Set<string>();
  /** By mount point, the device that a write has found there since the last look. */
  readonly #devices = new Map<string, number>();

  constructor(isCached: (path: string) => Promise<boolean>, startedAtMs: number) {
    this.#isCached = isCached;
    this.#startedAtMs = startedAtMs;
    this.look();
  }

  look(): void {
    this.#devices.clear();
    this.#readTable();
  }

  #readTable(): void {
    try {
      this.#mounted = new Set(listMounts().map(({ mountpoint }) => mountpoint));
    } catch {
      // Without `/proc`, or a free descriptor, the last look stands.
    }
    for (const location of this.#mounted) this.#seen.set(location, Date.now());
  }

  /** Resolves with the mount point, or with undefined if the directory is in order. */
  async unmountedAt(directory: NearestEntry): Promise<string | undefined> {
    const { path, location, device, isEmpty, mtimeMs } = directory;
    let point = location;
    while (!this.#seen.has(point) && point !== dirname(point)) point = dirname(point);
    // A bind mount can have the device of the directory below it.
    if (this.#devices.get(point) !== device || (isEmpty && point === location)) {
      this.#readTable();
      if (await this.#isLeftBehind(point)) return point;
      this.#devices.set(point, device);
    }
    // In a container, the bare mount point of the host is itself mounted.
    const isSuspect = directory.isForWrite && isEmpty && mtimeMs < this.#startedAtMs;
    return isSuspect && (await this.#isCached(path)) ? location : undefined;
  }

  async #isLeftBehind(point: string): Promise<boolean> {
    const seenMs = this.#seen.get(point);
    if (seenMs === undefined || this.#mounted.has(point)) return false;
    return stat(point).then(
      ({ mtimeMs }) => mtimeMs <= seenMs,
      () => false,
    );
  }
}
