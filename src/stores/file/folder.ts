/**
 * The mounted directory: where its paths are in the file system, and which symbolic links are followed.
 *
 * A link is followed if its target lies inside the mounted directory. Its file keeps the path of the
 * link. All other links are left out: those that lead outside the mount, to nothing, or back to a
 * directory above them. The path of the mount itself may contain links to any place. A listing for a
 * principal with paths also leaves out links that lead outside these paths.
 *
 * Locations are real paths: absolute, without links, as latin1 strings with one character for each byte.
 */
import { readlinkSync, type BigIntStats } from 'node:fs';
import { posix } from 'node:path';
import { HUNG, RingloadError } from '../../base/errors.ts';
import type { Scope } from '../cancel.ts';
import type { NearestEntry, UnderStoreDependencies } from '../dependencies.ts';
import { isAtOrBelow, parsePath } from '../path.ts';
import type { UnlistedPath } from '../under-store.ts';
import { classed } from './versions.ts';
import { keyOfName, latin1, nameOfKey, textOf } from './names.ts';
import type { FileSystem } from './file-system.ts';
import type { QueuedFile } from '../../base/io/queued-file.ts';

/** The names of unfinished files and uploads begin with this. They are neither listed nor read. */
export const UNFINISHED_PREFIX = '.ringload-unfinished-';

/** What a path leads to. */
export interface ResolvedPath {
  readonly location: string;
  /** Location of the mounted directory; empty for the root of the file system. */
  readonly mount: string;
}

/** Where a symbolic link leads. */
export type LinkDestination =
  | { readonly kind: 'file' | 'directory'; readonly location: string; readonly stats: BigIntStats }
  | { readonly kind: 'other' }
  | ({ readonly kind: 'left-out' } & LeftOutLink);

export interface LeftOutLink extends Pick<UnlistedPath, 'outside'> {
  readonly reason: string;
}

export const LEADS_OUTSIDE = 'a symbolic link that leads outside the store is not followed';
export const LEADS_TO_OTHERS =
  'a symbolic link that leads outside the paths of the principal is not followed';

/** Links that are followed in one path, as in Linux. */
const LINK_MAX_COUNT = 40;

export class MountedFolder {
  readonly fs: FileSystem;
  readonly #mountPath: string;
  readonly #unmountedAt: UnderStoreDependencies['unmountedAt'];
  /** The location of the mount, if its path had no links at the last look. */
  #plainMount: string | undefined;

  constructor(
    mountPath: string,
    fs: FileSystem,
    unmountedAt: UnderStoreDependencies['unmountedAt'],
  ) {
    this.#unmountedAt = unmountedAt;
    this.fs = fs;
    this.#mountPath = mountPath;
  }

  /**
   * Undefined if the path does not exist.
   * @throws path_not_mounted; ufs_forbidden if a link leads outside the mount; as `findMount`
   */
  async find(path: string, scope: Scope): Promise<ResolvedPath | undefined> {
    const below = this.nameBelow(path);
    const locate = async (from: string | undefined): Promise<string | undefined> =>
      from === undefined || below === undefined
        ? undefined
        : scope.race(this.fs.realpath(from + below)).catch(unlessMissing);
    const plain = this.#plainMount;
    const guessed = await locate(plain);
    // A real path that begins with the path of the mount proves that this still has no links.
    const isProven = plain !== undefined && guessed !== undefined && isWithin(plain, guessed);
    const mount = isProven ? plain : await this.findMount(scope);
    const location = isProven ? guessed : await locate(mount);
    if (location === undefined) return undefined;
    if (!isWithin(mount, location)) {
      throw new RingloadError('ufs_forbidden', `cannot ${scope.action}: ${LEADS_OUTSIDE}`);
    }
    if (location.includes(`/${UNFINISHED_PREFIX}`, mount.length)) return undefined;
    return { location, mount };
  }

