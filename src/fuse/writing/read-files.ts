/**
 * The files that programs have opened for reading. A peer does not let this mount replace or delete a newer version
 * of one, which its readers have not got (`write/hidden/rule.ts`).
 *
 * What it has forgotten counts as opened: first by directory, and after a restart of the daemon all files.
 */
import { constants } from 'node:fs';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { mountReadsField, type MountReads } from '../../base/http/mount-reads.ts';
import type { FuseSettings } from '../settings.ts';

const FILE_MAX_COUNT = 32_768;
const DIRECTORY_MAX_COUNT = 4096;
const { O_WRONLY, O_TRUNC } = constants;

interface ReadFile {
  /** Of the last open that has found a stored version. */
  found: { readonly version: string; readonly atMs: number } | undefined;
  openCount: number;
  /** Of the last open or close. */
  atMs: number;
}

export interface ReadFilesOptions {
  readonly mountId: string;
  readonly settings: Pick<FuseSettings, 'refreshMs'>;
  readonly isRestart: boolean;
}

export class ReadFiles {
  readonly #options: ReadFilesOptions;
  /** Until then any file may have been open. */
  #forgottenMs: number | undefined;
  readonly #directories = new BoundedMap<string, number>(DIRECTORY_MAX_COUNT, {
    onDrop: (_path, atMs) => (this.#forgottenMs = Math.max(atMs, this.#forgottenMs ?? atMs)),
  });
  readonly #files = new BoundedMap<string, ReadFile>(FILE_MAX_COUNT, {
    onDrop: (path, file) => {
      const directory = directoryOf(path);
      const atMs = Math.max(lastMsOf(file), this.#directories.get(directory) ?? 0);
      this.#directories.set(directory, atMs);
    },
  });
  /** By node, one for each open. */
  readonly #open = new Map<number, ReadFile[]>();

  constructor(options: ReadFilesOptions) {
    this.#options = options;
    // Open files outlast a restart.
    if (options.isRestart) this.#forgottenMs = Infinity;
  }

  /** An open has found this version. Undefined: it has found a file that is being written. */
  found(path: string, flags: number, version?: string): ReadFile | undefined {
    if (!reads(flags)) return undefined;
    const file = this.#files.get(path) ?? { found: undefined, openCount: 0, atMs: 0 };
    file.atMs = performance.now();
    if (version !== undefined) file.found = { version, atMs: file.atMs };
    this.#files.set(path, file);
    return file;
  }

  /** As {@link found}, for an open that has succeeded. */
  opened(node: { id: number; path: string; version?: string }, flags: number): void {
    const file = this.found(node.path, flags, node.version);
    if (!file) return;
    file.openCount++;
    if (!this.#open.get(node.id)?.push(file)) this.#open.set(node.id, [file]);
  }

  /** @param flags as the file has them at its end, which is without O_TRUNC */
  released(id: number, flags: number): void {
    const files = reads(flags) ? this.#open.get(id) : undefined;
    const file = files?.pop();
    if (files?.length === 0) this.#open.delete(id);
    if (!file) return;
    file.openCount--;
    file.atMs = performance.now();
  }

  mayHaveRead(path: string): boolean {
    return this.#of(path).agoMs !== undefined;
  }

  /** For a request that deletes or replaces the file. */
  headersFor(path: string): Record<string, string> {
    return mountReadsField(this.#of(path));
  }

  #of(path: string): MountReads {
    const { mountId: mount, settings } = this.#options;
    const file = this.#files.get(path);
    const times = [
      file && lastMsOf(file),
      this.#directories.get(directoryOf(path)),
      this.#forgottenMs,
    ];
    const atMs = Math.max(...times.map((each) => each ?? -Infinity));
    if (atMs === -Infinity) return { mount };
    const nowMs = performance.now();
    const isShown = file !== undefined && nowMs - lastMsOf(file) < settings.refreshMs;
    const found = isShown ? file.found : undefined;
    const opened = found && { version: found.version, agoMs: nowMs - found.atMs };
    return { mount, agoMs: Math.max(0, nowMs - atMs), opened };
  }
}

function reads(flags: number): boolean {
  return (flags & (O_WRONLY | O_TRUNC)) === 0;
}

function lastMsOf({ openCount, atMs }: ReadFile): number {
  return openCount > 0 ? Infinity : atMs;
}

function directoryOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'));
}
