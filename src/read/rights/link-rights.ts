/**
 * Rights hold for where a path leads. On `file://` a symbolic link in the paths of one principal may lead
 * to the files of another, and the caches keep such a file under the path of the link.
 *
 * The store gives each file a `linkTarget`, and the record of the file keeps it. So the check is about the
 * bytes that would be served, whatever has become of the link, and it needs no request to the store. The
 * store is asked only for records of older versions, which have no target, and for a principal whose own
 * path is a link: such a path grants what it leads to.
 *
 * Listings of the store leave out foreign links themselves, because their groups and cursors would reveal
 * names: they get {@link LinkRights.limit}.
 */
import { type Clock, withTimeout } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { isAmong } from '../../stores/path.ts';
import type { LinkLimit, UnderStores } from '../../stores/under-store.ts';
import type { Principal } from './principal.ts';
import { hasLinks } from '../../stores/table.ts';
import { livePathOf } from '../../base/model/snapshots/snapshot-path.ts';

/** The path that links lead this one to now. Undefined if they leave the mount. Never rejects. */
export type ResolveLinks = (path: string) => Promise<string | undefined>;

interface Linked {
  readonly path: string;
  readonly linkTarget?: string | undefined;
}

/** Cached files are served while a file system hangs. */
const RESOLVE_MAX_MS = 2000;

/** While a store cannot be asked, its paths count as leading to themselves. */
export function linkResolver(stores: UnderStores, clock: Clock): ResolveLinks {
  return (path) =>
    withTimeout(
      clock,
      RESOLVE_MAX_MS,
      async (signal) => stores.storeOf(path).resolve?.(path, signal) ?? path,
    ).catch((thrown: unknown) =>
      toRingloadError(thrown).code === 'ufs_forbidden' ? undefined : path,
    );
}

/** Whether the record alone shows that no link leads a file outside the paths of the principal. */
export function staysWithin({ paths }: Principal, { path, linkTarget }: Linked): boolean {
  if (paths === undefined || !hasLinks(path) || linkTarget === '') return true;
  return linkTarget !== undefined && isAmong(paths, linkTarget);
}

/** The rights of a principal for the time of one request. The path as it is written is checked before. */
export class LinkRights {
  readonly #principal: Principal;
  readonly #resolve: ResolveLinks;
  #targets: Promise<readonly string[]> | undefined;

  constructor(principal: Principal, resolve: ResolveLinks) {
    this.#principal = principal;
    this.#resolve = resolve;
  }

  /** Whether links at or below the path need a check. */
  concern(path: string): boolean {
    return this.#principal.paths !== undefined && hasLinks(path);
  }

  /** For a listing of these paths. Default: of any path. */
  async limit(paths = this.#principal.paths ?? []): Promise<LinkLimit> {
    return paths.some((path) => this.concern(path)) ? { linksWithin: await this.#allowed() } : {};
  }

  /** @param file without `linkTarget`, the store is asked where the path leads now */
  async allow(file: Linked): Promise<boolean> {
    if (staysWithin(this.#principal, file)) return true;
    const path = livePathOf(file.path);
    const target = file.linkTarget ?? (await this.#resolve(path));
    if (target === path) return true;
    return target !== undefined && isAmong(await this.#allowed(), target);
  }

  /** Those of the files that {@link allow} accepts. */
  async among<File extends Linked>(files: readonly File[]): Promise<readonly File[]> {
    const allowed = await Promise.all(files.map((file) => this.allow(file)));
    return files.filter((_, position) => allowed[position]);
  }

  /** @throws forbidden, without the name of the target */
  async require(file: Linked): Promise<void> {
    if (await this.allow(file)) return;
    const message = `${this.#principal.name} may not use '${file.path.slice(0, 200)}': a symbolic link leads it outside the paths of the principal`;
    throw new RingloadError('forbidden', message);
  }

  /**
   * The file that `find` finds, if it is allowed. Behind a foreign link, a missing file is refused like
   * one that exists. @throws forbidden, and as `find`
   */
  async found<File extends Linked>(path: string, find: () => Promise<File>): Promise<File> {
    const file = await find().catch(async (thrown: unknown) => {
      await this.require({ path });
      throw thrown;
    });
    await this.require(file);
    return file;
  }

  #allowed(): Promise<readonly string[]> {
    const own = this.#principal.paths?.filter(hasLinks) ?? [];
    return (this.#targets ??= Promise.all(own.map((path) => this.#resolve(path))).then(
      (targets) => [...new Set([...own, ...targets.flatMap((target) => target ?? [])])],
    ));
  }
}