  /** The path of a place inside the mount that has no links in it. */
  pathOf({ location, mount }: ResolvedPath): string {
    return this.#mountPath + textOf(keyOfName(location.slice(mount.length)));
  }

  /** As `UnderStore.resolve`: the part of the path that exists is resolved, and the rest is kept. */
  async resolve(path: string, scope: Scope, linkCount = 0): Promise<string> {
    for (let end = path.length; end >= this.#mountPath.length;) {
      const place = await this.find(path.slice(0, end), scope).catch(unlessUnreadable);
      if (place) {
        const rest = path.slice(end);
        const next = linkCount < LINK_MAX_COUNT && (await this.#behindDeadLink(place, rest, scope));
        return next ? this.resolve(next, scope, linkCount + 1) : this.pathOf(place) + rest;
      }
      end = path.lastIndexOf('/', end - 1);
    }
    return path;
  }

  /**
   * Where `rest` leads from a directory if its first name is a link to nothing. Else a caller could tell
   * whether the target exists. @throws ufs_forbidden if the link leads outside the mount
   */
  async #behindDeadLink(
    place: ResolvedPath,
    rest: string,
    scope: Scope,
  ): Promise<string | undefined> {
    const [first = ''] = /^\/[^/]+/.exec(rest) ?? [];
    const name = nameOfKey(latin1(first));
    if (!name) return undefined;
    const reading = this.fs.readlink(place.location + name).catch(() => undefined);
    const text = await scope.race(reading);
    if (text === undefined) return undefined;
    const location = posix.resolve(place.location || '/', text);
    if (isWithin(place.mount, location))
      return this.pathOf({ ...place, location }) + rest.slice(first.length);
    throw new RingloadError('ufs_forbidden', `cannot ${scope.action}: ${LEADS_OUTSIDE}`);
  }

  /**
   * For a path that does not exist: whether the nearest directory above it has other entries. An empty
   * directory, or a link to nothing, is what remains of a file system that is not mounted.
   */
  async lacks(path: string, scope: Scope): Promise<boolean> {
    const mount = await this.findMount(scope);
    const below = this.nameBelow(path);
    if (below === undefined) return false;
    const { location } = await this.#nearest(mount, below, scope);
    try {
      return !(await scope.race(isEmpty(this.fs, location)));
    } catch (thrown) {
      // A file has taken the place of a directory.
      return (thrown as NodeJS.ErrnoException).code === 'ENOTDIR';
    }
  }

  /**
   * As {@link findMount}, for every step of a write of this path.
   * @throws ufs_unavailable also if the write would land below a file system that is not mounted
   */
  async findMountToWrite(path: string, scope: Scope): Promise<string> {
    const mount = await this.findMount(scope);
    await this.#requireFileSystem(path, mount, scope, true);
    return mount;
  }

