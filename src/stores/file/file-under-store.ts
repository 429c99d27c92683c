/**
 * `file://`: a directory of a mounted file system as an under store.
 *
 * Only regular files count as objects, and symbolic links to them: `folder.ts` says which links are
 * followed. `names.ts` says which keys files have whose names are not UTF-8. `versions.ts` says what the
 * version of a file is. A read checks the version before the first and before the last chunk. A change is
 * missed if the writer keeps the size and either restores the mtime or writes within the same clock tick.
 *
 * A page of a listing may need any number of directories, so its deadline counts from the last answer
 * of the file system.
 */
import type { BigIntStats } from 'node:fs';

import { RingloadError } from '../../base/errors.ts';
import { browseByList, directoryIn, isWithinLimit } from '../browse.ts';
import { throwIfCancelled, type Scope } from '../cancel.ts';
import { checkRange, plainMemory, type RangeRequest } from '../range-reads.ts';
import type {
  BrowsePage,
  BrowseRequest,
  LinkLimit,
  ListingGap,
  ListPage,
  ListRequest,
  UfsObject,
  UnderStore,
  WholeObject,
  UnlistedPath,
} from '../under-store.ts';
import { checkMount } from '../mount-table.ts';
import { takesWrites, UFS_DEFAULT_LIMITS, type UfsLimits } from '../mounts.ts';
import { comparePaths, isAmong, lastOf } from '../path.ts';
import { openScope, type UnderStoreDependencies } from '../dependencies.ts';
import { classed, describe, changed, FileVersions } from './versions.ts';
import {
  LEADS_TO_OTHERS,
  MountedFolder,
  openFile,
  release,
  unlessMissing,
  type ResolvedPath,
} from './folder.ts';
import { describeOne, failureOf, gapsAmong, leftOut, LeftOutLinks } from './found-files.ts';
import { KeptWalks } from '../kit/trees/kept-walks.ts';
import { FileWalk, PAST_ALL, type Found, type WalkOptions } from './walk.ts';
import { latin1, textOf } from './names.ts';
import { FileWriter } from './writer.ts';
import type { FileMount } from './kind.ts';
import { fileSystemOver, type FileSystem } from './file-system.ts';
import type { QueuedFile } from '../../base/io/queued-file.ts';
import { IoQueue } from '../../base/io/io-queue.ts';
import { storeQueueOf } from '../../base/io/disk-queues.ts';

const STAT_CONCURRENCY = 16;
/** A page without objects ends once it names this many links that are left out, or gaps. */
const UNLISTED_MAX_COUNT = 1_000;
/** The type that `statfs` reports for NFS, whose server numbers the inodes. */
const NFS = 0x6969;

export class FileUnderStore implements UnderStore {
  readonly writer?: FileWriter;
  readonly #fs: FileSystem;
  readonly #folder: MountedFolder;
  readonly #dependencies: UnderStoreDependencies;
  readonly #limits: UfsLimits;
  /** Walks of `list`. Loads take one page after another and shall not lose their walks to `browse`. */
  readonly #walks: KeptWalks<FileWalk>;
  /** Walks of `browse`. */
  readonly #browsed: KeptWalks<FileWalk>;
  readonly #leftOut: LeftOutLinks;
  readonly #versions: FileVersions;
  readonly #closing = new AbortController();

