/** Turns what a walk finds into objects of a listing, or into the reason why they are not listed. */
import type { Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { UNFOLLOWED_LINK } from '../absence.ts';
import type { ListingGap, UfsObject, UnlistedPath } from '../under-store.ts';
import { targetOf, unlessMissing, type LeftOutLink } from './folder.ts';
import { textOf } from './names.ts';
import { describe } from './versions.ts';
import { UNREADABLE, type Found } from './walk.ts';
import type { FileSystem } from './file-system.ts';

/** Most characters of a path in a message. */
const SHOWN_MAX_LENGTH = 200;

/** Undefined for directories, and if the file no longer exists. @throws the errors of lstat */
export async function describeOne(
  fs: FileSystem,
  path: string,
  found: Found,
  { mount, pathAt }: { readonly mount: string; readonly pathAt: (location: string) => string },
): Promise<UfsObject | UnlistedPath | undefined> {
  switch (found.kind) {
    case 'file':
      try {
        const stats = await fs.lstat(found.location);
        return stats.isFile() ? describe(path, stats, pathAt(found.location)) : undefined;
      } catch (thrown) {
        const { code = '' } = thrown as NodeJS.ErrnoException;
        if (UNREADABLE.has(code)) return unreadable(path, code);
        unlessMissing(thrown);
        return undefined;
      }
    case 'link': {
      const target = await targetOf(fs, found.location, mount, []);
      if (target.kind === 'file') return describe(path, target.stats, pathAt(target.location));
      return target.kind === 'left-out' ? leftOut(path, target) : undefined;
    }
    case 'left-out':
      return leftOut(path, found);
    case 'unreadable':
      return unreadable(path, found.errno);
    case 'directory':
    case 'empty':
      return undefined;
  }
}

export function leftOut(path: string, { reason, outside }: LeftOutLink): UnlistedPath {
  const error = { code: 'ufs_forbidden', message: reason } as const;
  return { path, error, isExcluded: true, ...(outside && { outside }) };
}

function unreadable(path: string, errno: string): UnlistedPath {
  const reason = errno === 'ENAMETOOLONG' ? 'its path is longer than the system allows' : errno;
  return { path, error: { code: 'ufs_forbidden', message: `cannot read it: ${reason}` } };
}

/**
 * The gaps among some finds below a root. An empty directory, or a link to nothing, is what remains of a
 * file system that is not mounted. All links have one reason, which does not reveal whether a target exists.
 */
export function gapsAmong(
  root: string,
  found: readonly Found[],
  described: readonly (UfsObject | UnlistedPath)[],
): ListingGap[] {
  const empty = found.flatMap(({ kind, key }) =>
    kind === 'empty' ? `${root}/${textOf(key)}`.slice(0, -1) : [],
  );
  const links = described.flatMap((one) => ('isExcluded' in one ? one.path : []));
  return [
    ...empty.map((path) => ({
      path,
      reason: 'it is empty, like a file system that is not mounted',
    })),
    ...links.map((path) => ({ path, reason: UNFOLLOWED_LINK })),
  ];
}

/** For callers that need all files or an error. */
export function failureOf({ path, error }: UnlistedPath): RingloadError {
  const shown = path.length > SHOWN_MAX_LENGTH ? `${path.slice(0, SHOWN_MAX_LENGTH)}…` : path;
  return new RingloadError(error.code, `cannot list ${shown}: ${error.message}`);
}

const FORGET_MS = 3_600_000;
/** Most links named in an hour. */
const NAMED_MAX_COUNT = 1_000;

/** Writes to the log which symbolic links the listings of a mount leave out, each once an hour. */
export class LeftOutLinks {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #named = new Set<string>();
  #sinceMs = 0;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  add(path: string, reason: string): void {
    const nowMs = this.#clock.nowMs();
    if (this.#named.size === 0 || nowMs - this.#sinceMs > FORGET_MS) {
      this.#named.clear();
      this.#sinceMs = nowMs;
    }
    if (this.#named.has(path) || this.#named.size > NAMED_MAX_COUNT) return;
    this.#named.add(path);
    if (this.#named.size > NAMED_MAX_COUNT) {
      this.#logger.warn('more symbolic links are left out; they are not named', {
        named: NAMED_MAX_COUNT,
      });
      return;
    }
    this.#logger.warn('symbolic link left out', { path, reason });
  }
}