  async #requireFileSystem(
    path: string,
    mount: string,
    scope: Scope,
    isForWrite: boolean,
  ): Promise<void> {
    // A write itself meets an error again, and refuses links.
    const entry = await this.#entryNear(path, mount, scope).catch(unlessOfSystem);
    if (!entry || !(isForWrite || entry.isEmpty)) return;
    const point = await scope.race(this.#unmountedAt({ ...entry, isForWrite }));
    if (point === undefined) return;
    const message = `cannot ${scope.action}: the file system at ${point} seems not to be mounted: mount it, or create any file in that directory if none belongs there`;
    throw new RingloadError('ufs_unavailable', message, { details: { cause: 'ENOENT' } });
  }

  async #entryNear(
    path: string,
    mount: string,
    scope: Scope,
  ): Promise<Omit<NearestEntry, 'isForWrite'> | undefined> {
    const { location, stats } = await this.#nearest(mount, this.nameBelow(path) ?? '', scope);
    if (!stats) return undefined;
    return {
      path: this.pathOf({ location, mount }),
      location: textOf(location),
      device: Number(stats.dev),
      isEmpty: stats.isDirectory() && (await scope.race(isEmpty(this.fs, location))),
      mtimeMs: Number(stats.mtimeMs),
    };
  }

  /** What exists of a name, and is nearest to it. */
  async #nearest(
    mount: string,
    below: string,
    scope: Scope,
  ): Promise<{ location: string; stats: BigIntStats | undefined }> {
    for (let location = mount + below; ; location = location.slice(0, location.lastIndexOf('/'))) {
      const stats = await scope.race(this.fs.lstat(location)).catch(unlessMissing);
      if (stats ?? location === mount) return { location, stats };
    }
  }

  /**
   * The name of a path relative to the mount: empty, or with a slash at its start. Undefined if no file
   * can have this path. @throws path_not_mounted, invalid_argument
   */
  nameBelow(path: string): string | undefined {
    parsePath(path);
    if (!isAtOrBelow(this.#mountPath, path)) {
      throw new RingloadError('path_not_mounted', `${path} lies outside ${this.#mountPath}`);
    }
    return nameOfKey(latin1(path.slice(this.#mountPath.length)));
  }

  /**
   * Call it before "nothing is there" is reported. A file system that is not mounted leaves an empty
   * directory behind, and only files in the caches tell that apart from a mount without files.
   * @param path present: file systems below the top of the store count too
   * @throws ufs_unavailable
   */
  async requireMounted(
    isCached: (path: string) => Promise<boolean>,
    scope: Scope,
    path?: string,
  ): Promise<void> {
    const mount = await this.findMount(scope);
    if (path !== undefined) await this.#requireFileSystem(path, mount, scope, false);
    if (!(await scope.race(isEmpty(this.fs, mount)).catch(() => false))) return;
    if (!(await scope.race(isCached(this.#mountPath)))) return;
    throw new RingloadError(
      'ufs_unavailable',
      `cannot ${scope.action}: the directory of ${this.#mountPath} is empty although files of it are cached: mount its file system, or run ringload cache free if they were deleted`,
    );
  }

  /** The location of the mounted directory. @throws ufs_unavailable if it does not exist */
  async findMount(scope: Scope): Promise<string> {
    const name = nameOfKey(latin1(`/${parsePath(this.#mountPath).key}`));
    const location = name && (await scope.race(this.fs.realpath(name)).catch(unlessMissing));
    this.#plainMount = location === name && name !== '/' ? name : undefined;
    if (location !== undefined) return location === '/' ? '' : location;
    const message = `cannot ${scope.action}: the directory of ${this.#mountPath} does not exist`;
    throw new RingloadError('ufs_unavailable', message, { details: { cause: 'ENOENT' } });
  }

  /**
   * The locations of all directories from the mount down to the one at `path`.
   * @throws ufs_forbidden if a link on the way leads back to one of them
   */
  async wayTo(path: string, { mount }: ResolvedPath, scope: Scope): Promise<readonly string[]> {
    const names = this.nameBelow(path) ?? '';
    let location = mount;
    const way = [location];
    for (const name of names.split('/').slice(1)) {
      const expected = `${location}/${name}`;
      location = await scope.race(this.fs.realpath(expected));
      if (location !== expected && way.includes(location)) {
        throw new RingloadError('ufs_forbidden', `cannot ${scope.action}: ${LEADS_BACK}`);
      }
      way.push(location);
    }
    return way;
  }
}

const LEADS_BACK = 'a symbolic link that leads back to a directory above it is not followed';

/**
 * Where the link at `location` leads. `way` has the locations of the directories that were passed on
 * the way to it. @throws the errors of realpath and lstat that are not about the link itself
 */
export async function targetOf(
  fs: FileSystem,
  location: string,
  mount: string,
  way: readonly string[],
): Promise<LinkDestination> {
  try {
    const target = await fs.realpath(location);
    const stats = await fs.lstat(target);
    if (!isWithin(mount, target)) {
      const outside = stats.isFile() ? 'file' : stats.isDirectory() && 'directory';
      return { kind: 'left-out', reason: LEADS_OUTSIDE, ...(outside && { outside }) };
    }
    if (stats.isFile()) return { kind: 'file', location: target, stats };
    if (!stats.isDirectory()) return { kind: 'other' };
    if (way.includes(target)) return { kind: 'left-out', reason: LEADS_BACK };
    return { kind: 'directory', location: target, stats };
  } catch (thrown) {
    const { code } = thrown as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') {
      return { kind: 'left-out', reason: 'the target of this symbolic link does not exist' };
    }
    if (code === 'ELOOP') return { kind: 'left-out', reason: 'this symbolic link leads to itself' };
    if (code === 'EACCES' || code === 'EPERM' || code === 'ENAMETOOLONG') {
      return {
        kind: 'left-out',
        reason: `the target of this symbolic link is out of reach: ${code}`,
      };
    }
    throw thrown;
  }
}

/**
 * Opens the file at a place for reading. On Linux, the location of the opened file is checked too:
 * then no link that changes between the search and the opening leads outside the mount. Elsewhere only
 * a change of the last component is noticed.
 * @throws ufs_forbidden, ufs_not_found
 */
export async function openFile(
  fs: FileSystem,
  path: string,
  { location, mount }: ResolvedPath,
  scope: Scope,
): Promise<{ file: QueuedFile; stats: BigIntStats; place: ResolvedPath }> {
  const file = await scope.race(fs.open(location), release);
  try {
    const opened = locationOf(file);
    const stats = await scope.race(file.stat());
    if (opened !== undefined && !isWithin(mount, opened)) {
      throw new RingloadError('ufs_forbidden', `cannot ${scope.action}: ${LEADS_OUTSIDE}`);
    }
    // Linux marks the location of an open file that was deleted or replaced.
    const isThere = opened === undefined || opened === `${location} (deleted)`;
    if (stats.isFile())
      return { file, stats, place: { location: isThere ? location : opened, mount } };
    throw new RingloadError('ufs_not_found', `${path} is not a regular file`);
  } catch (thrown) {
    release(file);
    throw thrown;
  }
}

/** Closes a file without waiting: closing waits for pending reads, and a read may hang. */
export function release(file: QueuedFile): void {
  file.close().catch(() => undefined);
}

/** Linux answers from memory, without the file's own file system. Undefined where there is no `/proc`. */
function locationOf(file: QueuedFile): string | undefined {
  try {
    return readlinkSync(`/proc/self/fd/${file.fd}`, 'latin1');
  } catch (thrown) {
    unlessMissing(thrown);
    return undefined;
  }
}

async function isEmpty(fs: FileSystem, location: string): Promise<boolean> {
  const entries = fs.entries(location, 1);
  const { done } = await entries.next();
  await entries.return(undefined);
  return done === true;
}

function isWithin(mount: string, location: string): boolean {
  return location === mount || location.startsWith(`${mount}/`);
}

/** For `catch`: undefined if nothing exists there. */
export function unlessMissing(thrown: unknown): undefined {
  if (classed(thrown, 'find it').code === 'ufs_not_found') return undefined;
  throw thrown;
}

/** For `catch`: false if something exists there already. */
export function unlessThere(thrown: unknown): false {
  if ((thrown as NodeJS.ErrnoException).code === 'EEXIST') return false;
  throw thrown;
}

/** For `catch`: undefined if the system denies the access. */
function unlessUnreadable(thrown: unknown): undefined {
  if (!(thrown instanceof RingloadError) && classed(thrown, 'find it').code === 'ufs_forbidden') {
    return undefined;
  }
  throw thrown;
}

/** For `catch`: undefined for an error of the file system. */
function unlessOfSystem(thrown: unknown): undefined {
  if (thrown instanceof RingloadError || (thrown as NodeJS.ErrnoException).code === HUNG)
    throw thrown;
}