  /** @throws config_invalid */
  constructor(mount: FileMount, dependencies: UnderStoreDependencies) {
    const { clock, random, logger } = dependencies;
    const checked = checkMount(mount);
    this.#limits = { ...UFS_DEFAULT_LIMITS, ...mount.limits };
    const giveUpMs = Math.max(this.#limits.requestTimeoutMs, this.#limits.listTimeoutMs);
    const queue = new IoQueue(dependencies.queue ?? storeQueueOf(mount.path).memory, giveUpMs);
    this.#fs = fileSystemOver(queue);
    this.#folder = new MountedFolder(checked.path, this.#fs, dependencies.unmountedAt);
    this.#versions = new FileVersions(checked, dependencies, (path) =>
      this.#request(`stat ${path}`, this.#closing.signal, async (scope) => {
        const { object, place } = await this.#inspect(path, scope);
        const { type } = await scope.race(this.#fs.statfs(place.location));
        return { object, isShared: type === NFS };
      }),
    );
    this.#dependencies = dependencies;
    this.#walks = new KeptWalks(clock);
    this.#browsed = new KeptWalks(clock);
    this.#leftOut = new LeftOutLinks(clock, logger);
    if (!takesWrites(mount)) return;
    const closing = this.#closing.signal;
    this.writer = new FileWriter(this.#folder, {
      clock,
      random,
      logger,
      limits: this.#limits,
      versions: this.#versions,
      closing,
    });
  }

  list(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    return this.#page(`list ${request.root}`, signal, async (scope) => {
      const page = await this.#list(request, scope);
      // A load has its own rule for an empty listing: it keeps what is cached, and warns.
      const isLoad = request.namesUnlisted === true;
      if (page.objects.length === 0 && !isLoad) await this.#requireMounted(scope);
      return page;
    });
  }

  browse(request: BrowseRequest, signal: AbortSignal): Promise<BrowsePage> {
    if (request.delimiter !== '/' && request.delimiter !== '') {
      return browseByList((list) => this.list(list, signal), request);
    }
    return this.#page(`browse ${request.prefix}`, signal, async (scope) => {
      const page = await this.#browse(request, scope);
      if (page.objects.length + page.groups.length === 0)
        await this.#requireMounted(
          scope,
          request.namesGaps ? undefined : directoryIn(request.prefix),
        );
      return page;
    });
  }

  stat(path: string, signal: AbortSignal): Promise<UfsObject> {
    return this.#request(`stat ${path}`, signal, async (scope) => {
      const { object } = await this.#inspect(path, scope);
      const [agreed = object] = await scope.race(this.#versions.agreed([object]));
      return agreed;
    });
  }

  readLatest(
    path: string,
    maxBytes: number,
    signal: AbortSignal,
  ): Promise<WholeObject | undefined> {
    return this.#request(`read ${path}`, signal, async (scope) => {
      const { file, stats, place } = await this.#open(path, scope);
      try {
        const opened = describe(path, stats, this.#folder.pathOf(place));
        if (opened.sizeBytes > maxBytes) return undefined;
        const bytes = Buffer.alloc(opened.sizeBytes);
        const count = bytes.length > 0 ? await scope.race(file.readMany([bytes], 0)) : 0;
        const after = describe(path, await scope.race(file.stat()), this.#folder.pathOf(place));
        if (count < bytes.length || after.version !== opened.version) return undefined;
        const [object = opened] = await scope.race(this.#versions.agreed([opened]));
        return { object, bytes };
      } finally {
        release(file);
      }
    });
  }

  resolve(path: string, signal: AbortSignal): Promise<string> {
    return this.#request(`find ${path}`, signal, (scope) => this.#folder.resolve(path, scope));
  }

  async *readRange(request: RangeRequest, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    checkRange(request);
    const { path, offset, length, lend = plainMemory(false) } = request;
    const scope = openScope(`read ${path}`, signal, this.#closing.signal);
    let opened: QueuedFile | undefined;
    try {
      let lift = scope.limit(this.#dependencies.clock, this.#limits.requestTimeoutMs);
      const { file, stats, place } = await this.#open(path, scope);
      opened = file;
      const check = (now: BigIntStats): Promise<void> =>
        scope.race(this.#versions.check(request, describe(path, now, this.#folder.pathOf(place))));
      await check(stats);
      let done = 0;
      const fill = async (buffers: readonly Uint8Array[]): Promise<void> => {
        const end = buffers.reduce((sum, buffer) => sum + buffer.length, done);
        done += await file.readMany(buffers, offset + done);
        if (done < end) throw changed(path, `it ends at ${offset + done}`);
      };
      for (let isLast = false; !isLast;) {
        const chunks = await scope.race(lend(length - done, fill));
        isLast = done === length;
        // Check before the last chunk: a consumer that has all its bytes does not call again.
        if (isLast) await check(await scope.race(file.stat()));
        lift();
        for (const chunk of chunks) yield chunk;
        throwIfCancelled(scope.stop);
        if (!isLast) lift = scope.limit(this.#dependencies.clock, this.#limits.requestTimeoutMs);
      }
    } catch (thrown) {
      throw classed(thrown, scope.action);
    } finally {
      scope.release();
      if (opened) release(opened);
    }
  }

  /** File systems keep no checksums. */
  checksum(): Promise<undefined> {
    return Promise.resolve(undefined);
  }

  close(): Promise<void> {
    this.#closing.abort(new RingloadError('cancelled', 'the under store is closed'));
    this.#walks.clear();
    this.#browsed.clear();
    return Promise.resolve();
  }

  async #request<T>(
    action: string,
    signal: AbortSignal,
    work: (scope: Scope) => Promise<T>,
    timeoutMs = this.#limits.requestTimeoutMs,
  ): Promise<T> {
    const scope = openScope(action, signal, this.#closing.signal);
    scope.limitSilence(this.#dependencies.clock, timeoutMs);
    try {
      return await work(scope);
    } catch (thrown) {
      throw classed(thrown, action);
    } finally {
      scope.release();
    }
  }

  #page<Page extends { readonly objects: readonly UfsObject[] }>(
    action: string,
    signal: AbortSignal,
    read: (scope: Scope) => Promise<Page>,
  ): Promise<Page> {
    const work = async (scope: Scope): Promise<Page> => {
      const page = await read(scope);
      return { ...page, objects: await scope.race(this.#versions.agreed(page.objects)) };
    };
    return this.#request(action, signal, work, this.#limits.listTimeoutMs);
  }

  async #inspect(path: string, scope: Scope): Promise<{ object: UfsObject; place: ResolvedPath }> {
    const { file, stats, place } = await this.#open(path, scope);
    release(file);
    return { object: describe(path, stats, this.#folder.pathOf(place)), place };
  }

  /**
   * The place of the root of a listing. Whether something exists behind a link to other paths is not
   * revealed. A root above the limit is listed: its caller filters the names.
   * @throws ufs_forbidden if links lead the root outside the limit
   */
  async #findRoot(
    root: string,
    { linksWithin }: LinkLimit,
    scope: Scope,
  ): Promise<ResolvedPath | undefined> {
    const place = await this.#folder.find(root, scope);
    if (!linksWithin || !isAmong(linksWithin, root)) return place;
    const target = place ? this.#folder.pathOf(place) : await this.#folder.resolve(root, scope);
    if (isAmong(linksWithin, target)) return place;
    throw new RingloadError('ufs_forbidden', `cannot ${scope.action}: ${LEADS_TO_OTHERS}`);
  }

  #mayEnter({ linksWithin }: LinkLimit, { mount }: ResolvedPath): WalkOptions['mayEnter'] {
    return (
      linksWithin && ((location) => isAmong(linksWithin, this.#folder.pathOf({ location, mount })))
    );
  }

  async #open(path: string, scope: Scope): ReturnType<typeof openFile> {
    const place = await this.#folder.find(path, scope);
    if (!place || place.location === place.mount) await this.#requireMounted(scope, path);
    if (place) return openFile(this.#fs, path, place, scope);
    throw new RingloadError('ufs_not_found', `${path} does not exist`);
  }

  async #requireMounted(scope: Scope, path?: string): Promise<void> {
    const { isCached } = this.#dependencies;
    await this.#folder.requireMounted(isCached, scope, path);
  }

  async #list(request: ListRequest, scope: Scope): Promise<ListPage> {
    const { root, after, limit, namesUnlisted = false } = request;
    const place = await this.#findRoot(root, request, scope);
    const stats = place && (await statsAt(this.#fs, place, scope));
    if (!place || !stats) {
      const isAsked = request.provesAbsence === true || request.namesGaps === true;
      return { objects: [], done: true, ...(isAsked && (await this.#gapAtMissing(root, scope))) };
    }
    if (stats.isFile()) {
      const isPassed = after !== undefined && comparePaths(after, root) >= 0;
      const object = describe(root, stats, this.#folder.pathOf(place));
      return { objects: isPassed ? [] : [object], done: true, cursor: root };
    }
    if (!stats.isDirectory()) return { objects: [], done: true };

    const listing = listingOf(root, request);
    const kept = after === undefined ? undefined : this.#walks.take(listing, after);
    const walk = kept ?? (await this.#newWalk(request, place, scope));
    const objects: UfsObject[] = [];
    const unlisted: UnlistedPath[] = [];
    const gaps: ListingGap[] = [];
    let cursor = after;
    let done = false;
    let failed: UnlistedPath | undefined;
    // A page without objects would look like an empty directory to a request for one object.
    const isFull = (): boolean => Math.max(unlisted.length, gaps.length) >= UNLISTED_MAX_COUNT;
    while (!done && objects.length === 0 && !failed && !isFull()) {
      const found = await scope.race(walk.take(limit, scope));
      const last = found.at(-1);
      if (last) cursor = `${root}/${textOf(last.key)}`;
      done = found.length < limit;
      const described = await this.#describe({ ...request, root }, place, found, scope);
      if (request.namesGaps) gaps.push(...gapsAmong(root, found, described));
      for (const one of described) {
        if ('error' in one) unlisted.push(one);
        else objects.push(one);
      }
      failed = unlisted.find(({ isExcluded }) => !isExcluded);
      if (failed && !namesUnlisted) throw failureOf(failed);
      if (!namesUnlisted) unlisted.splice(1);
    }
    const [first] = unlisted;
    if (done && after === undefined && objects.length === 0 && first?.isExcluded) {
      const message = `cannot ${scope.action}: only symbolic links that are left out, such as ${first.path}`;
      throw new RingloadError('ufs_forbidden', `${message}: ${first.error.message}`);
    }
    if (cursor !== undefined && !done) this.#walks.keep(listing, cursor, walk);
    return {
      objects,
      done,
      ...(cursor !== undefined && { cursor }),
      ...(namesUnlisted && unlisted.length > 0 && { unlisted }),
      ...(gaps.length > 0 && { gaps }),
    };
  }

  /** For a root that does not exist. */
  async #gapAtMissing(root: string, scope: Scope): Promise<Pick<ListPage, 'gaps'>> {
    if (await this.#folder.lacks(root, scope)) return {};
    return { gaps: [{ path: root, reason: 'its file system may not be mounted' }] };
  }

  async #newWalk(request: ListRequest, place: ResolvedPath, scope: Scope): Promise<FileWalk> {
    const { root, after, namesGaps: namesEmpty } = request;
    const mayEnter = this.#mayEnter(request, place);
    const way = await this.#folder.wayTo(root, place, scope);
    const isPast = after !== undefined && comparePaths(after, `${root}/`) > 0;
    if (!isPast) return new FileWalk({ fs: this.#fs, way, mayEnter, namesEmpty });
    // `after` sorts after `root/` but is not below it, so it sorts after everything below the root.
    const relative = after.startsWith(`${root}/`) ? after.slice(root.length + 1) : '\u{10ffff}';
    // Only a directory that could not be read is a cursor with a slash at its end: it is over.
    const rest = relative.endsWith('/') ? PAST_ALL : '';
    return new FileWalk({
      fs: this.#fs,
      way,
      mayEnter,
      namesEmpty,
      after: latin1(relative) + rest,
    });
  }

  /** With a delimiter, every directory is a group, even an empty one: its contents are not read. */
  async #browse(request: BrowseRequest, scope: Scope): Promise<BrowsePage> {
    const { prefix, delimiter, after = '', limit, namesGaps } = request;
    const root = prefix.slice(0, prefix.lastIndexOf('/'));
    const nothing = { objects: [], groups: [], done: true };
    const place = await this.#findRoot(root, request, scope);
    const stats = place && (await statsAt(this.#fs, place, scope));
    if (!stats && namesGaps) return { ...nothing, ...(await this.#gapAtMissing(root, scope)) };
    if (!place || !stats?.isDirectory()) return nothing;
    const isBelow = after.startsWith(`${root}/`);
    if (!isBelow && comparePaths(after, `${root}/`) > 0) return nothing;

    const wanted = latin1(prefix.slice(root.length + 1));
    const listing = listingOf(`${delimiter}\0${prefix}`, request);
    const kept = this.#browsed.take(listing, after);
    let walk = kept && (await scope.race(kept.isCurrent())) ? kept : undefined;
    if (!walk) {
      const marker = isBelow ? latin1(after.slice(root.length + 1)) : '';
      walk = new FileWalk({
        fs: this.#fs,
        way: await this.#folder.wayTo(root, place, scope),
        // Keys with the prefix sort after the prefix without its last byte, so begin there.
        after: marker >= wanted ? marker : wanted.slice(0, -1),
        mayEnter: this.#mayEnter(request, place),
        isFlat: delimiter !== '',
        namesEmpty: namesGaps,
        wallMs: () => this.#dependencies.clock.wallMs(),
      });
    }
    const objects: UfsObject[] = [];
    const groups: string[] = [];
    const gaps: ListingGap[] = [];
    const page = (done: boolean): BrowsePage => ({
      objects,
      groups,
      done,
      ...(gaps.length > 0 && { gaps }),
      ...(request.withTime && { mtimeMs: Number(stats.mtimeMs) }),
    });
    for (;;) {
      const leftCount = limit - objects.length - groups.length;
      const taken = await scope.race(walk.take(Math.max(1, leftCount), scope));
      const found = taken.filter(({ key }) => key.startsWith(wanted));
      const isOver = taken.length < leftCount || taken.length === 0;
      const isPast = taken.some(({ key }) => key > wanted && !key.startsWith(wanted));
      if (leftCount === 0) {
        const [next] = found;
        const last = lastOf(objects.at(-1)?.path, groups.at(-1));
        if (next && last !== undefined) {
          walk.giveBack(next);
          this.#browsed.keep(listing, last, walk);
        }
        return page(next === undefined);
      }
      for (const { kind, key } of found) {
        if (kind === 'directory') groups.push(`${root}/${textOf(key)}`);
      }
      const described = await this.#describe({ ...request, root }, place, found, scope);
      if (namesGaps) gaps.push(...gapsAmong(root, found, described));
      for (const one of described) {
        if (!('error' in one)) objects.push(one);
        else if (!one.isExcluded) throw failureOf(one);
      }
      if (isOver || isPast) return page(true);
      if (gaps.length >= UNLISTED_MAX_COUNT) {
        const cursor = `${root}/${textOf(found.at(-1)?.key ?? '')}`;
        this.#browsed.keep(listing, cursor, walk);
        return { ...page(false), cursor };
      }
    }
  }

  /** Describes those of the finds that are still files, and what cannot be listed, in the same order. */
  async #describe(
    { root, linksWithin }: LinkLimit & { readonly root: string },
    { mount }: ResolvedPath,
    found: readonly Found[],
    scope: Scope,
  ): Promise<readonly (UfsObject | UnlistedPath)[]> {
    const described: (UfsObject | UnlistedPath)[] = [];
    const pathAt = (location: string): string => this.#folder.pathOf({ location, mount });
    for (let start = 0; start < found.length; start += STAT_CONCURRENCY) {
      const group = found.slice(start, start + STAT_CONCURRENCY);
      const each = group.map((one) =>
        describeOne(this.#fs, `${root}/${textOf(one.key)}`, one, { mount, pathAt }),
      );
      for (const one of await scope.race(Promise.all(each))) {
        if (!one) continue;
        const isForeign = !('error' in one) && !isWithinLimit(one, { linksWithin });
        described.push(isForeign ? leftOut(one.path, { reason: LEADS_TO_OTHERS }) : one);
        if ('isExcluded' in one) this.#leftOut.add(one.path, one.error.message);
      }
      scope.progress();
    }
    return described;
  }
}

async function statsAt(
  fs: FileSystem,
  { location }: ResolvedPath,
  scope: Scope,
): Promise<BigIntStats | undefined> {
  return scope.race(fs.lstat(location)).catch(unlessMissing);
}

/** The name under which a walk is kept. A walk serves only requests with its own options. */
function listingOf(name: string, { linksWithin, namesGaps }: ListRequest | BrowseRequest): string {
  return JSON.stringify([name, linksWithin, namesGaps]);
}
