/**
 * Judges whether a directory of a `file://` store is what remains of a file system that is not mounted. It is if
 * this peer has seen a file system at or above it that is gone, and nobody has changed that mount point since.
 * Of a file system that it has never seen, there are three signs at an empty directory: fstab names it, or it has
 * been empty all along although files below it are cached, or although another member has a shared one there.
 * Those are enough to refuse a write, but not to hide from readers that files are deleted.
 */
import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import { declaredMountPoints, listMounts } from '../../../base/io/mount-table.ts';
import type { NearestEntry } from '../../../stores/dependencies.ts';
import type { NoteFile } from '../../../base/model/note-file.ts';
import type { MountSigns } from '../mount-signs.ts';

/** A host of containers has ever new mount points. */
const SEEN_MAX_COUNT = 20_000;
const SAVED_MAX_COUNT = 2000;
/** File systems that hosts do not share. */
const LOCAL_TYPE = /^(?:ext[234]|xfs|btrfs|zfs|f2fs|overlay|tmpfs)$/;

export class MountPoints {
  readonly #signs: () => MountSigns | undefined;
  readonly #startedAtMs: number;
  /** When each mount point was last seen in use. */
  readonly #seen = new BoundedMap<string, number>(SEEN_MAX_COUNT);
  /** With the type of each file system. */
  #mounted = new Map<string, string>();
  /** By mount point, the device that a write has found there since the last look. */
  readonly #devices = new Map<string, number>();
  /** As {@link #seen}. The host may be set up in another way, so they count only while they are empty. */
  #earlier = new Map<string, number>();
  #save: (() => Promise<void>) | undefined;

  /** @param signs returns undefined until the cluster can be asked */
  constructor(startedAtMs: number, signs: () => MountSigns | undefined) {
    this.#signs = signs;
    this.#startedAtMs = startedAtMs;
    this.look();
  }

  /** Takes over the mount points of earlier starts, and notes new ones in the file. */
  rememberIn(file: NoteFile<[string, number][]>): Promise<void> {
    const earlier = (this.#earlier = new Map(file.found?.filter(([at]) => !this.#seen.has(at))));
    this.#save = () => file.write([...earlier, ...this.#seen].slice(-SAVED_MAX_COUNT));
    return this.#save();
  }

  look(): void {
    this.#devices.clear();
    this.#readTable();
  }

  #readTable(): void {
    try {
      this.#mounted = new Map(listMounts().map(({ mountpoint, type }) => [mountpoint, type]));
    } catch {
      // Without `/proc`, or a free descriptor, the last look stands.
    }
    const hasNew = [...this.#mounted.keys()].some((location) => !this.#seen.has(location));
    for (const location of this.#mounted.keys()) this.#seen.set(location, Date.now());
    if (hasNew) void this.#save?.();
  }

  /** Of the file system that is mounted exactly there. */
  typeAt(location: string): string | null {
    this.#readTable();
    return this.#mounted.get(location) ?? null;
  }

  /** Resolves with the mount point, or with undefined if the directory is in order. */
  async unmountedAt(directory: NearestEntry): Promise<string | undefined> {
    const { location, device, isEmpty, isForWrite } = directory;
    const earlierMs = isEmpty && !this.#seen.has(location) && this.#earlier.get(location);
    if (earlierMs) this.#seen.set(location, earlierMs);
    let point = location;
    while (!this.#seen.has(point) && point !== dirname(point)) point = dirname(point);
    // A bind mount can have the device of the directory below it.
    if (this.#devices.get(point) !== device || (isEmpty && point === location)) {
      this.#readTable();
      if (await this.#isLeftBehind(point)) return point;
      this.#devices.set(point, device);
    }
    return isForWrite && isEmpty && (await this.#isExpectedAt(directory)) ? location : undefined;
  }

  async #isExpectedAt({ path, location, mtimeMs }: NearestEntry): Promise<boolean> {
    const { isCached, typesAt, fstab } = this.#signs() ?? {};
    if ((await declaredMountPoints(fstab)).includes(location) && !this.typeAt(location))
      return true;
    if (mtimeMs >= this.#startedAtMs) return false;
    if (await isCached?.(path)) return true;
    // In a container, the bare mount point of the host is itself mounted, with the type of the host's disk.
    const own = this.typeAt(location);
    if (own !== null && !LOCAL_TYPE.test(own)) return false;
    const types = (await typesAt?.(location)) ?? [];
    return types.some((type) => !LOCAL_TYPE.test(type));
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
